/** Groups of our own client with the coordinator of a real cluster. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Consumer } from '../../../src/client/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.stop());

/** Polls until the consumer is assigned exactly these topics. */
async function untilItReads(consumer: Consumer, topics: readonly string[]): Promise<void> {
  await expect
    .poll(async () => {
      await consumer.poll(50);
      return consumer
        .assignment()
        .map(({ topic }) => topic)
        .sort();
    })
    .toEqual(topics);
}

test('a RegExp subscription follows topics as they are created and deleted', async () => {
  const client = cluster.client();
  const admin = client.admin();
  await admin.createTopics(['Orders-eu', 'old-orders'].map((name) => ({ name, partitions: 1 })));
  const consumer = client.consumer({ group: 'patterns' });
  consumer.subscribe(/^orders-[a-z]+$/i);
  await untilItReads(consumer, ['Orders-eu']);
  await admin.createTopics(['orders-us', 'orders-1'].map((name) => ({ name, partitions: 1 })));
  await untilItReads(consumer, ['Orders-eu', 'orders-us']);
  await admin.deleteTopics(['Orders-eu']);
  await untilItReads(consumer, ['orders-us']);
  consumer.subscribe(/orders/);
  await untilItReads(consumer, ['old-orders', 'orders-1', 'orders-us']);
  const subscription = async () => (await admin.describeGroups(['patterns']))[0]?.members[0];
  expect(await subscription()).toMatchObject({ topics: [], topicPattern: '.*(?:orders).*' });
  consumer.subscribe('old-orders');
  await untilItReads(consumer, ['old-orders']);
  expect(await subscription()).toMatchObject({ topics: ['old-orders'], topicPattern: null });
  consumer.subscribe(/(?!orders)/);
  await expect(consumer.poll(5_000)).rejects.toMatchObject({ code: 'INVALID_REGULAR_EXPRESSION' });
});
