import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { Consumer, TopicPartition } from '../../../src/client/index.ts';

const REBALANCE_TIMEOUT_MS = 10_000;

test('a member that revokes too slowly loses all partitions, and rejoins afterwards', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = (name: string) => new ClientMachine(world, name, cluster.bootstrap);
  await world.settle(machine('admin').client().admin().createTopic({ name: 't', partitions: 2 }), 10_000);
  const sizeOf = (consumer: Consumer) => consumer.assignment().length;
  const member = (name: string, onRevoked?: () => Promise<void>) => {
    const consumer = machine(name)
      .client()
      .consumer({ group: 'g', rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS, sessionTimeoutMs: 6_000 });
    const lost: TopicPartition[] = [];
    consumer.subscribe('t', {
      ...(onRevoked && { onRevoked }),
      onLost: (partitions) => void lost.push(...partitions),
    });
    void (async () => {
      for (;;) await consumer.poll(100);
    })();
    return { consumer, lost };
  };

  let finish = () => {};
  const slow = member('slow', () => new Promise((resolve) => (finish = resolve)));
  await world.runUntil(() => sizeOf(slow.consumer) === 2, 10_000);
  const beganMs = world.nowMs;
  const other = member('other');
  await world.runUntil(() => sizeOf(other.consumer) === 2, 60_000);
  expect(world.nowMs - beganMs).toBeGreaterThan(REBALANCE_TIMEOUT_MS);
  expect(world.nowMs - beganMs).toBeLessThan(2 * REBALANCE_TIMEOUT_MS);
  const removed = world.log.filter(({ message }) => message === 'Group member removed');
  expect(removed.map(({ fields }) => (fields as { reason: string }).reason)).toEqual(['rebalance timeout']);

  finish();
  await world.runUntil(() => sizeOf(slow.consumer) === 1 && sizeOf(other.consumer) === 1, 10_000);
  expect(slow.lost).toHaveLength(1);
  expect([sizeOf(slow.consumer), sizeOf(other.consumer)]).toEqual([1, 1]);
});
