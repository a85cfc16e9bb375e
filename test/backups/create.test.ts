import { expect, test } from 'vitest';
import { listBackupIds, readImage, readManifest } from '../../src/backups/runner/catalog.ts';
import { listBackups, verifyBackup } from '../../src/backups/runner/inspect.ts';
import { makeDirectory } from '../../src/core/storage/log/files/file-helpers.ts';
import { ObjectStoreError } from '../../src/core/storage/object-store/object-store.ts';
import { numbered, partitionIn, start } from './backed-up-cluster.ts';

test('a backup has the records and the metadata, and the next one adds only what is new', async () => {
  const t = await start(1, { 'retention.ms': '123456789' });
  await t.settle(t.admin.createTopic({ name: 'empty', partitions: 2 }));
  await t.write(numbered(0, 10));
  const first = await t.backUp();
  await t.write(numbered(10, 12));
  const second = await t.backUp();
  expect(await readManifest(t.store, second.id)).toEqual(second);
  expect(await t.values(first)).toEqual(numbered(0, 10));
  expect(await t.values(second)).toEqual(numbered(0, 12));
  expect(partitionIn(second).segments.slice(0, -1)).toEqual(partitionIn(first).segments);
  expect((await readImage(t.store, second)).topicByName('t')?.config.retentionMs).toBe(123456789);
  expect(t.image()).toMatchObject({ lastBackup: { backupId: second.id }, backupHolds: { size: 0 } });
  const full = await t.backUp({ isFull: true });
  for (const { name } of partitionIn(full).segments) expect(name).toContain(full.id);
});

test('frequent backups of a quiet topic do not accumulate small objects', async () => {
  const t = await start();
  for (const value of numbered(0, 3)) {
    await t.write([value]);
    expect(partitionIn(await t.backUp({ segmentBytes: undefined })).segments).toHaveLength(1);
  }
});

test.each(['commit', 'abort'] as const)(
  'an open transaction is left out, and the next backup follows its %s',
  async (end) => {
    const t = await start();
    const producer = t.client.producer({ transactionalId: 'x' });
    await t.write(['before']);
    await t.settle(producer.begin());
    await t.settle(producer.send({ topic: 't', value: 'open' }));
    await t.write(numbered(0, 6));
    const finish = await t.suspendedAt(/metadata/);
    await t.settle(producer[end]());
    await t.wait(100);
    expect(await t.values(await finish())).toEqual(['before', ...numbered(0, 6)]);
    expect(await t.values(await t.backUp())).toEqual([
      'before',
      ...(end === 'commit' ? ['open'] : []),
      ...numbered(0, 6),
    ]);
  },
);

test('a committed transaction is included although its marker is not written', async () => {
  const t = await start();
  const producer = t.client.producer({ transactionalId: 'x' });
  void t.cluster.controller?.node?.transactions.withMarkersPaused(() => new Promise(() => {}));
  await t.settle(producer.transaction((tx) => tx.send({ topic: 't', value: 'paid' })));
  const backup = await t.backUp();
  expect(partitionIn(backup).openTransactions).toMatchObject([{ isCommitted: true }]);
  expect(await t.values(backup)).toEqual(['paid']);
});

