/** The operations that the controller runs: scale, remove, drain, rebalance, and the automatic ones. */

import { expect, test } from 'vitest';
import { isCordoned } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { copyRateOf } from '../../../../src/core/server/partitions/assignments.ts';
import { MIB, OperatedCluster } from './support/operated-cluster.ts';

const DELAY = 'dead.broker.replacement.ms';

async function clusterOf(racks: string, numPartitions = 8, replicationFactor = 3) {
  const c = await new OperatedCluster().add(racks);
  await c.h.createTopic('t', { numPartitions, replicationFactor });
  return c;
}

test('a scale changes the voters, copies, and raises the minimum only afterwards', async () => {
  const c = await clusterOf('a', 4, 1);
  await c.add('bc');
  c.copied = 0;
  await c.start({ kind: 'scale' });
  await c.pass(5);
  expect([c.h.voterIds, c.h.image.topicByName('t')?.config.minInsyncReplicas]).toEqual([[1, 2, 3], 1]);
  expect(await c.status()).toMatchObject({ state: 'copying', totalPartitions: 4, totalBytes: 80 * MIB });
  c.copied = 1;
  await c.pass(5);
  expect([c.loads(), c.h.image.topicByName('t')?.config.minInsyncReplicas]).toEqual([[4, 4, 4], 2]);
  expect(await c.status()).toMatchObject({
    state: 'done',
    movedPartitions: 4,
    copiedBytes: 80 * MIB,
    moves: [],
  });
});

test('a minimum does not rise above the replicas that are in sync', async () => {
  const c = await clusterOf('---', 1);
  const minIsr = () => c.h.image.topicByName('t')?.config.minInsyncReplicas;
  const leader = c.brokers.get(c.h.partition().leader);
  if (leader) await c.h.alterIsr(leader, [leader]);
  c.copied = 0;
  await c.start({ kind: 'scale' });
  await c.pass(3);
  expect([minIsr(), (await c.status())?.obstacle?.code]).toEqual([1, 'out-of-sync']);
  c.copied = 1;
  await c.pass(3);
  expect([minIsr(), (await c.status())?.state]).toEqual([2, 'done']);
});

test('the status has the bytes, rate and remaining time of each move and of all', async () => {
  const c = await clusterOf('----', 4);
  c.copied = 0;
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(2);
  for (let tenths = 1; tenths <= 5; tenths++) {
    c.copied = tenths / 10;
    await c.pass(1);
  }
  const status = await c.status();
  expect(status).toMatchObject({ totalBytes: 30 * MIB, copiedBytes: 15 * MIB, movedPartitions: 0 });
  expect(status?.moves[0]).toMatchObject({ topic: 't', totalBytes: 10 * MIB, copiedBytes: 5 * MIB });
  for (const progress of [status, status?.moves[0]]) {
    expect(progress?.remainingMs).toBeGreaterThan(4_000);
    expect(progress?.remainingMs).toBeLessThan(10_000);
  }
  await c.pass(62);
  expect((await c.status())?.obstacle).toMatchObject({ code: 'no-progress' });
});

test('a removal survives the controller, lasts, can be repeated, and leaves no setting', async () => {
  const c = await clusterOf('----');
  await c.h.alterConfig({ broker: 2 }, 'follower.replication.throttled.rate', '7');
  const configs = c.h.image.brokerConfigs;
  c.copied = 0;
  await c.start({ kind: 'remove', nodes: [1], throttleBytesPerSec: 5 });
  await c.pass(5);
  expect([2, 3].map((id) => copyRateOf(c.h.image, id))).toEqual([5, 5]);
  c.h.depose();
  c.h.elect();
  c.copied = 1;
  await c.pass(5);
  expect(await c.status()).toMatchObject({ id: 1, state: 'stopping', obstacle: { code: 'node-running' } });
  c.down.add(1);
  await c.pass(5);
  expect([c.h.voterIds, c.h.image.removedBrokers.has(1)]).toEqual([[2, 3, 4], true]);
  expect([2, 3].map((id) => copyRateOf(c.h.image, id))).toEqual([7, Number.POSITIVE_INFINITY]);
  expect([...c.h.image.brokerConfigs.keys()]).toEqual([...configs.keys()]);
  await c.start({ kind: 'remove', nodes: [1] });
  await c.pass(2);
  expect(await c.status()).toMatchObject({ id: 2, state: 'done', previousState: 'done', movedPartitions: 0 });
  await expect(c.start({ kind: 'remove', nodes: [9] })).rejects.toThrow('there is no node 9');
});

