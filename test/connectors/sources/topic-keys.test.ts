import { expect, test } from 'vitest';
import { endOffsets } from '../../../src/connectors/runtime/topic-offsets.ts';
import { liveKeys } from '../../../src/connectors/sources/topic-keys.ts';
import { startCluster } from '../../../src/testing/index.ts';

test('the live keys include those behind a transaction that is still open', async () => {
  await using cluster = await startCluster({ nodes: 1, topics: [{ name: 't', partitions: 1 }] });
  const client = cluster.client();
  const producer = await client.producer({ transactionalId: 'other' });
  const keys: string[] = [];
  let reading: Promise<void> | undefined;
  await producer.transaction(async (transaction) => {
    await transaction.send({ topic: 't', key: 'open', value: '1' });
    await client.producer().send({ topic: 't', key: 'behind', value: '1' });
    await new Promise<void>((polled) => {
      reading = (async () => {
        for await (const { key } of liveKeys(client, 't', undefined, async () => polled()))
          keys.push(Buffer.from(key).toString());
      })().finally(polled);
    });
  });
  await reading;
  expect(keys).toEqual(['open', 'behind']);
});

test('the end offsets include partitions that another client has just added', async () => {
  await using cluster = await startCluster({ topics: [{ name: 't', partitions: 1 }] });
  const client = cluster.client();
  expect(await endOffsets(client, 't')).toEqual([0]);
  await cluster.client().admin().createPartitions('t', 3);
  expect(await endOffsets(client, 't')).toEqual([0, 0, 0]);
});
