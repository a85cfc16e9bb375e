/** Kafka's clients reach the end of logs whose last records, whole batches and parts of batches are erased. */

import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { pythonWith } from './client-packages.ts';
import { BUILD_TIMEOUT_MS, hasGo, kafkaGo, readWithKafkaGo } from './kafka-go/program.ts';
import { hasKcat, run } from './support.ts';

const POLL = { timeout: 20_000, interval: 200 };
const ROW = '{"table":"users","op":"c"}';
/** A record with the key `gone` is erased. One list is one batch. */
const BATCHES = [['a', 'gone'], ['gone'], ['gone', 'b', 'gone'], ['gone', 'gone']];
const TOPICS = ['table', 'shop.dead-letters'];

const python = pythonWith('kafka-python', '2.0.6', 'kafka');
/** Prints the keys up to the end of a partition. Like most deserializers, this one fails on the value of a marker. */
const READ_TO_END = `
import sys
from kafka import KafkaConsumer, TopicPartition
def letters(value):
    assert value is None or value.isalpha()
at = TopicPartition(sys.argv[2], 0)
consumer = KafkaConsumer(bootstrap_servers=sys.argv[1], value_deserializer=letters)
consumer.assign([at])
consumer.seek_to_beginning()
end = consumer.end_offsets([at])[at]
while consumer.position(at) < end:
    for record in consumer.poll(100).get(at, []):
        print(record.offset, record.key.decode())
`;

let cluster: Awaited<ReturnType<typeof startCluster>>;
// The build blocks this process, so it must precede the cluster.
beforeAll(() => void (hasGo && kafkaGo()), BUILD_TIMEOUT_MS);
beforeAll(async () => {
  cluster = await startCluster({
    config: { erasureDeadlineMs: 4_000 },
    topics: [
      { name: 'table', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
      { name: 'shop.dead-letters', partitions: 1 },
      'shop.source-state',
    ],
  });
  const client = cluster.client();
  const producer = client.producer();
  for (const topic of TOPICS) {
    const erased = topic === 'table' ? null : ROW;
    for (const keys of BATCHES)
      await producer.sendMany(keys.map((key) => ({ topic, key, value: key === 'gone' ? erased : key })));
  }
  for (const topic of TOPICS) {
    const count = async () => {
      const [consumer, at] = [client.consumer({ autoOffsetReset: 'earliest' }), { topic, partition: 0 }];
      await consumer.assign([at]);
      let records = 0;
      do records += (await consumer.poll(100)).length;
      while (((await consumer.position(at)) ?? 0) < BATCHES.flat().length);
      await consumer.close();
      return records;
    };
    await vi.waitFor(async () => expect(await count()).toBe(2), POLL);
  }
}, 60_000);
afterAll(() => cluster?.stop());

test.each(TOPICS)('kafkajs commits the end of %s', { timeout: 60_000 }, async (topic) => {
  const kafka = new Kafka({ brokers: cluster.kafkaBootstrap.split(','), logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  const admin = cluster.client().admin();
  const keys: string[] = [];
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    autoCommitThreshold: 1,
    eachMessage: async ({ message }) => void keys.push(`${message.key}`),
  });
  try {
    await expect
      .poll(() => admin.fetchOffsets(topic), POLL)
      .toMatchObject([{ offset: BATCHES.flat().length }]);
  } finally {
    await consumer.disconnect();
  }
  expect(keys).toEqual(['a', 'b']);
});

test.skipIf(!hasGo).each(TOPICS)(
  'kafka-go reaches the end of %s (needs go)',
  { timeout: 60_000 },
  async (topic) => {
    expect(await readWithKafkaGo(cluster.kafkaBootstrap, topic)).toEqual(['0 a', '4 b']);
  },
);

test.skipIf(!python).each(TOPICS)('kafka-python 2.0 reaches the end of %s (needs pip)', async (topic) => {
  const { stdout, stderr } = await run(python ?? '', ['-c', READ_TO_END, cluster.kafkaBootstrap, topic]);
  expect(stdout + stderr).toBe('0 a\n4 b\n');
});

test.skipIf(!hasKcat).each(TOPICS)('kcat reaches the end of %s (needs kcat)', async (topic) => {
  const { stdout } = await run('kcat', [
    '-b',
    cluster.kafkaBootstrap,
    '-C',
    '-t',
    topic,
    '-e',
    '-q',
    '-f',
    '%k',
  ]);
  expect(stdout).toBe('ab');
});
