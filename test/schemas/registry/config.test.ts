/** Subject config: inheritance, aliases, metadata, rule sets, compatibility groups and reserved fields. */

import { expect, test } from 'vitest';
import { record, startRegistry } from './rest.ts';

const [A, INCOMPATIBLE] = [record('R', 'a'), record('R', 'a', 'b')];
const properties = (values: object) => ({ metadata: { properties: values } });

test.each(['/config', '/config/s', '/contexts/.team/config'])(
  'PUT %s merges, and null removes a field',
  async (path) => {
    const { ask } = await startRegistry();
    await ask(`PUT ${path}`, { compatibility: 'FULL_TRANSITIVE' });
    expect(await ask(`PUT ${path}`, { normalize: true })).toEqual({ normalize: true });
    expect(await ask(`GET ${path}`)).toEqual({ compatibilityLevel: 'FULL_TRANSITIVE', normalize: true });
    await ask(`PUT ${path}`, { compatibility: null });
    expect(await ask(`GET ${path}`)).toEqual({ compatibilityLevel: 'BACKWARD', normalize: true });
  },
);

test('a malformed config is rejected, and one that is stored already does no harm', async () => {
  const { ask, register, store } = await startRegistry();
  expect(await ask('PUT /config', { normalize: 'yes' })).toBe(422);
  expect(await ask('PUT /config', { defaultMetadata: { properties: { a: {} } } })).toBe(422);
  expect(await ask('PUT /config', { compatibilityLevel: 'SOME' })).toBe(42203);
  expect(await ask('PUT /config', { defaultRuleSet: { domainRules: [{ name: 'r' }, { name: 'r' }] } })).toBe(
    42210,
  );
  const value = { subject: 's', compatibilityLevel: 'FULL', alias: 5, defaultMetadata: 'x', normalize: null };
  await store({ keytype: 'CONFIG', subject: 's', magic: 0 }, value);
  expect(await ask('GET /config/s')).toEqual({ compatibilityLevel: 'FULL' });
  await store(
    { keytype: 'SCHEMA', subject: 's', version: 1, magic: 1 },
    { id: 1, schema: '"int"', metadata: [1], ruleSet: 2 },
  );
  expect(await register('s', '"int"')).toBe(1);
  expect(await register('s', '["int"]')).toBe(2);
});

test.each([
  ['subject', ['/subjects/s']],
  ['last version', ['/subjects/s/versions/1', '/subjects/s/versions/2']],
])('config and mode are removed by the permanent deletion of the %s', async (_, paths) => {
  const { ask, register } = await startRegistry();
  await ask('PUT /config/s', { compatibility: 'NONE' });
  await ask('PUT /mode/s', { mode: 'READWRITE' });
  await register('s', A);
  await register('s', INCOMPATIBLE);
  await ask('PUT /mode', { mode: 'READONLY' });
  for (const path of paths) {
    await ask(`DELETE ${path}`);
    expect(await ask('GET /config/s')).toEqual({ compatibilityLevel: 'NONE' });
    await ask(`DELETE ${path}?permanent=true`);
  }
  expect([await ask('GET /config/s'), await ask('GET /mode/s')]).toEqual([40408, 40409]);
  expect(await ask('GET /subjects?deleted=true')).toEqual([]);
});

test('read-only mode protects the config, and READONLY_OVERRIDE outranks the mode of a subject', async () => {
  const { ask, register } = await startRegistry();
  await ask('PUT /mode/s', { mode: 'READWRITE' });
  await ask('PUT /mode', { mode: 'READONLY' });
  expect(await ask('PUT /config', { compatibility: 'NONE' })).toBe(42205);
  expect(await register('s', '"int"')).toBe(1);
  await ask('PUT /mode', { mode: 'READONLY_OVERRIDE' });
  expect(await register('s', '"long"')).toBe(42205);
});

test('an alias resolves to its subject except in config and mode requests', async () => {
  const { ask, register } = await startRegistry();
  await register(':.team:orders', A);
  await register('first', '"int"');
  await ask('PUT /config/short', { alias: ':.team:orders' });
  await ask('PUT /config/:.team:local', { alias: 'orders' });
  for (const name of ['short', ':.team:local']) {
    expect(await ask(`GET /subjects/${name}/versions/latest`)).toMatchObject({ subject: ':.team:orders' });
    expect(await ask(`GET /schemas/ids/1?subject=${name}`)).toMatchObject({ schema: A });
    expect(await ask(`POST /subjects/${name}`, { schema: A })).toMatchObject({ version: 1 });
    expect(await register(name, INCOMPATIBLE)).toBe(409);
    expect(await ask(`POST /compatibility/subjects/${name}/versions`, { schema: INCOMPATIBLE })).toEqual({
      is_compatible: false,
    });
  }
  expect(await ask('GET /schemas?aliases=true&subjectPrefix=sh')).toMatchObject([
    { subject: ':.team:orders', aliases: ['short'] },
  ]);
  expect(await ask('GET /config/short')).toMatchObject({ alias: ':.team:orders' });
  await ask('DELETE /config/short');
  expect(await ask('GET /subjects/short/versions')).toBe(40401);
});

