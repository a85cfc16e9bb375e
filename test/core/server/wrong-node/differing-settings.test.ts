/** A node whose config file differs is named, and neither admits nor erases what the others would not. */

import { expect, test } from 'vitest';
import type { ClusterNode } from '../../../../chaos/cluster/sim-cluster.ts';
import { ClientMachine } from '../../../../chaos/workloads/client-machine.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { codeOf, ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { DeleteTopics } from '../../../../src/core/protocol/messages/delete-topics.ts';
import { startSettingsScene } from './settings-scene.ts';

type Scene = Awaited<ReturnType<typeof startSettingsScene>>;

const clusterSecret = 'the secret of the nodes';
const OPEN = { security: { clusterSecret } };
const WITH_ACLS = { security: { clusterSecret, acls: true, superUsers: ['User:admin'] } };
const DELETION = { topics: [{ name: 't', topicId: ZERO_UUID }], timeoutMs: 20_000 };

/** Returns a function with which an anonymous client asks a node to delete `t`. It returns the error code. */
async function deleterOf({ world, cluster }: Scene) {
  const client = new ClientMachine(world, 'stranger', cluster.bootstrap).client();
  await world.settle(client.admin().listTopics());
  return ({ id }: Pick<ClusterNode, 'id'>) =>
    client
      .internalCluster()
      .send(id, DeleteTopics, DELETION)
      .then(({ responses }) => responses[0]?.errorCode, codeOf);
}

const hasTopic = ({ cluster }: Scene) => cluster.controller?.node?.store.image.topicByName('t') !== undefined;

