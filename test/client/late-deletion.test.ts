import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';

test('a delayed duplicate of a deletion does not delete a recreated topic', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const admin = new ClientMachine(world, 'client', cluster.bootstrap).client().admin();
  const topic = { name: 't', partitions: 1, replicationFactor: 3 };
  // Create two topics, so that the client is already connected to the node that will receive the deletion.
  for (const name of ['t', 'other']) await world.settle(admin.createTopic({ ...topic, name }));

  const ways = [1, 2, 3].map((id) => world.network.strand('client', cluster.member(id).machine.name));
  const deleting = admin.deleteTopics(['t']);
  await world.run(world.nowMs + 100);
  for (const { giveUp } of ways) giveUp();
  await world.settle(deleting);
  const topicId = await world.settle(admin.createTopic(topic));
  for (const { arrive } of ways) arrive();
  await world.run(world.nowMs + 2000);

  expect(cluster.member(1).node?.store.image.topicByName('t')?.id).toBe(topicId);

  const unknown = { code: 'UNKNOWN_TOPIC_OR_PARTITION' };
  await expect(world.settle(admin.deleteTopics(['none']))).rejects.toMatchObject(unknown);
});
