/** Console sessions, as their clients see them. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Odradek } from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { nodeRandom } from '../../src/core/platform/crypto/random.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { scramCredential, toBase64 } from '../../src/core/protocol/access/scram.ts';
import type { Api } from '../../src/core/protocol/api.ts';
import {
  CreateConsoleSession,
  EndConsoleSession,
  sessionPassword,
} from '../../src/core/protocol/messages/console-sessions.ts';
import { Authenticator } from '../../src/core/server/apis/auth/authenticator.ts';
import {
  ConsoleSessions,
  SESSIONS_PER_MINUTE_MAX,
} from '../../src/core/server/apis/auth/console-sessions.ts';
import { senderOf } from '../../src/core/server/apis/auth/http-access.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { oauthBearer, originOf, tokenOf } from '../http/support.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, config: { security: { ...security, oauthBearer } } });
});
afterAll(() => cluster?.stop());

const admin = () => cluster.client(owner).admin();
const send = <Response>(client: Odradek, api: Api<object, Response>) =>
  client.internalCluster().sendAny(api, {}, 0);

async function sessionOf(user: string, password = 'secret') {
  const own = cluster.client({ sasl: { username: user, password } });
  const { username, seed, salt, iterations } = await send(own, CreateConsoleSession);
  await own.close();
  const { serverKey } = scramCredential(nodeDigests, 'sha256', password, salt, iterations);
  const sasl = { username, password: sessionPassword(nodeDigests, seed, serverKey) };
  return { ...sasl, seed, client: cluster.client({ sasl }) };
}

/** Returns the response to a request that only a super user may make. */
async function httpAs({ username, password }: { username: string; password: string }): Promise<string> {
  const headers = { authorization: `Basic ${btoa(`${username}:${password}`)}` };
  const response = await fetch(`${originOf(cluster)}/registry/subjects`, { headers });
  return `${response.status} ${await response.text()}`;
}

test.concurrent.each<[string, (user: string, client: Odradek) => Promise<unknown>]>([
  ['logout', (_, client) => send(client, EndConsoleSession)],
  [
    'removal',
    (user) =>
      admin()
        .deleteUser(user)
        .then(() => admin().setPassword(user, 'secret')),
  ],
  ['new-password', (user) => admin().setPassword(user, 'other')],
  ['operator', (user) => admin().endSessions(`User:${user}`)],
])('a session acts as its user, until: %s', async (user, end) => {
  await admin().setPassword(user, 'secret');
  const session = await sessionOf(user);
  await session.client.admin().describeCluster();
  expect(await httpAs(session)).toMatch(new RegExp(`^403 .*User:${user}`));
  await end(user, session.client);
  expect(await httpAs(session)).toMatch(/^401/);
  await expect(session.client.admin().describeCluster()).rejects.toThrow();
  await session.client.close();
});

test('neither the network nor the metadata carries the password of a session', async () => {
  await admin().setPassword('admin', 'secret');
  const { username, password, seed } = await sessionOf('admin');
  expect(await httpAs({ username, password })).toMatch(/^200/);
  expect(await httpAs({ username, password: toBase64(seed) })).toMatch(/^401/);
  const stored = Buffer.concat([...encodeSnapshot(cluster.node(1).image ?? expect.unreachable())]);
  expect(stored.includes(username)).toBe(true);
  for (const secret of [password, Buffer.from(password, 'base64'), seed])
    expect(stored.indexOf(secret)).toBe(-1);
});

test('a session, an anonymous client and the cluster secret get no session', async () => {
  await admin().setPassword('renewer', 'secret');
  for (const client of [(await sessionOf('renewer')).client, cluster.client(), cluster.client(owner)])
    await expect(send(client, CreateConsoleSession)).rejects.toThrow('a password or a token');
});

