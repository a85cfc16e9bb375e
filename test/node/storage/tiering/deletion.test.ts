import { expect, test } from 'vitest';
import { range, tieredTopic } from '../../../core/storage/tiering/tiered-topic.ts';

test('retention by size counts records in both tiers once, on a new leader too (KAFKA-20732)', async () => {
  const t = await tieredTopic(3, { 'local.retention.bytes': '-2', 'retention.bytes': '21000' });
  await t.write(19);
  await t.until(() => t.remote().endOffset === 38);
  t.cluster.kill(t.leader(), 'process');
  await t.write(1);
  await t.wait(2000);
  expect(await t.read()).toEqual(range(0, 40));
  await t.alter({ 'retention.bytes': '8000' });
  await t.wait(1500);
  expect(await t.read()).toEqual(range(24, 40));
  expect(t.log().tiers.remote?.sizeBytes).toBeLessThan(9000);
  expect(t.objects().filter((name) => name.endsWith('.segment'))).toHaveLength(8);
});

test('the log start moves before objects go, and uploads continue after everything expired (Redpanda 8945)', async () => {
  const t = await tieredTopic(1, { 'retention.ms': '4000' });
  const early: string[] = [];
  t.store.onApplied.push((operation, name) => {
    if (name.includes('/owners/')) return;
    if (operation === 'delete' && Number(/\d{20}/.exec(name)) >= t.log().logStartOffset) early.push(name);
  });
  await t.write(18);
  await t.untilTiered();
  await t.until(() => t.objects().length === 0);
  expect(early).toEqual([]);
  await t.write(1);
  await t.untilTiered();
  expect(await t.read()).toEqual([36, 37]);
});

test('uploads and searches respect DeleteRecords inside a batch (Redpanda 26052 and 18097)', async () => {
  const t = await tieredTopic(1);
  await t.write(3);
  await t.untilTiered();
  await t.deleteBefore(3);
  expect(await t.run(t.log().offsetForTimestamp(0))).toMatchObject({ offset: 3 });
  await t.until(() => t.objects().length === 2);
  t.store.isDown = true;
  await t.write(3);
  await t.deleteBefore(9);
  t.store.isDown = false;
  await t.untilTiered();
  expect(await t.read()).toEqual([9, 10, 11]);
  await t.until(() => t.objects().length === t.remote().entries.length);
});

test.each([1, 5])('DeleteRecords up to %i during an upload is not undone by it', async (offset) => {
  const t = await tieredTopic(1);
  t.store.faults = { slow: 1 };
  await t.write(3);
  await t.until(() => t.store.uploads.size > 0);
  await t.deleteBefore(offset);
  await t.untilTiered();
  expect(await t.read()).toEqual(range(offset, 6));
});

test('a backup hold suspends retention, but not uploads', async () => {
  const t = await tieredTopic(1, { 'retention.ms': '1000' });
  const controller = t.leader().node?.controller;
  void controller?.propose([
    { type: 'BackupHold', backupId: 'b', holdId: 1, startedMs: t.world.startWallMs },
  ]);
  await t.write(2);
  await t.untilTiered();
  await t.wait(2000);
  expect(await t.read()).toEqual(range(0, 4));
  void controller?.propose([{ type: 'RemoveBackupHold', holdId: 1 }]);
  await t.until(() => t.objects().length === 0);
});

test("a copy of the data directory reads the original's store, and changes it only once it is the owner", async () => {
  const t = await tieredTopic(1);
  await t.write(2);
  await t.untilTiered();
  const [member, before] = [t.leader(), t.objects()];
  t.cluster.kill(member, 'process');
  t.world.network.registerHost('copy', member.machine.name);
  member.config = { voters: ['1@copy:7001'] };
  await t.start();
  await t.write(1);
  await t.deleteBefore(2);
  await t.wait(3000);
  expect(t.objects()).toEqual(before);
  expect(await t.read()).toEqual(range(2, 6));
  await t.run(t.admin.alterConfigs({ broker: 'all' }, { 'remote.log.storage.owner': 'copy:7001' }));
  await t.untilTiered();
  await t.until(() => t.objects().length === 2);
});

test('implausible future timestamps do not keep remote segments forever (KAFKA-20609)', async () => {
  const t = await tieredTopic(1, {
    'message.timestamp.after.max.ms': '9000000000000',
    'retention.ms': '3000',
  });
  await t.write(1, { aheadMs: 1e12 });
  await t.alter({ 'message.timestamp.after.max.ms': '1000' });
  await t.until(() => t.remote().startOffset === 2);
});

test('deleting a topic deletes its objects, but not those of other clusters or of its successor', async () => {
  const t = await tieredTopic(1, {}, { tieredSweepIntervalMs: 500 });
  await t.write(2);
  await t.untilTiered();
  const [own = ''] = t.objects();
  const foreign = [own.replace('tiers/', 'tiers/x'), `${own}.copy`];
  for (const name of foreign) t.store.objects.set(name, { bytes: new Uint8Array(1), modifiedMs: 0 });
  t.store.uploads.add({ name: own, startMs: 0 });
  await t.run(t.admin.deleteTopics(['t']));
  const configs = { 'remote.storage.enable': 'true' };
  const id = await t.run(t.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1, configs }));
  await t.run(t.program('other').client.producer().send({ topic: 't', value: 'v' }));
  await t.wait(4000);
  expect(t.objects()).toEqual([...foreign, expect.stringContaining(id)]);
  expect(t.store.uploads.size).toBe(0);
});

test('uploads can be paused, and tiering disabled and enabled again (KIP-950)', async () => {
  const t = await tieredTopic(1);
  await t.write(2);
  await t.untilTiered();
  await t.alter({ 'remote.log.copy.disable': 'true', 'local.retention.bytes': '-2' });
  await t.write(2);
  await t.wait(2000);
  expect(t.remote().endOffset).toBe(4);
  expect(await t.read()).toEqual(range(0, 8));
  await expect(t.alter({ 'remote.storage.enable': 'false' })).rejects.toThrow('remote.log.delete.on.disable');
  await t.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' });
  await t.until(() => t.objects().length === 0);
  await t.alter({
    'remote.storage.enable': 'true',
    'remote.log.copy.disable': 'false',
    'local.retention.bytes': '0',
  });
  await t.untilTiered();
  expect(await t.read()).toEqual(range(4, 8));
});

test('an uncommitted upload is swept once its records are deleted, although no upload follows', async () => {
  const t = await tieredTopic(1);
  t.store.onApplied.push((operation, name) => {
    if (operation !== 'put' || !name.endsWith('.segment')) return;
    t.store.isDown = true;
    t.cluster.kill(t.cluster.member(1), 'process');
  });
  await t.write(1);
  await t.until(() => t.store.isDown);
  t.cluster.start(t.cluster.member(1));
  await t.deleteBefore(2);
  expect(t.objects()).toHaveLength(1);
  t.store.isDown = false;
  await t.until(() => t.objects().length === 0);
});
