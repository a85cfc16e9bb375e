import { expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';

const BYTES = 20_000_000;

test('default clients send and read 20 MB where the topic allows it, and a lower limit is named', async () => {
  const topic = { name: 't', partitions: 1, configs: { 'max.message.bytes': String(2 * BYTES) } };
  await using cluster = await startCluster({ topics: [topic] });
  await cluster
    .client()
    .producer()
    .send({ topic: 't', value: new Uint8Array(BYTES) });
  const read = async (options: { readonly responseBytesMax?: number }) => {
    await using consumer = cluster.client(options).consumer({ from: 'earliest' });
    await consumer.assign('t');
    return (await consumer.poll(20_000)).map(({ value }) => value?.length);
  };
  expect(await read({})).toEqual([BYTES]);
  await expect(read({ responseBytesMax: 1_000_000 })).rejects.toThrow('1000000 bytes (responseBytesMax)');
});
