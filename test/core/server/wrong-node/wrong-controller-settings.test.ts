/** The config file of the node that happens to decide deletes nothing that the others would keep. */

import { expect, test } from 'vitest';
import { startSettingsScene } from './settings-scene.ts';

test('topic deletion is allowed once the last node allows it', async () => {
  const scene = await startSettingsScene({ config: { allowTopicDeletion: false } });
  const remove = () => scene.world.settle(scene.admin.deleteTopics(['t']));
  await scene.reconfigure({ allowTopicDeletion: true }, 1, 2);
  await scene.elect(1);
  await scene.stop(3);
  await expect(remove()).rejects.toMatchObject({ code: 'TOPIC_DELETION_DISABLED' });
  scene.cluster.member(3).config = { allowTopicDeletion: true };
  await scene.start(3);
  await remove();
});

test.each([1, 9])(
  'a controller with the replication factor %i creates topics with 3',
  async (replicationFactor) => {
    const scene = await startSettingsScene();
    await scene.reconfigure({ topicDefaults: { replicationFactor, minInsyncReplicas: 1 } }, 1);
    await scene.elect(1);
    await scene.world.settle(scene.admin.createTopic({ name: 'new' }));
    expect(scene.cluster.controller?.node?.store.image.topicByName('new')).toMatchObject({
      config: { minInsyncReplicas: 2 },
      partitions: [{ replicas: { length: 3 } }],
    });
  },
);

test('offsets and transactional ids expire only once all nodes have the short retention', async () => {
  const short = { limits: { offsetsRetentionMs: 60_000, transactionalIdExpirationMs: 60_000 } };
  const scene = await startSettingsScene();
  const { world, cluster, admin, client } = scene;
  await world.settle(admin.alterOffsets('g', [{ topic: 't', partition: 0, offset: 0 }]));
  const producer = client.producer({ transactionalId: 'tx' });
  await world.settle(producer.transaction((tx) => tx.send({ topic: 't', value: 'a' })));
  const kept = () => {
    const image = cluster.controller?.node?.store.image;
    return [image?.groups.has('g'), image?.transactions.has('tx')];
  };
  await scene.reconfigure(short, 1);
  await scene.run(61_000);
  // A new controller looks for expired offsets and ids at once.
  await scene.elect(1);
  await scene.run(65_000);
  expect(kept()).toEqual([true, true]);
  await scene.reconfigure(short, 2, 3, 1);
  await scene.run(65_000);
  expect(kept()).toEqual([false, false]);
});

test('a node with a short expiration of producers keeps them, also while it starts', async () => {
  const scene = await startSettingsScene({ config: { limits: { retentionCheckMs: 100 } } });
  await scene.write(1);
  await scene.reconfigure({ limits: { retentionCheckMs: 100, producerIdExpirationMs: 1 } }, 1);
  await scene.run(2_000);
  expect(scene.logOf(scene.cluster.member(1))?.producers()).toHaveLength(1);
});
