/** References, settings and lookups by id inside contexts. */

import { expect, test } from 'vitest';
import { record, referring, startRegistry } from './rest.ts';

const [CITY, ADDRESS] = [record('City', 'name'), record('Address', { name: 'city', type: 'City' })];
const CUSTOMER = record('Customer', { name: 'home', type: 'Address' });

test('a reference is resolved and protected in the context of its referrer', async () => {
  const { ask, register } = await startRegistry();
  await register('city', '"int"');
  await register(':.geo:city', CITY);
  expect(await register(':.geo:address', ADDRESS, referring('City', 'city'))).toBe(2);
  expect(await register(':.shop:customer', CUSTOMER, referring('Address', ':.geo:address'))).toBe(1);
  expect(await ask('GET /contexts/.geo/subjects/city/versions/1/referencedby')).toEqual([2]);
  expect(await ask('GET /subjects/city/versions/1/referencedby')).toEqual([]);
  expect(await ask('DELETE /subjects/:.geo:city')).toBe(42206);
  expect(await ask('DELETE /subjects/:.geo:address/versions/1')).toBe(42206);
  expect(await ask('DELETE /subjects/city')).toEqual([1]);
  const qualified = referring('City', ':.geo:city');
  const address = await ask('GET /subjects/:.geo:address/versions/1?referenceFormat=qualified');
  expect(address).toMatchObject(qualified);
  expect(await ask(`GET /schemas/guids/${(address as { guid: string }).guid}`)).toMatchObject(qualified);
});

test(':.: names the default context', async () => {
  const { ask, register } = await startRegistry();
  await register(':.:city', CITY);
  expect(await ask('GET /subjects')).toEqual(['city']);
  expect(await register(':.geo:address', ADDRESS, referring('City', ':.:city'))).toBe(1);
  expect(await ask('DELETE /subjects/city')).toBe(42206);
  await ask('PUT /config/:.:', { compatibility: 'FULL' });
  expect(await ask('GET /config')).toEqual({ compatibilityLevel: 'FULL' });
  expect(await register(':.geo:', CITY)).toBe(42208);
});

test('a subject that an earlier release stored as :.:name keeps that name', async () => {
  const { ask, store } = await startRegistry();
  await store({ keytype: 'SCHEMA', subject: ':.:old', version: 1, magic: 1 }, { id: 1, schema: CITY });
  expect(await ask('GET /subjects/:.:old/versions')).toEqual([1]);
});

test('each field of a config comes from the most specific scope that sets it', async () => {
  const { ask, register } = await startRegistry();
  await ask('PUT /config/:.__GLOBAL:', { compatibility: 'FULL', validateFields: true });
  await ask('PUT /config', { normalize: true });
  await ask('PUT /contexts/.team/config', { compatibility: 'NONE' });
  await ask('PUT /contexts/.team/config/s', { compatibilityGroup: 'major' });
  const own = { compatibilityLevel: 'NONE', compatibilityGroup: 'major' };
  expect(await ask('GET /config/:.team:s')).toEqual(own);
  expect(await ask('GET /config/:.team:s?defaultToGlobal=true')).toEqual({
    ...own,
    normalize: true,
    validateFields: true,
  });
  expect(await ask('GET /config')).toEqual({ compatibilityLevel: 'FULL', normalize: true });
  expect([await register(':.team:s', '"int"'), await register(':.team:s', '"string"')]).toEqual([1, 2]);
  expect([await register('s', '"int"'), await register('s', '"long"')]).toEqual([1, 409]);
});

test('only an empty context enters import mode without force', async () => {
  const { ask, register } = await startRegistry();
  await register(':.used:s', CITY);
  expect(await ask('PUT /contexts/.used/mode', { mode: 'IMPORT' })).toBe(42205);
  expect(await ask('PUT /contexts/.empty/mode', { mode: 'IMPORT' })).toEqual({ mode: 'IMPORT' });
  expect(await register(':.empty:s', CITY, { id: 40 })).toBe(40);
  expect(await register('s', CITY, { id: 40 })).toBe(42205);
  expect(await ask('GET /schemas/ids/40?subject=:.empty:&fetchMaxId=true')).toMatchObject({ maxId: 40 });
});

test('the subject hint selects among the schemas that share an id', async () => {
  const { ask, register } = await startRegistry();
  await register('plain', '"int"');
  await register(':.a:orders', '"long"');
  await register(':.b:bills', '"string"');
  await register(':.b:more', '"bytes"');
  for (const [path, subject] of [
    ['/schemas/ids/1?subject=plain', 'plain'],
    ['/schemas/ids/1?subject=:.a:orders', ':.a:orders'],
    ['/schemas/ids/1?subject=:.a:unknown', ':.a:orders'],
    ['/schemas/ids/1?subject=bills', ':.b:bills'],
    ['/schemas/ids/2?subject=more', ':.b:more'],
    ['/schemas/ids/1?subject=unknown', 'plain'],
    ['/contexts/.a/schemas/ids/1?subject=orders', ':.a:orders'],
    ['/contexts/.a/schemas/ids/1?subject=unknown', ':.a:orders'],
    ['/contexts/.a/schemas/ids/1?subject=:.b:', ':.b:bills'],
  ])
    expect(await ask(`GET ${path}`), path).toMatchObject({ subject });
  expect(await ask('GET /schemas/ids/2?subject=:.a:orders')).toBe(40403);
  expect(await ask('GET /schemas/ids/2?subject=unknown')).toBe(40403);
  expect(await ask('GET /schemas/ids/1/subjects?subject=bills')).toEqual([':.b:bills']);
});

test('a read without a context finds a subject of another one, and a write does not', async () => {
  const { ask, register } = await startRegistry();
  await register(':.geo:city', CITY);
  expect(await ask('GET /subjects/city/versions/1')).toMatchObject({ subject: ':.geo:city' });
  expect(await ask('POST /subjects/city', { schema: CITY })).toMatchObject({ subject: ':.geo:city' });
  expect(await ask('GET /contexts/.other/subjects/city/versions/1')).toBe(40401);
  expect(await ask('GET /subjects/:.:city/versions/1')).toBe(40401);
  expect(await ask('DELETE /subjects/city')).toBe(40401);
});
