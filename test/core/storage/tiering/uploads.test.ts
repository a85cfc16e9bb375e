import { expect, test, vi } from 'vitest';
import { string } from '../../../../src/client/index.ts';
import { UPLOAD_RATE } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { PrometheusMeter } from '../../../../src/core/platform/metrics/prometheus.ts';
import { RemoteReader } from '../../../../src/core/storage/tiering/read/remote-reader.ts';
import { range, tieredTopic } from './tiered-topic.ts';

test('a segment costs one put, and everything is readable through manifests after a restart', async () => {
  const t = await tieredTopic(1);
  await t.write(20);
  await t.untilTiered();
  expect(t.remote().entries[0]?.level).toBe(1);
  expect(t.objects()).toHaveLength(21);
  t.cluster.kill(t.leader(), 'power');
  await t.start();
  expect(await t.read()).toEqual(range(0, 40));
});

test('a quiet topic uploads on the timer, and an idle node only looks for copies of the cluster', async () => {
  const t = await tieredTopic(1, { 'segment.bytes': '1000000' }, { tieredUploadIntervalMs: 5000 });
  await t.write(3);
  await t.wait(4000);
  expect(t.objects()).toEqual([]);
  await t.wait(2000);
  expect(t.remote()).toMatchObject({ endOffset: 6, entries: { length: 1 } });
  const requests: string[] = [];
  t.store.onApplied.push((operation, name) => requests.push(`${operation} ${name}`));
  await t.wait(12_000);
  expect(requests.filter((request) => !/^list .*\/owners\/$/.test(request))).toEqual([]);
});

test("a deposed leader's upload never counts, and its successor continues in the middle of a segment", async () => {
  const configs = { 'segment.bytes': '1000000', 'local.retention.bytes': '-2' };
  const t = await tieredTopic(3, configs, { tieredSweepIntervalMs: 500 });
  await t.write(2);
  await t.until(() => t.remote().endOffset === 4);
  await t.write(2);
  await t.until(() => t.objects().length === 2);
  const [deposed, orphan = ''] = [t.leader(), t.objects()[1]];
  deposed.machine.pause();
  await t.write(1);
  deposed.machine.resume();
  await t.until(() => !t.store.objects.has(orphan));
  await t.alter({ 'local.retention.bytes': '0' });
  await t.untilTiered();
  expect(await t.read()).toEqual(range(0, 10));
});

test('while the store is down, writes go on, retries back off, and nothing local is deleted', async () => {
  const t = await tieredTopic(1);
  const member = t.leader();
  const meter = new PrometheusMeter(member.machine.platform.clock);
  t.cluster.kill(member, 'process');
  Object.assign(member.machine.restart(), { meter });
  await t.start();
  const metric = async (name: string) => {
    const lines = (await t.run(meter.scrape())).body.split('\n');
    return Number(lines.find((line) => line.startsWith(`odradek_tiering_${name}`))?.split(' ')[1]);
  };
  t.store.isDown = true;
  await t.write(5);
  await t.wait(10_000);
  expect(await metric('failing_partitions')).toBe(1);
  expect(await metric('upload_lag_seconds')).toBeGreaterThan(9);
  expect(await metric('upload_lag_bytes')).toBe(t.log().sizeBytes);
  expect(await metric('errors_total{operation="upload"}')).toBeOneOf([4, 5, 6]);
  expect(t.log().localLogStartOffset).toBe(0);
  t.store.isDown = false;
  await t.untilTiered();
  expect([await metric('failing_partitions'), await metric('upload_lag_seconds')]).toEqual([0, 0]);
  expect(await t.read()).toEqual(range(0, 10));
});

test('lost responses and late requests leave only orphans, which are swept', async () => {
  const t = await tieredTopic(1, {}, { tieredSweepIntervalMs: 300 });
  t.store.faults = { lostResponse: 0.15, late: 0.15 };
  let deleted = 0;
  t.store.onApplied.push((operation) => {
    if (operation === 'delete') deleted++;
  });
  await t.write(14);
  await t.untilTiered();
  t.store.faults = {};
  await t.wait(10_000);
  expect(deleted).toBeGreaterThan(0);
  expect(t.objects()).toHaveLength(t.remote().entries.length);
  expect(await t.read()).toEqual(range(0, 28));
});