test.each([
  ['1h', 1],
  ['30d', 12],
])('the session of a token for %s expires after %d hours', async (lifetime, hours) => {
  const client = cluster.client({ sasl: { token: () => tokenOf('admin', lifetime) } });
  const { username, seed } = await send(client, CreateConsoleSession);
  expect(await httpAs({ username, password: toBase64(seed) })).toMatch(/^200/);
  const { expiresAtMs = 0 } = cluster.node(1).image?.consoleSessions.get(username) ?? {};
  expect((expiresAtMs - Date.now()) / 3_600_000).toBeCloseTo(hours, 1);
});

test('the rate at which a user gets sessions is limited', async () => {
  const client = cluster.client({ sasl: { token: () => tokenOf('busy') } });
  const logInRepeatedly = async () => {
    // A new minute may begin meanwhile.
    for (let count = 0; count <= 2 * SESSIONS_PER_MINUTE_MAX; count++)
      await send(client, CreateConsoleSession);
  };
  await expect(logInRepeatedly()).rejects.toThrow('in a minute');
});

test('an end user gets no session', async () => {
  await admin().createAcls([
    {
      permission: 'allow',
      principal: 'User:*',
      resource: 'topic',
      name: 'chat',
      operation: 'read',
      keys: '{sub}/*',
    },
  ]);
  const client = cluster.client({ sasl: { token: () => tokenOf('customer') } });
  await expect(send(client, CreateConsoleSession)).rejects.toThrow('end users');
});

test('a node rejects a stored session once it has expired, or its issuer is no longer trusted', () => {
  let image = cluster.node(1).image ?? expect.unreachable();
  const nodeAt = (wallMs: number, issuer: object = {}) => {
    const clock = { wallMs: () => wallMs, monotonicMs: () => 0 };
    const rules = { name: 'staff', expectedAudience: [], scopeClaimName: 'scope', subClaimName: 'sub' };
    const tokens = { clock, issuers: [{ ...rules, keys: () => new Uint8Array(0), ...issuer }] };
    return new ConsoleSessions({
      clock,
      tokens,
      random: nodeRandom,
      image: () => image,
      consoleSessionLifetimeMs: 1000,
    });
  };
  const { session } = nodeAt(0).issue({ type: 'User@staff', name: 'ada' });
  image = image.apply([{ type: 'ConsoleSession', ...session }], image.index + 1);
  const verified = { user: session.username, storedKey: session.storedKey, response: new Uint8Array(0) };
  expect(nodeAt(999).resolve(verified)).toMatchObject({ principal: { name: 'ada' }, untilMs: 1000 });
  expect(() => nodeAt(1000).resolve(verified)).toThrow('has expired');
  for (const issuer of [{ name: 'other' }, { endUsersOnly: true }])
    expect(() => nodeAt(0, issuer).resolve(verified)).toThrow('no longer trusted');
});

test('a node that has not seen a session yet catches up, or else has the client retry', async () => {
  await admin().setPassword('admin', 'secret');
  let image = cluster.node(1).image ?? expect.unreachable();
  const { username, password } = await sessionOf('admin');
  const logIn = (confirmMetadata: () => Promise<void>) => {
    const ports = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, logger: silentLogger };
    const lagging = new Authenticator({
      ...ports,
      clusterSecrets: [],
      connectionsMaxReauthMs: 0,
      image: () => image,
      confirmMetadata,
    });
    const from = senderOf({ remote: '127.0.0.1:1', isEncrypted: true, headers: {} });
    lagging.begin(from, 'PLAIN');
    return lagging.next(from, Buffer.from(`\0${username}\0${password}`)).then(
      () => from.caller.principal.name,
      ({ code }) => code,
    );
  };
  expect(await logIn(() => Promise.reject(new Error('no controller')))).toBe('BROKER_NOT_AVAILABLE');
  const catchUp = async () => {
    await new Promise(setImmediate);
    image = cluster.node(1).image ?? image;
  };
  expect(await logIn(catchUp)).toBe('admin');
});
