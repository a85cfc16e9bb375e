import { once } from 'node:events';
import { request } from 'node:http';
import { createInterface } from 'node:readline';
import { Validator } from '@seriousme/openapi-schema-validator';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { follow, http, originOf, valuesAt } from './support.ts';

const LINES = { 'content-type': 'application/x-ndjson' };
const ORDER = JSON.stringify({
  type: 'record',
  name: 'Order',
  namespace: 'shop',
  fields: [
    { name: 'id', type: 'long' },
    {
      name: 'price',
      type: ['null', { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }],
      default: null,
    },
    { name: 'raw', type: 'bytes', default: '' },
  ],
});

let cluster: TestCluster;
let client: ReturnType<TestCluster['client']>;
let origin: string;
let topic: string;
let url: string;
let count = 0;

beforeAll(async () => {
  cluster = await startCluster({
    config: { autoCreateTopics: false, limits: { httpBodyBytesMax: 2_000_000 } },
  });
  client = cluster.client();
  origin = originOf(cluster);
  await import('../../src/http/api.ts');
});
afterAll(() => cluster?.stop());

async function useTopic(partitions = 1, configs = {}): Promise<void> {
  topic = `topic-${++count}`;
  url = `${origin}/v1/topics/${topic}`;
  await client.admin().createTopic({ name: topic, partitions, configs });
}
beforeEach(() => useTopic());

test('the served document is valid OpenAPI', async () => {
  const document = await (await fetch(`${origin}/v1/openapi.json`)).json();
  expect(await new Validator().validate(document as never)).toEqual({ valid: true });
});

describe('producing', () => {
  test('keeps every digit, and takes keys from a field', async () => {
    const line = '{"id":9007199254740993,"price":1.10,"z":1e400}';
    await http(`${url}/values?keyField=id`, `\ufeff${line}\r\n\r\n`, LINES);
    expect((await http(`${url}/records`)).text).toContain(`"key":"9007199254740993","value":${line}`);
  });

  test('accepts what a read returns, and writes the same bytes', async () => {
    await http(`${url}/values?key=k`, Uint8Array.of(0xff, 0), { 'content-type': 'application/octet-stream' });
    await http(`${url}/records`, [
      { valueText: 'null', keyBase64: '/w==', timestamp: '2026-01-01T01:00:00+01:00' },
      { value: null, key: '', headers: { a: 'é' } },
      { value: 'text', headers: [{ key: 'b', valueBase64: '/w==' }] },
      { valueText: '' },
    ]);
    const { records } = (await http(`${url}/records`)).body;
    expect(records.slice(0, 2)).toMatchObject([
      { key: 'k', valueBase64: '/wA=' },
      { valueText: 'null', timestamp: Date.UTC(2026, 0) },
    ]);
    await http(`${url}/records`, records);
    const all = (await http(`${url}/records?format=base64`)).body.records.map((each: object) => ({
      ...each,
      offset: 0,
    }));
    expect(all.slice(5)).toEqual(all.slice(0, 5));
  });

  test('partitions keys as the producer does', async () => {
    await useTopic(5);
    const keys = ['a', 'b', 'c', 'd'];
    const { body } = await http(
      `${url}/records`,
      keys.map((key) => ({ key, value: 1 })),
    );
    const producer = client.producer();
    const sent = await Promise.all(keys.map((key) => producer.send({ topic, key, value: '1' })));
    expect(body.records).toMatchObject(sent.map(({ partition }) => ({ partition })));
  });

  test.each([
    [400, 'line 2: invalid JSON', '{"value":'],
    [400, 'occurs twice', '{"value":1,"value":2}'],
    [422, 'send bare values to /values', '{"id":1}'],
    [422, 'the value is missing', '{"key":"k"}'],
    [422, 'lone surrogate', '{"key":"\\ud800","value":1}'],
    [422, 'not base64', '{"valueBase64":"a b"}'],
    [422, 'partition', '{"value":1,"partition":0.5}'],
    [422, 'timestamp', '{"value":1,"timestamp":"2026-01-01T00:00:00"}'],
    [404, 'no partition 1', '{"value":1,"partition":1}'],
    [413, 'max.message.bytes', `{"value":"${'x'.repeat(1_100_000)}"}`],
    [413, 'limits.httpBodyBytesMax', ' '.repeat(2_000_000)],
  ])('writes nothing and responds %i: %s', async (status, message, line) => {
    const reply = await http(`${url}/records`, `{"value":1}\n${line}`, LINES);
    expect(reply).toMatchObject({ status, text: expect.stringContaining(message) });
    expect(await valuesAt(`${url}/records`)).toEqual([]);
  });

  test('encodes by schema, and the topic validates the schema', async () => {
    await useTopic(1, { 'confluent.value.schema.validation': true });
    const id = await new SchemaRegistry({ url: `${origin}/registry` }).register(`${topic}-value`, {
      schema: ORDER,
    });
    expect(await http(`${url}/values`, { id: 1 })).toMatchObject({
      status: 422,
      body: { records: [{ error: 'INVALID_RECORD' }] },
    });
    expect((await http(`${url}/values?schemaId=${id}`, { id: 1, price: 1.005 })).text).toMatch(
      /price.*1\.005/,
    );
    await http(`${url}/values?schema=${topic}-value`, '{"id":9007199254740993,"price":1.1}');
    await http(`${url}/records`, (await http(`${url}/records?format=schema`)).body.records);
    const order = { id: '9007199254740993', price: '1.10', raw: '' };
    expect(await valuesAt(`${url}/records?format=schema`)).toEqual([order, order]);
  });
});

