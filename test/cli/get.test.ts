/** `odradek get`, as a process. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { avro, SchemaRegistry } from '../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, topics: ['t', 'typed'] });
  const records = [
    ['007', 'old'],
    ['007', 'new'],
    ['gone', 'v'],
    ['gone', null],
    [Uint8Array.of(255, 0), 'binary'],
  ] as const;
  await cluster
    .client()
    .producer()
    .sendMany(records.map(([key, value]) => ({ topic: 't', key, value })));
});
afterAll(() => cluster.stop());

const get = (line: string) =>
  runBin('odradek', ['get', ...line.split(' '), '--bootstrap', cluster.bootstrap]);

test.each([
  ['t 007', 0, 'new\n', /^$/],
  ['t gone --last 5 --format %k=%S,', 0, 'gone=1,gone=-1,', /^$/],
  ['t ff00 --key-encoding hex', 0, 'binary\n', /^$/],
  ['t help', 1, '', /has no value for the key "help"/],
  ['t gone', 1, '', /has no value for the key "gone"/],
  ['missing a', 1, '', /there is no topic "missing"/],
  ['t f --key-encoding hex', 2, '', /not valid hex/],
])('get %s', async (line, status, stdout, stderr) => {
  expect(await get(line)).toEqual({ status, stdout, stderr: expect.stringMatching(stderr) });
});

test('keys and values with schemas', async () => {
  const registry = new SchemaRegistry({ url: `${cluster.bootstrap.replace('ws', 'http')}/registry` });
  const schema = { type: 'record', name: 'Id', fields: [{ name: 'id', type: 'int' }] } as const;
  const key = avro<{ id: number }>({ registry, schema, isKey: true });
  const value = avro<{ id: number }>({ registry, schema });
  const client = cluster.client();
  await client.producer({ key, value }).send({ topic: 'typed', key: { id: 1 }, value: { id: 2 } });
  expect((await client.get('typed', { id: 1 }, { key, value }))?.value).toEqual({ id: 2 });
  const { stdout } = await get('typed {"id":1} --key-schema typed-key --schemas');
  expect(stdout).toBe('{"id":2}\n');
});
