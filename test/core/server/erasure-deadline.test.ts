/** With `erasureDeadlineMs` and otherwise default settings, deleted data leaves every file. */

import { expect, test, vi } from 'vitest';
import { remoteLogIn } from '../../../src/core/cluster/metadata/sections/remote-logs.ts';
import { COMPRESSION, loadCompressor, setCodec } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';
import { erasureOf } from '../../../src/core/server/partitions/erasure.ts';
import { ObjectStoreError } from '../../../src/core/storage/object-store/object-store.ts';
import { RemoteLog } from '../../../src/core/storage/tiering/remote-log.ts';
import { Sweeper } from '../../../src/core/storage/tiering/sweeper.ts';
import { AT, DEADLINE_MS, started } from './erasure-support.ts';

/** The rest belongs to the layers above the log, and to a standby. */
const SHARE_MS = (DEADLINE_MS * 5) / 8;
const COMPACTED = { 'cleanup.policy': 'compact', 'key.index.enable': true };

// A codec loads in real time, which the simulation does not wait for.
setCodec(COMPRESSION.gzip, await javascriptCodecs(COMPRESSION.gzip));
await loadCompressor(COMPRESSION.gzip);

test('the edition sets seven days, which leave the default of delete.retention.ms alone', () => {
  expect(erasureOf({})).toBeUndefined();
  expect(erasureOf({ edition: 2027, erasureDeadlineMs: 0 })).toBeUndefined();
  expect(erasureOf({ edition: 2027 })).toMatchObject({ deadlineMs: 7 * 86_400_000, holdMs: 28 * 3_600_000 });
});

test.each([1, 2, 3, 4])(
  'DeleteRecords before offset %i erases them from the active segment',
  async (offset) => {
    const t = await started({ 'retention.ms': -1, 'key.index.enable': true });
    const all = ['<ada>', '<bob>', '<cy>', '<di>'];
    for (const batch of [all.slice(0, 2), all.slice(2)])
      await t.send(Object.fromEntries(batch.map((text) => [text, text])));
    await t.deleteBefore(offset);
    expect(t.filesWith('<ada>')).not.toEqual([]);
    await t.pass(SHARE_MS);
    expect(all.slice(0, offset).flatMap(t.filesWith)).toEqual([]);
    await t.restart('power');
    await t.send({ eve: 'new' });
    expect(await t.values()).toEqual([...all.slice(offset), 'new']);
  },
);

test('without a deadline, a segment with live records stays as it is', async () => {
  const t = await started({}, { erasureDeadlineMs: 0 }, 1);
  await t.send({ a: '<ada>', b: '<bob>' });
  await t.deleteBefore(1);
  await t.pass(120_000);
  expect(t.filesWith('<ada>')).toHaveLength(1);
});

test.each(['commit', 'abort'] as const)(
  'the rest of a compressed batch follows its transaction (%s)',
  async (end) => {
    const t = await started({}, {}, 1);
    const producer = t.client.producer({ transactionalId: 'x', compression: 'gzip' });
    await t.world.settle(producer.begin());
    await t.send({ a: 'a'.repeat(99), b: 'b'.repeat(99) }, {}, producer);
    await t.deleteBefore(1);
    await t.pass(SHARE_MS);
    expect(t.filesWith('').filter((name) => name.endsWith('.log'))).toEqual([
      expect.stringMatching(/01\.log$/),
    ]);
    await t.world.settle(end === 'commit' ? producer.commit() : producer.abort());
    await t.restart('power');
    expect(await t.values()).toEqual(end === 'commit' ? ['b'.repeat(99)] : []);
  },
);

test.each([0, 3_000_000, -3_000_000])(
  'old values and the last tombstone go, with timestamps off by %i ms',
  async (skewMs) => {
    const t = await started({ ...COMPACTED, 'min.compaction.lag.ms': 500 });
    const timestamp = Math.floor(t.cluster.nodes[0]?.node?.platform.clock.wallMs() ?? 0) + skewMs;
    await t.send({ '<ada>': '<street>', bob: '<old>' }, { timestamp });
    await t.send({ bob: 'new' }, { timestamp });
    await t.send({ '<ada>': null }, { timestamp });
    await t.pass(SHARE_MS);
    expect(['<ada>', '<street>', '<old>'].flatMap(t.filesWith)).toEqual([]);
    expect(await t.values()).toEqual(['new']);
    const configs = await t.world.settle(t.admin.describeConfigs({ topic: 't' }));
    expect(configs.find(({ name }) => name === 'delete.retention.ms')?.value).toBe('666');
    await t.send({ cy: 'next' });
    expect(await t.values()).toEqual(['new', 'next']);
  },
);