test('an open transaction holds uploads back, and a segment lists it although its marker comes later', async () => {
  const t = await tieredTopic(1);
  const producer = t.client.producer({ transactionalId: 'x', value: string });
  let abort: ((reason: Error) => void) | undefined;
  const transaction = producer.transaction(async (tx) => {
    await tx.send({ topic: 't', value: 'aborted' });
    await new Promise((_, reject) => {
      abort = reject;
    });
  });
  await t.until(() => abort !== undefined);
  await t.write(4);
  await t.wait(3000);
  expect(t.objects()).toEqual([]);
  abort?.(new Error('cancelled'));
  await expect(t.run(transaction)).rejects.toThrow('cancelled');
  await t.until(() => t.log().localLogStartOffset === 10);
  for (const toOffset of [1, 10])
    expect(await t.run(Promise.resolve(t.log().abortedBetween(0, toOffset)))).toMatchObject([
      { firstOffset: 0, lastOffset: 9 },
    ]);
});

test('a transaction that only one object lists as aborted hides no records of the next', async () => {
  const t = await tieredTopic(1);
  for (const _ of [1, 2]) {
    await t.write(2);
    await t.untilTiered();
  }
  // An unclean election has truncated the marker at offset 7 since the first upload.
  const stale = { producerId: 1, firstOffset: 0, lastOffset: 7 };
  using listed = vi.spyOn(RemoteReader.prototype, 'abortedBetween');
  listed.mockImplementation(async ({ baseOffset }) => (baseOffset === 0 ? [stale] : []));
  expect(await t.run(Promise.resolve(t.log().abortedBetween(0, 8)))).toEqual([
    { ...stale, lastOffset: t.remote().entries[0]?.endOffset },
  ]);
});

test('uploaded records survive the unclean election of a replica that never had them', async () => {
  const t = await tieredTopic(3, { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' });
  const first = t.leader();
  const others = t.cluster.nodes.filter((member) => member !== first);
  for (const { node } of others) node?.replicas.close();
  await t.write(3);
  await t.untilTiered();
  for (const member of t.cluster.nodes) t.cluster.kill(member, 'process');
  for (const member of others) t.cluster.start(member);
  await t.write(2);
  await t.untilTiered();
  expect(await t.read()).toEqual(range(0, 10));
});

test('uploads that the metadata has lost are recovered from the store', async () => {
  const t = await tieredTopic(1);
  await t.write(2);
  await t.untilTiered();
  const older = t.remote();
  await t.write(4);
  await t.untilTiered();
  void t
    .leader()
    .node?.controller.propose([{ type: 'RemoteLog', topicId: t.topicId, partition: 0, ...older }]);
  await t.until(() => t.remote().endOffset === 4);
  await t.untilTiered();
  expect(await t.read()).toEqual(range(0, 12));
});

test('a changed bucket stops uploads and is an outage for readers, whereas a missing object is named', async () => {
  const t = await tieredTopic(1);
  await t.write(1);
  await t.untilTiered();
  const original = [...t.store.objects];
  t.store.objects.clear();
  await t.write(2);
  await t.wait(3000);
  expect(t.store.objects.size).toBe(0);
  await expect(t.read()).rejects.toThrow("is not the store that holds this cluster's data");
  for (const [name, object] of original) t.store.objects.set(name, object);
  await t.untilTiered();
  const [name = ''] = t.objects();
  t.store.objects.delete(name);
  await expect(t.read()).rejects.toMatchObject({
    code: 'CORRUPT_MESSAGE',
    message: expect.stringContaining(name),
  });
});

test('leaders that upload for the first time together agree on the store', async () => {
  const t = await tieredTopic(3);
  const configs = { 'remote.storage.enable': 'true' };
  const id = await t.run(t.admin.createTopic({ name: 'wide', partitions: 6, replicationFactor: 1, configs }));
  await t.run(
    t.client.producer().sendMany(range(0, 6).map((partition) => ({ topic: 'wide', partition, value: 'v' }))),
  );
  await t.until(() => t.image().remoteLogs.get(id)?.size === 6);
  expect(t.objects()).toHaveLength(6);
});

test('the upload quota limits the rate, and can be lifted', async () => {
  const t = await tieredTopic(1);
  await t.run(t.admin.alterConfigs({ broker: 1 }, { [UPLOAD_RATE]: '1000' }));
  await t.write(12);
  await t.wait(4000);
  expect(t.log().tiers.remote?.sizeBytes).toSatisfy((bytes: number) => bytes > 2000 && bytes < 5500);
  await t.run(t.admin.alterConfigs({ broker: 1 }, { [UPLOAD_RATE]: null }));
  await t.wait(3000);
  expect(t.remote().endOffset).toBe(24);
});