test('clients cannot write idempotency keys, and a key does not outlive its topic', async () => {
  const send = async () => (await http(`${url}/values`, {}, { 'idempotency-key': 'once' })).status;
  expect(await send()).toBe(200);
  await expect(client.producer().send({ topic: '__idempotency_keys', value: '{}' })).rejects.toThrow(
    'read-only',
  );
  await client.admin().deleteTopics([topic]);
  await client.admin().createTopic({ name: topic });
  expect(await send()).toBe(410);
});

describe('reading', () => {
  test('a cursor outside the log leads to a 410, which stops an EventSource', async () => {
    const { cursor } = (await http(`${url}/records`)).body;
    expect((await http(`${url}/records?cursor=${cursor.replace('~0.0.', '~0.9.')}`)).status).toBe(410);
    await http(`${url}/values`, {});
    await client.admin().deleteRecords([{ topic, partition: 0, offset: 1 }]);
    const text = await (await fetch(`${url}/events?cursor=${cursor}`)).text();
    const id = [...text.matchAll(/^id: (.*)/gm)].at(-1)?.[1] ?? cursor;
    expect((await http(`${url}/events`, undefined, { 'last-event-id': id })).status).toBe(410);
  });

  test('pages through compressed batches of all partitions without gaps or duplicates', async () => {
    await useTopic(3);
    const producer = client.producer({ compression: 'gzip', lingerMs: 5 });
    const sent = Array.from({ length: 40 }, (_, index) => index);
    await Promise.all(sent.map((index) => producer.send({ topic, key: `${index}`, value: `${index}` })));
    const read: number[] = [];
    for (let page = { atEnd: false, cursor: '', records: [] }; !page.atEnd;) {
      page = (await http(`${url}/records?limit=7&cursor=${page.cursor}`)).body;
      read.push(...page.records.map(({ value }) => value));
    }
    expect(read.sort((a, b) => a - b)).toEqual(sent);
  });

  test('selects by offset, time and key', async () => {
    await http(
      `${url}/records`,
      ['a', 'ab', 'b', 'c'].map((key, value) => ({ key, value, timestamp: value * 1000 })),
    );
    for (const [query, values] of Object.entries({
      'partition=0&offset=1&endOffset=3': [1, 2],
      'from=1970-01-01T00:00:02Z': [2, 3],
      'partition=0&from=1970-01-01T01:00:03+01:00': [3],
      'partition=0&from=2001-01-01T00:00:00Z': [],
      'key=a&key=c': [0, 3],
      'keyPrefix=a': [0, 1],
      'key=none': [],
    }))
      expect(await valuesAt(`${url}/records?${query}`), query).toEqual(values);
  });

  test.each([
    ['keyprefix=a', 400],
    ['key=%ff', 400],
    ['offset=1', 400],
    ['from=5', 400],
    ['cursor=x', 400],
    ['partition=3', 404],
    ['partition=0&offset=9', 410],
  ])('rejects %s with %i', async (query, status) => {
    expect((await http(`${url}/records?${query}`)).status).toBe(status);
  });

  test('a long poll returns the next record, and its cursor does not resume in another topic', async () => {
    const { cursor } = (await http(`${url}/records?from=latest&waitMs=1`)).body;
    const polled = valuesAt(`${url}/records?cursor=${cursor}&waitMs=60000&key=b`);
    for (const key of ['a', 'b']) await http(`${url}/records`, { key, value: key });
    expect(await polled).toEqual(['b']);
    await useTopic();
    expect((await http(`${url}/records?cursor=${cursor}`)).status).toBe(410);
  });

  test('events resume within a batch, and continue beyond the first credit', async () => {
    const first = await follow(`${url}/events`);
    await http(`${url}/records`, [{ valueText: 'a\n\ndata: b' }, { value: 2 }]);
    const { id, valueText } = await first();
    expect(valueText).toBe('a\n\ndata: b');
    const next = await follow(`${url}/events`, { 'last-event-id': id });
    for (let index = 0; index < 3; index++) await http(`${url}/records`, { value: 'x'.repeat(300_000) });
    for (const offset of [1, 2, 3, 4]) expect((await next()).offset).toBe(offset);
    await client.admin().deleteTopics([topic]);
    expect(await next()).toMatchObject({ event: 'failure', retriable: false });
    expect(await next()).toBeUndefined();
  });
});

