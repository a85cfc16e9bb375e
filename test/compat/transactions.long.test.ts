import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pythonWith } from './client-packages.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { runOncePerOffset } from './kafkajs-reader.ts';
import { type CompatCluster, run, startCluster } from './support.ts';
import {
  javaProducer,
  kafkajsProducer,
  pythonProducer,
  type StartProducer,
  type StepwiseProducer,
} from './transactions/producers.ts';

// Together, Java and Python (librdkafka) cover both versions of the transaction protocol. kafkajs uses the
// older one.
const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
const CLIENTS: readonly (readonly [string, StartProducer | undefined])[] = [
  ['Java', hasJava ? javaProducer : undefined],
  ['confluent-kafka', python ? pythonProducer(python) : undefined],
  ['kafkajs', kafkajsProducer],
];
const PARTITIONS = [0, 1];

let cluster: CompatCluster;
beforeAll(async () => {
  if (hasJava) kafkaClassPath();
  cluster = await startCluster();
}, 300_000);
afterAll(() => cluster?.stop());

/** Reads with `read_committed` until it has seen the value `last` in each partition. */
async function readCommitted(topic: string, last: string): Promise<string[]> {
  const kafka = new Kafka({ brokers: cluster.kafka.split(','), logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: `readers of ${topic}`, maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const read: string[] = [];
  await new Promise<void>((resolve) => {
    let left = PARTITIONS.length;
    void runOncePerOffset(consumer, ({ partition, message }) => {
      const value = String(message.value);
      if (value === last) left--;
      else read.push(`${partition} ${value}`);
      if (left === 0) resolve();
    });
  });
  await consumer.disconnect();
  return read.sort();
}

async function transaction(
  producer: StepwiseProducer,
  topic: string,
  value: string,
  end: 'commit' | 'abort',
  between = async () => {},
): Promise<void> {
  await producer.step('begin');
  for (const partition of PARTITIONS) {
    await between();
    await producer.step('send', topic, partition, value);
  }
  await between();
  await producer.step('offset', `g-${topic}`, topic, 0, value.length);
  await between();
  await producer.step(end);
  await between();
}

const committedOffset = async (topic: string) =>
  (await cluster.client.admin().fetchOffsets(`g-${topic}`)).map(({ offset }) => offset);

for (const [name, start] of CLIENTS) {
  test.skipIf(!start)(
    `${name}: a reader sees what was committed, and nothing else`,
    async () => {
      const topic = `plain-${name}`;
      await cluster.client.admin().createTopic({ name: topic, partitions: 2, replicationFactor: 3 });
      const producer = (start as StartProducer)(cluster.kafka, topic);
      await producer.step('init');
      await transaction(producer, topic, 'one', 'commit');
      await transaction(producer, topic, 'aborted', 'abort');
      expect(await committedOffset(topic)).toEqual([3]);
      await transaction(producer, topic, 'three', 'commit');
      await transaction(producer, topic, 'end', 'commit');
      await producer.close();
      expect(await readCommitted(topic, 'end')).toEqual(['0 one', '0 three', '1 one', '1 three']);
      expect(await committedOffset(topic)).toEqual([3]);
    },
    120_000,
  );

  test.skipIf(!start)(
    `${name}: transactions complete although the coordinator is killed between steps`,
    async () => {
      const topic = `killed-${name}`;
      const admin = cluster.client.admin();
      await admin.createTopic({ name: topic, partitions: 2, replicationFactor: 3 });
      const killCoordinator = async () => {
        const { leaderId } = await admin.describeQuorum();
        await cluster.local.node(leaderId).end('kill');
        await cluster.local.start(leaderId);
      };
      const producer = (start as StartProducer)(cluster.kafka, topic);
      await producer.step('init');
      await transaction(producer, topic, 'one', 'commit', killCoordinator);
      await transaction(producer, topic, 'aborted', 'abort', killCoordinator);
      await transaction(producer, topic, 'end', 'commit');
      await producer.close();
      expect(await readCommitted(topic, 'end')).toEqual(['0 one', '1 one']);
    },
    300_000,
  );
}

test.skipIf(!hasJava)(
  'odradek finds and aborts a transaction that its producer left open',
  async () => {
    const topic = 'left';
    await cluster.client.admin().createTopic({ name: topic, partitions: 2, replicationFactor: 3 });
    const producer = javaProducer(cluster.kafka, topic);
    await producer.step('init');
    await producer.step('begin');
    await producer.step('send', topic, 1, 'lost');
    const odradek = async (...words: string[]) => {
      const args = ['transactions', ...words, '--bootstrap', cluster.bootstrap];
      const { stdout, stderr } = await run('bin/odradek', args);
      return `${stdout}${stderr}`;
    };
    expect(await odradek('list', '--open')).toMatch(/^left +Ongoing/m);
    expect(await odradek('describe', topic)).toMatch(/^left +1$/m);
    expect(await odradek('abort', topic)).toContain('aborted');
    expect(await odradek('abort', topic)).toContain('no open transaction');
    await expect(producer.step('commit')).rejects.toThrow('ProducerFencedException');
    await producer.close();
  },
  120_000,
);

test.skipIf(!hasJava)(
  "another process commits a dead producer's transaction, even twice, as Flink does after a restore",
  async () => {
    const topic = 'restored';
    const admin = cluster.client.admin();
    await admin.createTopic({ name: topic, partitions: 2, replicationFactor: 3 });
    const producer = javaProducer(cluster.kafka, topic);
    await producer.step('init');
    await producer.step('begin');
    for (const partition of PARTITIONS) await producer.step('send', topic, partition, 'one');
    await expect(producer.step('halt')).rejects.toThrow('the producer has ended');
    const { producerId, producerEpoch } = await admin.describeTransaction(topic);
    for (let times = 0; times < 2; times++) {
      const restored = javaProducer(cluster.kafka, topic);
      await restored.step('resume', producerId, producerEpoch);
      await restored.step('commit');
      await restored.close();
    }
    const next = javaProducer(cluster.kafka, topic);
    await next.step('init');
    await transaction(next, topic, 'end', 'commit');
    await next.close();
    expect(await readCommitted(topic, 'end')).toEqual(['0 one', '1 one']);
  },
  120_000,
);
