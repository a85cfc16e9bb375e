import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../chaos/sim/prng.ts';
import { DATA, entryName, listBackupIds, listData, newBackupId } from '../../src/backups/runner/catalog.ts';
import { verifyBackup } from '../../src/backups/runner/inspect.ts';
import { encodeDocument, objectsOf } from '../../src/backups/runner/manifest.ts';
import { pruneBackups } from '../../src/backups/runner/prune.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';
import { numbered, start } from './backed-up-cluster.ts';

const DAY_MS = 86_400_000;
const nowMs = 100 * DAY_MS;
const random = new Prng('prune');

/** Adds a backup that consists of its metadata object. */
async function add(
  store: MemoryObjectStore,
  ageDays: number,
  state = 'complete',
  clusterId = 'a',
): Promise<string> {
  store.nowMs = nowMs - ageDays * DAY_MS;
  const id = newBackupId(store.nowMs, random);
  const metadata = { name: `${DATA}${id}/metadata`, sizeBytes: 1, checksum: 0, index: 1 };
  const common = { id, clusterId, timeMs: store.nowMs, topics: [] };
  await store.put(metadata.name, new Uint8Array(1));
  if (state === 'complete')
    await store.put(entryName(id, 'manifest'), encodeDocument({ ...common, featureLevel: 13, metadata }));
  else
    await store.put(
      entryName(id, 'checkpoint'),
      encodeDocument({ ...common, isStopped: state === 'stopped' }),
    );
  return id;
}

test.each([
  [{ keepLast: 2 }, 2],
  [{ keepMs: 35 * DAY_MS }, 3],
  [{ keepMs: DAY_MS }, 1],
  [{ keepLast: 3, keepMs: 15 * DAY_MS }, 3],
  [{}, 4],
])('%o keeps %i backups, and those of another cluster', async (policy, count) => {
  const store = new MemoryObjectStore();
  const other = await add(store, 50, 'complete', 'b');
  const ids = [await add(store, 40), await add(store, 30), await add(store, 20), await add(store, 10)];
  await store.put(`${DATA}notes.txt`, new Uint8Array(1));
  const planned = await pruneBackups(store, { nowMs, ...policy, isDryRun: true });
  expect(store.objects.size).toBe(11);
  expect(await pruneBackups(store, { nowMs, ...policy })).toEqual(planned);
  expect(await listBackupIds(store)).toEqual([other, ...ids.slice(-count)]);
  expect(store.objects.size).toBe(3 + 2 * count);
});

test('incomplete backups neither displace complete ones nor stay forever (cassandra-medusa#607, #66)', async () => {
  const store = new MemoryObjectStore();
  const removed = [await add(store, 8, 'killed', 'b'), await add(store, 5, 'killed')];
  const kept = [await add(store, 4), await add(store, 3, 'stopped'), await add(store, 0, 'running')];
  expect(await pruneBackups(store, { nowMs, keepLast: 1 })).toMatchObject({
    removed,
    kept,
    deletedObjects: 2,
  });
  await expect(pruneBackups(store, { nowMs, ids: kept })).rejects.toThrow('may still be running');
  await expect(pruneBackups(store, { nowMs, ids: ['typo'] })).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(store.objects.size).toBe(6);
});

test('the next prune completes an interrupted one (cassandra-medusa#546)', async () => {
  const store = new MemoryObjectStore();
  await add(store, 2);
  await add(store, 1);
  store.before = ({ operation, name }) => {
    if (operation === 'delete' && name.startsWith(DATA)) throw new Error('killed');
  };
  await expect(pruneBackups(store, { nowMs, keepLast: 1 })).rejects.toThrow('killed');
  store.before = undefined;
  expect(await pruneBackups(store, { nowMs, keepLast: 1 })).toMatchObject({ removed: [], deletedObjects: 1 });
});

test('a corrupt manifest stops pruning until it is given up by id', async () => {
  const store = new MemoryObjectStore();
  const [older, newer] = [await add(store, 2), await add(store, 1)];
  await store.put(entryName(newer, 'manifest'), new Uint8Array(3));
  await expect(pruneBackups(store, { nowMs, keepLast: 1 })).rejects.toThrow(`--id ${newer}`);
  expect(store.objects.size).toBe(4);
  expect(await pruneBackups(store, { nowMs, keepLast: 1, ids: [newer] })).toMatchObject({ kept: [older] });
});

test('pruning its base at any point does not harm a running backup (cassandra-medusa#363)', async () => {
  const t = await start();
  await t.write(numbered(0, 5));
  const base = await t.backUp();
  await t.write(numbered(5, 7));
  const objects = [...t.store.objects];
  const delays = fc.iterator(fc.constantFrom(0, 0, 1, 5, 20, 200), { minLength: Number.POSITIVE_INFINITY });
  const race = fc.property(fc.nat(200), delays, async (startMs, delaysMs) => {
    t.store.objects.clear();
    for (const [name, object] of objects) t.store.objects.set(name, object);
    t.store.before = ({ operation }) =>
      t.operator.sleep((delaysMs.next().value as number) * (operation === 'delete' ? 10 : 1));
    const pruned = t.operator.sleep(startMs).then(() => pruneBackups(t.store, { nowMs: 0, ids: [base.id] }));
    const [backup] = await t.settle(Promise.all([t.begin(), pruned]));
    t.store.before = undefined;
    await pruneBackups(t.store, { nowMs: 0 });
    expect((await verifyBackup(t.store, backup.id)).problems).toEqual([]);
    expect((await listData(t.store)).size).toBe(objectsOf(backup).length);
    expect(t.warnings).toEqual([]);
  });
  await fc.assert(race, { numRuns: 40, endOnFailure: true });
});
