/** A request cannot make a node produce, return or parse much more than the request holds. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { TypedSchemas } from '../../src/schemas/serdes/typed.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { http, originOf } from './support.ts';

const LINES = { 'content-type': 'application/x-ndjson' };
const BATCH = '/v3/clusters/c/topics/t/records:batch';
const PADDED = {
  type: 'record',
  name: 'R',
  fields: [{ name: 'f', type: 'string', default: 'x'.repeat(10_000) }],
};

let cluster: TestCluster;
let origin: string;
let registry: SchemaRegistry;
let paddedId: number;

beforeAll(async () => {
  const limits = { decompressedBytesMax: 2 ** 20, httpBodyBytesMax: 2 ** 20, requestEntriesMax: 20_000 };
  cluster = await startCluster({ topics: ['t'], config: { limits } });
  origin = originOf(cluster);
  registry = new SchemaRegistry({ url: `${origin}/registry` });
  paddedId = await registry.register('padded', { schema: JSON.stringify(PADDED) });
  await registry.register('list', { schema: JSON.stringify({ type: 'array', items: PADDED }) });
});
afterAll(() => cluster?.stop());

const times = <T>(length: number, make: (index: number) => T) =>
  Array.from({ length }, (_, index) => make(index));
const entries = (count: number, value: (index: number) => object) => ({
  entries: times(count, (index) => ({ id: `${index}`, value: value(index) })),
});

test.each<[string, (count: number) => Parameters<typeof http>]>([
  ['a key in the query', (n) => [`/v1/topics/t/values?key=${'k'.repeat(10_000)}`, '1\n'.repeat(n), LINES]],
  ['the defaults of values', (n) => ['/v1/topics/t/values?schema=padded', '{}\n'.repeat(n), LINES]],
  ['the defaults within one value', (n) => ['/v1/topics/t/values?schema=list', times(n, () => ({}))]],
  ['the defaults of records', (n) => ['/v1/topics/t/records?schema=padded', times(n, () => ({ value: {} }))]],
  ['the defaults of jobs', (n) => ['/v1/queues/q/jobs?schema=padded', times(n, () => ({ value: {} }))]],
  [
    'the defaults in REST Proxy v2',
    (n) => [
      '/topics/t',
      { value_schema_id: paddedId, records: times(n, () => ({ value: {} })) },
      { 'content-type': 'application/vnd.kafka.avro.v2+json' },
    ],
  ],
])('limits.decompressedBytesMax counts %s', async (_, requestOf) => {
  const send = ([path, ...rest]: Parameters<typeof http>) => http(origin + path, ...rest);
  expect((await send(requestOf(90))).status).toBe(200);
  const { status, text } = await send(requestOf(110));
  expect([status, text]).toEqual([413, expect.stringContaining('limits.decompressedBytesMax')]);
});

test('REST Proxy v3 fails the records beyond limits.decompressedBytesMax', async () => {
  const { body } = await http(
    origin + BATCH,
    entries(110, () => ({ subject: 'padded', data: {} })),
  );
  expect(body.successes).toHaveLength(104);
  expect(body.failures).toEqual(times(6, () => expect.objectContaining({ error_code: 413 })));
});

test('limits.requestEntriesMax limits the different schemas of a request', async () => {
  const versions = (count: number) => entries(count, (at) => ({ subject: 'padded', schema_version: at + 1 }));
  expect((await http(origin + BATCH, versions(20))).status).toBe(207);
  const records = times(21, (at) => ({ value: {}, valueSchema: { id: at + 1 } }));
  for (const { status, text } of [
    await http(origin + BATCH, versions(21)),
    await http(`${origin}/v1/topics/t/records`, records),
  ])
    expect([status, text]).toEqual([413, expect.stringContaining('20 different schemas')]);
});

test('delivery reports repeat only the start of a long cluster id', async () => {
  const url = origin + BATCH.replace('/c/', `/${'c'.repeat(10_000)}/`);
  const { body } = await http(
    url,
    entries(1, () => ({ type: 'JSON', data: 1 })),
  );
  expect(body.successes[0].cluster_id).toBe('c'.repeat(100));
});

test('only the registry parses a Protobuf schema whose name is the subject', async () => {
  const send = async (schema: string) => {
    const value = { type: 'PROTOBUF', schema, subject_name_strategy: 'RECORD_NAME', data: {} };
    return (
      await http(
        origin + BATCH,
        entries(1, () => value),
      )
    ).body;
  };
  const valid = `syntax = "proto3"; // message A {}
    option go_package = "message B {"; /* package c; */ package shop.v1; enum E { Z = 0; }
    message First { message Inner {} } message Second {}`;
  expect((await send(valid)).successes).toMatchObject([{ value: { subject: 'shop.v1.First' } }]);
  // A parser would stop at the repeated number, and find no name.
  const wide = `message Wide { ${times(3001, (at) => `optional bool f${at} = 1;`).join('')} }`;
  expect((await send(wide)).failures[0].message).toContain('more than 3000 fields');
});

test('the encoders of all messages in a Protobuf file load it once', async () => {
  const schema = `syntax = "proto3"; ${times(5, (at) => `message M${at} {}`).join('')}`;
  const id = await registry.register('messages', { schema, schemaType: 'PROTOBUF' });
  let requests = 0;
  const counted = new SchemaRegistry({
    url: `${origin}/registry`,
    fetch(url, init) {
      requests++;
      return fetch(url, init);
    },
  });
  const schemas = new TypedSchemas(counted);
  const encoderOf = (message: string) =>
    schemas.encoderById(id, { topic: 't', headers: [], isKey: false }, message);
  await encoderOf('M0');
  requests = 0;
  expect((await encoderOf('M4')).type).toMatchObject({ name: 'M4' });
  expect(requests).toBe(0);
});