test.each([
  ['acls', WITH_ACLS, OPEN],
  ['loginRequired', { security: { clusterSecret, loginRequired: true } }, OPEN],
  ['superUsers', WITH_ACLS, { security: { ...WITH_ACLS.security, superUsers: ['User:ANONYMOUS'] } }],
  [
    'allowEveryoneIfNoAclFound',
    WITH_ACLS,
    { security: { ...WITH_ACLS.security, allowEveryoneIfNoAclFound: true } },
  ],
])('a node with a more permissive %s denies what the others deny', async (_, right, wrong) => {
  const scene = await startSettingsScene({ config: OPEN });
  const remove = await deleterOf(scene);
  await scene.reconfigure(right, 1, 2);
  await scene.reconfigure(wrong, 3);
  expect(await scene.world.settle(remove({ id: 3 }))).toBe(ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  expect(hasTopic(scene)).toBe(true);
});

test('a node without ACLs also denies writes while the others have them', async () => {
  const scene = await startSettingsScene({ config: OPEN, replicas: [3] });
  await scene.write(1);
  await scene.reconfigure(WITH_ACLS, 1, 2);
  await expect(scene.write(1)).rejects.toThrow('User:ANONYMOUS may not write');
});

test('a node without ACLs forwards nothing before it knows that the others have them', async () => {
  const scene = await startSettingsScene({ config: OPEN });
  const remove = await deleterOf(scene);
  await scene.reconfigure(WITH_ACLS, 1, 2);
  await scene.stop(3);
  scene.cluster.start(scene.cluster.member(3));
  const attempts = [];
  for (let count = 0; count < 1500; count++) {
    attempts.push(remove({ id: 3 }));
    await scene.run(2);
  }
  const codes = await scene.world.settle(Promise.all(attempts));
  expect(codes).toContain(ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  expect(hasTopic(scene)).toBe(true);
});

test('ACLs guard deletions until the last node has been restarted without them', async () => {
  const scene = await startSettingsScene({ config: OPEN });
  const remove = await deleterOf(scene);
  await scene.reconfigure(WITH_ACLS, 1, 2, 3);
  await scene.reconfigure(OPEN, 1, 2);
  expect(await scene.world.settle(remove({ id: 1 }))).toBe(ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  await scene.reconfigure(OPEN, 3);
  expect(await scene.world.settle(remove({ id: 1 }))).toBe(0);
});

test('a difference names its nodes, also one that is down, until that node is removed', async () => {
  const scene = await startSettingsScene({ nodes: 4 });
  expect(await scene.differingSettings()).toBeUndefined();
  await scene.reconfigure({ allowTopicDeletion: false }, 4);
  await scene.stop(4);
  expect(await scene.differingSettings()).toEqual([
    {
      setting: 'allowTopicDeletion',
      values: [
        { value: 'true', nodeIds: [1, 2, 3] },
        { value: 'false', nodeIds: [4] },
      ],
    },
  ]);
  await scene.world.settle(scene.admin.unregisterBroker(4));
  await scene.run(500);
  expect(await scene.differingSettings()).toBeUndefined();
});

test.each([
  ['a voter', 3],
  ['a broker', 4],
])('%s with stricter settings whose machine is gone is replaced with a corrected file', async (_, id) => {
  const scene = await startSettingsScene({ nodes: 4, config: OPEN, replicas: [1, 2] });
  const { world, cluster, admin } = scene;
  await scene.reconfigure(WITH_ACLS, id);
  cluster.kill(cluster.member(id), 'process');
  await scene.run(15_000);
  await expect(world.settle(admin.unregisterBroker(id))).rejects.toThrow('stricter security settings');
  await scene.restore(cluster.member(id), 'data');
  cluster.member(id).config = OPEN;
  await scene.start(id);
  expect(await scene.differingSettings()).toBeUndefined();
  await world.settle(admin.deleteTopics(['t']));
});

test('a dead node with stricter settings is removed by a client that they authorize', async () => {
  const scene = await startSettingsScene({ nodes: 4, config: OPEN });
  const { world, cluster, admin } = scene;
  const sasl = { username: 'admin', password: 'a-password' };
  await world.settle(admin.setPassword(sasl.username, sasl.password));
  await scene.reconfigure(WITH_ACLS, 4);
  cluster.kill(cluster.member(4), 'process');
  await scene.run(15_000);
  const operator = new ClientMachine(world, 'operator', cluster.bootstrap).client(sasl);
  await world.settle(operator.admin().unregisterBroker(4));
  await scene.run(500);
  await world.settle(admin.deleteTopics(['t']));
});

test('the values of all nodes are stored when the feature level rises', async () => {
  const scene = await startSettingsScene({ config: { catalogueVersion: 24 } });
  await scene.reconfigure({ catalogueVersion: 25, allowTopicDeletion: false }, 1);
  await scene.reconfigure({ catalogueVersion: 25 }, 2);
  expect(await scene.differingSettings()).toBeUndefined();
  await scene.reconfigure({ catalogueVersion: 25 }, 3);
  expect(await scene.differingSettings()).toMatchObject([{ setting: 'allowTopicDeletion' }]);
});

test('a short erasure deadline removes tombstones only once all nodes have it', async () => {
  const scene = await startSettingsScene({ configs: { 'cleanup.policy': 'compact' } });
  const { world, cluster, client } = scene;
  const producer = client.producer();
  await world.settle(producer.send({ topic: 't', key: 'erased-key', value: 'a' }));
  await world.settle(producer.send({ topic: 't', key: 'erased-key', value: null }));
  await world.settle(producer.send({ topic: 't', key: 'other', value: 'b' }));
  const holders = () =>
    cluster.nodes
      .filter(({ id }) =>
        [...scene.snapshot(id, 'data/log/').values()].some((bytes) =>
          Buffer.from(bytes).includes('erased-key'),
        ),
      )
      .map(({ id }) => id);
  await scene.reconfigure({ erasureDeadlineMs: 4000 }, 1, 2);
  await scene.run(10_000);
  expect(holders()).toEqual([1, 2, 3]);
  const { brokers } = await world.settle(scene.admin.describeHealth());
  expect(brokers[0]?.overdueErasures).toEqual([expect.stringContaining('another node has a longer')]);
  await scene.reconfigure({ erasureDeadlineMs: 4000 }, 3);
  await scene.run(10_000);
  expect(holders()).toEqual([]);
});
