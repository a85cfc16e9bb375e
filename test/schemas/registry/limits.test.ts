/** Input that is malformed, too large or too expensive gets a 4xx response in Confluent's form. */
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { COMPRESSION } from '../../../src/core/protocol/codecs/compression.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { Cache } from '../../../src/schemas/serdes/cache.ts';
import { jsonSchema, SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { rawBatch, rawRecord, varints } from '../../core/protocol/support/raw-batches.ts';
import { produceOf } from '../../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';

let cluster: TestCluster;
let url: string;
beforeAll(async () => {
  cluster = await startCluster({ config: { registry: { workMax: 200_000 } } });
  url = `${cluster.node(1).url.replace('ws:', 'http:')}/registry`;
});
afterAll(() => cluster.stop());

async function ask(method: string, path: string, body?: object | string) {
  const text = typeof body === 'object' ? JSON.stringify(body) : body;
  const response = await fetch(`${url}${path}`, { method, ...(text && { body: text }) });
  return { status: response.status, ...((await response.json()) as object) };
}
const register = (subject: string, body: object | string) =>
  ask('POST', `/subjects/${subject}/versions`, body);
const record = (name: string, types: readonly string[], doc = '') =>
  JSON.stringify({ type: 'record', name, doc, fields: types.map((type, at) => ({ name: `f${at}`, type })) });

const deep = `${'['.repeat(20_000)}${']'.repeat(20_000)}`;
const EXTENSIONS = Array.from(
  { length: 7500 },
  (_, at) => `extend M{optional bool f${at}=${20_000 + at};}`,
).reduce((text, extension) => text + extension, 'message M{extensions 1 to max;}');
const VERSIONS = '/subjects/s/versions';
test.each([
  ['a level that is a number', 'PUT', '/config', { compatibility: 5 }, 42203],
  ['a mode that is an object', 'PUT', '/mode', { mode: { toString: 1 } }, 42204],
  ['a deeply nested config', 'PUT', '/config', `{"a":${deep}}`, 400],
  ['deeply nested metadata', 'POST', VERSIONS, `{"schema":"\\"int\\"","metadata":${deep}}`, 400],
  ['a deeply nested schema', 'POST', VERSIONS, { schema: deep }, 42201],
  [
    'too many values',
    'POST',
    VERSIONS,
    { schema: '"int"', metadata: { sensitive: new Array(200_000).fill('') } },
    400,
  ],
  ['a config beyond max.message.bytes', 'PUT', '/config', { a: 'x'.repeat(2e6) }, 42209],
  [
    'metadata beyond max.message.bytes',
    'POST',
    VERSIONS,
    { schema: '"int"', metadata: { a: 'x'.repeat(2e6) } },
    42209,
  ],
  ['a body beyond 4 MiB', 'POST', VERSIONS, { schema: 'x'.repeat(5e6) }, 413],
  ['an id beyond 32 bits', 'POST', VERSIONS, { schema: '"int"', id: 2 ** 53 - 1 }, 42201],
  [
    '7,500 extensions of one message',
    'POST',
    VERSIONS,
    { schemaType: 'PROTOBUF', schema: EXTENSIONS },
    42201,
  ],
  ['a descriptor without names', 'POST', VERSIONS, { schemaType: 'PROTOBUF', schema: 'IgUSA1IBYQ==' }, 42201],
])('%s', async (_, method, path, body, errorCode) => {
  const status = Number(String(errorCode).slice(0, 3));
  expect(await ask(method, path, body)).toMatchObject({ status, error_code: errorCode });
});

test('referenced schemas count against registry.workMax', async () => {
  await register('large', { schema: record('Large', [], 'x'.repeat(50_000)) });
  const under = (count: number) => ({
    schema: '"int"',
    references: Array.from({ length: count }, (_, at) => ({ name: `n${at}`, subject: 'large', version: 1 })),
  });
  expect(await register('few', under(2))).toMatchObject({ status: 200 });
  expect(await register('many', under(900))).toMatchObject({
    status: 422,
    message: expect.stringContaining('registry.workMax'),
  });
});

test('only the versions that are compared count against registry.workMax', async () => {
  for (let version = 0; version < 6; version++)
    expect(
      await register('history', { schema: record('R', [], String(version).repeat(50_000)) }),
    ).toMatchObject({ status: 200 });
});

test('patterns are limited by their expanded size, in the registry and in a producer that fetches its schema', async () => {
  const large = 'a{1000}'.repeat(1390);
  const withKeyword = (keyword: object) => ({ schemaType: 'JSON', schema: JSON.stringify(keyword) });
  expect(await register('p', withKeyword({ patternProperties: { [large]: true } }))).toMatchObject({
    status: 422,
    message: expect.stringContaining('limits.regexSizeMax'),
  });
  // The registry never compiles `pattern`.
  expect(await register('p-value', withKeyword({ pattern: large }))).toMatchObject({ status: 200 });
  await expect(jsonSchema({ registry: url }).prepare?.('p')).rejects.toThrow('regular expression');
});

test('a client fetches each schema of a diamond of references once', async () => {
  const registry = new SchemaRegistry({ url });
  const schemaAt = (at: number) => {
    const used = [at - 1, at - 2].filter((each) => each >= 0).map((each) => `T${each}`);
    return {
      schema: record(`T${at}`, used),
      references: used.map((name) => ({ name, subject: name, version: 1 })),
    };
  };
  for (let at = 0; at < 10; at++) await registry.register(`T${at}`, schemaAt(at));
  const version = vi.spyOn(registry, 'version');
  const names = (await registry.referenced(schemaAt(10))).map(({ name }) => name);
  expect(names).toEqual(Array.from({ length: 10 }, (_, at) => `T${at}`));
  expect(version).toHaveBeenCalledTimes(10);
});

test("a client's cache of schemas drops the oldest when it is full", async () => {
  const cache = new Cache(
    async (id: number) => id,
    () => 12_000_000,
  );
  for (const id of [1, 2, 3]) await cache.load(id);
  expect([3, 2, 1].map((id) => cache.load(id) === undefined)).toEqual([true, true, false]);
});

test('the registry reads past a batch of 30 million headers in its topic', async () => {
  await register('before', { schema: '"long"' });
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  const keyed = rawRecord(varints(0, 0, 0, 0, -1, 30_000_000), Buffer.alloc(60_000_000));
  const bomb = rawBatch(gzipSync(keyed, { level: 1 }), 1, COMPRESSION.gzip);
  const { responses } = await peer.call(Produce, 9, produceOf('_schemas', [bomb]));
  peer.close();
  expect(responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0 }]);
  expect(await register('after', { schema: '"string"' })).toMatchObject({ status: 200 });
});
