/** HTTP callers have the same principals and ACLs as callers on the other ports. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { avro, SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { owner, security } from '../../core/server/support/owner.ts';

let cluster: TestCluster;
let http: string;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, config: { security: { ...security, loginRequired: false } } });
  http = cluster.node(1).url.replace('ws:', 'http:');
  const admin = cluster.client(owner).admin();
  for (const user of ['admin', 'reader', 'stranger']) await admin.setPassword(user, `${user}: secret`);
  const entry = {
    permission: 'allow',
    principal: 'User:reader',
    resource: 'topic',
    name: '_schemas',
  } as const;
  await admin.createAcls([{ ...entry, operation: 'read' }]);
});
afterAll(() => cluster?.stop());

const as = (user: string, password = `${user}: secret`) => ({
  authorization: `Basic ${btoa(`${user}:${password}`)}`,
});

async function statusOf(path: string, headers = {}): Promise<number> {
  return (await fetch(`${http}${path}`, { headers })).status;
}

test('reading and registering schemas require read and write access to the schemas topic', async () => {
  const registryOf = (user: string) => new SchemaRegistry({ url: `${http}/registry`, headers: as(user) });
  const schema = '"string"';
  await expect(registryOf('reader').register('t-value', { schema })).rejects.toMatchObject({
    errorCode: 40301,
  });
  const id = await registryOf('admin').register('t-value', { schema });
  expect(await registryOf('reader').idOf('t-value', { schema })).toBe(id);
  await expect(registryOf('stranger').subjects()).rejects.toMatchObject({ errorCode: 40301 });
  await expect(new SchemaRegistry({ url: `${http}/registry` }).subjects()).rejects.toMatchObject({
    errorCode: 40101,
  });
});

test('no spelling of a path lets a registration be authorized as a read', async () => {
  const body = JSON.stringify({ schema: '"int"' });
  const statuses = ['versions/', '%76ersions', 'versions?x'].map(async (end) => {
    const url = `${http}/registry/subjects/t-value/${end}`;
    return (await fetch(url, { method: 'POST', body, headers: as('reader') })).status;
  });
  expect(await Promise.all(statuses)).toEqual([403, 403, 403]);
});

test('a URL may hold the name and the password', async () => {
  const url = `${http.replace('//', '//reader:reader%3A%20secret@')}/registry`;
  expect(await new SchemaRegistry({ url }).subjects()).toEqual(['t-value']);
  await avro({ registry: url }).prepare?.('t');
});

test('metrics require describe on the cluster, and health checks are open', async () => {
  expect(await statusOf('/metrics')).toBe(401);
  expect(await statusOf('/metrics', as('admin', 'wrong'))).toBe(401);
  expect(await statusOf('/metrics', as('reader'))).toBe(403);
  expect(await statusOf('/metrics', as('admin'))).toBe(200);
  expect(await statusOf('/readyz')).toBe(200);
});

test('a changed password invalidates the old one immediately', async () => {
  expect(await statusOf('/metrics', as('reader'))).toBe(403);
  const sasl = { username: 'admin', password: 'admin: secret' };
  await cluster.client({ sasl }).admin().setPassword('reader', 'the next');
  expect(await statusOf('/metrics', as('reader'))).toBe(401);
  expect(await statusOf('/metrics', as('reader', 'the next'))).toBe(403);
});
