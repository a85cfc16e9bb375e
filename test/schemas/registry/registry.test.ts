/** The routes that Confluent's clients use, on every node of a cluster. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { SchemaRegistry, type SchemaRegistryError } from '../../../src/schemas/serdes/index.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.stop());

const JSON_V1 = 'application/vnd.schemaregistry.v1+json';

async function ask(method: string, path: string, body?: object, node = 1): Promise<[number, unknown]> {
  const url = `${cluster.node(node).url.replace('ws:', 'http:')}/registry${path}`;
  const headers = { 'content-type': JSON_V1 };
  const response = await fetch(url, { method, headers, ...(body && { body: JSON.stringify(body) }) });
  expect(response.headers.get('content-type')).toBe(JSON_V1);
  return [response.status, await response.json()];
}

const avro = (...fields: object[]) => JSON.stringify({ type: 'record', name: 'User', fields });
const NAME = { name: 'name', type: 'string' };
const USER = avro(NAME);

test('a schema that one node registers is found on every other', async () => {
  expect(await ask('GET', '/subjects')).toEqual([200, []]);
  expect(await ask('GET', '/subjects/user-value/versions/latest')).toEqual([
    404,
    { error_code: 40401, message: "Subject 'user-value' not found." },
  ]);
  expect(await ask('POST', '/subjects/user-value/versions', { schema: USER })).toEqual([200, { id: 1 }]);
  expect(await ask('POST', '/subjects/user-value/versions', { schema: ` ${USER} ` }, 2)).toEqual([
    200,
    { id: 1 },
  ]);
  for (const node of [1, 2, 3]) {
    expect(await ask('GET', '/subjects/user-value/versions/latest', undefined, node)).toEqual([
      200,
      { subject: 'user-value', version: 1, id: 1, schema: USER },
    ]);
    expect(await ask('GET', '/schemas/ids/1', undefined, node)).toEqual([200, { schema: USER }]);
  }
});

test('an incompatible schema is rejected, unless the subject allows it', async () => {
  const subject = '/subjects/strict-value';
  const withAge = avro(NAME, { name: 'age', type: 'int' });
  await ask('POST', `${subject}/versions`, { schema: USER });
  const [status, rejected] = await ask('POST', `${subject}/versions`, { schema: withAge });
  expect(status).toBe(409);
  expect(rejected).toMatchObject({ error_code: 409, message: expect.stringContaining('age') });
  expect(
    await ask('POST', '/compatibility/subjects/strict-value/versions/latest', { schema: withAge }),
  ).toEqual([200, { is_compatible: false }]);
  expect(await ask('GET', '/config/strict-value')).toMatchObject([404, { error_code: 40408 }]);
  expect(await ask('PUT', '/config/strict-value', { compatibility: 'none' })).toEqual([
    200,
    { compatibility: 'NONE' },
  ]);
  expect(await ask('GET', '/config/strict-value', undefined, 2)).toEqual([
    200,
    { compatibilityLevel: 'NONE' },
  ]);
  expect(await ask('POST', `${subject}/versions`, { schema: withAge }, 3)).toMatchObject([200, {}]);
  expect(await ask('GET', `${subject}/versions`)).toEqual([200, [1, 2]]);
});

test.each(['another node', 'a node that registers'])(
  'concurrent registrations neither reuse nor lose an id while %s is killed',
  async (struck) => {
    await ask('POST', '/subjects/first/versions', { schema: '"boolean"' });
    const leader = cluster.leaderOf('_schemas');
    const [second, third] = cluster.nodes.filter((node) => node !== leader);
    const victim = struck === 'another node' ? third : leader;
    const registries = [leader, second].map((first) => {
      const urls = [first, ...cluster.nodes].map((node) => `${node?.url.replace('ws:', 'http:')}/registry`);
      return new SchemaRegistry({ url: urls.join(',') });
    });
    const register = async (index: number): Promise<number> => {
      const schema = avro({ name: `f${index}`, type: 'string' });
      try {
        return (await registries[index % 2]?.register(`${struck} ${index}`, { schema })) ?? 0;
      } catch (error) {
        // The client tries each node once, and no node can write during a leader election.
        expect((error as SchemaRegistryError).errorCode).toSatisfy((code) => code === 0 || code === 50002);
        return register(index);
      }
    };
    const first = struck === 'another node' ? 0 : 100;
    const registering = Array.from({ length: 24 }, (_, index) => register(first + index));
    await Promise.race(registering);
    await victim?.kill();
    const ids = await Promise.all(registering);
    expect(new Set(ids).size).toBe(ids.length);
    await victim?.start();
    for (const node of [1, 2, 3])
      for (const [index, id] of ids.entries())
        expect(await ask('GET', `/schemas/ids/${id}/versions`, undefined, node)).toEqual([
          200,
          [{ subject: `${struck} ${first + index}`, version: 1 }],
        ]);
  },
);

test('a soft delete precedes a permanent delete, and the id is never reused', async () => {
  const { id } = (await ask('POST', '/subjects/gone/versions', { schema: '"long"' }))[1] as { id: number };
  expect(await ask('DELETE', '/subjects/gone?permanent=true')).toMatchObject([404, { error_code: 40405 }]);
  expect(await ask('DELETE', '/subjects/gone')).toEqual([200, [1]]);
  expect(await ask('GET', '/subjects/gone/versions')).toMatchObject([404, { error_code: 40401 }]);
  expect(await ask('GET', `/schemas/ids/${id}`)).toEqual([200, { schema: '"long"' }]);
  expect(await ask('DELETE', '/subjects/gone?permanent=true')).toEqual([200, [1]]);
  expect(await ask('GET', `/schemas/ids/${id}`)).toMatchObject([404, { error_code: 40403 }]);
  expect(await ask('POST', '/subjects/next/versions', { schema: '"bytes"' })).toEqual([200, { id: id + 1 }]);
});

test('every error response has the format that clients expect', async () => {
  expect(await ask('GET', '/associations/resources/x')).toMatchObject([404, { error_code: 404 }]);
  expect(await ask('POST', '/subjects/x/versions', { schema: '{' })).toMatchObject([
    422,
    { error_code: 42201 },
  ]);
  expect(await ask('POST', '/subjects/x/versions', {})).toMatchObject([422, { error_code: 42201 }]);
  expect(await ask('GET', '/subjects/user-value/versions/0')).toMatchObject([422, { error_code: 42202 }]);
  expect(await ask('PUT', '/config', { compatibility: 'SOME' })).toMatchObject([422, { error_code: 42203 }]);
  expect(await ask('PUT', '/mode', { mode: 'x' })).toMatchObject([422, { error_code: 42204 }]);
});

test('contexts have ids of their own', async () => {
  expect(await ask('POST', '/contexts/.team/subjects/user-value/versions', { schema: '"int"' })).toEqual([
    200,
    { id: 1 },
  ]);
  expect(await ask('GET', '/contexts/.team/subjects')).toEqual([200, [':.team:user-value']]);
  expect(await ask('GET', '/schemas/ids/1?subject=:.team:')).toEqual([200, { schema: '"int"' }]);
  expect(await ask('GET', '/contexts')).toEqual([200, ['.', '.team']]);
});

test('schemas that were copied in a transaction count once it is committed', async () => {
  await ask('POST', '/subjects/local/versions', { schema: '"long"' });
  const client = cluster.client();
  const producer = client.producer({ transactionalId: 'mirror' });
  for (const [subject, end] of [
    ['dropped', 'abort'],
    ['copied', 'commit'],
  ] as const) {
    const value = { subject, version: 1, id: 1_000_000, schema: '"bytes"', deleted: false };
    await producer.begin();
    const key = JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 });
    await producer.send({ topic: '_schemas', key, value: JSON.stringify(value) });
    await producer[end]();
  }
  await client.close();
  for (const node of [1, 2, 3]) {
    expect(await ask('GET', '/subjects/copied/versions', undefined, node)).toEqual([200, [1]]);
    expect(await ask('GET', '/subjects/dropped/versions', undefined, node)).toMatchObject([404, {}]);
  }
  expect(await ask('POST', '/subjects/added/versions', { schema: '"int"' })).toEqual([
    200,
    { id: 1_000_001 },
  ]);
});
