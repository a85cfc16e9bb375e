/** Topics whose number of partitions changes under running clients. */

import { expect, test } from 'vitest';
import { type ProducerOptions, string } from '../../../src/client/index.ts';
import { simulated } from './support/simulated.ts';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

async function recreated(options: ProducerOptions = {}) {
  const { program, run } = await simulated(1);
  const admin = program('admin').client.admin();
  await run(admin.createTopic({ name: 't', partitions: 8, replicationFactor: 1 }));
  const producer = program('writer').client.producer({ maxBlockMs: 2_000, ...options });
  await run(producer.sendMany(KEYS.map((key) => ({ topic: 't', key, value: 'old' }))));
  await run(admin.deleteTopics(['t']));
  await run(admin.createTopic({ name: 't', partitions: 3, replicationFactor: 1 }));
  return { producer, run };
}

test.each([
  ['the default partitioner', {}],
  [
    'a custom partitioner',
    { partitioner: ({ record, partitionCount }) => KEYS.indexOf(String(record.key)) % partitionCount },
  ],
] satisfies [string, ProducerOptions][])(
  'records for a topic that was recreated smaller are partitioned again by %s',
  async (_, options) => {
    const { producer, run } = await recreated(options);
    const records = KEYS.map((key) => ({ topic: 't', key, value: 'new' }));
    const first = await run(producer.sendMany([...records, ...records]));
    const later = await run(producer.sendMany(records));
    for (const [i, { partition, offset }] of later.entries()) {
      const written = [first[i], first[i + KEYS.length]];
      expect(written).toMatchObject([{ partition }, { partition }]);
      const offsets = [...written.map((metadata) => metadata?.offset ?? -1), offset];
      expect(offsets).toEqual([...new Set(offsets)].sort((a, b) => a - b));
    }
    expect(producer.bufferedBytes).toBe(0);
  },
);

test('a record that names its partition keeps it, or fails with the reason', async () => {
  const { producer, run } = await recreated();
  const sends = [2, 7].map((partition) => producer.send({ topic: 't', partition, key: 'a', value: 'new' }));
  expect(await run(Promise.allSettled(sends))).toMatchObject([
    { value: { partition: 2, offset: 0 } },
    { reason: { code: 'INVALID_RECORD', message: 't has 3 partitions, and no partition 7' } },
  ]);
});

test.each([
  ['by name', ['t', 'u'], {}],
  ['by pattern', /^[tu]$/, {}],
  ["with from: 'latest'", ['t', 'u'], { from: 'latest' }],
] as const)(
  'a group at latest reads new partitions and topics from their start, subscribed %s',
  async (_, topics, options) => {
    const { program, run, wait, follow } = await simulated(1);
    const { client } = program('writer');
    const [admin, producer] = [client.admin(), client.producer()];
    await run(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
    // The reader's cached metadata lacks partition 1, which is nevertheless older than its subscription.
    const reader = program('reader');
    await run(reader.client.producer().send({ topic: 't', value: 'history' }));
    await run(admin.createPartitions('t', 2));
    await run(producer.send({ topic: 't', partition: 1, value: 'history' }));
    const consumer = reader.client.consumer({ group: 'g', value: string, ...options });
    consumer.subscribe(topics);
    const values = follow(consumer);
    await wait(2_000);

    reader.machine.pause();
    await run(admin.createPartitions('t', 3));
    await run(admin.createTopic({ name: 'u', partitions: 1, replicationFactor: 1 }));
    await run(producer.send({ topic: 't', partition: 2, value: 'new partition' }));
    await run(producer.send({ topic: 'u', value: 'new topic' }));
    reader.machine.resume();
    await wait(5_000);
    expect(values.sort()).toEqual(['new partition', 'new topic']);
  },
);
