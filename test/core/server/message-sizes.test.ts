import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

test('a node that missed more than fits into a request catches up', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, { limits: { requestBytesMax: 64 * 1024 } });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const admin = new ClientMachine(world, 'client', cluster.bootstrap).client().admin();
  const member = cluster.nodes.find((each) => each !== cluster.controller);
  if (!member) throw new Error('unreachable');
  cluster.kill(member, 'process');
  for (let n = 0; n < 20; n++) {
    await world.settle(admin.createTopic({ name: `topic-${n}`, partitions: 100, replicationFactor: 1 }));
  }
  cluster.start(member);
  expect(await world.runUntil(() => cluster.isReady, 20_000)).toBe(true);
});

test('followers replicate a batch larger than their fetch size', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, { limits: { fetchBytesMax: 64 * 1024 } });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 3 }));
  const producer = client.producer();
  const sent = producer.send({ topic: 't', value: new Uint8Array(500_000) });
  await world.settle(Promise.all([sent, producer.flush()]));
  const ends = () => cluster.nodes.map(({ node }) => node?.replicas.partitions()[0]?.log?.logEndOffset);
  await world.runUntil(() => ends().every((end) => end === 1), 20_000);
  expect(ends()).toEqual([1, 1, 1]);
});
