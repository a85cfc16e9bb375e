/** Broker-side validation of schema ids, against the registry of a three-node cluster. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  COMPRESSION,
  type CompressionId,
  loadCompressor,
} from '../../../src/core/protocol/codecs/compression.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import {
  RecordBatchBuilder,
  type RecordInput,
} from '../../../src/core/protocol/records/record-batch-builder.ts';
import { avro, SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { tagOf } from '../../../src/schemas/serdes/wire-format.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { errorName, produceOf } from '../../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { STEADY_LIMITS, untilApplied } from '../../core/server/support/steady-cluster.ts';
import { record } from './rest.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, config: { limits: STEADY_LIMITS } });
});
afterAll(() => cluster.stop());

const VALUES = { 'confluent.value.schema.validation': 'true' };
const KEYS = { 'confluent.key.schema.validation': 'true' };
const PLAIN = Buffer.from('plain text');
const tagged = (id: number | string): Uint8Array => tagOf(id, new Uint8Array(0));
const httpOf = ({ url }: { url: string }): string => `${url.replace('ws:', 'http:')}/registry`;

function batchOf(
  records: readonly Partial<RecordInput>[],
  compression: CompressionId = COMPRESSION.none,
): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1 << 20, compression });
  for (const each of records) builder.tryAppend({ timestamp: 1000, key: null, value: null, ...each });
  return builder.build();
}

/** A topic, its leader's Kafka listener, and the registry of another node. */
async function topicWith(name: string, configs: Record<string, string>) {
  await cluster.client().admin().createTopic({ name, partitions: 1, configs });
  await untilApplied(cluster);
  const leader = cluster.leaderOf(name);
  const url = httpOf(cluster.nodes.find((node) => node !== leader) ?? leader);
  const send = async (batch: Uint8Array) => {
    const peer = new KafkaPeer(leader.kafkaAddress);
    const { responses } = await peer.call(Produce, 9, produceOf(name, [batch])).finally(() => peer.close());
    const [response] = responses[0]?.partitionResponses ?? [];
    return { ...response, error: errorName(response?.errorCode) };
  };
  const errorOf = async (...records: Partial<RecordInput>[]) => (await send(batchOf(records))).error;
  return { url, registry: new SchemaRegistry({ url }), send, errorOf };
}

test('a schema that was just registered on another node is accepted, the very first one too', async () => {
  const { registry, errorOf } = await topicWith('fresh', VALUES);
  expect(await errorOf({ value: tagged(1) })).toBe('INVALID_RECORD');
  for (let version = 0; version < 5; version++) {
    const schema = record('R', { name: `f${version}`, type: 'int', default: 0 });
    expect(await errorOf({ value: tagged(await registry.register('fresh-value', { schema })) })).toBe('NONE');
  }
});

test.each(Object.entries(COMPRESSION))(
  'the invalid records of a batch are named: %s',
  async (name, compression) => {
    await loadCompressor(compression);
    const { registry, send } = await topicWith(name, VALUES);
    const own = { value: tagged(await registry.register(`${name}-value`, { schema: '"int"' })) };
    const foreign = await registry.register('other-value', { schema: '"long"' });
    const padding = { ...own, key: Buffer.alloc(2000) };
    const records = [
      padding,
      { value: PLAIN },
      {},
      { value: tagged(foreign) },
      { value: Buffer.alloc(0) },
      own,
    ];
    expect(await send(batchOf(records, compression))).toMatchObject({
      error: 'INVALID_RECORD',
      recordErrors: [
        { batchIndex: 1, batchIndexErrorMessage: expect.stringContaining('does not begin with a schema id') },
        {
          batchIndex: 3,
          batchIndexErrorMessage: expect.stringMatching(`id ${foreign}, .* subject ${name}-value`),
        },
        { batchIndex: 4 },
      ],
    });
    expect(await send(batchOf([padding, {}, own], compression))).toMatchObject({
      error: 'NONE',
      baseOffset: 0,
    });
  },
);

