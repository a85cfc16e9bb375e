/** Subscriptions over real sockets: framing, backpressure, and permissions that change. */
import { SignJWT } from 'jose';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Connection, Dialer } from '../../../src/core/platform/ports.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { BEARER, tokenMessages } from '../../../src/core/security/token-client.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../../../src/core/transport/rpc/sasl-client.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { keysOf, RawReader } from './support.ts';

const secret = 'a secret of at least thirty-two characters';
const DENIED = 'TOPIC_AUTHORIZATION_FAILED';
let cluster: TestCluster;

beforeAll(async () => {
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], oauthBearer, connectionsMaxReauthMs: 1500 };
  const topics = ['bulk', 'scoped', 'expiring'].map((name) => ({ name, partitions: 1 }));
  cluster = await startCluster({ nodes: 1, topics, config: { security } });
});
afterAll(() => cluster?.stop());

function connect(login?: ClientAuthenticator, dialer: Dialer = new WsDialer()): RawReader {
  const reader = new RawReader({
    dialer,
    clock: nodeClock,
    timers: nodeTimers,
    clientId: 'reader',
    url: cluster.bootstrap,
    login,
  });
  onTestFinished(() => reader.rpc.close());
  return reader;
}

function loginWith(claims: object): ClientAuthenticator {
  const token = () =>
    new SignJWT({ aud: 'odradek', sub: 'user-1', ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('1h')
      .sign(Buffer.from(secret));
  return saslAuthenticator({ mechanism: BEARER, messages: () => tokenMessages(token) });
}

const allow = (name: string, keys: string) =>
  cluster
    .client()
    .admin()
    .createAcls([
      { permission: 'allow', principal: 'User:*', operation: 'read', resource: 'topic', name, keys },
    ]);

test('a frozen reader with unlimited credit is buffered within bounds, and later gets everything', async () => {
  let connection: Connection | undefined;
  const dialer: Dialer = {
    connect(...args) {
      connection = new WsDialer().connect(...args);
      return connection;
    },
  };
  const frozen = await connect(undefined, dialer).subscribe({ topic: 'bulk' });
  const other = await connect().subscribe({ topic: 'bulk' });
  connection?.setReading(false);
  const sizes = [1, 200, 20_000, 65_500, ...Array.from({ length: 24 }, (_, index) => 900_000 + index)];
  const producer = cluster.client().producer({ compression: 'none' });
  for (const size of sizes) await producer.send({ topic: 'bulk', value: 'x'.repeat(size) });
  await expect.poll(() => other.values.map(({ length }) => length)).toEqual(sizes);
  const metrics = await (await fetch(`${cluster.bootstrap.replace(/^ws/, 'http')}/metrics`)).text();
  expect(metrics).toContain('odradek_subscriptions{state="behind"} 1');
  connection?.setReading(true);
  await expect.poll(() => frozen.values.map(({ length }) => length)).toEqual(sizes);
});

test('a scoped user gets only their own keys, until the permission is revoked', async () => {
  const topic = 'scoped';
  await allow(topic, '{sub}');
  const producer = cluster.client().producer();
  for (const key of ['user-12', null, 'user-1']) await producer.send({ topic, key, value: `${key}` });
  const reader = connect(loginWith({}));
  for (const request of [
    { keys: keysOf('user-1', 'user-12') },
    { keyPrefixes: keysOf('user-1') },
    { topic: 'bulk' },
    { topic: 'missing' },
  ])
    await expect(reader.subscribe({ topic, ...request })).rejects.toMatchObject({ code: DENIED });
  await reader.subscribe({ topic });
  await expect.poll(() => reader.values).toEqual(['user-1']);
  await cluster.client().admin().deleteAcls({ resource: 'topic', name: topic });
  await expect.poll(() => reader.errors).toEqual([DENIED]);
});

test('idle readers re-authenticate, and get nothing after their session or their claim has expired', async () => {
  const topic = 'expiring';
  await allow(topic, '{org}');
  const claims = { org: 'a' };
  const renewing = await connect(loginWith({ org: 'a' })).subscribe({ topic });
  const moved = await connect(loginWith(claims)).subscribe({ topic, keys: keysOf('a') });
  const expiring = await connect((...args) => loginWith({ org: 'a' })(...args).then(() => 0)).subscribe({
    topic,
  });
  claims.org = 'b';
  const producer = cluster.client().producer();
  // Other keys cause progress reports, at which the node checks the session.
  await expect
    .poll(() => producer.send({ topic, key: 'c', value: '' }).then(() => expiring.rpc.connected))
    .toBe(false);
  await producer.send({ topic, key: 'a', value: 'late' });
  await expect.poll(() => [renewing.values, moved.errors]).toEqual([['late'], [DENIED]]);
  expect([moved.values, expiring.values]).toEqual([[], []]);
});
