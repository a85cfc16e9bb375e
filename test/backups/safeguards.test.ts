/** What keeps `create` and `prune` from reporting success while they leave no usable backup. */
import { expect, test } from 'vitest';
import {
  DATA,
  entryName,
  listBackupIds,
  newestBackups,
  readImage,
  readManifest,
  SPARES,
  spareName,
} from '../../src/backups/runner/catalog.ts';
import { listBackups, verifyBackup } from '../../src/backups/runner/inspect.ts';
import type { Manifest } from '../../src/backups/runner/manifest.ts';
import { pruneBackups } from '../../src/backups/runner/prune.ts';
import { ArchivedObjectError, ObjectStoreError } from '../../src/core/storage/object-store/object-store.ts';
import { retryingStore } from '../../src/core/storage/object-store/retrying-store.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';
import { copyOf, startFrom } from '../core/storage/tiering/data-copies.ts';
import { numbered, partitionIn, start } from './backed-up-cluster.ts';
import { corruptValue, UNCACHED } from './corrupt-cluster.ts';

const KEEP_ONE = { nowMs: 0, keepLast: 1 };
const lastSegment = (backup: Manifest): string => partitionIn(backup).segments.at(-1)?.name ?? '';

function archive(store: MemoryObjectStore, archived: string): void {
  const list = store.list.bind(store);
  store.list = async function* (prefix) {
    for await (const object of list(prefix)) yield { ...object, isArchived: object.name === archived };
  };
}

