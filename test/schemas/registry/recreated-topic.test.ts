import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { SchemasTopic } from '../../../src/schemas/registry/schemas-topic.ts';
import { startCluster } from '../../../src/testing/index.ts';

test('the registry forgets the schemas of a deleted topic, even if the new one is as long', async () => {
  await using cluster = await startCluster({ nodes: 1 });
  const client = cluster.client();
  const { timers } = client.internalCluster().runtime;
  const topic = new SchemasTopic(client, { logger: silentLogger, timers }, { workMax: 1e6 });
  for (const subject of ['long', 'double']) {
    const schema = JSON.stringify(subject);
    await client.admin().createTopic({ name: '_schemas', partitions: 1 });
    await cluster
      .client()
      .producer()
      .send({
        topic: '_schemas',
        key: JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 }),
        value: JSON.stringify({ subject, version: 1, id: 1, schema, deleted: false }),
      });
    await expect.poll(() => topic.read((state) => state.subjects()), { timeout: 15_000 }).toEqual([subject]);
    await client.admin().deleteTopics(['_schemas']);
  }
});
