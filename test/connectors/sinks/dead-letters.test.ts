import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from 'vitest';
import * as z from 'zod';
import { type Odradek, text } from '../../../src/client/node.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

const LARGE = { 'max.message.bytes': 4_000_000 };
const large = randomBytes(2_000_000);

let cluster: TestCluster;
let client: Odradek;

beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.client();
});
afterAll(() => cluster?.stop());

/** Runs a sink of the topic `name`. `stored` has the values that its store got. With a `reason`, it rejects strings. */
function start(name: string, config: object = {}, reason?: string) {
  const stored: unknown[] = [];
  const store: Store = {
    async write(_, records) {
      stored.push(...records.map(({ typedValue }) => typedValue?.value));
      const rejected = records.flatMap(({ source, typedValue }) =>
        reason && typeof typedValue?.value === 'string' ? { source, reason } : [],
      );
      return { stored: (records.at(-1)?.offset ?? -1) + 1, rejected };
    },
    async close() {},
  };
  const settings = checkedSettings(
    {},
    { topics: name, group: name, deadLetterTopic: `${name}-dead`, ...config },
  );
  const sink = new Sink(settings, { client, store, logger: silentLogger, meter: silentMeter });
  const done = sink.run();
  return {
    async stopAt(last: number): Promise<unknown[]> {
      await Promise.race([done, expect.poll(() => stored).toContain(last)]);
      sink.stop();
      await done;
      return stored;
    },
    stored,
  };
}

async function lettersOf(name: string) {
  const consumer = client.consumer({ isolationLevel: 'read_committed', autoOffsetReset: 'earliest' });
  const partition = { topic: `${name}-dead`, partition: 0 };
  const [end] = await client.admin().listOffsets([partition], 'latest');
  await consumer.assign([partition]);
  const letters = [];
  while ((await consumer.position(partition)) < (end?.offset ?? 0))
    letters.push(...(await consumer.poll(100)));
  await consumer.close();
  return letters;
}

test('a large record becomes a dead letter as it is, and a binary key that is not written rejects nothing', async () => {
  await client.admin().createTopic({ name: 'large', configs: LARGE });
  await client.producer().sendMany([
    { topic: 'large', value: large },
    { topic: 'large', key: Uint8Array.of(0xff), value: '1' },
  ]);
  expect(await start('large').stopAt(1)).toEqual([1]);
  expect((await lettersOf('large')).map(({ value }) => large.equals(value ?? Buffer.of()))).toEqual([true]);
});

test('a dead letter loses only what the dead-letter topic rejects', async () => {
  const configs = { 'cleanup.policy': 'compact', 'message.timestamp.before.max.ms': 3_600_000 };
  await client.admin().createTopic({ name: 'strict', configs: LARGE });
  await client.admin().createTopic({ name: 'strict-dead', configs });
  const records = [
    { key: 'k', value: 'first' },
    { key: 'k', value: large },
    { key: 'k', value: 'old', timestamp: 5 },
    { value: 'no key' },
    { value: '1' },
  ];
  await client.producer().sendMany(records.map((record) => ({ topic: 'strict', partition: 0, ...record })));
  await start('strict').stopAt(1);
  const letters = await lettersOf('strict');
  expect(letters.map(({ value, headers }) => [text(value), headers.at(-1)?.key.endsWith('omitted')])).toEqual(
    [
      ['first', false],
      ['strict-0 at offset 1', true],
      ['old', false],
      ['strict-0 at offset 3', true],
    ],
  );
});

test('a long reason is shortened, so that a dead letter keeps its content and a reference fits', async () => {
  await client.admin().createTopic({ name: 'wordy' });
  await client.admin().createTopic({ name: 'wordy-dead', configs: { 'max.message.bytes': 1000 } });
  const [fitting, oversized] = [500, 2000].map((length) => JSON.stringify('x'.repeat(length)));
  const records = [fitting, oversized, '1'].map((value = '') => ({ topic: 'wordy', value, timestamp: 5 }));
  await client.producer().sendMany(records);
  await start('wordy', {}, 'é'.repeat(900)).stopAt(1);
  const letters = await lettersOf('wordy');
  expect(letters.map(({ value }) => text(value))).toEqual([fitting, 'wordy-0 at offset 1']);
  expect(letters[0]?.timestamp).toBe(5);
  for (const { headers } of letters)
    expect(text(headers.find(({ key }) => key.endsWith('message'))?.value ?? null)).toMatch(/^é{100,}…$/);
});

test('a sink never reads its own dead letters', async () => {
  for (const name of ['loop', 'loop-dead']) await client.admin().createTopic({ name });
  const producer = client.producer();
  await producer.send({ topic: 'loop-dead', value: '7' });
  await producer.sendMany(['no JSON', '1'].map((value) => ({ topic: 'loop', value })));
  const running = start('loop', { topics: '/loop/' });
  await expect.poll(() => running.stored).toContain(1);
  await producer.send({ topic: 'loop', value: '2' });
  expect(await running.stopAt(2)).toEqual([1, 2]);
  expect((await lettersOf('loop')).map(({ value }) => text(value))).toEqual(['7', 'no JSON']);
  expect(() => start('loop', { topics: ['loop', 'loop-dead'] })).toThrow(
    'deadLetterTopic: it is also in topics',
  );
});

test('numbers and booleans in a config may be quoted, and text stays text', () => {
  const keys = { forcePathStyle: z.boolean().default(true) };
  const config = {
    topics: '007',
    group: 'true',
    batchRecords: '100',
    metricsPort: '0',
    forcePathStyle: 'false',
  };
  expect(checkedSettings(keys, config)).toMatchObject({
    topics: ['007'],
    group: 'true',
    batchRecords: 100,
    metricsPort: 0,
    forcePathStyle: false,
  });
  expect(() => checkedSettings(keys, { ...config, retryMs: '' })).toThrow('retryMs');
});