test('keys are validated against their own subject, and a header outranks the value', async () => {
  const { registry, errorOf } = await topicWith('both', { ...KEYS, ...VALUES });
  const key = tagged(await registry.register('both-key', { schema: '"string"' }));
  const value = tagged(await registry.register('both-value', { schema: '"boolean"' }));
  const guid = tagged((await registry.version('both-value')).guid ?? '');
  const similar = guid.map((byte, at) => (at === 16 ? byte ^ 1 : byte));
  const header = (bytes: Uint8Array | null, name = '__value_schema_id') => ({
    headers: [{ key: name, value: bytes }],
  });
  expect(await errorOf({ key, value }, { key }, { value })).toBe('NONE');
  expect(await errorOf({ key: value, value })).toBe('INVALID_RECORD');
  expect(await errorOf({ key: PLAIN })).toBe('INVALID_RECORD');
  expect(
    await errorOf(
      { value: PLAIN, ...header(guid) },
      { value: PLAIN, ...header(value) },
      { value, ...header(null) },
    ),
  ).toBe('NONE');
  expect(await errorOf({ key: PLAIN, ...header(key, '__key_schema_id') })).toBe('NONE');
  expect(await errorOf({ value: PLAIN, ...header(guid) }, { value: PLAIN })).toBe('INVALID_RECORD');
  expect(await errorOf({ value, ...header(guid) }, { value, ...header(similar) })).toBe('INVALID_RECORD');
  expect(await errorOf({ value, ...header(PLAIN) })).toBe('INVALID_RECORD');
});

test.each([
  ['RecordNameStrategy', '', 'TopicRecordNameStrategy-'],
  ['TopicRecordNameStrategy', 'TopicRecordNameStrategy-', ''],
])('%s takes the subject from the name of the record', async (name, prefix, otherPrefix) => {
  const strategy = {
    'confluent.value.subject.name.strategy': `io.confluent.kafka.serializers.subject.${name}`,
  };
  const { registry, errorOf } = await topicWith(name, { ...VALUES, ...strategy });
  for (const [schemaType, schemaOf] of [
    ['AVRO', (type: string) => record(`shop.${type}`)],
    ['JSON', (type: string) => JSON.stringify({ title: `shop.${type}` })],
  ] as const) {
    const type = `${schemaType}${name}`;
    const register = (subject: string) => registry.register(subject, { schemaType, schema: schemaOf(type) });
    const value = tagged(await register(`${otherPrefix}shop.${type}`));
    expect(await errorOf({ value })).toBe('INVALID_RECORD');
    await register(`${prefix}shop.${type}`);
    expect(await errorOf({ value })).toBe('NONE');
  }
});

test('an alias leads to a subject of another context, and a soft-deleted version stays valid', async () => {
  const { url, registry, errorOf } = await topicWith('aliased', VALUES);
  const value = tagged(await registry.register(':.team:orders-value', { schema: '"double"' }));
  expect(await errorOf({ value })).toBe('INVALID_RECORD');
  await registry.delete(':.team:orders-value');
  await fetch(`${url}/config/aliased-value`, { method: 'PUT', body: '{"alias":":.team:orders-value"}' });
  expect(await errorOf({ value })).toBe('NONE');
});

test('the check of a batch stops at 100 invalid records', async () => {
  const { send } = await topicWith('many', VALUES);
  const { recordErrors, errorMessage } = await send(
    batchOf(Array.from({ length: 5000 }, (_, id) => ({ value: tagged(id) }))),
  );
  expect(recordErrors).toHaveLength(100);
  expect(errorMessage).toContain('at least 100');
  const metrics = await (
    await fetch(`${cluster.leaderOf('many').url.replace('ws:', 'http:')}/metrics`)
  ).text();
  expect(metrics).toMatch(/^odradek_schema_validation_rejections_total\{reason="unknown_id"\} [1-9]/m);
});

test('a corrupt batch fails as corrupt, so that its producer retries', async () => {
  const { registry, send } = await topicWith('corrupt', VALUES);
  const batch = batchOf([{ value: tagged(await registry.register('corrupt-value', { schema: '"int"' })) }]);
  batch[batch.length - 6] = 9;
  expect((await send(batch)).error).toBe('CORRUPT_MESSAGE');
});

test('our own producer is validated once the config is set, and continues after a rejection', async () => {
  const { url } = await topicWith('own', {});
  const client = cluster.client();
  const producer = client.producer();
  await producer.send({ topic: 'own', value: 'plain' });
  await client.admin().alterConfigs('own', VALUES);
  await expect
    .poll(() => cluster.leaderOf('own').image?.topicByName('own')?.config.schemaValidation)
    .toBeDefined();
  await expect(producer.send({ topic: 'own', value: 'plain' })).rejects.toThrow(
    'confluent.value.schema.validation',
  );
  expect(await producer.send({ topic: 'own', key: 'k', value: null })).toMatchObject({ offset: 1 });
  for (const idIn of ['value', 'header'] as const)
    await client
      .producer({ value: avro({ registry: url, schema: '"string"', idIn }) })
      .send({ topic: 'own', value: 'typed' });
});
