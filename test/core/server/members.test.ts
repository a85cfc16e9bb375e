/** Members of a group whose processes restart, and whose coordinator dies, on a simulated cluster. */

import { beforeEach, expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { Consumer } from '../../../src/client/index.ts';

let world: SimWorld;
let cluster: SimCluster;
beforeEach(async () => {
  world = new SimWorld({ seed: 1 });
  cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', cluster.bootstrap).client().admin();
  await world.settle(admin.createTopic({ name: 't', partitions: 6 }), 10_000);
});

interface Process {
  readonly machine: ClientMachine;
  readonly consumer: Consumer;
  /** The error that ended the consume loop. */
  error?: { readonly code?: string };
}

/** The events received by all rebalance listeners. */
const moves: string[] = [];

function start(name: string, groupInstanceId?: string): Process {
  const machine = new ClientMachine(world, name, cluster.bootstrap);
  const consumer = machine.client().consumer({ group: 'g', ...(groupInstanceId && { groupInstanceId }) });
  const running: Process = { machine, consumer };
  consumer.subscribe('t', {
    onAssigned: (partitions) => void moves.push(`${name} +${partitions.length}`),
    onRevoked: (partitions) => void moves.push(`${name} -${partitions.length}`),
    onLost: (partitions) => void moves.push(`${name} lost ${partitions.length}`),
  });
  void (async () => {
    for (;;) await consumer.poll(100);
  })().catch((error) => {
    running.error = error;
  });
  return running;
}

const partitionsOf = ({ consumer }: Process) =>
  consumer
    .assignment()
    .map(({ partition }) => partition)
    .sort();

/** Starts two static members and waits until the group is stable and balanced. */
async function settled(): Promise<readonly [Process, Process]> {
  const group = [start('a', 'one'), start('b', 'two')] as const;
  await world.runUntil(() => group.every((each) => partitionsOf(each).length === 3), 20_000);
  await world.run(world.nowMs + 1_000);
  moves.length = 0;
  return group;
}

test('a redeployed static member keeps its partitions without affecting other members', async () => {
  const [first, second] = await settled();
  const before = [partitionsOf(first), second.consumer.groupMetadata()];
  await world.settle(first.consumer.close(), 10_000);
  await world.run(world.nowMs + 30_000);
  const again = start('a2', 'one');
  await world.runUntil(() => partitionsOf(again).length > 0, 5_000);
  await world.run(world.nowMs + 5_000);
  expect([partitionsOf(again), second.consumer.groupMetadata()]).toEqual(before);
  expect(moves).toEqual(['a -3', 'a2 +3']);
});

test('a crashed static member resumes immediately after a restart', async () => {
  const [first, second] = await settled();
  const before = [partitionsOf(first), second.consumer.groupMetadata()];
  first.machine.machine.processCrash();
  const again = start('a2', 'one');
  await world.runUntil(() => partitionsOf(again).length > 0, 4_000);
  expect([partitionsOf(again), second.consumer.groupMetadata()]).toEqual(before);
  expect(moves).toEqual(['a2 +3']);
});

test('a second process with the same instance id is rejected, and the first continues', async () => {
  const [first] = await settled();
  const double = start('a2', 'one');
  await world.runUntil(() => double.error !== undefined, 60_000);
  expect(double.error).toMatchObject({
    code: 'UNRELEASED_INSTANCE_ID',
    advice: expect.stringContaining('groupInstanceId'),
  });
  expect(partitionsOf(first)).toHaveLength(3);
  expect(moves).toEqual([]);
});

test('members keep their generation and partitions when the coordinator dies', async () => {
  const group = await settled();
  const before = group.map((each) => [partitionsOf(each), each.consumer.groupMetadata()]);
  const leading = () => cluster.nodes.find(({ node }) => node?.controller.active);
  const dead = leading();
  if (!dead) throw new Error('nobody leads');
  cluster.kill(dead, 'process');
  await world.run(world.nowMs + 30_000);
  expect(leading()).toBeDefined();
  expect(group.map((each) => [partitionsOf(each), each.consumer.groupMetadata()])).toEqual(before);
  await world.settle(Promise.all(group.map(({ consumer }) => consumer.commitSync())), 10_000);
  expect(moves).toEqual([]);
});
