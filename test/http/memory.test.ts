/** Decoding is charged before it is done, and end users have their own limits. */
import { once } from 'node:events';
import { request } from 'node:http';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { EndUserLimiter } from '../../src/core/security/end-user-limiter.ts';
import type { RequestContext } from '../../src/core/server/apis/request-context.ts';
import { Budget, type BudgetHost, Budgets } from '../../src/http/budget.ts';
import { SchemasTopic } from '../../src/schemas/registry/schemas-topic.ts';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { follow, http, oauthBearer, originOf, tokenOf } from './support.ts';

const V3 = '/v3/clusters/c/topics/t/records';
const RULE = {
  permission: 'allow',
  principal: 'User:*',
  resource: 'topic',
  name: 't',
  keys: '{sub}',
} as const;
const limits = {
  httpBodyTimeoutMs: 3000,
  httpInFlightBytesMax: 2 ** 19,
  httpDecodedBytesMax: 4 * 2 ** 20,
  endUserHttpDecodedBytesMax: 2 ** 20,
  endUserRequestBytesMax: 200_000,
  endUsersBufferBytesMax: 2 ** 21,
  endUserRequestEntriesMax: 1000,
  endUserRecordBytesMax: 1000,
  endUserRequestRateMax: 1,
  endUserWorkMsPerSecMax: 1000,
};
const empties = (count: number) => `[${'{},'.repeat(count)}{}]`;
const as = async (user: string) => ({ authorization: `Bearer ${await tokenOf(user)}` });

let cluster: TestCluster;
let client: ReturnType<TestCluster['client']>;
let origin: string;
let root: Record<string, string>;
let users = 0;

beforeAll(async () => {
  const security = {
    acls: true,
    clusterSecret: 'known to the nodes alone',
    superUsers: ['User:root'],
    oauthBearer,
  };
  cluster = await startCluster({ config: { security, limits } });
  client = cluster.client({ sasl: { token: () => tokenOf('root') } });
  await client.admin().createTopics(['t', 'stored'].map((name) => ({ name, partitions: 1 })));
  await client.admin().createAcls((['read', 'write'] as const).map((operation) => ({ ...RULE, operation })));
  origin = originOf(cluster);
  root = await as('root');
});
afterAll(() => cluster?.stop());

test.each([
  ['/v1/topics/t/records', 'application/json'],
  ['/v1/topics/t/records', 'application/x-ndjson'],
  ['/v1/topics/t/values', 'application/json'],
  ['/v1/topics/t/values', 'application/jsonl'],
  ['/v1/queues/t/jobs', 'application/json'],
  ['/topics/t', 'application/vnd.kafka.json.v2+json'],
  [V3, 'application/json'],
  [`${V3}:batch`, 'application/json'],
])('%s does not parse %s with too many values', async (path, type) => {
  const send = async (user: string, count: number) =>
    (await http(origin + path, `{"value":${empties(count)}}`, { ...(await as(user)), 'content-type': type }))
      .text;
  expect(await send('root', 20_000)).toContain('limits.httpDecodedBytesMax');
  expect(await send(`ann-${++users}`, 5000)).toContain('limits.endUserHttpDecodedBytesMax');
});

test('large requests of a service wait for each other, and return their memory', async () => {
  const send = () => http(`${origin}/v1/topics/t/values`, empties(12_000), root);
  expect((await Promise.all([send(), send(), send()])).map(({ status }) => status)).toEqual([200, 200, 200]);
  const metrics = await (await fetch(`${origin}/metrics`, { headers: root })).text();
  expect(metrics).toMatch(/^odradek_http_decoded_bytes\{.*"services".*\} 0$/m);
});

test.each([
  ['endUserRequestBytesMax', ' '.repeat(200_001)],
  ['endUserRequestEntriesMax', '1\n'.repeat(1001)],
  ['endUserRecordBytesMax', `"${'x'.repeat(1001)}"`],
])('limits.%s applies only to end users', async (limit, lines) => {
  const send = async (user: string) =>
    http(`${origin}/v1/topics/t/values?key=${user}`, `${lines}\n1`, {
      ...(await as(user)),
      'content-type': 'application/jsonl',
    });
  expect(await send('bob')).toMatchObject({ status: 413, text: expect.stringContaining(limit) });
  expect((await send('root')).status).toBe(200);
});

test('an end user over its rate gets 429, and others do not', async () => {
  const send = async (user: string) => http(`${origin}/v1/topics/t/values?key=${user}`, '1', await as(user));
  const replies = await Promise.all(Array.from({ length: 30 }, () => send('eager')));
  const rejected = replies.find(({ status }) => status === 429);
  expect([rejected?.text, rejected?.headers.has('retry-after')]).toEqual([
    expect.stringContaining('limits.endUserRequestRateMax'),
    true,
  ]);
  expect([(await send('calm')).status, (await send('root')).status]).toEqual([200, 200]);
});

