/** Tests token authentication (OAUTHBEARER) on each port of a node. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { bearerMessage } from '../../../src/core/security/token-client.ts';
import { issuerKeys } from '../../../src/core/transport/http/issuer-keys.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { AUDIENCE, Issuer } from './support/issuer.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

let issuer: Issuer;
let cluster: TestCluster;

beforeAll(async () => {
  issuer = await Issuer.start();
  const oauthBearer = {
    jwksEndpointUrl: issuer.url,
    expectedIssuer: 'the issuer',
    scopeClaimName: 'scp',
    expectedAudience: [AUDIENCE],
    requiredScope: 'records',
  };
  const security = { acls: true, loginRequired: true, superUsers: ['User:admin'], oauthBearer };
  cluster = await startCluster({ nodes: 1, config: { security } });
});

afterAll(async () => {
  await cluster?.stop();
  issuer?.close();
});

const scp = ['openid', 'records'];
const topicsOf = (token: () => Promise<string>) => cluster.client({ sasl: { token } }).admin().listTopics();

test("a token's subject determines the client's permissions", async () => {
  const clientOf = (user: string) =>
    cluster.client({ sasl: { token: () => issuer.tokenFor(user, { scp }) } });
  await clientOf('admin').admin().createTopic({ name: 'orders' });
  expect(await clientOf('admin').admin().listTopics()).toMatchObject([{ name: 'orders' }]);
  expect(await clientOf('alice').admin().listTopics()).toEqual([]);
});

test.concurrent.each([
  ['for somebody else', { scp, aud: 'another service' }, /"aud"/],
  ['of another issuer', { scp, iss: 'another' }, /"iss"/],
  ['that has ended', { scp, exp: Math.floor(Date.now() / 1000) - 5 }, /expired/],
  ['without an end', { scp, exp: undefined }, /"exp"/],
  ['without the scope', { scp: 'openid' }, /lacks the scope records/],
  ['for nobody', { scp, sub: '' }, /must be a non-empty string/],
])('a token %s is rejected', async (_, claims, message) => {
  await expect(topicsOf(() => issuer.tokenFor('admin', claims))).rejects.toMatchObject({
    code: 'SASL_AUTHENTICATION_FAILED',
    message: expect.stringMatching(message),
  });
});

test('an unsigned token, or one signed by another issuer, is rejected', async () => {
  const other = await Issuer.start();
  await expect(topicsOf(() => other.tokenFor('admin', { scp }))).rejects.toThrow(/signature/);
  other.close();
  const [, claims] = (await issuer.tokenFor('admin', { scp })).split('.');
  const unsigned = `${btoa('{"alg":"none"}').replaceAll('=', '')}.${claims}.`;
  await expect(topicsOf(async () => unsigned)).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' });
});

test('Kafka clients get the session lifetime of their token', async () => {
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  expect((await peer.call(SaslHandshake, 1, { mechanism: 'OAUTHBEARER' })).errorCode).toBe(0);
  const authBytes = bearerMessage(`Bearer ${await issuer.tokenFor('admin', { scp })}`);
  const { errorCode, sessionLifetimeMs } = await peer.call(SaslAuthenticate, 2, { authBytes });
  expect(errorCode).toBe(0);
  expect(sessionLifetimeMs).toBeGreaterThan(3_590_000);
  expect(sessionLifetimeMs).toBeLessThanOrEqual(3_600_000);
  peer.close();
});

test('a token also authenticates HTTP requests', async () => {
  const url = `${cluster.node(1).url.replace('ws:', 'http:')}/metrics`;
  const statusOf = async (token: string) =>
    (await fetch(url, { headers: { authorization: `Bearer ${token}` } })).status;
  expect(await statusOf(await issuer.tokenFor('admin', { scp }))).toBe(200);
  expect(await statusOf(await issuer.tokenFor('alice', { scp }))).toBe(403);
  expect(await statusOf('nonsense')).toBe(401);
});

test('a new issuer key is fetched on demand, and lookups of unknown keys are rate-limited', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  try {
    const own = await Issuer.start();
    const keys = issuerKeys(own.url, { monotonicMs: () => Date.now() });
    const find = (kid: string) => keys({ alg: 'ES256', kid }, { payload: '', signature: '' });
    await find('first');
    await own.changeKey('second');
    for (let count = 0; count < 5; count++) await expect(find('unknown')).rejects.toThrow();
    expect(own.timesAsked).toBe(1);
    vi.setSystemTime(Date.now() + 10_000);
    await find('second');
    expect(own.timesAsked).toBe(2);
    own.close();
  } finally {
    vi.useRealTimers();
  }
});
