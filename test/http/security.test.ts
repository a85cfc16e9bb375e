import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get, request as post } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { END_USER_IDS_START } from '../../src/core/protocol/records/producer-id-ranges.ts';
import { readBatchHeader } from '../../src/core/protocol/records/record-batch.ts';
import { TokenUncheckedError } from '../../src/core/security/tokens.ts';
import { Authenticator } from '../../src/core/server/apis/auth/authenticator.ts';
import { Leaders } from '../../src/http/leaders.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';
import { follow, http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

const APP = 'https://app.example.org';
const RULE = { permission: 'allow', principal: 'User:*', resource: 'topic', name: 'notes' } as const;
const clusterSecret = 'known to the nodes alone';
const as = async (user: string, headers = {}) => ({
  authorization: `Bearer ${await tokenOf(user)}`,
  ...headers,
});
const { logger, lines } = recordingLogger();

let cluster: TestCluster;
let admin: ReturnType<ReturnType<TestCluster['client']>['admin']>;
let url: string;

beforeAll(async () => {
  const security = { acls: true, loginRequired: true, clusterSecret, superUsers: ['User:root'], oauthBearer };
  const limits = { connectionsPerPrincipalMax: 4 };
  cluster = await startCluster({ logger, config: { security, limits, allowedOrigins: [APP] } });
  admin = cluster.client({ sasl: { token: () => tokenOf('root') } }).admin();
  await admin.createTopic({ name: 'notes', partitions: 1 });
  await admin.createAcls(
    (['read', 'write'] as const).map((operation) => ({ ...RULE, operation, keys: '{sub}' })),
  );
  url = `${originOf(cluster)}/v1/topics/notes`;
});
afterAll(() => cluster?.stop());

test('a caller must authenticate, with a token or a password', async () => {
  const { status, headers } = await http(`${url}/records`);
  expect([status, headers.get('www-authenticate')]).toEqual([401, expect.stringContaining('Basic')]);
  await admin.setPassword('pat', 'secret');
  expect(
    (await http(`${url}/values?key=pat`, {}, { authorization: `Basic ${btoa('pat:secret')}` })).status,
  ).toBe(200);
});

test('key patterns apply to every way of writing and reading', async () => {
  const [one, origin] = [await as('user-1'), originOf(cluster)];
  for (const key of ['user-1', 'user-12']) await http(`${url}/records`, { key, value: key }, await as(key));
  const denied = await Promise.all([
    http(
      `${url}/records`,
      [
        { key: 'user-1', value: 0 },
        { key: 'user-12', value: 0 },
      ],
      one,
    ),
    http(`${url}/values`, {}, one),
    http(`${url}/values?key=user-1&schemaId=1`, {}, one),
    http(`${url}/records?keyPrefix=user-1`, undefined, one),
    http(`${url}/events?key=user-12`, undefined, one),
    http(`${url}-missing/records`, undefined, one),
    http(`${origin}/v1/queues/notes/jobs`, { key: 'user-1', value: 0, delayMs: 1 }, one),
    http(
      `${origin}/topics/notes`,
      { records: [{}] },
      { ...one, 'content-type': 'application/vnd.kafka.v2+json' },
    ),
  ]);
  expect(denied.map(({ status }) => status)).toEqual(denied.map(() => 403));
  expect((await http(`${origin}/v3/clusters/c/topics/notes/records`, {}, one)).body.error_code).toBe(40301);
  expect(await valuesAt(`${url}/records`, one)).toEqual(['user-1']);
});

test('a key-scoped writer chooses no partition, timestamp, reserved header or producer id', async () => {
  await admin.createTopic({ name: 'wide', partitions: 4 });
  await admin.createAcls([{ ...RULE, name: 'wide', operation: 'write', keys: '{sub}' }]);
  const [origin, kim] = [originOf(cluster), await as('kim')];
  const send = (record: object, headers = kim) =>
    http(`${origin}/v1/topics/wide/records`, { key: 'kim', value: 1, ...record }, headers);
  const append = vi.spyOn(Leaders.prototype, 'append');
  onTestFinished(() => append.mockRestore());
  const beforeMs = Date.now();
  const [{ partition, timestamp }] = (await send({ timestamp: beforeMs + 7_200_000 })).body.records;
  expect(Math.abs(timestamp - beforeMs)).toBeLessThan(3_600_000);
  expect(
    (await http(`${origin}/v1/topics/wide/records`, undefined, await as('root'))).body.records,
  ).toMatchObject([{ timestamp }]);
  const other = (partition + 1) % 4;
  expect((await send({ partition: other }, await as('root'))).status).toBe(200);
  expect(
    append.mock.calls.map(([{ bytes }]) => readBatchHeader(bytes).producerId >= END_USER_IDS_START),
  ).toEqual([true, false]);
  const v2 = { ...kim, 'content-type': 'application/vnd.kafka.binary.v2+json' };
  const rejected = [
    await send({ partition: other }),
    await send({ headers: { 'odradek.job.id': 'theirs' } }),
    await http(`${origin}/v1/topics/wide/values?key=kim&partition=${other}`, '1', kim),
    await http(`${origin}/v1/topics/wide/webhook?key=kim&partition=${other}`, '1', kim),
    await http(`${origin}/topics/wide/partitions/${other}`, { records: [{ key: btoa('kim') }] }, v2),
  ];
  expect(rejected.map(({ status }) => status)).toEqual(rejected.map(() => 400));
  const v3 = { partition_id: other, key: { type: 'STRING', data: 'kim' } };
  expect((await http(`${origin}/v3/clusters/c/topics/wide/records`, v3, kim)).body.error_code).toBe(400);
});

test('registering a schema requires the permission to write _schemas', async () => {
  await admin.createAcls([{ ...RULE, principal: 'User:sam', name: '_schemas', operation: 'read' }]);
  const record = { key: { type: 'STRING', data: 'sam' }, value: { type: 'AVRO', schema: '"int"', data: 1 } };
  const send = async (user: string) =>
    (await http(`${originOf(cluster)}/v3/clusters/c/topics/notes/records`, record, await as(user))).body
      .error_code;
  expect([await send('sam'), await send('root'), await send('sam')]).toEqual([40301, 200, 200]);
});

test('a token in a cookie or the query can only read, and is not logged', async () => {
  const token = await tokenOf('eve');
  const cookie = { cookie: `a=b; odradek_token=${token}`, origin: APP };
  const { status, headers } = await http(`${url}/records`, undefined, cookie);
  expect([status, headers.get('access-control-allow-credentials')]).toEqual([200, 'true']);
  expect((await http(`${url}/values?key=eve`, {}, cookie)).status).toBe(401);
  expect((await http(`${url}/values?key=eve&access_token=${token}`, {})).status).toBe(400);
  const next = await follow(`${url}/events?access_token=${token}`);
  await admin.createAcls([{ ...RULE, permission: 'deny', principal: 'User:eve', operation: 'read' }]);
  expect(await next()).toMatchObject({ event: 'failure', code: 'TOPIC_AUTHORIZATION_FAILED' });
  expect(JSON.stringify(lines)).not.toContain(token.slice(0, 30));
});

test('forms and foreign origins are rejected', async () => {
  for (const type of ['text/plain', 'application/x-www-form-urlencoded', 'multipart/form-data'])
    expect((await http(`${url}/values`, '1', await as('root', { 'content-type': type }))).status).toBe(415);
  const headers = await as('root', {
    origin: 'https://other.example.org',
    'content-type': 'application/json',
  });
  expect((await fetch(`${url}/values`, { method: 'POST', body: '1', headers })).status).toBe(403);
  expect((await fetch(`${url}/events`, { headers })).status).toBe(403);
});

test('quotas and connection limits apply to the principal', async () => {
  await admin.alterQuotas({ user: 'busy' }, { producer_byte_rate: 1000 });
  const busy = await as('busy');
  const send = () => http(`${url}/records`, { key: 'busy', value: 'x'.repeat(100_000) }, busy);
  expect((await send()).status).toBe(200);
  expect(await send()).toMatchObject({ status: 429, text: expect.stringContaining('producer_byte_rate') });
  for (let index = 0; index < 4; index++) await follow(`${url}/events`, busy);
  expect((await http(`${url}/events`, undefined, busy)).status).toBe(429);
  expect((await http(`${url}/records?waitMs=1`, undefined, busy)).status).toBe(429);
  const next = await follow(`${url}/events`, { ...busy, accept: 'text/event-stream' });
  expect(await next()).toMatchObject({ event: 'failure', retriable: true });
});

test('without ACLs, streams end with their session, and anonymous reads require a known host', async () => {
  const security = { oauthBearer, connectionsMaxReauthMs: 1000 };
  await using open = await startCluster({ topics: ['t'], config: { security } });
  const next = await follow(`${originOf(open)}/v1/topics/t/events`, await as('ann'));
  const idle = post(`${originOf(open)}/v3/clusters/c/topics/t/records`, {
    method: 'POST',
    headers: await as('ann', { 'content-type': 'application/json' }),
  });
  onTestFinished(() => void idle.on('error', () => {}).destroy());
  const report = once(idle, 'response').then(([reports]) => once(reports, 'data'));
  idle.write(' ');
  const [response] = await once(
    get(`${originOf(open)}/v1/topics/t/records`, { headers: { host: 'other.example.org' } }),
    'response',
  );
  expect(response.resume().statusCode).toBe(403);
  expect(await next()).toMatchObject({ event: 'failure', code: 'SASL_AUTHENTICATION_FAILED' });
  expect(await next()).toBeUndefined();
  expect(String(await report)).toContain('40101');
});

test('a token that cannot be checked now gives a retriable error', async () => {
  const spy = vi.spyOn(Authenticator.prototype, 'next').mockRejectedValue(new TokenUncheckedError('no keys'));
  onTestFinished(() => spy.mockRestore());
  const headers = await as('unchecked');
  expect((await http(`${url}/records`, undefined, headers)).status).toBe(503);
  const id = `${'A'.repeat(22)}~0.1.0`;
  const next = await follow(`${url}/events`, {
    ...headers,
    accept: 'text/event-stream',
    'last-event-id': id,
  });
  expect(await next()).toMatchObject({ event: 'failure', retriable: true, id, cursor: id });
});

test('the denied requests of an end user write only a few log lines', async () => {
  const noisy = await as('noisy');
  for (let count = 0; count < 25; count++) await http(`${url}/values?key=other`, '1', noisy);
  const logged = lines
    .map((line) => JSON.stringify(line))
    .filter((line) => /User:noisy.*An HTTP request|An HTTP request.*User:noisy/.test(line));
  expect(logged.length).toBeGreaterThan(0);
  expect(logged.length).toBeLessThan(25);
});

test('a client certificate authenticates its subject', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-http-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const { certFile, keyFile } = makeCertificate(dir);
  const tls = { certFile, keyFile, caFile: certFile, clientCertificates: 'requested' } as const;
  const security = { tls, clusterSecret, acls: true, superUsers: ['User:CN=odradek,O=Odradek'] };
  await using secure = await startCluster({ config: { security, autoCreateTopics: true } });
  const [cert, key] = [readFileSync(certFile), readFileSync(keyFile)];
  const send = async (identity: object) => {
    const options = {
      method: 'POST',
      ca: cert,
      headers: { 'content-type': 'application/json' },
      ...identity,
    };
    const sent = request(`${originOf(secure).replace('http:', 'https:')}/v1/topics/new/values`, options).end(
      '1',
    );
    return (await once(sent, 'response'))[0].resume().statusCode;
  };
  expect([await send({}), await send({ cert, key })]).toEqual([401, 200]);
});
