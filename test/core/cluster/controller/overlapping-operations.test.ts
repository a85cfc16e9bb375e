/** An operation that meets another one, a dead node, or a client that changes its moves. */

import { expect, test } from 'vitest';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { MIB, OperatedCluster } from './support/operated-cluster.ts';

async function clusterOf(racks: string, numPartitions: number, capacities: Record<number, number> = {}) {
  const c = await new OperatedCluster().add(racks);
  await c.h.createTopic('t', { numPartitions, replicationFactor: 3 });
  await c.setDefault('dead.broker.replacement.ms', 5_000);
  for (const [id, mib] of Object.entries(capacities)) c.capacities.set(Number(id), mib * MIB);
  return c;
}

test('a second removal also unregisters the node of the first, and nothing else interrupts that', async () => {
  const c = await clusterOf('-----', 8);
  await c.start({ kind: 'remove', nodes: [5] });
  await c.pass(5);
  await expect(c.start({ kind: 'rebalance' })).rejects.toThrow('"remove 5" is still running');
  const { id } = (await c.start({ kind: 'remove', nodes: [4] })) ?? {};
  expect(await c.start({ kind: 'remove', nodes: [4] })).toMatchObject({ id, nodes: [4, 5] });
  await c.pass(5);
  c.down.add(4).add(5);
  await c.pass(20);
  expect([...c.h.image.brokers.keys()]).toEqual([1, 2, 3]);
});

test('an operation that takes over from a drain says that its node stays closed', async () => {
  const c = await clusterOf('----', 8, { 1: 72, 2: 72, 3: 72 });
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(5);
  await c.add('-');
  await c.start({ kind: 'scale' });
  await c.pass(10);
  expect((await c.status())?.warnings).toContainEqual(expect.stringContaining('node 4 stays closed'));
});

test('the removal of a dead node does not stop its replacement', async () => {
  const c = await clusterOf('abcca', 4, { 4: 22 });
  c.down.add(3);
  await c.pass(4);
  await c.start({ kind: 'remove', nodes: [3] });
  await c.pass(40);
  expect(c.partitions.map(({ isr }) => isr.length)).toEqual([3, 3, 3, 3]);
  expect((await c.status())?.warnings).toContainEqual(expect.stringContaining('will share a rack'));
});

test("an operation's limit for the disks does not stop the replacement of a dead node", async () => {
  const c = await clusterOf('-----', 8, { 1: 120, 2: 120, 3: 120, 4: 120, 5: 120 });
  await c.start({ kind: 'drain', nodes: [5], diskPercentMax: 30 });
  await c.pass(3);
  c.down.add(4);
  await c.pass(40);
  expect(c.partitions.map(({ isr }) => isr.length)).toEqual(Array(8).fill(3));
});

test('a drain cancels the moves to its node that it cannot redirect', async () => {
  const c = await clusterOf('---', 8, { 1: 90, 2: 90, 3: 90 });
  await c.add('-');
  c.copied = 0;
  await c.start({ kind: 'rebalance' });
  await c.pass(3);
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(10);
  expect([(await c.status())?.state, c.loads()]).toEqual(['done', [8, 8, 8, 0]]);
});

test('a scale whose moves another client has cancelled says so', async () => {
  const c = await clusterOf('---', 8);
  await c.add('-');
  c.copied = 0;
  await c.start({ kind: 'scale' });
  await c.pass(3);
  const partitions = c.partitions.map(({ partition }) => ({ partitionIndex: partition, replicas: null }));
  const topics = [{ name: 't', partitions }];
  await c.h.call(AlterPartitionReassignments, {
    timeoutMs: 1_000,
    allowReplicationFactorChange: true,
    topics,
  });
  await c.pass(3);
  expect((await c.status())?.warnings).toEqual([expect.stringContaining('moves were cancelled')]);
});

test('a removal that takes over from one that stands still keeps its nodes and its throttle', async () => {
  const c = await clusterOf('-----', 8);
  c.copied = 0;
  await c.start({ kind: 'remove', nodes: [5], throttleBytesPerSec: MIB });
  await c.pass(70);
  expect((await c.status())?.obstacle?.code).toBe('no-progress');
  expect(await c.start({ kind: 'remove', nodes: [4] })).toMatchObject({
    nodes: [4, 5],
    throttleBytesPerSec: MIB,
    warnings: [],
  });
});

test('a cancelled operation still counts the partitions that it has not moved', async () => {
  const c = await clusterOf('----', 8);
  c.copied = 0;
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(3);
  await c.cancel();
  await c.pass(3);
  expect(await c.status()).toMatchObject({ state: 'cancelled', movedPartitions: 0, totalPartitions: 6 });
});
