/** Tests offset commits against a real coordinator. */

import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';

const P0 = { topic: 'orders', partition: 0 };

test('a committed offset keeps its metadata and leader epoch', async () => {
  await using cluster = await startCluster({ nodes: 1, topics: ['orders'] });
  const client = cluster.client();
  const consumer = client.consumer({ group: 'g' });
  await consumer.assign([P0]);
  await client.producer().send({ ...P0, value: 'a' });
  const commit = { ...P0, offset: 1, leaderEpoch: 0, metadata: 'after größer' };
  await consumer.commitSync([commit]);
  expect(await consumer.committed([P0])).toEqual([commit]);
  expect(await client.admin().fetchOffsets('g')).toEqual([commit]);
});

test('a rejected commit reports the partition and the cause', async () => {
  await using cluster = await startCluster({ nodes: 1, topics: ['orders', 'gone'] });
  const client = cluster.client();
  const consumer = client.consumer({ group: 'g', from: 'earliest' });
  const gone = { topic: 'gone', partition: 0 };
  await consumer.assign([P0, gone]);
  await consumer.position(gone);
  const tooLong = consumer.commitSync([{ ...P0, offset: 0, metadata: 'x'.repeat(5_000) }]);
  await expect(tooLong).rejects.toMatchObject({
    code: 'OFFSET_METADATA_TOO_LARGE',
    message: expect.stringContaining('orders-0'),
  });
  await expect(consumer.commitSync([{ ...P0, offset: -1 }])).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
  });
  await client.admin().deleteTopics(['gone']);
  await expect(consumer.commitSync([{ ...gone, offset: 0 }])).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_ID',
    message: 'the offset commit for gone-0 was rejected: the topic was deleted',
  });
  // A commit without explicit offsets ignores deleted topics.
  await consumer.commitSync();
  expect(await consumer.committed([P0])).toMatchObject([{ offset: 0 }]);
});