test('one operation runs at a time, a repetition joins it, and a cancellation undoes what is unfinished', async () => {
  const c = await clusterOf('-----');
  const before = c.loads();
  c.copied = 0;
  await c.start({ kind: 'remove', nodes: [5], throttleBytesPerSec: 5 });
  await c.pass(3);
  await expect(c.start({ kind: 'remove', nodes: [4] })).rejects.toMatchObject({
    code: 'OPERATION_IN_PROGRESS',
  });
  expect(await c.start({ kind: 'remove', nodes: [5] })).toMatchObject({ id: 1, throttleBytesPerSec: 5 });
  expect(await c.start({ kind: 'remove', nodes: [5], throttleBytesPerSec: 9 })).toMatchObject({
    throttleBytesPerSec: 9,
  });
  await c.cancel();
  await c.pass(3);
  expect(await c.status()).toMatchObject({ state: 'cancelled', movedPartitions: 0 });
  expect([c.loads(), isCordoned(c.h.image, 5), copyRateOf(c.h.image, 1)]).toEqual([before, false, Infinity]);
});

test('a removal takes over from an operation that waits for the dead node', async () => {
  const c = await clusterOf('---');
  await c.add('--');
  c.copied = 0;
  await c.start({ kind: 'scale', voters: 3 });
  await c.pass(3);
  c.down.add(5);
  await c.pass(3);
  c.copied = 1;
  await c.pass(3);
  expect((await c.status())?.obstacle).toMatchObject({ code: 'node-down', nodes: [5] });
  await c.start({ kind: 'remove', nodes: [5] });
  await c.pass(5);
  expect(await c.status()).toMatchObject({ id: 2, state: 'done' });
  expect(c.partitions.filter(({ isr }) => isr.length !== 3)).toEqual([]);
});

test('a replacement copies only what fits, names the obstacle, and continues on a new node', async () => {
  const c = await clusterOf('----');
  for (const id of [1, 2, 3, 4]) c.capacities.set(id, 84 * MIB);
  await c.setDefault(DELAY, 5_000);
  c.down.add(4);
  await c.pass(15);
  expect(c.loads()).toEqual([7, 7, 7, 3]);
  expect(await c.status()).toMatchObject({
    kind: 'replace',
    nodes: [4],
    obstacle: { code: 'no-room' },
    movedPartitions: 3,
    totalPartitions: 6,
  });
  // A new controller does not wait for the delay again.
  c.h.depose();
  c.h.elect();
  await c.add('-');
  await c.pass(4);
  expect([c.loads(), (await c.status())?.state]).toEqual([[7, 7, 7, 0, 3], 'done']);
});

test('an operation does not delay the replacement of a dead node', async () => {
  const c = await clusterOf('------');
  await c.setDefault(DELAY, 5_000);
  c.copied = 0;
  await c.start({ kind: 'drain', nodes: [6] });
  c.down.add(5);
  await c.pass(10);
  expect(
    c.partitions.filter(({ replicas, reassignment }) => (reassignment?.target ?? replicas).includes(5)),
  ).toEqual([]);
  c.copied = 1;
  await c.pass(5);
  expect([c.loads().slice(4), await c.status()]).toMatchObject([[0, 0], { id: 1, state: 'done' }]);
});

test('a cancelled replacement waits for the delay again', async () => {
  const c = await clusterOf('----');
  await c.setDefault(DELAY, 10_000);
  c.copied = 0;
  c.down.add(4);
  await c.pass(15);
  await c.cancel();
  await c.pass(8);
  expect(await c.status()).toMatchObject({ id: 1, state: 'cancelled' });
  await c.pass(8);
  expect(await c.status()).toMatchObject({ id: 2, state: 'copying' });
});

test.each([25, 26])(
  'at feature level %i, a rack that returns after its replacement gets its replicas back',
  async (level) => {
    const c = await new OperatedCluster().add('abca', level);
    await c.h.createTopic('t', { numPartitions: 6 });
    await c.setDefault(DELAY, 5_000);
    c.down.add(3);
    await c.pass(15);
    expect(c.loads()).toEqual([6, 6, 0, 6]);
    c.down.clear();
    await c.pass(15);
    expect(c.loads().slice(1, 3)).toEqual([6, 6]);
    expect(c.h.image.operation).toEqual(
      level < 26 ? undefined : expect.objectContaining({ id: 2, state: 'done', awaited: [] }),
    );
  },
);

