/** With this buffer limit, a response has at most 128 KiB, as it has among 256 others with the default. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { LogReader } from '../../../src/core/storage/log/reading/log-reader.ts';
import { simulated } from '../client/support/simulated.ts';

async function consume(sizes: readonly number[], options: object) {
  const limits = { connectionBuffersBytesMax: 2 ** 20, tailCacheBytesMax: 0 };
  const { program, run, follow, wait } = await simulated(1, 1, { limits });
  const { client } = program('app');
  await run(client.admin().createTopic({ name: 'a', partitions: 1, replicationFactor: 1 }));
  const producer = client.producer({ compression: 'none' });
  for (const size of sizes) await run(producer.send({ topic: 'a', value: new Uint8Array(size) }));
  const consumer = client.consumer({ autoOffsetReset: 'earliest', ...options });
  consumer.assign([{ topic: 'a', partition: 0 }]);
  const received = follow(consumer);
  await wait(2_000);
  return received.length;
}

const WAITING = { fetchBytesMin: 200_000, fetchWaitMs: 20_000 };

test.each([
  ['equal', Array<number>(40).fill(30_000), 36],
  ['small and large', Array.from({ length: 40 }, (_, n) => (n % 2 ? 125_000 : 10_000)), 39],
])('a fetch does not wait for more bytes while %s batches do not fit', async (_, sizes, beforeLastFetch) => {
  expect(await consume(sizes, WAITING)).toBe(beforeLastFetch);
});

test('a fetch still waits for its minimum if all records fit', async () => {
  expect(await consume([30_000, 30_000], WAITING)).toBe(0);
});

test.each([
  ['reaches', 100_000, 9],
  ['is below', 100_001, 0],
])(
  'a backlog counts up to the limit of its partition, which %s the minimum',
  async (_, fetchBytesMin, count) => {
    const options = { ...WAITING, fetchBytesMin, maxPartitionFetchBytes: 100_000 };
    expect(await consume(Array(10).fill(60_000), options)).toBe(count);
  },
);

test('a fetch that waits after a read from the disk does not hold up its connection', async () => {
  const { program, run, follow, wait } = await simulated(1, 1, { limits: { tailCacheBytesMax: 0 } });
  const { client } = program('app');
  await run(client.admin().createTopic({ name: 'a', partitions: 1, replicationFactor: 1 }));
  const producer = client.producer();
  // The second record evicts the first from the tail cache.
  for (const size of [30_000, 30_000]) await run(producer.send({ topic: 'a', value: new Uint8Array(size) }));
  const received = [];
  for (const options of [WAITING, {}]) {
    const consumer = client.consumer({ autoOffsetReset: 'earliest', ...options });
    consumer.assign([{ topic: 'a', partition: 0 }]);
    received.push(follow(consumer));
    await wait(1_000);
  }
  expect(received.map(({ length }) => length)).toEqual([0, 2]);
});

test('a small fetch reads little more from the disk than it returns', async () => {
  const read = vi.spyOn(LogReader.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  expect(await consume(Array(100).fill(16_000), {})).toBe(100);
  const slabBytes = read.mock.settledResults.flatMap(
    ({ value }) => value.records[0]?.buffer.byteLength ?? [],
  );
  expect(slabBytes.length).toBeGreaterThan(10);
  expect(Math.max(...slabBytes)).toBeLessThan(200_000);
});
