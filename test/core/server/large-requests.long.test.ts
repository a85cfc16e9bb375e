/** Requests up to Kafka's default size limit are appended, replicated, proxied and fetched. */
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

const LARGE = Buffer.alloc(20_000_000, 'large');
let cluster: TestCluster;
let producer: ReturnType<Kafka['producer']>;

beforeAll(async () => {
  const configs = { 'max.message.bytes': '200000000', 'min.insync.replicas': '3' };
  const topics = ['many', 'large'].map((name) => ({ name, partitions: 1, configs }));
  // All nodes share this thread, so large copies delay their heartbeats.
  const limits = { brokerSessionTimeoutMs: 30_000, electionTimeoutMs: 3000, replicaLagTimeMaxMs: 60_000 };
  cluster = await startCluster({ nodes: 3, topics, config: { limits }, startTimeoutMs: 30_000 });
  const kafka = new Kafka({ brokers: [cluster.node(1).kafkaAddress], logLevel: logLevel.NOTHING });
  producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, retry: { retries: 0 } });
  await producer.connect();
});

afterAll(async () => {
  await producer?.disconnect();
  await cluster?.stop();
});

test('kafkajs sends 20,000 records of 1 kB in one request', async () => {
  const messages = Array.from({ length: 20_000 }, () => ({ value: LARGE.subarray(0, 1000) }));
  expect(await producer.send({ topic: 'many', messages })).toMatchObject([{ errorCode: 0, baseOffset: '0' }]);
});

test('a record of 20 MB is replicated, and is written and read through another node', async () => {
  await producer.send({ topic: 'large', messages: [{ value: LARGE }] });
  const proxy = cluster.nodes.find((node) => node !== cluster.leaderOf('large'));
  await using client = new Odradek({ bootstrap: proxy?.url ?? '', oneAddress: true });
  await client
    .producer({ requestBytesMax: 30_000_000, bufferBytesMax: 64_000_000 })
    .send({ topic: 'large', value: LARGE });
  const consumer = client.consumer({ autoOffsetReset: 'earliest' });
  consumer.assign([{ topic: 'large', partition: 0 }]);
  for await (const { offset, value } of consumer) {
    expect(LARGE.equals(value ?? new Uint8Array(0))).toBe(true);
    if (offset === 1) break;
  }
});

test('kafkajs gets an error for a request beyond 100 MiB', async () => {
  const messages = Array.from({ length: 6 }, () => ({ value: LARGE }));
  await expect(producer.send({ topic: 'large', messages })).rejects.toMatchObject({
    type: 'MESSAGE_TOO_LARGE',
  });
});