test('a drain gives up no rack for lack of room, and continues with a higher limit', async () => {
  const c = await clusterOf('abcca', 4);
  const load = c.loads()[3] ?? 0;
  c.capacities.set(4, 44 * MIB);
  await c.start({ kind: 'drain', nodes: [3] });
  await c.pass(5);
  expect([load < 4, c.loads().slice(2, 4), (await c.status())?.obstacle?.code]).toEqual([
    true,
    [1, 3],
    'no-room',
  ]);
  await c.start({ kind: 'drain', nodes: [3], diskPercentMax: 95 });
  await c.pass(5);
  expect([c.loads().slice(2, 4), await c.status()]).toMatchObject([
    [0, 4],
    { id: 1, state: 'done', warnings: [] },
  ]);
});

test('copies are withdrawn from a disk that producers fill meanwhile', async () => {
  const c = await clusterOf('----', 4);
  for (const id of [1, 2, 3]) c.capacities.set(id, 60 * MIB);
  c.copied = 0.9;
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(3);
  expect(c.loads()).toEqual([4, 4, 4, 3]);
  c.partitionBytes = 15 * MIB;
  await c.pass(3);
  expect([c.loads(), (await c.status())?.obstacle?.code]).toEqual([[3, 3, 3, 3], 'no-room']);
});

test('new nodes relieve full ones, even if their bytes are even', async () => {
  const c = await clusterOf('----');
  c.capacities.set(1, 61 * MIB);
  await c.start({ kind: 'rebalance' });
  await c.pass(5);
  expect([c.loads()[0], (await c.status())?.state]).toEqual([5, 'done']);
});

test('removed logs that wait for their deletion leave no room, but are no reason to move more', async () => {
  const c = await clusterOf('----');
  c.capacities.set(1, 100 * MIB);
  c.trash.set(1, 30 * MIB);
  await c.start({ kind: 'rebalance' });
  await c.pass(3);
  expect([c.loads(), await c.status()]).toMatchObject([[6, 6, 6, 6], { state: 'done', warnings: [] }]);
  await c.start({ kind: 'remove', nodes: [2] });
  await c.pass(3);
  expect([c.loads()[0], c.h.voterIds, (await c.status())?.obstacle?.code]).toEqual([6, [1, 2, 3], 'no-room']);
  c.trash.clear();
  await c.pass(5);
  expect([c.loads(), c.h.voterIds]).toEqual([
    [8, 0, 8, 8],
    [1, 3, 4],
  ]);
});

test('a rebalance names the disks that it cannot relieve', async () => {
  const c = await clusterOf('---');
  c.capacities.set(1, 81 * MIB);
  await c.start({ kind: 'rebalance' });
  await c.pass(3);
  expect(await c.status()).toMatchObject({
    state: 'done',
    warnings: [expect.stringContaining('node 1 stays above 85%')],
  });
});

test('nodes with a rack do not get all the data beside nodes without one', async () => {
  const c = await clusterOf('---', 10);
  await c.add('ab');
  await c.start({ kind: 'scale' });
  await c.pass(10);
  expect([c.loads(), c.h.voterIds.length]).toEqual([[6, 6, 6, 6, 6], 5]);
  expect((await c.status())?.warnings).toEqual([expect.stringContaining('node 1, 2, 3 has no rack')]);
});

test('a plan names the redundancy that it gives up', async () => {
  const c = await clusterOf('abca');
  await c.start({ kind: 'drain', nodes: [3] });
  await c.pass(3);
  expect((await c.status())?.warnings).toEqual([expect.stringContaining('replicas of t will share a rack')]);
  await c.start({ kind: 'remove', nodes: [2, 3, 4], replicationFactor: 1 });
  await c.pass(5);
  expect((await c.status())?.warnings.join()).toMatch(
    /only one replica will remain of t.*voters: 0 instead of 1/,
  );
});

test('a change that the topic policy forbids is an obstacle', async () => {
  const c = await new OperatedCluster({ topicPolicy: { replicationFactorMin: 3 } }).add('---');
  await c.h.createTopic('t');
  await c.start({ kind: 'scale', replicationFactor: 2 });
  await c.pass(3);
  expect([c.loads(), (await c.status())?.obstacle?.code]).toEqual([[1, 1, 1], 'rejected']);
});

test.each([
  [{ kind: 'replace', nodes: [1] }, 'must be scale'],
  [{ kind: 'drain' }, 'requires nodes'],
  [{ kind: 'rebalance', voters: 3 }, 'accepts no voters'],
  [{ kind: 'scale', throttleBytesPerSec: 0 }, 'throttleBytesPerSec must be'],
  [{ kind: 'drain', nodes: [1] }, 'too few nodes'],
])('the goal %j is rejected', async (goal, message) => {
  const c = await clusterOf('---');
  await expect(c.start(goal as never)).rejects.toThrow(message);
  expect(await c.status()).toBeNull();
});