test('rejected requests count against an end user, unless they were only throttled', async () => {
  const charge = vi.spyOn(EndUserLimiter.prototype, 'charge');
  onTestFinished(() => charge.mockRestore());
  const send = async (key: string) =>
    (await http(`${origin}/v1/topics/t/values?key=${key}`, '1', await as('mallory'))).status;
  expect(await send('ada')).toBe(403);
  expect(await Promise.all(Array.from({ length: 10 }, () => send('mallory')))).toContain(429);
  expect(charge.mock.calls.filter(([, { violations }]) => violations)).toEqual([
    ['User:mallory', { violations: 1 }],
  ]);
});

test('a request that waits for processing time holds no memory for decoding', async () => {
  const samples: unknown[] = [];
  let scrape = () => {};
  const endUsers = new EndUserLimiter({ clock: nodeClock, logger: silentLogger });
  const delay = { limit: 'endUsersWorkMsPerSecMax', waitMs: 1, isLightUser: true } as const;
  const delayOf = vi.spyOn(endUsers, 'delayOf').mockReturnValue(delay);
  const timers = {
    set(ms: number, fn: () => void) {
      scrape();
      delayOf.mockReturnValue(undefined);
      return nodeTimers.set(ms, fn);
    },
  };
  const meter = {
    onScrape(fn: (sample: (metric: unknown, value: number, label: string) => void) => void) {
      scrape = () => fn((_, value, label) => label === 'end_users' && samples.push(value));
    },
  };
  const context = { access: { endUserOf: () => 'User:eve' }, endUsers, timers };
  const budgets = new Budgets({ context, meter, limits } as unknown as BudgetHost);
  await budgets.open({ caller: {} } as RequestContext, true).reserveMemoryForBody(1_000_000);
  scrape();
  expect(samples).toEqual([0, 1_000_000]);
});

test("many end users' half-sent bodies fill only the buffers of end users", async () => {
  const begin = async (user: string) => {
    const headers = { ...(await as(user)), 'content-type': 'application/json', 'content-length': 190_001 };
    const sending = request(`${origin}/v1/topics/t/values?key=${user}`, { method: 'POST', headers });
    onTestFinished(() => void sending.destroy());
    sending.write(' '.repeat(190_000));
    const response = once(sending, 'response');
    // The node may close this connection while other requests still wait for their tokens.
    response.catch(() => {});
    return { sending, response };
  };
  const service = await begin('root');
  const others = await Promise.all(Array.from({ length: 14 }, (_, at) => begin(`slow-${at}`)));
  await expect(Promise.all(others.map(({ response }) => response))).rejects.toThrow(
    /ECONNRESET|hang up|EPIPE/,
  );
  service.sending.end('1');
  expect((await service.response)[0].resume().statusCode).toBe(200);
});

test("the records that wait for an end user's reader count against the buffers of end users", async () => {
  await http(`${origin}/v1/topics/t/values?key=hoarder`, { text: 'x'.repeat(900_000) }, root);
  const headers = await as('hoarder');
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  const read = () =>
    fetch(`${origin}/v1/topics/t/records`, { headers, signal: ended.signal }).then((response) =>
      response.text(),
    );
  // Each reader stops before its first record, as that of a user over its rate does.
  const pace = vi.spyOn(Budget.prototype, 'pace').mockReturnValue(new Promise(() => {}));
  onTestFinished(() => pace.mockRestore());
  await expect(Promise.all([read(), read(), read()])).rejects.toThrow('fetch failed');
});

test('streams that stop in mid-record hold up nobody, and time out', async () => {
  const open = async (user: string, text: string) => {
    const headers = { ...(await as(user)), 'content-type': 'application/json' };
    const sending = request(origin + V3, { method: 'POST', headers }).on('error', () => {});
    onTestFinished(() => void sending.destroy());
    sending.write(`{"key":{"type":"STRING","data":"${user}"}}${text}`);
    const lines = createInterface((await once(sending, 'response'))[0])[Symbol.asyncIterator]();
    const next = async () => JSON.parse(String((await lines.next()).value));
    expect(await next()).toMatchObject({ error_code: 200 });
    return { sending, next };
  };
  const idle = [...Array.from({ length: 12 }, (_, at) => `idle-${at}`), 'root'];
  const streams = await Promise.all(idle.map((user) => open(user, '{"value":')));
  const betweenRecords = await open('root', '\n');
  for (const user of ['root', 'calm'])
    expect((await http(`${origin}/v1/topics/t/values?key=${user}`, '1', await as(user))).status).toBe(200);
  for (const { next } of streams)
    expect(await next()).toEqual({
      error_code: 408,
      message: expect.stringContaining('limits.httpBodyTimeoutMs'),
    });
  betweenRecords.sending.write('{}');
  expect(await betweenRecords.next()).toMatchObject({ error_code: 200 });
});

