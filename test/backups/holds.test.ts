import { expect, test, vi } from 'vitest';
import { tableOf } from '../../chaos/checker/backup-contents.ts';
import { listBackupIds } from '../../src/backups/runner/catalog.ts';
import { bytesOf, segmentsOf } from '../../src/backups/runner/manifest.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import '../../src/queues/client/admin/queues.ts';
import '../../src/queues/client/engine.ts';
import { BeginBackup, EndBackup } from '../../src/backups/protocol/messages/backups.ts';
import { string, UnrecoverableError } from '../../src/client/index.ts';
import { decodeSnapshot, encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { AlterShareGroupOffsets } from '../../src/queues/protocol/messages/alter-share-group-offsets.ts';
import { numbered, partitionIn, start } from './backed-up-cluster.ts';

const QUICK = { limits: { retentionCheckMs: 1000, compactionCheckMs: 1000 } };
const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.bytes': '1024',
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '1',
};

test('retention waits for a backup (osodevops/kafka-backup#144), and an expired topic keeps its offsets', async () => {
  const t = await start(1, { 'retention.ms': '2000' }, QUICK);
  await t.write(numbered(0, 10));
  const finish = await t.suspendedAt(/metadata/);
  await t.wait(5000);
  expect(await t.values(await finish())).toEqual(numbered(0, 10));
  await t.wait(2000);
  expect(partitionIn(await t.backUp())).toMatchObject({ startOffset: 10, endOffset: 10, segments: [] });
});

test('DeleteRecords waits until its topic is copied', async () => {
  const t = await start();
  await t.settle(t.admin.createTopic({ name: 'small', partitions: 1 }));
  await t.write(numbered(0, 10));
  await t.write(['one'], 'key', 'small');
  const finish = await t.suspendedAt(/-1\.segment/, { concurrency: 1 });
  const admin = t.client.admin({ timeoutMs: 5000 });
  await t.settle(admin.deleteRecords([{ topic: 'small', partition: 0, offset: 1 }]));
  const deleteFive = () => t.settle(admin.deleteRecords([{ topic: 't', partition: 0, offset: 5 }]));
  await expect(deleteFive()).rejects.toThrow('a backup is copying t');
  const restarted = decodeSnapshot(Buffer.concat([...encodeSnapshot(t.image())]), 1, EMPTY_IMAGE);
  expect(restarted.backupHolds.toJS()).toEqual(t.image().backupHolds.toJS());
  expect(restarted.knownBackupIds).toEqual(t.image().knownBackupIds);
  const first = await finish();
  expect(await t.values(first, 'small')).toEqual(['one']);
  await deleteFive();
  const second = await t.backUp();
  expect(await t.values(second)).toEqual(numbered(5, 10));
  expect(partitionIn(second).segments).toEqual(partitionIn(first).segments.slice(1));
});

test('the hold of a killed backup expires', async () => {
  const t = await start();
  await t.suspendedAt(/metadata/);
  await t.wait(80_000);
  expect(t.image().backupHolds.size).toBe(1);
  t.operator.machine.processCrash();
  await t.wait(71_000);
  expect(t.image().backupHolds.size).toBe(0);
  expect(await listBackupIds(t.store)).toEqual([]);
});

test('a backup that has lost its hold takes a new cut', async () => {
  const t = await start();
  await t.write(['old']);
  const finish = await t.suspendedAt(/segment/);
  const [{ backupId = '' } = {}] = t.image().backupHolds.values();
  await t.settle(t.connect().sendAny(EndBackup, { backupId, completed: null }, 0));
  await t.write(['new']);
  expect(await t.values(await finish())).toEqual(['old', 'new']);
});

test('compaction waits for a backup, and its gaps do not end the copy (osodevops/kafka-backup#139)', async () => {
  const t = await start(1, COMPACTED, QUICK);
  await t.write([...numbered(0, 12), 'at the cut']);
  await t.wait(1500);
  const finish = await t.suspendedAt(/metadata/);
  await t.write(numbered(12, 24));
  await t.wait(1500);
  const records = await t.records(await finish());
  expect(records.length).toBeLessThan(13);
  expect(records.at(-1)).toEqual({ offset: 12, key: 'key', value: 'at the cut' });
});

test('a replica that has not heard of a hold does not compact', async () => {
  const t = await start(4, COMPACTED);
  const { node } = t.cluster.member(4);
  if (!node) throw new Error('node 4 is down');
  const topicId = t.image().topicIds.get('t') ?? '';
  expect(await t.settle(node.logs.policy.confirmCompaction(topicId))).toBe(true);
  const stale = node.store.image;
  await t.suspendedAt(/metadata/);
  Object.defineProperty(node.store, 'image', { value: stale });
  expect(await t.settle(node.logs.policy.confirmCompaction(topicId))).toBe(false);
});

