import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { string } from '../../../src/client/index.ts';
import type { ReplicaManager } from '../../../src/core/storage/replication/replica-manager.ts';

async function cluster() {
  const world = new SimWorld({ seed: 1 });
  const nodes = new SimCluster(world, 3);
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const client = new ClientMachine(world, 'client', nodes.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 3 }));
  const [topic] = await world.settle(client.admin().describeTopics(['t']));
  return { world, nodes, client, leader: topic?.partitions[0]?.leader ?? 0 };
}

/** Counts the records that each broker serves to consumers. */
function countServed(nodes: SimCluster): Map<number, number> {
  const served = new Map<number, number>();
  for (const { id, node } of nodes.nodes) {
    const replicas = node?.replicas as ReplicaManager;
    const fetch = replicas.fetch.bind(replicas);
    replicas.fetch = async (request, reserve) => {
      const response = await fetch(request, reserve);
      const records = response.responses.flatMap(({ partitions }) =>
        partitions.flatMap((each) => each.records),
      );
      if (request.replicaState.replicaId < 0) served.set(id, (served.get(id) ?? 0) + records.length);
      return response;
    };
  }
  return served;
}

/** Starts a consumer in the rack of the follower `near`. Each value is read as soon as it is sent. */
async function reading() {
  const { world, nodes, client, leader } = await cluster();
  const served = countServed(nodes);
  const near = (leader % 3) + 1;
  const producer = client.producer();
  const consumer = client.consumer({ value: string, rackId: `rack-${near}`, autoOffsetReset: 'earliest' });
  await world.settle(consumer.assign([{ topic: 't', partition: 0 }]));
  const sendAndRead = async (value: string) => {
    await world.settle(producer.send({ topic: 't', value }));
    for (;;) {
      const records = await world.settle(consumer.poll(1000));
      if (records.length > 0) return records.map((record) => record.value);
    }
  };
  for (const value of ['a', 'b', 'c']) expect(await sendAndRead(value)).toEqual([value]);
  expect([...served].filter(([, records]) => records > 0)).toEqual([[near, 3]]);
  return { world, nodes, served, near, leader, sendAndRead };
}

test('a consumer reads from the replica in its rack, and from the leader when that is down', async () => {
  const { nodes, served, near, leader, sendAndRead } = await reading();
  nodes.kill(nodes.member(near), 'process');
  for (const value of ['d', 'e']) expect(await sendAndRead(value)).toEqual([value]);
  expect(served.get(leader)).toBe(2);
});

test('a hung replica blocks its consumers only until it leaves the ISR', async () => {
  const { world, nodes, served, near, leader, sendAndRead } = await reading();
  nodes.member(near).machine.pause();
  const startMs = world.nowMs;
  expect(await sendAndRead('d')).toEqual(['d']);
  expect(world.nowMs - startMs).toBeLessThan(8_000);
  expect(served.get(leader)).toBe(1);
});
