/** One node that denies more than the others locks no client out of them, and still protects the data. */

import { SignJWT } from 'jose';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { nodeConfig } from '../../../../src/core/server/config/config-check.ts';
import { startCluster } from '../../../../src/testing/index.ts';

type Security = NonNullable<NodeConfigInput['security']>;

const secret = 'a secret of at least thirty-two characters';
const DENIAL = { code: expect.stringMatching(/_AUTHORIZATION_FAILED$/) };

/** Starts three nodes. `restrict` gives node 3 other settings and stops it, so that clients reach only the others. */
async function startWith(common: Security) {
  const security = { clusterSecret: secret, ...common };
  const cluster = await startCluster({ nodes: 3, topics: ['t'], config: { security } });
  onTestFinished(() => cluster.stop());
  const node = cluster.node(3);
  async function restartWith(own: Security, edition?: number) {
    await node.stop();
    const parsed = nodeConfig({
      nodeId: 3,
      dataDir: 'd',
      voters: ['3@n:1'],
      security: { ...security, ...own },
    });
    node.config = { ...node.config, edition, security: parsed.security };
    await node.start();
    await cluster.untilHealthy();
  }
  return {
    cluster,
    restartWith,
    async restrict(own: Security) {
      await restartWith(own);
      await node.stop();
    },
  };
}

describe.each<[string, Security, Security]>([
  ['acls', {}, { acls: true, superUsers: ['User:admin'] }],
  ['loginRequired', {}, { loginRequired: true }],
  [
    'allowEveryoneIfNoAclFound',
    { acls: true, superUsers: ['User:admin'], allowEveryoneIfNoAclFound: true },
    { allowEveryoneIfNoAclFound: false },
  ],
])('while only one node denies by %s', (_, common, strict) => {
  test('the others serve anonymous clients, but let only authorized ones destroy data', async () => {
    const { cluster, restrict } = await startWith(common);
    await cluster.client().admin().setPassword('admin', 'a-password');
    await restrict(strict);
    const anonymous = cluster.client();
    const admin = anonymous.admin();
    for (const value of ['a', 'b']) await anonymous.producer().send({ topic: 't', partition: 0, value });
    const consumer = anonymous.consumer({ group: 'g', autoOffsetReset: 'earliest' });
    await consumer.subscribe(['t']);
    for await (const { offset } of consumer) if (offset === 1) break;
    await consumer.close();
    expect(await admin.fetchOffsets('g')).toContainEqual(
      expect.objectContaining({ partition: 0, offset: expect.toBeOneOf([1, 2]) }),
    );
    await admin.createTopic({ name: 'new', replicationFactor: 2 });
    const queue = anonymous.queue('jobs');
    await queue.add(1, { jobId: 'one' });
    const registry = `${cluster.node(1).url.replace('ws:', 'http:')}/registry/subjects/s`;
    const schema = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"schema":"\\"int\\""}',
    };
    expect((await fetch(`${registry}/versions`, schema)).status).toBe(200);

    const explained = { ...DENIAL, message: expect.stringContaining('another node') };
    await expect(admin.deleteTopics(['t'])).rejects.toMatchObject(explained);
    await expect(admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }])).rejects.toMatchObject(
      DENIAL,
    );
    await expect(admin.deleteGroups(['g'])).rejects.toMatchObject(DENIAL);
    await expect(admin.alterConfigs({ topic: 't' }, { 'retention.ms': 1 })).rejects.toMatchObject(DENIAL);
    await expect(admin.setPassword('admin', 'another-password')).rejects.toMatchObject(DENIAL);
    await expect(queue.cancel('one')).rejects.toMatchObject(DENIAL);
    await expect(queue.drain()).rejects.toMatchObject(DENIAL);
    expect((await fetch(registry, { method: 'DELETE' })).status).toBe(401);

    await cluster
      .client({ sasl: { username: 'admin', password: 'a-password' } })
      .admin()
      .deleteTopics(['t']);
  });
});

test('deletions are open again once the file is corrected', async () => {
  const { cluster, restrict, restartWith } = await startWith({});
  await restrict({ acls: true, superUsers: ['User:admin'] });
  const admin = cluster.client().admin();
  await expect(admin.deleteTopics(['t'])).rejects.toMatchObject(DENIAL);
  await restartWith({});
  await admin.deleteTopics(['t']);
});

test('the users of tokens keep their grants while only one node has the edition', async () => {
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  const { cluster, restartWith } = await startWith({
    acls: true,
    superUsers: ['User:ANONYMOUS'],
    oauthBearer,
  });
  await cluster
    .client()
    .admin()
    .createAcls([
      { permission: 'allow', principal: 'User:ann', operation: 'all', resource: 'topic', name: 't' },
    ]);
  await restartWith({}, 2027);
  await cluster.node(3).stop();
  const jwt = new SignJWT({ aud: 'odradek', sub: 'ann' }).setProtectedHeader({ alg: 'HS256' });
  const token = () => jwt.setIssuedAt().setExpirationTime('1h').sign(Buffer.from(secret));
  await cluster.client({ sasl: { token } }).producer().send({ topic: 't', value: 'a' });
});

test.each([
  { requiredScope: 'records' },
  { expectedIssuer: 'https://issuer.example' },
  { endUsersOnly: true },
])('a token that only one node rejects or limits by %o can write, but not delete', async (check) => {
  const staff = { secret, expectedAudience: ['odradek'] };
  const superUsers = ['User:ANONYMOUS'];
  const { cluster, restrict } = await startWith({ acls: true, superUsers, issuers: { staff } });
  await cluster
    .client()
    .admin()
    .createAcls([
      { permission: 'allow', principal: 'User@staff:ann', operation: 'all', resource: 'topic', name: 't' },
    ]);
  await restrict({ issuers: { staff: { ...staff, ...check } } });
  const withClaims = (claims: object) => {
    const jwt = new SignJWT({ aud: 'odradek', sub: 'ann', ...claims }).setProtectedHeader({ alg: 'HS256' });
    return cluster.client({
      sasl: { token: () => jwt.setIssuedAt().setExpirationTime('1h').sign(Buffer.from(secret)) },
    });
  };
  const ann = withClaims({});
  await ann.producer().send({ topic: 't', value: 'a' });
  await expect(ann.admin().deleteTopics(['t'])).rejects.toMatchObject(DENIAL);
  if (!('endUsersOnly' in check))
    await withClaims({ scope: 'records', iss: 'https://issuer.example' }).admin().deleteTopics(['t']);
});