test('a key whose tombstone was removed between two backups stays deleted', async () => {
  const t = await start(1, COMPACTED, QUICK);
  await t.write(['secret'], 'deleted');
  await t.backUp();
  // A new leader epoch keeps compaction from merging batches across the end of the first backup.
  const member = t.leader();
  t.cluster.kill(member, 'process');
  t.cluster.start(member);
  await t.write([null], 'deleted');
  for (let pass = 0; pass < 3; pass++) {
    await t.write(numbered(0, 6));
    await t.wait(1500);
  }
  const records = await t.records(await t.backUp());
  expect(records.filter(({ key }) => key === 'deleted')).toEqual([]);
  expect(tableOf(records)).toEqual({ key: numbered(5, 6)[0] });
});

test('the backup of a compacted topic shrinks with its log', async () => {
  const t = await start(1, { ...COMPACTED, 'min.compaction.lag.ms': '2000' }, QUICK);
  await t.write(numbered(0, 30));
  const before = bytesOf(segmentsOf(await t.backUp()));
  await t.wait(4000);
  expect(bytesOf(segmentsOf(await t.backUp()))).toBeLessThan(before / 3);
});

test.each(['between two backups', 'during a backup'])(
  'an unclean election %s does not mix two histories',
  async (when) => {
    const configs = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' };
    const t = await start(5, configs);
    await t.settle(t.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [4, 5] }]));
    await t.wait(1000);
    await t.write(['common']);
    t.cluster.kill(t.cluster.member(5), 'process');
    await t.write(numbered(0, 8));
    const finish =
      when === 'during a backup' ? await t.suspendedAt(/segment/) : await t.backUp().then(() => t.backUp);
    t.cluster.kill(t.cluster.member(4), 'process');
    await t.wait(500);
    await expect(t.settle(t.connect().sendAny(BeginBackup, { backupId: 'x' }, 0))).rejects.toThrow(
      't-0 has no leader',
    );
    t.cluster.start(t.cluster.member(5));
    await t.write(numbered(50, 60));
    expect(await t.values(await finish())).toEqual(['common', ...numbered(50, 60)]);
  },
);

test('a backup holds and copies tiered records, waits for their store, and outlives their topic', async () => {
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': '1024', 'local.retention.bytes': '0' };
  const t = await start(1, configs, {
    tieredStorage: { url: 's3://tier' },
    limits: { retentionCheckMs: 500, tieredUploadIntervalMs: 1000 },
  });
  const producer = t.client.producer({ transactionalId: 'x' });
  await t.settle(producer.begin());
  await t.settle(producer.send({ topic: 't', value: 'aborted' }));
  await t.write(numbered(0, 10));
  await t.settle(producer.abort());
  await t.wait(5000);
  expect(t.log()?.localLogStartOffset).toBeGreaterThan(5);
  const finish = await t.suspendedAt(/metadata/);
  await t.settle(t.admin.alterConfigs('t', { 'retention.ms': 1 }));
  await t.wait(3000);
  t.cluster.objectStore.isDown = true;
  void t.operator.sleep(3000).then(() => (t.cluster.objectStore.isDown = false));
  const backup = await finish();
  t.cluster.objectStore.objects.clear();
  expect(await t.values(backup)).toEqual(numbered(0, 10));
});

test('a job that finishes during a backup is deleted only afterwards', async () => {
  const t = await start(1, { 'queue.group': 'workers', 'queue.finished.retention.ms': '0' }, QUICK);
  await t.write(['job']);
  const finish = await t.suspendedAt(/metadata/);
  await t.settle(
    t.connect().sendAny(
      AlterShareGroupOffsets,
      {
        groupId: 'workers',
        topics: [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset: 1 }] }],
      },
      0,
    ),
  );
  await t.wait(2000);
  expect(await t.values(await finish())).toEqual(['job']);
  await t.wait(2000);
  expect(t.log()?.logStartOffset).toBe(1);
});

test('a redrive does not wait for a backup to free the space of its dead letters', async () => {
  const t = await start();
  const queue = t.client.queue('jobs', { value: string, partitions: 1 });
  await t.settle(queue.add('job'));
  const worker = queue.work(() => Promise.reject(new UnrecoverableError('failed')));
  await t.wait(3000);
  await t.settle(worker.close());
  await t.suspendedAt(/metadata/);
  const startMs = t.world.nowMs;
  await t.settle(queue.deadLetters.redrive('all'));
  expect(t.world.nowMs - startMs).toBeLessThan(5000);
  expect(await t.settle(queue.describe())).toMatchObject({ waiting: 1, dead: 0 });
});

test('the cleaner surveys each log once while a backup holds them all', async () => {
  const t = await start(1, COMPACTED);
  for (const name of ['u', 'v'])
    await t.settle(t.admin.createTopic({ name, partitions: 1, configs: COMPACTED }));
  for (const name of ['t', 'u', 'v']) await t.write(numbered(0, 6), 'key', name);
  await t.suspendedAt(/metadata/);
  const { logs } = t.leader().node ?? expect.fail('the node is down');
  const surveys = Array.from(logs.all(), ({ cleaner }) => vi.spyOn(cleaner, 'survey'));
  await t.world.runUntil(() => surveys.some(({ mock }) => mock.calls.length > 0), 60_000);
  await t.wait(100);
  expect(surveys.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1]);
});
