/** The node's part of a login through OpenID Connect, against a real provider. */

import { exportSPKI, generateKeyPair } from 'jose';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { CLIENT, startProvider } from '../console/support/provider.ts';
import { owner, security } from '../core/server/support/owner.ts';

/** It is never requested. */
const redirectUri = 'https://console.invalid/';

interface Setup {
  readonly method?: Parameters<typeof startProvider>[1];
  readonly issuer?: object;
  readonly client?: object;
  readonly issuerPath?: string;
}

async function start({ method, issuer, client, issuerPath = '' }: Setup = {}) {
  const provider = await startProvider(redirectUri, method);
  const staff = { ...provider.issuer, expectedIssuer: provider.url + issuerPath, ...issuer };
  const cluster = await startCluster({
    nodes: 1,
    config: {
      security: { ...security, issuers: { staff }, console: { ...CLIENT, issuer: 'staff', ...client } },
    },
  });
  onTestFinished(() => cluster.stop());
  const call = async (step: string, body = {}): Promise<Record<string, string>> => {
    const url = `${cluster.node(1).url.replace('ws', 'http')}/console/login/${step}`;
    const response = await fetch(url, { method: 'POST', body: JSON.stringify({ redirectUri, ...body }) });
    return (await response.json()) as Record<string, string>;
  };
  /** Follows the provider's redirects as a browser does. */
  const visit = async (user = 'ada', edit = (url: string) => url) => {
    const { url = '', verifier } = await call('begin');
    const cookies: string[] = [];
    let next = new URL(edit(url));
    while (next.origin === provider.url) {
      if (next.pathname.startsWith('/interaction/')) next.search = `user=${user}`;
      const { headers } = await fetch(next, { redirect: 'manual', headers: { cookie: cookies.join('; ') } });
      cookies.push(...headers.getSetCookie().map((cookie) => cookie.replace(/;.*/, '')));
      next = new URL(headers.get('location') ?? redirectUri, next);
    }
    return { verifier, query: next.search };
  };
  return { cluster, call, visit };
}

test.each<Setup>([
  { method: 'client_secret_post' },
  { method: 'client_secret_basic' },
  { method: 'none', client: { clientSecret: undefined } },
])('a client with $method gets a session with the groups of its user', async (setup) => {
  const { cluster, call, visit } = await start(setup);
  const session = await call('finish', await visit());
  expect(session).toEqual({
    name: 'ada@example.com',
    username: expect.any(String),
    password: expect.any(String),
  });
  expect([...(cluster.node(1).image?.consoleSessions.values() ?? [])]).toMatchObject([
    { principal: 'User@staff:ada@example.com', groups: ['Group@staff:support'] },
  ]);
});

test('a code works once, and only for the tab that began its login', async () => {
  const { call, visit } = await start();
  const failureOf = async (body: object) => (await call('finish', body)).message;
  const [own, other] = [await visit(), await visit()];
  expect(await failureOf({ ...own, query: other.query })).toContain('"state"');
  const withOtherCode = own.query.replace(/code=[^&]+/, /code=[^&]+/.exec(other.query)?.[0] ?? '');
  expect(await failureOf({ ...own, query: withOtherCode })).toContain('invalid_grant');
  expect(await failureOf(await visit('ada', (url) => url.replace('nonce=', 'nonce=x')))).toContain('"nonce"');
  expect(await failureOf(await visit('unverified'))).toContain('has not verified the email');
  expect(await failureOf({ redirectUri: 7 })).toContain('JSON object');
  expect(await failureOf(own)).toBeUndefined();
  expect(await failureOf(own)).toContain('invalid_grant');
});

test('an end user gets no session', async () => {
  const { cluster, call, visit } = await start();
  await cluster
    .client(owner)
    .admin()
    .createAcls([
      {
        permission: 'allow',
        principal: 'User@staff:*',
        operation: 'read',
        resource: 'topic',
        name: 't',
        keys: '{sub}',
      },
    ]);
  expect(await call('finish', await visit())).toEqual({ message: expect.stringContaining('end users') });
});

const publicKey = await exportSPKI((await generateKeyPair('RS256')).publicKey);

test.each<[string, Setup]>([
  ['invalid_client', { client: { clientSecret: 'wrong' } }],
  ['invalid_client', { client: { clientSecret: 'wrong' }, method: 'client_secret_basic' }],
  ['did not grant the scope kafka', { issuer: { requiredScope: 'kafka' } }],
  ['its claim upn must be', { issuer: { subClaimName: 'upn' } }],
  ['signature', { issuer: { jwksEndpointUrl: undefined, publicKey } }],
])('a login fails with "%s"', async (message, setup) => {
  const { call, visit } = await start(setup);
  expect(await call('finish', await visit())).toEqual({ message: expect.stringContaining(message) });
});

test('a wrong issuer URL is named', async () => {
  const { call } = await start({ issuerPath: '/typo' });
  expect((await call('begin')).message).toMatch(/OpenID configuration of .*\/typo: .*HTTP 404/);
});

test.each<[string, Setup]>([
  ['has no entry other', { client: { issuer: 'other' } }],
  ['clientId', { client: { clientId: undefined } }],
  ['limited to end users', { issuer: { endUsersOnly: true } }],
  ['https URL', { issuer: { expectedIssuer: 'staff' } }],
])('the config is rejected with "%s"', (message, setup) => expect(start(setup)).rejects.toThrow(message));
