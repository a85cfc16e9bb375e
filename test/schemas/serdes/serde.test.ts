/** Producers and consumers whose values have schemas in the registry of their cluster. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Serde, text } from '../../../src/client/index.ts';
import {
  anySchema,
  avro,
  byRecord,
  Decimal,
  jsonSchema,
  protobuf,
  SchemaRegistry,
} from '../../../src/schemas/serdes/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
let registry: SchemaRegistry;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, topics: ['users', 'strangers', 'json', 'protobuf'] });
  registry = new SchemaRegistry({
    url: cluster.nodes.map(({ url }) => `${url.replace('ws:', 'http:')}/registry`).join(','),
  });
});
afterAll(() => cluster.stop());

interface User {
  readonly name: string;
  readonly email?: string;
}
const userSchema = (...more: object[]) => ({
  type: 'record',
  name: 'User',
  fields: [{ name: 'name', type: 'string' }, ...more],
});
const EMAIL = { name: 'email', type: 'string', default: 'none' };

const readerOf = <V>(topic: string, value: Serde<V>) => {
  const consumer = cluster.client().consumer({ value, from: 'earliest' });
  const ready = consumer.assign([{ topic, partition: 0 }]);
  return async (count: number): Promise<V[]> => {
    await ready;
    const values: V[] = [];
    while (values.length < count) for (const { value } of await consumer.poll(1_000)) values.push(value as V);
    return values;
  };
};

test('records of every schema version are resolved to the reader schema, in order', async () => {
  const old = cluster.client().producer({ value: avro<User>({ registry, schema: userSchema() }) });
  const names = ['Ada', 'Bob', 'Cleo'];
  await Promise.all(names.map((name) => old.send({ topic: 'users', value: { name } })));
  await cluster.node(1).kill();
  const schema = userSchema(EMAIL);
  const producer = cluster.client().producer({ value: avro<User>({ registry, schema }) });
  await producer.send({ topic: 'users', value: { name: 'Dan', email: 'dan@example.org' } });

  const asWritten = readerOf('users', avro<User>({ registry }));
  expect(await asWritten(4)).toEqual([
    ...names.map((name) => ({ name })),
    { name: 'Dan', email: 'dan@example.org' },
  ]);
  const asWanted = readerOf('users', avro<User>({ registry, schema }));
  expect((await asWanted(4)).map(({ email }) => email)).toEqual(['none', 'none', 'none', 'dan@example.org']);
  await cluster.node(1).start();
});

test('an incompatible schema fails the send, and a value without a schema id fails the poll', async () => {
  const schema = userSchema({ name: 'age', type: 'int' });
  const incompatible = cluster.client().producer({ value: avro({ registry, schema }) });
  await expect(incompatible.send({ topic: 'users', value: { name: 'Eve', age: 7 } })).rejects.toMatchObject({
    code: 'SERIALIZATION_FAILED',
    cause: { errorCode: 409 },
  });
  await cluster.client().producer().send({ topic: 'strangers', value: 'plain text' });
  await expect(readerOf('strangers', avro({ registry }))(1)).rejects.toMatchObject({
    code: 'SERIALIZATION_FAILED',
  });
});

test('a schema that cannot be loaded fails the poll that needs it, not one that has other records', async () => {
  await cluster.client().admin().createTopic({ name: 'unknown', partitions: 1 });
  const value = avro({ registry, schema: '"string"' });
  await cluster.client().producer({ value }).send({ topic: 'unknown', value: 'known' });
  await cluster
    .client()
    .producer()
    .send({ topic: 'unknown', value: Uint8Array.of(0, 0, 9, 9, 9, 2, 120) });
  const read = readerOf('unknown', anySchema({ registry }));
  expect(await read(1)).toEqual(['known']);
  await expect(read(1)).rejects.toMatchObject({ cause: { errorCode: 40403 } });
});

test('JSON is checked against its schema before it is written', async () => {
  const properties = { name: { type: 'string' }, age: { type: 'integer', minimum: 0 } };
  const value = jsonSchema({ registry, schema: { type: 'object', properties, required: ['name'] } });
  const producer = cluster.client().producer({ value });
  await expect(producer.send({ topic: 'json', value: { name: 'Ada', age: -1 } })).rejects.toMatchObject({
    code: 'SERIALIZATION_FAILED',
    cause: { message: expect.stringContaining('age') },
  });
  await producer.send({ topic: 'json', value: { name: 'Ada', age: 36 } });
  expect(await readerOf('json', jsonSchema({ registry }))(1)).toEqual([{ name: 'Ada', age: 36 }]);
});

const PROTO = `syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
message Other {}
message Order {
  message Line { string item = 1; int64 cents = 2; }
  repeated Line lines = 1;
  google.protobuf.Timestamp placed_at = 2;
}`;

async function roundTrip<T>(serde: Serde<T>, topic: string, value: T, reader: Serde<unknown> = serde) {
  await serde.prepare?.(topic);
  const bytes = serde.serialize(value, topic);
  const headers = serde.headersFor?.(topic, []);
  await reader.prepareFor?.(bytes, topic, headers);
  return { payload: Buffer.from(bytes.subarray(5)), value: reader.deserialize(bytes, topic, headers) };
}

test('JSON keeps every digit of an integer, and NaN does not become null', async () => {
  const serde = jsonSchema({ registry, schema: { type: 'object' } });
  const value = { id: 1234567890123456789n, round: 1e16, ratio: 0.1 + 0.2 };
  const back = await roundTrip(serde, 'digits', value);
  expect(back.payload.toString()).toContain('"id":1234567890123456789,');
  expect(back.value).toEqual(value);
  expect(() => serde.serialize({ ratios: [NaN] }, 'digits')).toThrow('ratios[0]: JSON has no number NaN');
  const pi = { pi: Decimal.parse('3.14159265358979323846') };
  const reader = (options: object) => jsonSchema({ registry, ...options });
  expect((await roundTrip(serde, 'digits', pi, reader({ logicalTypes: true }))).value).toEqual(pi);
  await expect(roundTrip(serde, 'digits', pi, reader({ strict: true }))).rejects.toThrow('would be rounded');
});

test('top-level Avro bytes have no length, even those that look as though they had', async () => {
  const serde = avro<Uint8Array>({ registry, schema: '"bytes"' });
  const value = Uint8Array.of(6, 1, 2, 3);
  expect(await roundTrip(serde, 'raw', value)).toEqual({ payload: Buffer.from(value), value });
  const unmarked = serde.serialize(value, 'raw');
  expect(serde.deserialize(unmarked, 'raw')).toEqual(Uint8Array.of(1, 2, 3));
  const raw = avro({ registry, rawBytes: true });
  await raw.prepareFor?.(unmarked, 'raw');
  expect(raw.deserialize(unmarked, 'raw')).toEqual(value);
});

test('a subject in a context has its own schemas and references, whatever the default context has by that id', async () => {
  const money = { type: 'record', name: 'Money', fields: [{ name: 'cents', type: 'int' }] };
  await registry.register(':.team:money', { schema: JSON.stringify(money) });
  const options = { registry, subject: () => ':.team:bills-value' };
  const schema = { type: 'record', name: 'Bill', fields: [{ name: 'total', type: 'Money' }] };
  const references = [{ name: 'Money', subject: 'money', version: 1 }];
  const value = { total: { cents: 5 } };
  for (const writer of [avro({ ...options, schema, references }), anySchema(options)])
    expect((await roundTrip(writer, 'bills', value, anySchema(options))).value).toEqual(value);
});

test('any message of a Protobuf schema can be written, also one within another', async () => {
  const options = { registry, schema: PROTO, subject: byRecord };
  const placedAt = { seconds: 7n, nanos: 0 };
  const lines = [{ item: 'tea', cents: 2n ** 60n }];
  const order = protobuf({ ...options, message: 'shop.Order' });
  await cluster.client().producer({ value: order }).send({ topic: 'protobuf', value: { lines, placedAt } });
  const line = protobuf({ ...options, message: 'shop.Order.Line' });
  await cluster
    .client()
    .producer({ value: line })
    .send({ topic: 'protobuf', value: { item: 'milk' } });
  expect(await readerOf('protobuf', protobuf({ registry }))(2)).toMatchObject([
    { lines, placedAt },
    { item: 'milk', cents: 0n },
  ]);
  expect(await registry.subjects()).toEqual(expect.arrayContaining(['shop.Order', 'shop.Order.Line']));
});

test('a header may name the schema, and leaves the value as it is', async () => {
  const properties = { name: { type: 'string' } };
  const schema = { type: 'object', properties };
  const inHeader = jsonSchema<User>({ registry, schema, idIn: 'header' });
  await cluster.client().admin().createTopic({ name: 'headers', partitions: 1 });
  const client = cluster.client();
  const headers = { trace: 'a' };
  await client.producer({ value: inHeader }).send({ topic: 'headers', value: { name: 'Ada' }, headers });
  const raw = client.consumer({ from: 'earliest' });
  await raw.assign([{ topic: 'headers', partition: 0 }]);
  const [record] = await raw.poll(10_000);
  expect(text(record?.value)).toBe('{"name":"Ada"}');
  expect(record?.headers.map(({ key }) => key)).toEqual(['trace', '__value_schema_id']);
  expect(record?.headers[1]?.value).toHaveLength(17);

  // Applications often copy headers to a new record, where they would identify the wrong schema.
  const taken = { topic: 'headers', headers: record?.headers ?? [] };
  const line = protobuf({
    registry,
    schema: PROTO,
    message: 'shop.Order.Line',
    subject: byRecord,
    idIn: 'header',
  });
  await client.producer({ value: line }).send({ ...taken, value: { item: 'tea' } });
  await client
    .producer({ value: avro({ registry, schema: '"string"', subject: () => 'text' }) })
    .send({ ...taken, value: 'plain' });
  expect(await readerOf('headers', anySchema({ registry }))(3)).toMatchObject([
    { name: 'Ada' },
    { item: 'tea' },
    'plain',
  ]);
});

test('records that wait for their schema are sent as they were, also when the producer is closed meanwhile', async () => {
  await cluster.client().admin().createTopic({ name: 'reused' });
  const producer = cluster.client().producer({ value: avro<User>({ registry, schema: userSchema() }) });
  const value = { name: '' };
  const sent = ['Ada', 'Bob'].map((name) => {
    value.name = name;
    return producer.send({ topic: 'reused', partition: 0, value });
  });
  await producer.close();
  expect((await Promise.all(sent)).map(({ offset }) => offset)).toEqual([0, 1]);
  expect(await readerOf('reused', avro<User>({ registry }))(2)).toEqual([{ name: 'Ada' }, { name: 'Bob' }]);
});
