/** ACLs with key patterns, and tokens that are verified with configured keys. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { jwtVerify, SignJWT, UnsecuredJWT } from 'jose';
import kafkajs from 'kafkajs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { configuredKeys } from '../../../src/core/transport/http/token-keys.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';

const secret = 'a secret of at least thirty-two characters';
const sign = (claims: object, alg = 'HS256', key: KeyObject | Uint8Array = Buffer.from(secret)) =>
  new SignJWT({ aud: 'odradek', ...claims }).setProtectedHeader({ alg }).setExpirationTime('1h').sign(key);
const RULE = {
  permission: 'allow',
  principal: 'User:*',
  resource: 'topic',
  name: 'notes',
  operation: 'write',
} as const;
const DENIED = { cause: { code: expect.stringMatching(/_AUTHORIZATION_FAILED$/) } };

const { logger, lines } = recordingLogger();
let cluster: TestCluster;
const clientOf = (claims: object) => cluster.client({ sasl: { token: () => sign(claims) } });
const send = (claims: object, key: string | null, topic = 'notes') =>
  clientOf(claims)
    .producer({ compression: 'gzip' })
    .send({ topic, key, value: 'x'.repeat(500) });
const kafkaOf = (sub: string) =>
  new kafkajs.Kafka({
    brokers: [cluster.kafkaBootstrap],
    logLevel: kafkajs.logLevel.NOTHING,
    sasl: { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: await sign({ sub }) }) },
  });

beforeAll(async () => {
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  const security = { acls: true, superUsers: ['User:ANONYMOUS', 'User:root'], oauthBearer };
  const limits = { endUserKeysPerPatternMax: 3 };
  cluster = await startCluster({ nodes: 1, topics: ['notes'], logger, config: { security, limits } });
  await cluster
    .client()
    .admin()
    .createAcls([
      ...['{sub}', '{sub}/*', 'org:{org}', 'team/{app.teams}/*'].map((keys) => ({ ...RULE, keys })),
      { ...RULE, operation: 'read', keys: '{sub}' },
      { ...RULE, permission: 'deny', principal: 'User:banned' },
      { ...RULE, resource: 'group', name: '*', operation: 'read' },
    ]);
});
afterAll(() => cluster?.stop());

test.each(['user-1', 'user-1/inbox', 'org:7'])('user-1 may write the key %s', async (key) => {
  expect((await send({ sub: 'user-1', org: 7 }, key)).offset).toBeGreaterThanOrEqual(0);
});

test.each([
  [{ sub: 'user-1' }, 'user-12'],
  [{ sub: 'user-1' }, null],
  [{ sub: 'user-1' }, 'org:'],
  [{ sub: 'user-1', org: 2 ** 53 }, `org:${2 ** 53}`],
  [{ sub: '*' }, 'user-1'],
  [{ sub: 'user-1/inbox', org: 7 }, 'user-1/inbox'],
  [{ sub: 'banned' }, 'banned'],
])('%j may not write the key %s', async (claims, key) => {
  await expect(send(claims, key)).rejects.toMatchObject(DENIED);
});

test('a nested list grants a prefix per element, up to the limit', async () => {
  const member = (...teams: string[]) => ({ sub: 'ada', org: 1, app: { teams } });
  for (const key of ['team/a/1', 'team/b/1']) await send(member('a', 'b'), key);
  await expect(send(member('a', 'b'), 'team/c/1')).rejects.toMatchObject(DENIED);
  await expect(send(member('a', 'b', 'c', 'd'), 'team/a/1')).rejects.toThrow(
    'limits.endUserKeysPerPatternMax (3)',
  );
  await send(member('a', 'b', 'c', 'd'), 'ada');
});

test('a missing claim is named in the error and in the log', async () => {
  const reason = 'key pattern org:{org}: the caller has no claim org';
  await expect(send({ sub: 'ada' }, 'org:7')).rejects.toThrow(reason);
  expect(lines.map(({ fields }) => fields)).toContainEqual(
    expect.objectContaining({ topic: 'notes', reason }),
  );
});

test('patterns for all users that overlap work, with a warning', async () => {
  const admin = cluster.client().admin();
  const rule = { ...RULE, name: 'rooms' };
  await admin.createTopic({ name: 'rooms' });
  await admin.createAcls([{ ...rule, keys: '{sub}/*' }]);
  const warnings = async (acl: object) => {
    lines.length = 0;
    await admin.createAcls([{ ...rule, keys: '{groups}/*', ...acl }]);
    return lines.filter(({ level, message }) => level === 'warn' && message === 'Two key patterns overlap')
      .length;
  };
  for (const acl of [{}, { operation: 'read' }, { name: 'ro', pattern: 'prefixed' }])
    expect(await warnings(acl)).toBe(1);
  for (const acl of [{ name: 'halls' }, { principal: 'User:support' }, { keys: 'team/{groups}/*' }])
    expect(await warnings(acl)).toBe(0);
  for (const key of ['ada/1', 'red/1']) await send({ sub: 'ada', groups: ['red'] }, key, 'rooms');
});

test('a pattern that cannot work is rejected, and the other entries of its request are created', async () => {
  const admin = cluster.client().admin();
  const entries = ['{user_metadata.team}', '{sub}'].map((keys) => ({ ...RULE, name: 'mixed', keys }));
  await expect(admin.createAcls(entries)).rejects.toThrow('use app_metadata');
  expect(await admin.listAcls({ resource: 'topic', name: 'mixed' })).toMatchObject([{ keys: '{sub}' }]);
});

test('a Kafka client writes its own keys, and cannot fetch', async () => {
  const producer = kafkaOf('ada').producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  onTestFinished(() => producer.disconnect());
  await producer.connect();
  const write = (...keys: string[]) =>
    producer.send({ topic: 'notes', messages: keys.map((key) => ({ key, value: '', partition: 0 })) });
  const [first] = await write('ada');
  await expect(write('ada', 'bob')).rejects.toMatchObject({ type: 'TOPIC_AUTHORIZATION_FAILED' });
  expect(await write('ada')).toMatchObject([{ baseOffset: String(Number(first?.baseOffset) + 1) }]);

  const consumer = kafkaOf('ada').consumer({ groupId: 'g' });
  onTestFinished(() => consumer.disconnect());
  await consumer.subscribe({ topic: 'notes', fromBeginning: true });
  const outcome = new Promise((resolve) => {
    consumer.on('consumer.crash', ({ payload }) => resolve(payload.error.message));
    void consumer.run({ eachMessage: async () => resolve('a record') });
  });
  expect(await outcome).toMatch(/Topic authorization failed/);
});

test('a delay topic does not accept a key-scoped writer', async () => {
  const admin = cluster.client().admin();
  await admin.createTopic({ name: 'later', partitions: 1, configs: { 'delay.targets': 'notes' } });
  await admin.createAcls([{ ...RULE, name: 'later', keys: '{sub}' }]);
  await expect(send({ sub: 'ada' }, 'ada', 'later')).rejects.toMatchObject(DENIED);
});

test('entries are listed and removed by their pattern, and are hidden from Kafka clients', async () => {
  const admin = cluster.client().admin();
  const entry = { ...RULE, name: 'other' };
  await admin.createAcls([entry, { ...entry, keys: '{sub}' }]);
  const kafka = kafkaOf('root').admin();
  onTestFinished(() => kafka.disconnect());
  await kafka.connect();
  const any = { resourceType: 1, resourcePatternType: 1, operation: 1, permissionType: 1 };
  expect((await kafka.describeAcls({ ...any, resourceName: 'other' })).resources[0]?.acls).toHaveLength(1);
  expect(await admin.deleteAcls({ ...entry, keys: '' })).toHaveLength(1);
  expect(await admin.listAcls(entry)).toMatchObject([{ keys: '{sub}' }]);
  await expect(admin.createAcls([{ ...entry, keys: '' }])).rejects.toThrow('set keys to a pattern');
  await expect(admin.createAcls([{ ...entry, keys: '{sub}*' }])).rejects.toThrow('separator');
  await expect(admin.createAcls([{ ...entry, keys: 'a', permission: 'deny' }])).rejects.toThrow(
    'only an entry',
  );
});

test('each configured public key verifies its tokens, and is never taken for a secret', async () => {
  const [ed, foreign] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')];
  const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pems = [ed, ec].map(({ publicKey }) => String(publicKey.export({ type: 'spki', format: 'pem' })));
  const keys = configuredKeys(pems.join('').replaceAll('\n', '\r\n'), undefined) ?? expect.unreachable();
  const isValid = async (token: string | Promise<string>) =>
    jwtVerify(await token, keys).then(Boolean, () => false);
  expect(await isValid(sign({}, 'EdDSA', ed.privateKey))).toBe(true);
  expect(await isValid(sign({}, 'ES256', ec.privateKey))).toBe(true);
  expect(await isValid(sign({}, 'EdDSA', foreign.privateKey))).toBe(false);
  for (const pem of pems) expect(await isValid(sign({}, 'HS256', Buffer.from(pem)))).toBe(false);
  expect(await isValid(new UnsecuredJWT({}).encode())).toBe(false);
});

test.each([
  [{ publicKey: 'public.pem' }, 'PEM text'],
  [{ secret: 'short' }, 'the given value'],
  [{ secret, jwksEndpointUrl: 'http://127.0.0.1/' }, 'only one'],
  [{ secret, expectedAudience: [] }, 'other services'],
])('the config %j is rejected', (given, reason) => {
  const oauthBearer = { expectedAudience: ['odradek'], ...given };
  const node = { nodeId: 1, dataDir: 'data', voters: ['1@127.0.0.1:7001'] };
  expect(() => nodeConfig({ ...node, security: { oauthBearer } })).toThrow(reason);
});