test('an interrupted backup is not complete, and the next one resumes it', async () => {
  const t = await start();
  await t.write(numbered(0, 20));
  const stop = new AbortController();
  const finish = await t.suspendedAt(/-2\.segment/, { signal: stop.signal });
  stop.abort();
  await expect(finish()).rejects.toMatchObject({ code: 'ABORTED' });
  const [{ id = '', state } = {}] = await listBackups(t.store);
  expect(state).toBe('incomplete');
  await expect(readManifest(t.store, id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(t.image()).toMatchObject({ lastBackup: null, backupHolds: { size: 0 } });
  const resumed = await t.backUp();
  expect(partitionIn(resumed).segments.filter(({ name }) => name.includes(id))).toHaveLength(2);
  expect(await t.values(resumed)).toEqual(numbered(0, 20));
  expect(await listBackups(t.store)).toMatchObject([{ id: resumed.id }]);
});

test('a backup is throttled and reports its progress', async () => {
  const t = await start();
  await t.write(numbered(0, 20));
  const remaining: number[] = [];
  const startMs = t.world.nowMs;
  await t.backUp({
    bytesPerSecondMax: (t.log()?.sizeBytes ?? 0) / 4,
    onProgress: (each) => remaining.push(each.remainingBytes),
  });
  expect((t.world.nowMs - startMs) / 1000).toBeCloseTo(4, 0);
  expect(new Set(remaining).size).toBeGreaterThan(10);
  expect(remaining.at(-1)).toBe(0);
});

test('a backup keeps its cut when the leader and the controller fail', async () => {
  const t = await start(3);
  await t.write(numbered(0, 12));
  const finish = await t.suspendedAt(/segment/);
  await t.write(['later']);
  for (const victim of [() => t.leader(), () => t.cluster.controller ?? t.leader()]) {
    const member = victim();
    t.cluster.kill(member, 'power');
    await t.wait(4000);
    t.cluster.start(member);
    await t.wait(2000);
  }
  const backup = await finish();
  expect(await t.values(backup)).toEqual(numbered(0, 12));
  await t.write(['new epoch']);
  expect(partitionIn(await t.backUp()).segments[0]).toEqual(partitionIn(backup).segments[0]);
});

test('a topic that is re-created during a backup shares nothing with its predecessor', async () => {
  const t = await start();
  await t.write(numbered(0, 12));
  const finish = await t.suspendedAt(/segment/);
  await t.settle(t.admin.deleteTopics(['t']));
  await t.settle(t.admin.createTopic({ name: 't', partitions: 1 }));
  await t.write(numbered(50, 70));
  expect(await t.values(await finish())).toEqual(numbered(50, 70));
  expect(t.warnings).toEqual([expect.stringContaining('the topic t was deleted')]);
});

test('an unavailable store is retried, and a denied upload fails the backup', async () => {
  const t = await start();
  await t.write(numbered(0, 12));
  t.store.before = ({ name }) => {
    if (t.store.requests.length % 3 === 0) throw new ObjectStoreError('unavailable', name, 'slow down');
  };
  const backup = await t.backUp();
  t.store.before = ({ name, operation }) => {
    if (operation === 'put' && name.endsWith('segment')) throw new ObjectStoreError('denied', name, 'no');
  };
  expect(await t.values(backup)).toEqual(numbered(0, 12));
  await expect(t.backUp({ isFull: true })).rejects.toMatchObject({ kind: 'denied' });
  expect(await listBackupIds(t.store)).toEqual([backup.id]);
});

test.each(['before', 'during'])('a shared object that is lost %s a backup is copied again', async (when) => {
  const t = await start();
  await t.write(numbered(0, 12));
  const { name = '' } = partitionIn(await t.backUp()).segments[1] ?? {};
  const finish = when === 'before' ? t.backUp : await t.suspendedAt(/metadata/);
  t.store.objects.delete(name);
  expect((await verifyBackup(t.store, (await finish()).id)).problems).toEqual([]);
});

test('a cluster with a node of the previous release rejects backups', async () => {
  const t = await start(1, {}, { catalogueVersion: 12 });
  await expect(t.backUp()).rejects.toThrow(/feature level 13/);
  expect(t.store.objects.size).toBe(0);
});

test('a cluster that returns to an offline copy shares nothing with backups of the abandoned history', async () => {
  const t = await start();
  const member = t.leader();
  const { machine } = member;
  await t.write(['common']);
  const common = await t.backUp();
  t.cluster.kill(member, 'process');
  const files = [...machine.disk.files().keys()].map((path) => ({
    path,
    bytes: machine.disk.peek(path)?.slice(),
  }));
  // Both histories have the same cluster id, topic id, leader epochs and offsets.
  for (const value of ['abandoned', 'current']) {
    t.cluster.wipe(member);
    const { disk } = machine.restart();
    for (const { path, bytes = new Uint8Array(0) } of files) {
      await t.settle(makeDirectory(disk, path.slice(0, path.lastIndexOf('/'))));
      const file = await t.settle(disk.open(path, { create: true }));
      await t.settle(file.write(0, [bytes]));
      await t.settle(file.close());
    }
    t.cluster.start(member);
    const client = t.operator.client();
    await t.settle(client.producer().send({ topic: 't', value }));
    const backup = await t.backUp();
    expect(await t.values(backup)).toEqual(['common', value]);
    expect(partitionIn(backup).segments[0]?.name).toContain(common.id);
  }
});
