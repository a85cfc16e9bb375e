/** Explicit versions, modes, and finding a schema that a subject already has. */

import { expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { record, referring, startRegistry } from './rest.ts';

const [A, B] = [record('R', 'a'), record('R', 'a', { name: 'b', type: 'int', default: 0 })];
const ADDRESS = record('Address', 'city');
const CUSTOMER = record('Customer', { name: 'home', type: 'Address' });
const schemaKey = (subject: string, version = 1) => ({ keytype: 'SCHEMA', subject, version, magic: 1 });

test('an existing version is never overwritten', async () => {
  const { ask, register } = await startRegistry();
  expect(await register('s', A)).toBe(1);
  expect(await register('s', B, { version: 1 })).toBe(42201);
  expect(await register('s', B, { version: 3 })).toBe(42201);
  expect(await register('s', A, { version: 1 })).toBe(1);
  await ask('PUT /mode/s?force=true', { mode: 'IMPORT' });
  expect(await register('s', B, { version: 1, id: 7 })).toBe(42205);
  expect(await register('s', A, { version: 1, id: 7 })).toBe(42205);
  expect(await register('s', B, { version: 1, id: 1 })).toBe(42205);
  await ask('DELETE /subjects/s');
  expect(await register('s', B, { version: 1, id: 7 })).toBe(42205);
  expect(await ask('GET /schemas/ids/1')).toMatchObject({ schema: A });
  expect(await register('s', A, { version: 1, id: 1 })).toBe(1);
  expect(await register('s', B, { version: 5, id: 7 })).toBe(7);
  expect(await ask('GET /subjects/s/versions')).toEqual([1, 5]);
});

test('the next version may be named, and -1 makes an older schema the latest again', async () => {
  const { ask, register } = await startRegistry();
  await register('s', A);
  expect(await register('s', B, { version: 2 })).toBe(2);
  expect(await register('s', B)).toBe(2);
  expect(await register('s', A, { version: -1 })).toBe(3);
  expect(await register('s', A, { version: -1 })).toBe(3);
  expect(await ask('GET /subjects/s/versions/latest')).toMatchObject({
    version: 3,
    metadata: { properties: { 'confluent:version': '3' } },
  });
});

test.each(['IMPORT', 'READONLY', 'READONLY_OVERRIDE'])(
  'a producer finds its schema in mode %s',
  async (mode) => {
    const { ask, register } = await startRegistry();
    await register('s', A);
    await ask('PUT /mode?force=true', { mode });
    expect(await register('s', A)).toBe(1);
    expect(await register('s', B)).toBe(42205);
    expect(await register('other', A)).toBe(42205);
  },
);

test('a schema is found with its references written out', async () => {
  const { ask, register } = await startRegistry();
  await register('address', ADDRESS);
  await register('customer', CUSTOMER, referring('Address', 'address'));
  const inlined = (address: string) => record('Customer', { name: 'home', type: JSON.parse(address) });
  expect(await ask('POST /subjects/customer', { schema: inlined(ADDRESS) })).toMatchObject({
    id: 2,
    version: 1,
  });
  expect(await register('customer', inlined(ADDRESS))).toBe(2);
  expect(await ask('POST /subjects/customer', { schema: inlined(record('Address', 'town')) })).toBe(40403);
});

test.each([
  [
    'AVRO',
    '{"fields":[{"name":"a","type":{"p":{"x":1,"y":2},"q":1,"type":"long"}}],"name":"R","namespace":"n","type":"record"}',
    '{"type":"record","name":"n.R","fields":[{"name":"a","type":{"type":"long","q":1,"p":{"y":2,"x":1}}}]}',
  ],
  [
    'JSON',
    '{"properties":{"a":{},"b":{}},"type":"object"}',
    '{"type":"object","properties":{"b":{},"a":{}}}',
  ],
  ['PROTOBUF', 'syntax="proto3";message M{int32 a=1;}', 'syntax = "proto3";\nmessage M { int32 a = 1; }'],
])('a copied %s schema is found in another spelling', async (schemaType, stored, schema) => {
  const { ask, register, store } = await startRegistry();
  await store(schemaKey('s'), { id: 55, schemaType, schema: stored });
  expect(await ask('POST /subjects/s', { schemaType, schema })).toMatchObject({ id: 55, schema: stored });
  expect(await register('s', schema, { schemaType })).toBe(55);
});

test('a Protobuf schema that was stored with its nested messages last is found, and registered with its indexes', async () => {
  const { ask, register, store } = await startRegistry();
  const schemaType = 'PROTOBUF';
  const stored = 'syntax = "proto3";\n\nmessage M {\n  map<string, A> m = 1;\n\n  message A {}\n}\n';
  const schema = 'syntax = "proto3"; message M { message A {} map<string, A> m = 1; }';
  await store(schemaKey('s'), { id: 55, schemaType, schema: stored });
  expect(await ask('POST /subjects/s', { schemaType, schema })).toMatchObject({ id: 55 });
  expect(await register('s', schema, { schemaType })).toBe(56);
  expect(await ask('POST /subjects/s', { schemaType, schema })).toMatchObject({ id: 56 });
});

test('a change of documentation, or of the order of JSON properties, is a new version', async () => {
  const { register } = await startRegistry();
  await register('s', A);
  expect(await register('s', record('R', { name: 'a', type: 'string', doc: 'A' }))).toBe(2);
  expect(await register('j', '{"properties":{"a":{},"b":{}},"type":"object"}', { schemaType: 'JSON' })).toBe(
    3,
  );
  expect(await register('k', '{"type":"object","properties":{"a":{},"b":{}}}', { schemaType: 'JSON' })).toBe(
    4,
  );
  expect(await register('k', '{"type":"object","properties":{"b":{},"a":{}}}', { schemaType: 'JSON' })).toBe(
    5,
  );
});

test('a schema that breaks a rule for new schemas is still found, and can be imported', async () => {
  const { ask, register, store } = await startRegistry();
  const schema = record('R', { name: 'a', type: 'string', default: null });
  await store(schemaKey('old'), { id: 9, schema });
  expect(await register('old', schema)).toBe(9);
  expect(await ask('POST /subjects/old', { schema })).toMatchObject({ id: 9 });
  expect(await register('old', record('R', { name: 'a', type: 'string', default: 1 }))).toBe(42201);
  expect(await register('new', schema)).toBe(42201);
  await ask('PUT /mode/new', { mode: 'IMPORT' });
  expect(await register('new', schema, { id: 9 })).toBe(9);
  await ask('PUT /config/lax', { validateNewSchemas: false });
  expect(await register('lax', schema)).toBe(9);
});

test('a history that is too long to search does not block a registration', async () => {
  const { register } = await startRegistry({ workMax: 50_000 });
  const large = (n: number) => record('R', { name: 'a', type: 'string', doc: `${n}`.repeat(8_000) });
  for (let n = 1; n <= 8; n++) expect(await register('s', large(n))).toBe(n);
  expect(await register('s', large(1))).toBe(1);
});

test('a reference to the latest version is pinned, and one to a deleted version is rejected', async () => {
  const { ask, register } = await startRegistry();
  await register('address', ADDRESS);
  expect(await register('customer', CUSTOMER, referring('Address', 'address', -1))).toBe(2);
  expect(await register('customer', CUSTOMER, referring('Address', 'address', -1))).toBe(2);
  expect(await ask('GET /schemas/ids/2')).toMatchObject(referring('Address', 'address', 1));
  await ask('DELETE /subjects/customer');
  await ask('DELETE /subjects/address');
  expect(await register('other', CUSTOMER, referring('Address', 'address'))).toBe(42201);
  // Records with id 2 still need the address.
  expect(await ask('DELETE /subjects/address?permanent=true')).toBe(42206);
  expect(await ask('DELETE /subjects/customer?permanent=True')).toEqual([1]);
  expect(await ask('DELETE /subjects/address?permanent=true')).toEqual([1]);
});

test('deleting the latest version twice deletes two versions', async () => {
  const { ask, register } = await startRegistry();
  await register('s', A);
  await register('s', B);
  expect(await ask('DELETE /subjects/s/versions/latest')).toBe(2);
  expect(await ask('GET /subjects/s/versions?deletedOnly=true')).toEqual([2]);
  expect(await ask('GET /subjects/s/versions?deletedAsNegative=true')).toEqual([1, -2]);
  expect(await ask('DELETE /subjects/s/versions/latest')).toBe(1);
});

test('unknown types and references are rejected wherever they appear', async () => {
  const { register } = await startRegistry();
  expect(await register('s', CUSTOMER)).toBe(42201);
  expect(await register('s', CUSTOMER, referring('Address', 'missing'))).toBe(42201);
  const json = (schema: object) => register('s', JSON.stringify(schema), { schemaType: 'JSON' });
  expect(await json({ type: 'strnig' })).toBe(42201);
  for (const keyword of [
    'items',
    'not',
    'if',
    'then',
    'else',
    'contains',
    'propertyNames',
    'additionalProperties',
  ])
    expect(await json({ [keyword]: { $ref: 'missing.json' } }), keyword).toBe(42201);
});

test('every list is paged', async () => {
  const { ask, register } = await startRegistry();
  await register('address', ADDRESS);
  for (const name of ['c', 'b', 'a']) {
    await register(name, '"int"');
    await register(`:.${name}:s`, '"int"');
    await register(
      'customer',
      record('Customer', { name, type: ['null', 'Address'], default: null }),
      referring('Address', 'address'),
    );
  }
  const second = (path: string) => ask(`GET ${path}${path.includes('?') ? '&' : '?'}offset=1&limit=1`);
  expect(await second('/contexts')).toEqual(['.a']);
  expect(await second('/subjects?subjectPrefix=:*:s')).toEqual([':.b:s']);
  expect(await second('/schemas?subjectPrefix=cu')).toMatchObject([{ version: 2 }]);
  expect(await second('/schemas/ids/2/subjects')).toEqual(['b']);
  expect(await second('/schemas/ids/2/versions')).toEqual([{ subject: 'b', version: 1 }]);
  expect(await second('/subjects/customer/versions')).toEqual([2]);
  expect(await second('/subjects/address/versions/1/referencedby')).toEqual([4]);
  expect(await ask('GET /contexts?contextPrefix=.b&limit=0')).toEqual(['.b']);
  expect(await ask('GET /subjects?offset=x')).toBe(400);
});

test('a permanent deletion also tombstones the keys that another registry spelled differently', async () => {
  const { ask, store, cluster } = await startRegistry();
  await store({ subject: 's', version: 1, magic: 0, keytype: 'SCHEMA' }, { id: 1, schema: A });
  await store({ subject: 's', magic: 0, keytype: 'CONFIG' }, { compatibilityLevel: 'NONE' });
  await ask('DELETE /subjects/s/versions/1');
  expect(await ask('DELETE /subjects/s?permanent=true')).toEqual([1]);
  const client = cluster.client();
  const partition = { topic: '_schemas', partition: 0 };
  const [end] = await client.admin().listOffsets([partition], 'latest');
  const consumer = client.consumer({ key: string, value: string, from: 'earliest' });
  await consumer.assign([partition]);
  const compacted = new Map<string | null, string | null>();
  while ((await consumer.position(partition)) < (end?.offset ?? 0))
    for (const { key, value } of await consumer.poll(1000)) compacted.set(key, value);
  expect([...compacted.values()].filter((value) => value !== null)).toEqual(['{"lastIds":{".":1}}']);
});

test('a lookup without metadata finds the version without it first', async () => {
  const { ask, register } = await startRegistry();
  await register('s', A);
  expect(await register('s', A, { metadata: { properties: { owner: 'ada' } } })).toBe(2);
  expect(await ask('POST /subjects/s', { schema: A })).toMatchObject({ id: 1 });
  expect(await register('s', A)).toBe(1);
});
