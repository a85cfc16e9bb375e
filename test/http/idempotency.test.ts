import { expect, test } from 'vitest';
import { IDEMPOTENCY_TOPIC } from '../../src/core/server/apis/auth/http-access.ts';
import { startCluster } from '../../src/testing/index.ts';
import { http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

const security = {
  acls: true,
  clusterSecret: 'known to the nodes alone',
  superUsers: ['User:root'],
  oauthBearer,
};

async function start(config: object) {
  const cluster = await startCluster({ config: { security, limits: { idempotencyKeysMax: 8 }, ...config } });
  const admin = cluster.client({ sasl: { token: () => tokenOf('root') } }).admin();
  await admin.createTopic({ name: 't', partitions: 1 });
  await admin.createAcls([
    {
      permission: 'allow',
      principal: 'User:*',
      resource: 'topic',
      name: 't',
      operation: 'write',
      keys: '{sub}',
    },
  ]);
  const as = async (user: string) => ({ authorization: `Bearer ${await tokenOf(user)}` });
  const topics = () => `${originOf(cluster)}/v1/topics`;
  return {
    cluster,
    admin,
    send: async (user: string, key: string, value = 1) =>
      http(`${topics()}/t/records`, { key: user, value }, { ...(await as(user)), 'idempotency-key': key }),
    stored: async (topic = 't') => valuesAt(`${topics()}/${topic}/records`, await as('root')),
  };
}

test('no number of keys crowds out another, and concurrent repetitions write once', async () => {
  const { cluster, send, stored } = await start({});
  await using _ = cluster;
  const requests = ['ann', 'bob', 'root'].flatMap((user) =>
    Array.from({ length: 12 }, (_, key) => [user, `${key}`] as const),
  );
  const replies = await Promise.all([...requests, ...requests].map(([user, key]) => send(user, key)));
  expect(replies.map(({ status }) => status)).toEqual(replies.map(() => 200));
  expect(replies.slice(36).map(({ text }) => text)).toEqual(replies.slice(0, 36).map(({ text }) => text));
  expect((await send('ann', '1', 2)).status).toBe(422);
  expect(await stored()).toHaveLength(36);
});

test('below feature level 14 keys are limited in shares, and they outlast the upgrade', async () => {
  const { cluster, send, stored } = await start({ catalogueVersion: 13 });
  await using _ = cluster;
  const statuses = async (user: string, keys: string) => {
    const all: number[] = [];
    for (const key of keys) all.push((await send(user, key)).status);
    return all;
  };
  expect(await statuses('ann', '12345')).toEqual([200, 200, 200, 200, 429]);
  expect(await statuses('bob', '1')).toEqual([429]);
  expect(await statuses('root', '1231')).toEqual([200, 200, 429, 200]);
  const node = cluster.node(1);
  node.config = { ...node.config, catalogueVersion: 14 };
  await node.restart();
  await expect.poll(() => statuses('bob', '1')).toEqual([200]);
  for (const user of ['ann', 'bob', 'root'])
    expect((await send(user, '1')).headers.get('idempotent-replayed')).toBe('true');
  expect(await stored()).toHaveLength(7);
});

test('a delayed record cannot forge a claim, and a key expires', async () => {
  const { cluster, admin, send, stored } = await start({});
  await using _ = cluster;
  await send('ann', 'k');
  const root = { authorization: `Bearer ${await tokenOf('root')}` };
  const topics = `${originOf(cluster)}/v1/topics`;
  const [, { keyBase64, value }] = (await http(`${topics}/${IDEMPOTENCY_TOPIC}/records`, undefined, root))
    .body.records;
  await admin.createTopic({ name: 'later', partitions: 1, configs: { 'delay.targets': IDEMPOTENCY_TOPIC } });
  const headers = [
    { key: 'odradek.delay.ms', value: '0' },
    { key: 'odradek.delay.key', valueBase64: keyBase64 },
  ];
  await http(
    `${topics}/later/records`,
    { key: 'id', headers, value: { ...value, fingerprint: 'forged' } },
    root,
  );
  await expect.poll(() => stored(IDEMPOTENCY_TOPIC)).toHaveLength(3);
  expect((await send('ann', 'k')).headers.get('idempotent-replayed')).toBe('true');
  await admin.alterConfigs(IDEMPOTENCY_TOPIC, { 'retention.ms': 500 });
  await expect.poll(async () => (await send('ann', 'short', 2)).status).toBe(200);
  await expect.poll(async () => (await send('ann', 'short', 3)).status).toBe(200);
  expect(await stored()).toEqual([1, 2, 3]);
});