test('a worker gets the jobs with their ids, and duplicates are reported', async () => {
  const jobs = [
    { value: 1, id: 'a', key: 'k' },
    { value: 2, key: 'k' },
    { value: 0, id: 'a' },
    { value: 3, priority: 'high' },
    { value: 4, delayMs: 3_600_000 },
  ];
  const add = () => http(`${origin}/v1/queues/mail/jobs`, jobs, { 'idempotency-key': 'jobs' });
  const { body } = await add();
  expect(body.jobs).toMatchObject([false, false, true, false, false].map((duplicate) => ({ duplicate })));
  expect((await add()).body).toEqual(body);
  expect(await valuesAt(`${origin}/v1/topics/mail/records?waitMs=5000`)).toEqual([1, 2]);
  cluster.advanceTime(3_600_000);
  const seen: Record<string, unknown> = {};
  await new Promise<void>((resolve) => {
    void client.queue('mail').work(({ id, value }) => {
      seen[id] = value;
      if (Object.keys(seen).length === 4) resolve();
    });
  });
  expect(seen).toEqual({ a: 1, [body.jobs[1].id]: 2, [body.jobs[3].id]: 3, [body.jobs[4].id]: 4 });
});

describe('the REST Proxy API', () => {
  const v2 = (format: string, body: object, path = '') =>
    http(`${origin}/topics/${topic}${path}`, body, {
      'content-type': `application/vnd.kafka.${format}.v2+json`,
    });
  const v3Url = () => `${origin}/kafka/v3/clusters/any/topics/${topic}/records`;

  test('v2 writes JSON keys with their quotes, and binary data', async () => {
    expect((await v2('json', { records: [{ key: 'k', value: { a: 1 } }] })).body).toEqual({
      offsets: [{ partition: 0, offset: 0, error_code: null, error: null }],
      key_schema_id: null,
      value_schema_id: null,
    });
    await v2('binary', { records: [{ key: 'aw', value: '/w==' }] }, '/partitions/0');
    expect((await http(`${url}/records`)).body.records).toMatchObject([
      { key: '"k"', value: { a: 1 } },
      { key: 'k', valueBase64: '/w==' },
    ]);
    expect((await v2('json', { records: [{}] }, '/partitions/1')).body.error_code).toBe(40402);
    expect((await v2('json', { records: [{}] }, '-missing')).body.error_code).toBe(40401);
  });

  test("v2 reads Avro's JSON encoding, with keys and tombstones", async () => {
    const records = [{ key: 'k', value: { id: 1, price: { bytes: '\xff\x85' }, raw: 'abcd' } }, { key: 'k' }];
    expect((await v2('avro', { value_schema: ORDER, records })).body.error_code).toBe(42201);
    const { body } = await v2('avro', { key_schema: '"string"', value_schema: ORDER, records });
    await v2('avro', { value_schema_id: body.value_schema_id, records: [{ value: { id: 2, price: 4.5 } }] });
    expect(await valuesAt(`${url}/records?format=schema`)).toEqual([
      { id: 1, price: '-1.23', raw: btoa('abcd') },
      null,
      { id: 2, price: '4.50', raw: '' },
    ]);
  });

  test.each([
    ['AVRO', ORDER, 'shop.Order'],
    ['PROTOBUF', 'syntax = "proto3"; package shop; message Item { int32 id = 1; }', 'shop.Item'],
    ['JSONSCHEMA', '{"title":"Cart","type":"object"}', 'Cart'],
  ])('v3 finds a %s schema by text, id, version and subject', async (type, schema, subject) => {
    const send = async (value: object) =>
      (await http(v3Url(), { value: { ...value, data: { id: 1 } } })).body;
    const first = await send({ type, schema, subject_name_strategy: 'RECORD_NAME' });
    expect(first).toMatchObject({ error_code: 200, value: { type, subject, schema_version: 1 } });
    const { value } = first;
    for (const name of [{ schema_id: value.schema_id }, { schema_version: 1 }, { type }])
      expect(await send({ subject, ...name })).toMatchObject({ value });
    const { records } = (await http(`${url}/records?format=schema&limit=1`)).body;
    expect(records).toMatchObject([{ value: { id: 1 } }]);
    expect((await http(`${url}/records`, records)).status).toBe(200);
  });

  test('v3 reports each record while the request is open', async () => {
    const sending = request(v3Url(), {
      method: 'POST',
      headers: { 'content-type': 'application/json; charset=utf-8' },
    });
    sending.write('{"value":{"type":"STRING","data":"}"}}{"records":[]} {"value":');
    const lines = createInterface((await once(sending, 'response'))[0])[Symbol.asyncIterator]();
    const next = async () => JSON.parse(String((await lines.next()).value));
    expect(await next()).toMatchObject({ error_code: 200, offset: 0, value: { type: 'STRING', size: 1 } });
    expect(await next()).toMatchObject({ error_code: 400 });
    sending.end('{"type":"JSON","data":1}}{');
    expect([await next(), await next()]).toMatchObject([{ offset: 1 }, { error_code: 400 }]);
  });

  test('v3 lists the cluster, and the successes and failures of a batch', async () => {
    expect((await http(`${origin}/v3/clusters`)).body.data).toHaveLength(1);
    const timestamp = '2021-02-05T19:14:42.000Z';
    const entries = [
      { id: 'a', partition_id: 4 },
      { id: 'b', timestamp, headers: [{ name: 'h', value: 'aw==' }] },
    ];
    expect((await http(`${v3Url()}:batch`, { entries })).body).toMatchObject({
      successes: [{ id: 'b', offset: 0, timestamp }],
      failures: [{ id: 'a', error_code: 40402 }],
    });
  });
});
