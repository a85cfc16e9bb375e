/** The small client as a user who has only a token and permissions by key. Verifying tokens requires real time. */

import { SignJWT } from 'jose';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { OdradekLive } from '../../../src/client/live/node.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

const secret = 'a secret of at least thirty-two characters';
const RULE = {
  permission: 'allow',
  principal: 'User:*',
  resource: 'topic',
  name: 't',
  keys: '{sub}/*',
} as const;
const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' };
const sign = (sub: string, lifetime = '1h') =>
  new SignJWT({ sub, aud: 'odradek' })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime(lifetime)
    .sign(Buffer.from(secret));
const eventually = <T>(read: () => T) => expect.poll(() => read(), { timeout: 30_000 });

let cluster: TestCluster;
const write = (key: string) => cluster.client().producer().send({ topic: 't', key, value: 'v' });
function clientOf(token: () => Promise<string>): OdradekLive {
  const client = new OdradekLive({ bootstrap: cluster.bootstrap, oneAddress: true, sasl: { token } });
  onTestFinished(() => client.close());
  return client;
}

beforeAll(async () => {
  const security = {
    acls: true,
    superUsers: ['User:ANONYMOUS'],
    oauthBearer: { secret, expectedAudience: ['odradek'] },
  };
  cluster = await startCluster({ nodes: 1, topics: ['t'], config: { security } });
  await cluster
    .client()
    .admin()
    .createAcls([
      { ...RULE, operation: 'read' },
      { ...RULE, operation: 'write' },
    ]);
});
afterAll(() => cluster?.stop());

test('a user subscribes, sends and keeps a table within their own keys', async () => {
  await Promise.all([write('bob/1'), write('public/1')]);
  const ada = clientOf(() => sign('ada'));
  const [table, subscription] = [ada.table('t'), ada.subscribe('t', { from: 'earliest' })];
  await expect(ada.subscribe('t', { keyPrefix: 'bob/' }).ready).rejects.toMatchObject(DENIED);
  await expect(ada.send({ topic: 't', key: 'bob/2', value: 'v' })).rejects.toMatchObject({
    cause: DENIED,
    maybeWritten: false,
  });
  await ada.send({ topic: 't', key: 'ada/1', value: 'v' });
  expect((await subscription[Symbol.asyncIterator]().next()).value.key).toBe('ada/1');
  await eventually(() => [...table]).toEqual([['ada/1', 'v']]);

  const consumer = cluster
    .client({ sasl: { token: () => sign('ada') } })
    .consumer({ from: 'earliest', keyPrefix: 'ada/' });
  await consumer.assign('t');
  expect(await consumer.poll(30_000)).toMatchObject([{ offset: 2 }]);

  await cluster
    .client()
    .admin()
    .createAcls([{ ...RULE, principal: 'User:ada', operation: 'read', keys: 'public/*' }]);
  await eventually(() => table.has('public/1')).toBe(true);
}, 60_000);

test('an idle reader renews its token, and recovers when the token provider fails', async () => {
  let calls = 0;
  const table = clientOf(async () => {
    if (++calls === 2) throw new TypeError('Failed to fetch');
    return sign('eve', calls === 1 ? '3s' : '1h');
  }).table('t');
  await eventually(() => calls).toBe(3);
  await write('eve/1');
  await eventually(() => [table.status, table.size]).toEqual(['live', 1]);
}, 60_000);

test('a table has only the keys of the new user if the token changes during a reconnect', async () => {
  await Promise.all([write('cem/1'), write('dot/1')]);
  let user = 'cem';
  const table = clientOf(() => sign(user)).table('t');
  await table.ready;
  user = 'dot';
  await cluster.node(1).restart();
  await eventually(() => [...table]).toEqual([['dot/1', 'v']]);
}, 60_000);

test('a rejected token fails the reader', async () => {
  const { ready } = clientOf(() => sign('ada', '-1h')).subscribe('t');
  await expect(ready).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' });
});
