import { expect, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';

test('createTopicsOnUse creates the topics that are written or read, but not those that are inspected', async () => {
  await using cluster = await startCluster({ config: { createTopicsOnUse: true } });
  const client = cluster.client();
  const admin = client.admin();
  const names = async () => (await admin.listTopics()).map(({ name }) => name);
  client.consumer({ group: 'readers' }).subscribe(['consumed-1', 'consumed-2']);
  await expect.poll(names).toEqual(['consumed-1', 'consumed-2']);

  const producer = client.producer();
  await producer.send({ topic: 'deleted', value: 'a' });
  await admin.deleteTopics(['deleted']);
  await expect(admin.describeTopics(['inspected'])).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_OR_PARTITION',
  });
  await producer.send({ topic: 'produced', value: 'a' });
  await client.table('table').ready;
  expect(await names()).toEqual(['consumed-1', 'consumed-2', 'produced', 'table']);
});

test('by default, a misspelt topic is an error', async () => {
  await using cluster = await startCluster();
  const producer = cluster.client().producer({ maxBlockMs: 300 });
  await expect(producer.send({ topic: 'ordres', value: 'a' })).rejects.toThrow('ordres');
  expect(await cluster.client().admin().listTopics()).toEqual([]);
});
