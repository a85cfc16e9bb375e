import { createHmac } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';
import { http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

const { logger, lines } = recordingLogger();
let cluster: TestCluster;
let url: string;
let token: string;
let root: Record<string, string>;

beforeAll(async () => {
  const security = {
    acls: true,
    clusterSecret: 'known to the nodes alone',
    superUsers: ['User:root'],
    oauthBearer,
  };
  cluster = await startCluster({ logger, config: { security, allowedOrigins: ['*'] } });
  const admin = cluster.client({ sasl: { token: () => tokenOf('root') } }).admin();
  await admin.createTopic({ name: 'hooks', partitions: 1 });
  await admin.createAcls([
    { permission: 'allow', principal: 'User:sender', resource: 'topic', name: 'hooks', operation: 'write' },
  ]);
  await admin.setPassword('sender', 'a long password');
  url = `${originOf(cluster)}/v1/topics/hooks`;
  token = await tokenOf('sender');
  root = { authorization: `Bearer ${await tokenOf('root')}` };
});
afterAll(() => cluster?.stop());

/** Sends a webhook, and returns the record as a consumer gets it. */
async function deliver(
  body: string | Uint8Array,
  sent: Record<string, string>,
  query = `access_token=${token}`,
) {
  const reply = await http(`${url}/webhook?${query}`, body, sent);
  expect(reply.status, reply.text).toBe(200);
  const read = `${url}/records?format=base64&partition=0&offset=${reply.body.records[0].offset}`;
  const [record] = (await http(read, undefined, root)).body.records;
  const headers: Record<string, string> = {};
  for (const { key, valueBase64 } of record.headers) headers[key] = atob(valueBase64);
  return { key: atob(record.keyBase64 ?? ''), value: Buffer.from(record.valueBase64, 'base64'), headers };
}

const hmac = (secret: string, ...parts: (string | Uint8Array)[]) =>
  parts.reduce((mac, part) => mac.update(part), createHmac('sha256', secret)).digest('hex');

test("a consumer can verify Stripe's signature of the timestamp and the body", async () => {
  const body = '{\n  "id": "evt_1",\n  "name": "Zo\\u00eb \\/ Zoë",\n  "amount": 1.50\n}';
  const { value, headers } = await deliver(body, {
    'content-type': 'application/json; charset=utf-8',
    'Stripe-Signature': `t=1767225600,v1=${hmac('whsec_x', `1767225600.${body}`)},v0=00`,
  });
  const { t, v1 } = Object.fromEntries(
    `${headers['stripe-signature']}`.split(',').map((each) => each.split('=')),
  );
  expect(hmac('whsec_x', `${t}.`, value)).toBe(v1);
});

test("a consumer can verify GitHub's signature, with the example of its documentation", async () => {
  const { key, value, headers } = await deliver(
    'Hello, World!',
    {
      'content-type': 'application/x-www-form-urlencoded',
      'X-Hub-Signature-256': 'sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17',
      'X-GitHub-Event': 'push',
      'X-GitHub-Delivery': 'd-1',
    },
    'credentials=sender:a+long+password&keyHeader=X-GitHub-Delivery',
  );
  expect([key, headers['x-github-event']]).toEqual(['d-1', 'push']);
  expect(`sha256=${hmac("It's a Secret to Everybody", value)}`).toBe(headers['x-hub-signature-256']);
});

test.each<[string | Uint8Array, Record<string, string>]>([
  ['payload=%7B+%7D&a=%ff', { 'content-type': 'application/x-www-form-urlencoded' }],
  ['--x\r\n\r\n--x--\r\n', { 'content-type': 'multipart/form-data; boundary=x' }],
  ['', { 'content-type': 'text/plain' }],
  ['{ "specversion": "1.0" }', { 'content-type': 'application/cloudevents+json' }],
  [Uint8Array.of(0xff, 0), { 'content-type': 'image/png', 'ce-specversion': '1.0', 'ce-subject': 'caf\xe9' }],
  [gzipSync('{}'), { 'content-type': 'application/json', 'content-encoding': 'gzip' }],
])('stores body %# and the headers that describe it exactly', async (body, headers) => {
  expect(await deliver(body, headers)).toEqual({ key: '', value: Buffer.from(body), headers });
});

test('stores the chosen headers, and never credentials', async () => {
  const sent = {
    'x-sig': 's',
    'x-other': 'o',
    'stripe-signature': 't',
    cookie: 'c',
    authorization: `Bearer ${token}`,
  };
  expect((await deliver('1', sent, 'header=X-Sig&header=x-absent')).headers).toEqual({
    'content-type': 'application/json',
    'x-sig': 's',
  });
  const copied = { 'x-original-uri': `/webhook?access_token=${token}` };
  for (const query of [
    'header=Authorization',
    'header=cookie',
    'keyHeader=x-gitlab-token',
    'header=x-original-uri',
  ])
    expect((await http(`${url}/webhook?access_token=${token}&${query}`, '1', copied)).status, query).toBe(
      400,
    );
});

test('a sender must authenticate, a page of any origin cannot send a form, and the log has no secret', async () => {
  const status = async (path: string, headers = {}) => (await http(url + path, '1', headers)).status;
  expect(await status('/webhook')).toBe(401);
  expect(await status('/webhook', { cookie: `odradek_token=${token}` })).toBe(401);
  expect(await status('/webhook?credentials=sender:mistaken')).toBe(401);
  expect(await status('/values?credentials=sender:a+long+password')).toBe(400);
  expect(await status('/webhook', { ...root, origin: 'https://other.example.org' })).toBe(403);
  expect(JSON.stringify(lines)).not.toMatch(new RegExp(`mistaken|long.password|${token.slice(-20)}`));
});

test('stores the parameters that a provider appends, except for credentials', async () => {
  const added = `bodySHA256=5c%2B+a&api_key=s&flag&copy=${token}&bodySHA256=2`;
  const { key, headers } = await deliver('1', {}, `access_token=${token}&key=k&&${added}`);
  expect([key, headers[':query']]).toEqual(['k', 'bodySHA256=5c%2B+a&flag&bodySHA256=2']);
  for (const misspelled of ['keyheader=x', 'key_header=x', 'headers=x', 'amp;key=x'])
    expect((await http(`${url}/webhook?${misspelled}`, '1', root)).status, misspelled).toBe(400);
});

test('a retry with the same Idempotency-Key may have a new signature, but no other body', async () => {
  const send = (body: string, attempt: number) =>
    http(`${url}/webhook?attempt=${attempt}`, body, {
      ...root,
      'idempotency-key': 'evt_2',
      'stripe-signature': `t=${attempt}`,
    });
  const [first, retry, other] = [await send('1', 1), await send('1', 2), await send('2', 3)];
  expect([retry.status, retry.body, other.status]).toEqual([200, first.body, 422]);
  expect(await valuesAt(`${url}/records?partition=0&offset=${first.body.records[0].offset}`, root)).toEqual([
    1,
  ]);
});