test('metadata and rules merge in the order default, own, override', async () => {
  const { ask, register } = await startRegistry();
  const rule = (name: string, expr: string) => ({ name, expr });
  await ask('PUT /config', {
    defaultMetadata: { properties: { owner: 'nobody', tier: '3' }, sensitive: ['x'] },
    defaultRuleSet: { domainRules: [rule('first', 'default'), rule('second', 'default')] },
  });
  await ask('PUT /config/s', {
    overrideMetadata: { properties: { region: 'eu' } },
    overrideRuleSet: { domainRules: [rule('last', 'override')] },
  });
  const own = {
    metadata: { properties: { owner: 'ada', region: 'us' }, tags: { a: ['PII'] } },
    ruleSet: { domainRules: [rule('second', 'own')] },
  };
  const merged = {
    metadata: {
      properties: { owner: 'ada', tier: '3', region: 'eu' },
      tags: { a: ['PII'] },
      sensitive: ['x'],
    },
    ruleSet: { domainRules: [rule('first', 'default'), rule('second', 'own'), rule('last', 'override')] },
  };
  expect(await register('s', A, own)).toBe(1);
  expect(await ask('GET /schemas/ids/1')).toMatchObject(merged);
  // A serializer sends neither metadata nor rules.
  expect([await register('s', A, own), await register('s', A)]).toEqual([1, 1]);
  expect(await ask('POST /subjects/s', { schema: A })).toMatchObject({ id: 1 });
  expect(await register('s', record('R'))).toBe(2);
  expect(await ask('GET /schemas/ids/2')).toMatchObject(merged);
});

test('a request without a schema changes the metadata of the latest one', async () => {
  const { ask, register } = await startRegistry();
  const schema = '{"type":"string"}';
  expect(await ask('POST /subjects/s/versions', properties({ a: 1 }))).toBe(42201);
  await register('s', schema, { schemaType: 'JSON' });
  for (const a of [1, 2]) {
    const expected = { version: a + 1, schema, schemaType: 'JSON', ...properties({ a: `${a}` }) };
    expect(await ask('POST /subjects/s/versions', properties({ a }))).toMatchObject(expected);
  }
  expect(await ask('GET /subjects/s/metadata?key=a&value=1')).toMatchObject({ version: 2 });
});

test('only versions of one compatibility group are compared', async () => {
  const { ask, register } = await startRegistry();
  await ask('PUT /config/s', { compatibilityGroup: 'major' });
  await register('s', A, properties({ major: '1' }));
  expect(await register('s', INCOMPATIBLE, properties({ major: '1' }))).toBe(409);
  // Without metadata the schema inherits its group, in a check as in a registration.
  expect(await register('s', INCOMPATIBLE)).toBe(409);
  expect(await ask('POST /compatibility/subjects/s/versions', { schema: INCOMPATIBLE })).toEqual({
    is_compatible: false,
  });
  expect(await register('s', INCOMPATIBLE, properties({ major: '2' }))).toBe(2);
  expect(await register('s', record('R', 'b'), properties({ major: '1' }))).toBe(409);
});

test.each([
  ['AVRO', (name: string) => record('R', name)],
  ['JSON', (name: string) => JSON.stringify({ properties: { [name]: {} } })],
])('validateFields enforces the reserved fields of %s', async (schemaType, schemaWith) => {
  const { ask, register } = await startRegistry();
  const reserving = (names: string) => ({ schemaType, ...properties({ 'confluent:reserved': names }) });
  expect(await register('unchecked', schemaWith('old'), reserving('old'))).toBe(1);
  await ask('PUT /config', { validateFields: true, compatibility: 'NONE' });
  expect(await register('s', schemaWith('old'), reserving('older, old'))).toBe(409);
  expect(await register('s', schemaWith('a'), reserving('older, old'))).toBe(2);
  expect(await register('s', schemaWith('old'), { schemaType })).toBe(409);
  expect(await register('s', schemaWith('b'), reserving('older'))).toBe(409);
  expect(await register('s', schemaWith('$$b'), { schemaType })).toBe(42201);
});
