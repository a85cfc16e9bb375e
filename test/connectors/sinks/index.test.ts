import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Odradek } from '../../../src/client/node.ts';
import { preview, type SinkConfig, sink } from '../../../src/connectors/sinks/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

let cluster: TestCluster;
let client: Odradek;

beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.client();
});
afterAll(() => cluster?.stop());

const url = 'postgres://nobody@127.0.0.1:1/none';

test('a preview reads from the committed offsets to the current end, and changes nothing', async () => {
  const admin = client.admin();
  for (const name of ['shop-a', 'shop-b', 'other']) await admin.createTopic({ name, partitions: 2 });
  const producer = await client.producer({ transactionalId: 'shop' });
  const send = (topic: string, ...values: string[]) =>
    producer.transaction((tx) => tx.sendMany(values.map((value) => ({ topic, value, partition: 1 }))));
  await send('shop-a', '{"id":1}', 'no JSON', '{"id":2}');
  await send('shop-b', '{"id":3}');
  await send('other', '{"id":4}');
  await admin.alterOffsets('shops', [{ topic: 'shop-a', partition: 1, offset: 1 }]);
  const before = await admin.fetchOffsets('shops');

  const config: SinkConfig = { kind: 'postgres', topics: '/^shop-/', group: 'shops', url, table: 'shops' };
  const texts: string[] = [];
  for await (const text of preview(client, config)) texts.push(text);

  const lines = texts.join('').split('\n').filter(Boolean).sort();
  expect(lines).toHaveLength(3);
  expect(lines[0]).toMatch(/^shop-a-1 at offset 1 would be rejected: /);
  expect(lines[1]).toContain('"id":2');
  expect(lines[2]).toContain('"id":3');
  expect(await admin.fetchOffsets('shops')).toEqual(before);
  expect((await admin.describeGroups(['shops']))[0]?.members).toEqual([]);
});

test('a preview returns batches of batchRecords, and ends if there is nothing to read', async () => {
  await client.admin().createTopic({ name: 'batched', partitions: 1 });
  await client.producer().sendMany([1, 2, 3].map((id) => ({ topic: 'batched', value: `{"id":${id}}` })));
  const sizes = async (more: { topics?: string; from?: 'latest' }) => {
    const config = { kind: 'postgres', topics: 'batched', group: 'batched', url, table: 't' } as const;
    const found: number[] = [];
    for await (const text of preview(client, { ...config, batchRecords: 2, ...more }))
      found.push(text.split('\n').filter(Boolean).length);
    return found;
  };
  expect(await sizes({})).toEqual([2, 1]);
  expect(await sizes({ from: 'latest' })).toEqual([]);
  expect(await sizes({ topics: '/^none/' })).toEqual([]);
});

test('an invalid config and a metrics port in use are rejected', async () => {
  const config = { kind: 'postgres', topics: 'a', group: 'a', url, table: 'a' } as const;
  await expect(sink(client, { ...config, kind: 'oracle' as 'postgres' })).rejects.toThrow('not oracle');
  await expect(sink(client, { ...config, topics: '/(/' })).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('topics: '),
  });
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  const { port } = other.address() as AddressInfo;
  await expect(sink(client, { ...config, metricsPort: port })).rejects.toThrow(
    'metricsPort: listen EADDRINUSE',
  );
  other.close();
});