test('an empty location is accepted only if it never held a backup of the cluster', async () => {
  const t = await start();
  await t.backUp();
  t.store.objects.clear();
  await expect(t.backUp()).rejects.toThrow('check that it is mounted');
  await expect(pruneBackups(t.store, KEEP_ONE)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect([t.store.objects.size, t.image().backupHolds.size]).toEqual([0, 0]);
  await t.backUp({ store: Object.assign(new MemoryObjectStore(), { location: 'another' }) });
  const { id } = await t.backUp({ isNewLocation: true });
  await pruneBackups(t.store, { nowMs: 0, ids: [id] });
  const last = await t.backUp();
  t.store.before = ({ operation, name }) => {
    if (operation === 'put') throw new ObjectStoreError('denied', name, 'HTTP 403');
  };
  expect((await pruneBackups(t.store, { nowMs: 0, ids: [last.id] })).removed).toEqual([last.id]);
});

test.each(['missing', 'archived', 'corrupt'])(
  'prune keeps the last valid backup if an object of the newest is %s',
  async (how) => {
    const t = await start();
    await t.write(numbered(0, 4));
    const oldest = await t.backUp();
    const valid = await t.backUp();
    await t.write(numbered(4, 8));
    const newest = await t.backUp();
    if (how === 'missing') t.store.objects.delete(lastSegment(newest));
    else if (how === 'archived') archive(t.store, lastSegment(newest));
    else t.store.objects.get(lastSegment(newest))?.bytes.fill(0, 100, 101);
    expect(await pruneBackups(t.store, KEEP_ONE)).toMatchObject({
      removed: [oldest.id],
      kept: [valid.id, newest.id],
      warnings: [expect.stringContaining(how)],
    });
    expect([...t.store.objects.keys()].filter((name) => name.startsWith(SPARES + oldest.id))).toEqual([]);
    expect((await verifyBackup(t.store, valid.id)).problems).toEqual([]);
  },
);

test('a backup does not build on archived objects', async () => {
  const t = await start();
  await t.write(numbered(0, 8));
  const first = await t.backUp();
  archive(t.store, lastSegment(first));
  const second = await t.backUp();
  expect(lastSegment(second)).toContain(second.id);
  expect(await t.values(second)).toEqual(numbered(0, 8));
});

test('an excluded topic needs no leader, and prune keeps the last backup that has it', async () => {
  const t = await start(3);
  await t.settle(t.admin.createTopic({ name: 'logs.app', partitions: 1, replicationFactor: 1 }));
  await t.write(['kept']);
  const [older, whole] = [await t.backUp(), await t.backUp()];
  t.cluster.kill(t.leader('logs.app'), 'process');
  await t.wait(3000);
  const backup = await t.backUp({ excludedTopics: ['logs.*', 'typo'] });
  expect(backup).toMatchObject({ topics: [{ name: 't' }], excludedTopics: ['logs.app'] });
  expect(t.warnings).toEqual(['no topic matches the exclusion "typo"']);
  expect(await pruneBackups(t.store, KEEP_ONE)).toMatchObject({
    removed: [older.id],
    kept: [whole.id, backup.id],
  });
});

test('prune keeps the last backup that has the records of a gap', async () => {
  const t = await start(1, {}, UNCACHED);
  await t.write(numbered(0, 8));
  await t.backUp();
  corruptValue(t, 'value 4');
  await t.backUp({ isFull: true, allowGaps: true });
  expect(await pruneBackups(t.store, KEEP_ONE)).toMatchObject({
    removed: [],
    warnings: [expect.stringContaining('lack the offsets 4 to 4 of t-0')],
  });
});

test("the backups of a copy of the cluster do not displace the original's", async () => {
  const t = await start();
  const member = t.leader();
  await t.backUp();
  const copy = copyOf(member);
  const [, original] = [await t.backUp(), await t.backUp()];
  await startFrom(t.cluster, member, copy);
  const [, ofCopy] = [await t.backUp(), await t.backUp()];
  await pruneBackups(t.store, KEEP_ONE);
  expect(await listBackupIds(t.store)).toEqual([original.id, ofCopy.id]);
});

test('a corrupt manifest or metadata object is read from its spare, and reported', async () => {
  const t = await start();
  const backup = await t.backUp();
  const names = [backup.metadata.name, entryName(backup.id, 'manifest')];
  for (const name of names) t.store.objects.get(name)?.bytes.fill(50, 37, 38);
  expect(await readManifest(t.store, backup.id)).toEqual(backup);
  expect((await readImage(t.store, backup)).topicIds.has('t')).toBe(true);
  expect((await verifyBackup(t.store, backup.id)).problems.map(({ object }) => object)).toEqual(names);
});

test('a backup whose manifest is missing is found by its spare, reported and kept', async () => {
  const t = await start();
  await t.write(numbered(0, 4));
  const [older, backup] = [await t.backUp(), await t.backUp()];
  for (const { id } of [older, backup]) t.store.objects.delete(entryName(id, 'manifest'));
  expect(await pruneBackups(t.store, KEEP_ONE)).toMatchObject({ removed: [older.id], kept: [backup.id] });
  expect(await listBackupIds(t.store)).toEqual([backup.id]);
  expect(await t.values(await readManifest(t.store, backup.id))).toEqual(numbered(0, 4));
  expect((await verifyBackup(t.store, backup.id)).problems).toMatchObject([
    { object: entryName(backup.id, 'manifest') },
  ]);
});

test('prune deletes no data from a store that has lost every manifest', async () => {
  const t = await start();
  await t.write(numbered(0, 4));
  const { id } = await t.backUp();
  for (const name of [entryName(id, 'manifest'), spareName(id, 'manifest')]) t.store.objects.delete(name);
  const names = [...t.store.objects.keys()];
  await expect(pruneBackups(t.store, KEEP_ONE)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect([...t.store.objects.keys()]).toEqual(names);
});

test('a backup that lost its hold at the very end leaves no spare manifest', async () => {
  const t = await start();
  await t.write(numbered(0, 4));
  let dataListings = 0;
  const list = t.store.list.bind(t.store);
  t.store.list = async function* (prefix) {
    if (prefix === DATA && dataListings++ === 0) {
      t.cluster.kill(t.cluster.member(1), 'process');
      await t.operator.sleep(1000);
    }
    yield* list(prefix);
  };
  await expect(t.backUp()).rejects.toThrow();
  expect(dataListings).toBe(1);
  expect([...t.store.objects.keys()].filter((name) => name.endsWith('/manifest'))).toEqual([]);
});

test('an archived manifest hides no other backup, and prune says how to give it up', async () => {
  const t = await start();
  const older = await t.backUp();
  t.store.before = ({ operation, name }) => {
    if (operation === 'get' && name.includes(older.id)) throw new ArchivedObjectError('the store', name);
  };
  const { id, clusterId } = await t.backUp();
  expect(await newestBackups(t.store)).toEqual({
    byCluster: new Map([[clusterId, id]]),
    unreadable: [older.id],
  });
  expect(await listBackups(t.store)).toMatchObject([{ state: 'unreadable' }, { state: 'complete' }]);
  await expect(pruneBackups(t.store, KEEP_ONE)).rejects.toThrow(`--id ${older.id}`);
  expect((await pruneBackups(t.store, { ...KEEP_ONE, ids: [older.id] })).kept).toEqual([id]);
});

test.each([
  ['its tombstone', '0'],
  ['its value', '3600000'],
])('a key stays purged if %s was compacted away only between two backups', async (_, deleteRetentionMs) => {
  const t = await start(1, { 'segment.bytes': '1024' }, { limits: { compactionCheckMs: 100 } });
  await t.write(['secret'], 'purged');
  await t.write(numbered(0, 4));
  await t.backUp();
  await t.write([null], 'purged');
  await t.write(numbered(4, 12));
  const alter = (changes: Record<string, string>) => t.settle(t.admin.alterConfigs({ topic: 't' }, changes));
  await alter({ 'cleanup.policy': 'compact', 'delete.retention.ms': deleteRetentionMs });
  await t.wait(3000);
  await alter({ 'cleanup.policy': 'delete' });
  expect(await t.values(await t.backUp())).not.toContain('secret');
});

test('an outage of the store at the start ends neither create, verify nor prune', async () => {
  const t = await start();
  await t.write(numbered(0, 4));
  const store = retryingStore(t.store, t.operator.machine.platform);
  const during = <T>(outageMs: number, work: () => Promise<T>) => {
    const endMs = t.world.nowMs + outageMs;
    t.store.before = ({ name }) => {
      if (t.world.nowMs < endMs) throw new ObjectStoreError('unavailable', name, 'HTTP 503');
    };
    return t.settle(work());
  };
  const { id } = await during(20_000, t.begin);
  expect((await during(20_000, () => verifyBackup(store, id))).problems).toEqual([]);
  expect((await during(20_000, () => pruneBackups(store, KEEP_ONE))).kept).toEqual([id]);
  await expect(during(90_000, () => verifyBackup(store, id))).rejects.toThrow('HTTP 503');
});
