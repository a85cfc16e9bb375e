/** What clients see of a node that has no room for more producer states. */
import { Kafka, logLevel } from 'kafkajs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { stampProducer } from '../../../src/core/protocol/records/record-batch.ts';
import { ProducerPool } from '../../../src/core/storage/log/producers/producer-limits.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { NOTES, startForEndUsers, tokenOf } from './support/end-users.ts';
import { batch, errorName, produceOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

const limits = { producerStatesMax: 1000 };

/** Starts a node whose producer states are all recent. `age` lets their retry window pass. */
async function startFull(window: { producerRetryWindowMs?: number } = {}) {
  let aheadS = 0;
  const now = vi.spyOn(ProducerPool.prototype, 'nowS', 'get');
  now.mockImplementation(() => Math.floor(nodeClock.monotonicMs() / 1000) + aheadS);
  onTestFinished(() => now.mockRestore());
  const cluster = await startCluster({
    nodes: 1,
    topics: ['t'],
    config: { limits: { ...limits, ...window } },
  });
  onTestFinished(() => cluster.stop());
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  onTestFinished(() => peer.close());
  async function send(producerId: number, baseSequence = 0) {
    const bytes = batch(['v'], Date.now());
    stampProducer(bytes, 0, { producerId, producerEpoch: 0, baseSequence });
    const { responses } = await peer.call(Produce, 9, produceOf('t', [bytes]));
    const [response] = responses[0]?.partitionResponses ?? [];
    return response?.errorCode ? errorName(response.errorCode) : response?.baseOffset;
  }
  await Promise.all(Array.from({ length: limits.producerStatesMax }, (_, id) => send(id)));
  const age = () => {
    aheadS += 601;
  };
  return { cluster, send, age };
}

test('a longer limits.producerRetryWindowMs keeps a producer on a full node', async () => {
  const { send, age } = await startFull({ producerRetryWindowMs: 86_400_000 });
  age();
  expect([await send(5000), await send(0)]).toEqual(['NOT_ENOUGH_REPLICAS', 0]);
});

test('a retry is stored once, and the batches of a new producer are retriable until the first is stored', async () => {
  const { cluster, send, age } = await startFull();
  expect([await send(5000), await send(5000, 1), await send(0)]).toEqual([
    'NOT_ENOUGH_REPLICAS',
    'NOT_ENOUGH_REPLICAS',
    0,
  ]);
  age();
  expect([await send(5000, 2), await send(5000), await send(5000, 1)]).toEqual([
    'NOT_ENOUGH_REPLICAS',
    1000,
    1001,
  ]);
  const metrics = async () => (await fetch(`${cluster.node(1).url.replace('ws:', 'http:')}/metrics`)).text();
  await expect
    .poll(metrics)
    .toMatch(/^odradek_log_rejected_producers_total\{.*limit="producerStatesMax".*\} 2$/m);
});

test('our producer names the limit, and delivers in order once there is room', async () => {
  const { cluster, age } = await startFull();
  const producer = cluster.client().producer({ lingerMs: 0, batchBytes: 100 });
  const retried = new Promise<Error>((resolve) => producer.on('retry', ({ error }) => resolve(error)));
  const sending = Array.from({ length: 8 }, () => producer.send({ topic: 't', value: 'x'.repeat(100) }));
  expect((await retried).message).toContain('limits.producerStatesMax');
  age();
  expect((await Promise.all(sending)).map(({ offset }) => offset - 1000)).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
});

test('KafkaJS retries until there is room', async () => {
  const { cluster, age } = await startFull();
  const logCreator = () => (entry: { log: { message: string } }) => {
    if (entry.log.message.startsWith('Failed to send')) age();
  };
  const kafka = new Kafka({ brokers: [cluster.node(1).kafkaAddress], logLevel: logLevel.ERROR, logCreator });
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  onTestFinished(() => producer.disconnect());
  expect(await producer.send({ topic: 't', messages: [{ value: 'v' }] })).toMatchObject([
    { baseOffset: '1000' },
  ]);
});

test('an end user without a key pattern cannot take the room of services', async () => {
  const { cluster, admin } = await startForEndUsers({ limits });
  await admin.createTopic({ name: 'clicks', partitions: 10 });
  await admin.createAcls([{ ...NOTES, name: 'clicks', operation: 'write' }]);
  const records = Array.from({ length: 10 }, (_, partition) => ({ topic: 'clicks', partition, value: 'v' }));
  const as = (user: string) => cluster.client({ sasl: { token: () => tokenOf(user) } });
  const eve = as('eve');
  for (let count = 0; count < 25; count++) await eve.producer().sendMany(records);
  const rejected = eve.producer();
  const retried = new Promise<Error>((resolve) => rejected.on('retry', ({ error }) => resolve(error)));
  rejected.sendMany(records).catch(() => {});
  expect((await retried).message).toContain('the user has used its share');
  await rejected.close({ timeoutMs: 0 }).catch(() => {});
  for (const user of ['ada', 'admin']) await as(user).producer().sendMany(records);
});
