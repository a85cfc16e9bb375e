import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';

test('a client that predates more replicas gives them to the topics that its queue creates later', async () => {
  await using cluster = await startCluster({
    nodes: 3,
    config: { topicDefaults: { replicationFactor: 1, minInsyncReplicas: 1 } },
  });
  const queue = cluster.client().queue('emails');
  await queue.add(1);
  const admin = cluster.client().admin();
  const replicas = [...new Set([cluster.leaderOf('emails').id, 1, 2, 3])];
  await admin.alterPartitionReassignments([{ topic: 'emails', partition: 0, replicas }]);
  await expect.poll(() => admin.listPartitionReassignments()).toEqual([]);
  await queue.add(2, { priority: 'high' });
  await cluster.untilHealthy();
  expect((await admin.describeTopics(['emails.high']))[0].partitions[0].replicas).toHaveLength(3);
});