test('the registry rejects large bodies while others wait, and still accepts small ones', async () => {
  const post = async (subject: string, padding: string) => {
    const body = `{"schema":"\\"int\\"","padding":${padding}}`;
    const headers = { ...root, 'content-type': 'application/json' };
    const response = await fetch(`${origin}/registry/subjects/${subject}/versions`, {
      method: 'POST',
      body,
      headers,
    });
    return [response.status, await response.text()];
  };
  await post('first', '0');
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  const { change } = SchemasTopic.prototype;
  const spy = vi.spyOn(SchemasTopic.prototype, 'change').mockImplementation(async function (
    this: SchemasTopic,
    ...args
  ) {
    await held;
    return change.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  const pending = [post('large', empties(25_000))];
  await expect.poll(() => spy.mock.calls).toHaveLength(1);
  expect(await post('larger', empties(25_000))).toEqual([
    429,
    expect.stringContaining('limits.httpDecodedBytesMax'),
  ]);
  pending.push(post('small', '0'));
  await expect.poll(() => spy.mock.calls).toHaveLength(2);
  release();
  expect(
    (await Promise.all([...pending, pending[0]?.then(() => post('larger', empties(25_000)))])).map(
      (each) => each?.[0],
    ),
  ).toEqual([200, 200, 200]);
});

test('a stored value that decodes to too much is returned in a plainer form', async () => {
  const registry = new SchemaRegistry({
    url: `${origin}/registry`,
    fetch: (url, init) => fetch(url, { ...init, headers: { ...init.headers, ...root } }),
  });
  const tagged = async (schema: string, schemaType: 'AVRO' | 'PROTOBUF', payloads: number[][]) => {
    const id = await registry.register(`s${schema.length}`, { schema, schemaType });
    return payloads.map((payload) => Uint8Array.from([0, 0, 0, 0, id, ...payload]));
  };
  const avroArray = (items: object) => JSON.stringify({ type: 'array', items });
  const fields = Array.from({ length: 100 }, (_, at) => `int32 f${at} = ${at + 1};`).join('');
  const repeated = (count: number, ...bytes: number[]) => Array.from({ length: count }, () => bytes).flat();
  const values = [
    // Each schema gets a small value and a large one: 50,000 empty records, 60 long symbols, 300 wide messages.
    ...(await tagged(avroArray({ type: 'record', name: 'E', fields: [] }), 'AVRO', [
      [2, 0],
      [0xa0, 0x8d, 6, 0],
    ])),
    ...(await tagged(avroArray({ type: 'enum', name: 'E', symbols: ['s'.repeat(50_000)] }), 'AVRO', [
      [2, 0, 0],
      [120, ...repeated(61, 0)],
    ])),
    ...(await tagged(
      `syntax = "proto3"; message L { repeated W w = 1; } message W { ${fields} }`,
      'PROTOBUF',
      [
        [0, 10, 0],
        [0, ...repeated(300, 10, 0)],
      ],
    )),
    empties(10),
    empties(20_000),
    '\x01'.repeat(400_000),
  ];
  for (const value of values) await client.producer().send({ topic: 'stored', value });
  const events = await follow(`${origin}/v1/topics/stored/events?from=earliest&format=schema`, root);
  const forms = [];
  for (const _ of values) forms.push(Object.keys(await events()).find((name) => name.startsWith('value')));
  const decoded = ['value', 'valueBase64'];
  expect(forms).toEqual([...decoded, ...decoded, ...decoded, 'value', 'valueText', 'valueBase64']);
});

test('a reader reserves the memory of a large decompressed batch, and returns it', async () => {
  await client.admin().createTopic({ name: 'packed', configs: { 'max.message.bytes': 2 ** 23 } });
  const producer = client.producer({ compression: 'gzip', batchBytes: 2 ** 23, requestBytesMax: 2 ** 23 });
  await producer.send({ topic: 'packed', value: 'x'.repeat(3_000_000) });
  const read = () => http(`${origin}/v1/topics/packed/records`, undefined, root);
  for (const { body } of await Promise.all([read(), read()]))
    expect(body.records[0].valueBase64).toHaveLength(4_000_000);
  expect(await (await fetch(`${origin}/metrics`, { headers: root })).text()).toMatch(/"services".*\} 0$/m);
});
