import { expect, test, vi } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { Admin } from '../../../src/client/index.ts';
import { simulated } from './support/simulated.ts';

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

/** Runs `meanwhile` between the lookup of a topic and the request that deletes it. */
async function deleteAround(
  meanwhile: (scene: Awaited<ReturnType<typeof simulated>>, admin: Admin) => Promise<unknown>,
) {
  const scene = await simulated(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const other = scene.program('other').client.admin();
  await scene.run(other.createTopics([{ name: 't' }, { name: 'u' }]));
  const { client } = scene.program('app');
  const cluster = client.internalCluster();
  const sendAny = cluster.sendAny.bind(cluster);
  let release: (() => void) | undefined;
  vi.spyOn(cluster, 'sendAny').mockImplementationOnce(async (...args) => {
    await new Promise<void>((resolve) => {
      release = resolve;
    });
    return sendAny(...args);
  });
  const deleting = client.admin().deleteTopics(['t', 'u']);
  await scene.world.runUntil(() => release !== undefined, 10_000);
  await meanwhile(scene, other);
  release?.();
  const error = await scene.run(deleting.catch((cause: unknown) => cause));
  return { error, left: (await scene.run(other.listTopics())).map(({ name }) => name) };
}

test.each([
  ['t', ['t', 'u']],
  ['u', ['u']],
])('the topic %s is not deleted if it was recreated after the lookup', async (name, left) => {
  const result = await deleteAround(({ run }, admin) =>
    run(admin.deleteTopics([name]).then(() => admin.createTopic({ name }))),
  );
  expect(result).toMatchObject({ error: { code: 'UNKNOWN_TOPIC_OR_PARTITION' }, left });
});

test("the topics of a cluster that has replaced the lookup's are not deleted", async () => {
  const result = await deleteAround(async ({ cluster, start, run }, admin) => {
    for (const member of cluster.nodes) cluster.kill(member, 'process');
    for (const member of cluster.nodes) cluster.wipe(member);
    await start();
    await run(admin.createTopics([{ name: 't' }, { name: 'u' }]));
  });
  expect(result).toMatchObject({ error: { code: 'UNKNOWN_TOPIC_OR_PARTITION' }, left: ['t', 'u'] });
});

test.each(['created', 'recreated'])('a node that lags deletes a topic that was just %s', async (change) => {
  const { world, cluster, program, run } = await simulated(3);
  const controller = cluster.controller ?? expect.unreachable();
  const lagging = cluster.nodes.find((member) => member !== controller) ?? expect.unreachable();
  const adminAt = (member: typeof lagging) =>
    program(`admin-of-${member.machine.name}`, [
      cluster.bootstrap[cluster.nodes.indexOf(member)] ?? '',
    ]).client.admin();
  const [current, behind] = [adminAt(controller), adminAt(lagging)];
  const topic = { name: 't', partitions: 1, replicationFactor: 1 };
  if (change === 'recreated') await run(current.createTopic(topic));
  await world.run(world.nowMs + 1_000);

  const resume = world.network.stall(controller.machine.name, lagging.machine.name);
  if (change === 'recreated') await run(current.deleteTopics(['t']));
  await run(current.createTopic(topic));
  const deleting = behind.deleteTopics(['t']);
  await world.run(world.nowMs + 300);
  resume();
  await run(deleting);
  expect(await run(current.listTopics())).toEqual([]);
});
