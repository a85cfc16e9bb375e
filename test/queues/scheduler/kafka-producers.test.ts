/** Tests delay topics with an unmodified Kafka client, on nodes that enforce ACLs and authenticate each other. */
import * as fc from 'fast-check';
import { CompressionTypes, Kafka, logLevel, type Message, Partitioners, type Producer } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { DELAY_HEADER as H } from '../../../src/queues/protocol/delay-headers.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

let cluster: TestCluster;
let producer: Producer;
const topic = 'mail.delayed';
const send = (...messages: Message[]) =>
  producer.send({ topic, messages, compression: CompressionTypes.GZIP });

beforeAll(async () => {
  const security = {
    acls: true,
    allowEveryoneIfNoAclFound: true,
    clusterSecret: 'a secret that only these test nodes know',
  };
  cluster = await startCluster({ nodes: 3, config: { security } });
  const admin = cluster.client().admin();
  await admin.createTopic({ name: 'mail', partitions: 3 });
  await admin.createTopic({ name: topic, configs: { 'delay.targets': 'mail' } });
  await admin.createAcls([
    { permission: 'allow', principal: 'User:*', operation: 'read', resource: 'topic', name: 'ledger' },
  ]);
  const kafka = new Kafka({ brokers: [cluster.node(1).kafkaAddress], logLevel: logLevel.NOTHING });
  producer = kafka.producer({ createPartitioner: Partitioners.LegacyPartitioner });
  await producer.connect();
});

afterAll(async () => {
  await producer?.disconnect();
  await cluster?.stop();
});

test('a Kafka producer delays, replaces, cancels and deduplicates records', async () => {
  const later = (partition: number) => ({ [H.ms]: '3600000', [H.partition]: `${partition}` });
  cluster.advanceTime(86_400_000);
  await send(
    { key: 'a', value: 'replaced', headers: later(0) },
    { key: 'b', value: 'canceled', headers: later(0) },
    { key: 'c', value: 'original', headers: later(1) },
  );
  await send(
    { key: 'a', value: 'replacement', headers: later(0) },
    { key: 'b', value: null },
    { key: 'c', value: 'duplicate', headers: { ...later(1), [H.dedupMs]: '1000' } },
    { key: 'd', value: 'new', headers: later(2) },
  );
  cluster.advanceTime(3_600_000);
  const consumer = cluster
    .client()
    .consumer({ value: string, autoOffsetReset: 'earliest', isolationLevel: 'read_committed' });
  await consumer.assign([0, 1, 2].map((partition) => ({ topic: 'mail', partition })));
  const seen: string[] = [];
  while (seen.length < 3)
    for (const { partition, value } of await consumer.poll(100)) seen.push(`${partition} ${value}`);
  expect(seen.sort()).toEqual(['0 replacement', '1 original', '2 new']);
});

test.each<[string, Partial<Message>]>([
  ['no due time', { headers: {} }],
  ['no id', { key: null }],
  ['a due time on a tombstone', { value: null }],
  ['a negative delay', { headers: { [H.ms]: '-1' } }],
  ['a time in microseconds', { headers: { [H.until]: '1800000000000000' } }],
  ['a foreign target', { headers: { [H.ms]: '1', [H.target]: 'ledger' } }],
  ['a missing partition', { headers: { [H.ms]: '1', [H.partition]: '3' } }],
  ['a misspelt header', { headers: { [H.ms]: '1', 'odradek.delay.taget': 'mail' } }],
  ["the broker's header", { headers: { [H.ms]: '1', [H.moved]: '' } }],
  ['a value that fits only while compressed', { value: 'x'.repeat(2 ** 20) }],
])('a record with %s is rejected', async (_, change) => {
  await expect(send({ key: 'k', value: 'v', headers: { [H.ms]: '1' }, ...change })).rejects.toMatchObject({
    code: 87,
  });
});

test('random headers are accepted or rejected as invalid, and never stop the scheduler', async () => {
  const value = fc.oneof(
    fc.constantFrom('0', '1', '', 'mail', '@daily', null),
    fc.string({ unit: fc.constantFrom(...'019*/-,L# ') }),
    fc.uint8Array(),
  );
  const headers = fc.array(fc.tuple(fc.constantFrom(...Object.values(H)), value), {
    minLength: 1,
    maxLength: 3,
  });
  const own = cluster.client().producer();
  const outcomes = (await fc.sample(headers, { numRuns: 600 })).map((each, i) =>
    own.send({ topic, key: `${i % 50}`, value: 'v', headers: each }).then(
      () => 'NONE',
      ({ cause }) => cause.code,
    ),
  );
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['NONE', 'INVALID_RECORD']));
  // A record with a key and no delay is acknowledged only after its move.
  await own.send({ topic, key: 'last', value: 'v', headers: { [H.ms]: '0', [H.key]: 'k' } });
});

test("a client cannot borrow the scheduler's authority", async () => {
  const client = cluster.client();
  const configs = { 'delay.targets': 'mail,ledger' };
  const denied = { code: 'TOPIC_AUTHORIZATION_FAILED' };
  await expect(client.admin().createTopic({ name: 'own', configs })).rejects.toMatchObject(denied);
  await expect(client.admin().alterConfigs({ topic }, configs)).rejects.toMatchObject(denied);
  await expect(client.producer({ transactionalId: '__odradek.delay' }).begin()).rejects.toThrow(
    /transactional id/,
  );
});
