/** Cluster-wide defaults, the topic policy and `allowTopicDeletion`, as Odradek's own features meet them. */

import { expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { configSchema } from '../../src/core/server/config/config.ts';
import { inCluster } from '../backups/restore/support.ts';
import { sceneOf } from '../mirrors/support.ts';

const WEEK_MS = 7 * 86_400_000;

test('a queue requires an exemption from the retention limit, which covers all of its topics', () =>
  inCluster(
    { config: { topicPolicy: { retentionMsMax: WEEK_MS, retentionExemptTopics: ['jobs'] } } },
    async ({ client, image }) => {
      const queue = client.queue('jobs', { value: string });
      await queue.add('a', { priority: 'high' });
      await queue.add('b', { delayMs: 60_000 });
      await queue.configure({ deadLetterRetentionMs: 2 * WEEK_MS });
      expect([...image().topicIds.keys()]).toEqual(expect.arrayContaining(['jobs.high', 'dlq.jobs']));
      await expect(client.queue('other', { value: string }).add('a')).rejects.toThrow(
        'add other to topicPolicy.retentionExemptTopics',
      );
    },
  ));

test('a producer learns why its topic is not created on use', () =>
  inCluster({ config: { createTopicsOnUse: true, topicPolicy: { retentionMsMax: 1000 } } }, ({ producer }) =>
    expect(producer.send({ topic: 't', value: 'a' })).rejects.toThrow('topicPolicy.retentionMsMax'),
  ));

test('a restore is rejected before it changes anything, and works with a lower retention', async () => {
  const store = await inCluster({}, async ({ admin, producer, backup, store }) => {
    await admin.createTopic({ name: 't', configs: { 'retention.ms': -1 } });
    await producer.send({ topic: 't', value: 'a' });
    await backup();
    return store;
  });
  const config = { topicPolicy: { retentionMsMax: WEEK_MS } };
  await inCluster({ store, config }, async ({ plan, restore, read }) => {
    await expect(plan()).rejects.toThrow('topicPolicy.retentionMsMax');
    await restore({ configs: { 'retention.ms': `${WEEK_MS}` } });
    expect(await read('t')).toHaveLength(1);
  });
});

test('a mirror reports the topics that the policy rejects, and a default does not compact its copies', async () => {
  const scene = sceneOf({ target: { topicPolicy: { partitionsMax: 2 } } });
  const { world, source, target } = scene;
  await world.runUntil(() => source.cluster.isReady && target.cluster.isReady, 10_000);
  const run = async () => {
    await target.admin.alterConfigs({ broker: 'all' }, { 'log.cleanup.policy': 'compact' });
    await source.admin.createTopics([{ name: 'small' }, { name: 'wide', partitions: 3 }]);
    await scene.start();
    await scene.sleep(10_000);
    expect((await scene.mirror())?.notCopied).toEqual([expect.stringContaining('topicPolicy.partitionsMax')]);
    expect(target.image().topicByName('small')?.config.isCompacted).toBe(false);
  };
  await world.settle(run(), 600_000);
});

test.each([
  ['compact', 'delete'],
  ['delete', 'compact'],
])('a topic that had the default cleanup.policy %s keeps it under the default %s', async (from, to) => {
  const store = await inCluster({}, async ({ admin, backup, store }) => {
    if (from !== 'delete') await admin.alterConfigs({ broker: 'all' }, { 'log.cleanup.policy': from });
    await admin.createTopic({ name: 't' });
    await backup();
    return store;
  });
  await inCluster({ store }, async ({ admin, restore, image }) => {
    await admin.alterConfigs({ broker: 'all' }, { 'log.cleanup.policy': to });
    await restore();
    expect(image().topicByName('t')?.config.isCompacted).toBe(from === 'compact');
  });
  if (from === 'delete') return;
  await inCluster({ store }, async ({ admin, restore, image }) => {
    await admin.createTopic({ name: 'live' });
    await restore({ overwrite: true });
    expect(['t', 'live'].map((name) => image().topicByName(name)?.config.isCompacted)).toEqual([true, false]);
  });
});

test('without allowTopicDeletion, a queue stays whole and a restore overwrites nothing', () =>
  inCluster({ config: { allowTopicDeletion: false } }, async ({ admin, client, backup, plan, image }) => {
    const disabled = { code: 'TOPIC_DELETION_DISABLED' };
    const queue = client.queue('jobs', { value: string });
    await queue.configure({ attempts: 7 });
    await queue.add('a');
    await expect(admin.deleteQueue('jobs')).rejects.toMatchObject(disabled);
    expect(image().groupConfigs.has('jobs')).toBe(true);
    await admin.createTopic({ name: 't' });
    await backup();
    await expect(plan({ topics: ['t'], overwrite: true })).rejects.toMatchObject(disabled);
  }));

test('a node rejects defaults that its policy would reject', () => {
  const topicPolicy = { minInsyncReplicasMin: 2, partitionsMax: 1 };
  const topicDefaults = { replicationFactor: 1, minInsyncReplicas: 1, partitions: 2 };
  const { error } = configSchema.safeParse({
    nodeId: 1,
    dataDir: 'd',
    voters: ['1@a:1'],
    topicPolicy,
    topicDefaults,
  });
  expect(error?.issues.map(({ path }) => path.join('.'))).toEqual(
    Object.keys(topicDefaults).map((key) => `topicDefaults.${key}`),
  );
});