test.each(['stop', 'power'] as const)('frequent restarts (%s) do not postpone an erasure', async (how) => {
  const erasureDeadlineMs = 400_000;
  const t = await started({ 'cleanup.policy': 'compact,delete' }, { erasureDeadlineMs }, 1);
  const timestamp = Math.floor(t.cluster.nodes[0]?.node?.platform.clock.wallMs() ?? 0) + 3_000_000;
  await t.send({ first: '<deleted>', '<ada>': '<street>', bob: 'kept' }, { timestamp });
  await t.send({ '<ada>': null }, { timestamp });
  await t.deleteBefore(1);
  for (const endMs = t.world.nowMs + erasureDeadlineMs * 0.6; t.world.nowMs < endMs; await t.restart(how))
    await t.pass(15_000);
  expect(['<deleted>', '<ada>', '<street>'].flatMap(t.filesWith)).toEqual([]);
  expect(await t.values()).toEqual(['kept']);
});

const SEVEN_DAYS = { ...COMPACTED, 'min.compaction.lag.ms': 604_800_000, 'delete.retention.ms': 604_800_000 };

test('the history that a source gives its topics is shortened', async () => {
  const t = await started({ ...SEVEN_DAYS, 'max.message.bytes': 32 * 2 ** 20 }, {}, 1);
  await t.send({ '<ada>': null });
  await t.pass(SHARE_MS);
  expect(t.filesWith('<ada>')).toEqual([]);
});

test.each([
  ['seven days for both lags', SEVEN_DAYS],
  ['the lag of a delay topic', { 'delay.targets': 'other', 'min.compaction.lag.ms': 604_800_000 }],
])('%s stays if a user has set it', async (_, configs) => {
  const t = await started(configs, {}, 1);
  await t.pass(100);
  const { node } = t.cluster.nodes[0] ?? {};
  const log = node?.replicas.partition(node.store.image.topicIds.get('t') ?? '', 0)?.log;
  expect(log?.config.minCompactionLagMs).toBe(604_800_000);
});

test('expired records go although their segment keeps growing', async () => {
  const t = await started({ 'retention.ms': 1000 }, {}, 1);
  await t.send({ a: '<ada>' });
  for (let i = 0; i < 10; i++) await t.send({ a: 'more' }).then(() => t.pass(250));
  expect(t.filesWith('<ada>')).toEqual([]);
});

test('a deleted topic leaves the trash, the metadata log and its snapshots', async () => {
  const t = await started({ 'retention.ms': 987654321987 });
  await t.send({ a: '<ada>' });
  await t.pass(SHARE_MS);
  expect(t.filesWith('987654321987')).toEqual(Array(3).fill(expect.stringContaining('.snapshot')));
  await t.world.settle(t.admin.deleteTopics(['t']));
  await t.pass(SHARE_MS);
  expect(['<ada>', '987654321987'].flatMap(t.filesWith)).toEqual([]);
  await t.restart('power');
  expect(await t.world.settle(t.admin.listTopics())).toEqual([]);
});

test('the name of a deleted group leaves the tombstones of __consumer_offsets', async () => {
  const t = await started({}, {}, 1);
  await t.world.settle(t.admin.alterOffsets('group-of-ada', [{ ...AT, offset: 0 }]));
  await t.world.settle(t.admin.deleteGroups(['group-of-ada']));
  await t.pass(DEADLINE_MS / 20);
  expect(t.cluster.nodes[0]?.node?.store.image.offsetTombstones.size).toBe(1);
  await t.pass(SHARE_MS);
  expect(t.filesWith('group-of-ada')).toEqual([]);
});

test('the metadata log from before a quorum recovery is deleted', async () => {
  const t = await started({}, {}, 1);
  const node = t.cluster.nodes[0]?.node;
  if (!node) throw new Error('the node is down');
  await t.world.settle(node.platform.disk.mkdir(`${node.config.dataDir}/raft.before-recovery`));
  await t.restart('stop');
  const kept = () => t.filesWith('').filter((name) => name.includes('before-recovery'));
  await t.pass(100);
  expect(kept()).toHaveLength(1);
  await t.pass(SHARE_MS);
  expect(kept()).toEqual([]);
});

test.each([2, 20])(
  'tiered storage with %i objects loses the start of one, and so does its key index',
  async (objects) => {
    const t = await started(
      { 'remote.storage.enable': true, 'local.retention.ms': 1, 'key.index.enable': true },
      { tieredStorage: { url: 's3://tier' }, limits: { tieredUploadIntervalMs: 100 } },
    );
    for (let i = 0; i < objects; i++)
      await t.send({ [`<a${i}>`]: `<a${i}>`, [`b${i}`]: `b${i}` }).then(() => t.pass(600));
    await t.pass(1500);
    expect(t.filesWith('<a1>')).toEqual(
      expect.arrayContaining([expect.stringMatching(/segment$/), expect.stringMatching(/keys$/)]),
    );
    const before = await t.values();
    await t.deleteBefore(3);
    await t.pass(SHARE_MS);
    expect(['<a0>', '<a1>'].flatMap(t.filesWith)).toEqual([]);
    expect(await t.values()).toEqual(before.slice(3));
    await t.pass(DEADLINE_MS);
    expect(t.overdue()).toEqual([]);
  },
);

test.each([
  ['delete.retention.ms', '86400000', '100'],
  ['min.compaction.lag.ms', '86400000', '0'],
  ['keep.tombstones', 'true', 'false'],
])('an explicit %s is respected, and reported until it changes', async (name, value, remedy) => {
  const t = await started({ ...COMPACTED, [name]: value }, {}, 1);
  await t.send({ '<ada>': null });
  await t.pass(DEADLINE_MS - 500);
  expect(t.overdue()).toEqual([]);
  await t.pass(1500);
  expect(t.filesWith('<ada>')).not.toEqual([]);
  expect(t.overdue()).toEqual([{ what: 'partition t-0', reason: expect.stringContaining(name) }]);
  expect(t.world.log.filter((line) => JSON.stringify(line).includes('partition t-0'))).toHaveLength(1);
  const { brokers } = await t.world.settle(t.admin.describeHealth());
  expect(brokers[0]?.overdueErasures).toEqual([expect.stringContaining(name)]);
  await t.world.settle(t.admin.alterConfigs({ topic: 't' }, { [name]: remedy }));
  await t.pass(SHARE_MS);
  expect([t.filesWith('<ada>'), t.overdue()]).toEqual([[], []]);
});

test('an open transaction is reported, and its records go once it aborts', async () => {
  const t = await started(COMPACTED, {}, 1);
  const producer = t.client.producer({ transactionalId: 'x' });
  await t.send({ ada: 'kept' });
  await t.world.settle(producer.begin());
  await t.send({ ada: '<aborted>' }, {}, producer);
  await t.pass(DEADLINE_MS + 1000);
  expect(t.overdue()).toMatchObject([{ reason: expect.stringContaining('transaction') }]);
  await t.world.settle(producer.abort());
  await t.pass(SHARE_MS);
  expect([t.filesWith('<aborted>'), t.overdue(), await t.values()]).toEqual([[], [], ['kept']]);
});

test('unchanged segments are not written again, and an idle node writes nothing', async () => {
  const t = await started({ 'cleanup.policy': 'compact' }, {}, 1);
  await t.send({ large: 'x'.repeat(400_000) });
  await t.pass(SHARE_MS);
  const disk = t.cluster.nodes[0]?.node?.platform.disk;
  if (!disk) throw new Error('the node is down');
  const open = vi.spyOn(disk, 'open');
  for (const value of ['<old>', 'new']) await t.send({ small: value }).then(() => t.pass(SHARE_MS));
  const swaps = open.mock.calls.flatMap(([path]) => /\d+-\d+\.swap/.exec(path) ?? []);
  expect([t.filesWith('<old>'), swaps]).toEqual([[], ['1-3.swap']]);
  open.mockClear();
  await t.pass(3 * DEADLINE_MS);
  expect(open.mock.calls).toEqual([]);
});

const TIERED = [
  { 'remote.storage.enable': true, 'local.retention.ms': 1 },
  { tieredStorage: { url: 's3://tier' }, limits: { tieredUploadIntervalMs: 100 } },
] as const;

test.each([2, 17])(
  'a quorum recovery that loses the replacement of one of %i objects loses no record',
  async (objects) => {
    const t = await started(...TIERED, 1);
    for (let i = 0; i < objects; i++) await t.send({ a: `<a${i}>`, b: `b${i}` }).then(() => t.pass(600));
    await t.pass(1500);
    const node = t.cluster.nodes[0]?.node;
    if (!node) throw new Error('the node is down');
    const topicId = node.store.image.topicIds.get('t') ?? '';
    const [older, before] = [remoteLogIn(node.store.image, topicId, 0), await t.values()];
    await t.deleteBefore(3);
    await t.pass(SHARE_MS);
    expect(t.filesWith('<a1>')).toEqual([]);
    void node.controller.propose([{ type: 'RemoteLog', topicId, partition: 0, ...older }]);
    await t.pass(100);
    using _recovered = vi.spyOn(RemoteLog.prototype, 'mayLackUploads', 'get').mockReturnValue(true);
    await t.restart('power');
    await t.send({ c: 'new' });
    await t.pass(DEADLINE_MS);
    expect(await t.values()).toEqual([...before.slice(3), 'new']);
  },
);

test('a new controller soon reports that it cannot delete tiered objects', async () => {
  using _denied = vi
    .spyOn(Sweeper.prototype, 'sweepAll')
    .mockRejectedValue(new ObjectStoreError('denied', '', 'denied'));
  const t = await started(TIERED[0], { ...TIERED[1], erasureDeadlineMs: 32_000 }, 1);
  await t.pass(11_000);
  expect(t.overdue()).toMatchObject([{ what: 'tiered storage' }]);
});
