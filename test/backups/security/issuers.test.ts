/** Several token issuers, each with its own users and groups. */

import { SignJWT } from 'jose';
import { expect, onTestFinished, test } from 'vitest';
import { createBackup } from '../../../src/backups/runner/create.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import type { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import { encodeSnapshot } from '../../../src/core/cluster/metadata/snapshot.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ConsumerGroupHeartbeat } from '../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { CreateAcls } from '../../../src/core/protocol/messages/create-acls.ts';
import { parsePrincipal, quotaUserOf, storedPrincipal } from '../../../src/core/security/principal.ts';
import { unmatchedReason } from '../../../src/core/security/unmatched-acls.ts';
import { configSchema } from '../../../src/core/server/config/config.ts';
import { type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { RawClient } from '../../core/server/support/end-users.ts';
import { owner, security } from '../../core/server/support/owner.ts';
import { MemoryObjectStore } from '../../core/storage/object-store/memory-store.ts';
import { recordingLogger } from '../../core/transport/support/recording-logger.ts';
import { http, oauthBearer, originOf, tokenOf } from '../../http/support.ts';

const secretOf = (name: string) => name.padEnd(32, '.');
const issuer = (name: string) => ({
  secret: secretOf(name),
  expectedIssuer: name,
  expectedAudience: ['odradek'],
  groupsClaimName: 'realm.groups',
});
const issuers = {
  staff: { ...issuer('staff'), acceptedSecrets: [secretOf('former')] },
  customers: { ...issuer('customers'), endUsersOnly: true },
};
const nowSeconds = () => Math.floor(Date.now() / 1000);
const sign = (iss: string, sub: string, groups: unknown[] = [], claims: object = {}, key = iss) =>
  new SignJWT({ iss, sub, aud: 'odradek', realm: { groups }, iat: nowSeconds(), ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1h')
    .sign(Buffer.from(secretOf(key)));
const WRITE = { permission: 'allow', operation: 'write', resource: 'topic', name: 't' } as const;

async function start(
  { edition, ...config }: NonNullable<ClusterOptions['config']> & Pick<ClusterOptions, 'edition'> = {},
  nodes: 1 | 3 = 1,
) {
  const { logger, lines } = recordingLogger();
  const superUsers = ['User:admin', 'Group@staff:operators'];
  const cluster = await startCluster({
    nodes,
    logger,
    edition,
    config: { ...config, security: { ...security, superUsers, issuers, ...config.security } },
  });
  onTestFinished(() => cluster.stop());
  const admin = cluster.client(owner).admin();
  await admin.createTopic({ name: 't', partitions: 1 });
  const write = async (token: Promise<string>, key = 'any') =>
    (
      await http(
        `${originOf(cluster)}/v1/topics/t/records`,
        { key, value: 1 },
        { authorization: `Bearer ${await token}` },
      )
    ).status;
  return { cluster, admin, write, messages: () => lines.map(({ message }) => message) };
}

test('a name opens only the keys of its own issuer', async () => {
  const { admin, write } = await start();
  await admin.createAcls(
    ['User@customers:*', 'User:*'].map((principal) => ({ ...WRITE, principal, keys: '{sub}' })),
  );
  expect(await write(sign('customers', 'ann'), 'ann')).toBe(200);
  expect(await write(sign('customers', 'admin'), 'ann')).toBe(403);
  expect(await write(sign('staff', 'admin'), 'ann')).toBe(403);
  expect(await write(sign('staff', 'ann'), 'ann')).toBe(403);
});

test('an issuer of end users gets nothing but key patterns', async () => {
  const { admin, write, messages } = await start({ security: { allowEveryoneIfNoAclFound: true } });
  const token = sign('customers', 'ann', ['operators']);
  expect(await write(token)).toBe(403);
  await admin.createAcls(
    ['User:*', 'User@customers:*', 'User@customers:ann', 'Group@customers:operators'].map((principal) => ({
      ...WRITE,
      principal,
    })),
  );
  expect(await write(token)).toBe(403);
  expect(messages()).toContain('A new ACL does not match the callers that it names');
  await admin.createAcls([{ ...WRITE, principal: 'Group@customers:operators', keys: 'any' }]);
  expect(await write(token)).toBe(200);
});

test('end users read a whole topic only if all users of their issuer may', async () => {
  const { cluster, admin, write, messages } = await start();
  const token = sign('customers', 'ann', ['operators']);
  const headers = { authorization: `Bearer ${await token}` };
  const read = async () => (await fetch(`${originOf(cluster)}/v1/topics/t/records`, { headers })).status;
  const reader = (principal: string) => ({ ...WRITE, operation: 'read', principal }) as const;
  await admin.createAcls([reader('User@customers:*')]);
  expect([await read(), await write(token)]).toEqual([200, 403]);
  expect(messages()).not.toContain('A new ACL does not match the callers that it names');
  await admin.deleteAcls(reader('User@customers:*'));
  await admin.createAcls(['User:*', 'User@customers:ann', 'Group@customers:operators'].map(reader));
  expect(await read()).toBe(403);
});

test('groups are allowed and denied', async () => {
  const { admin, write } = await start();
  await admin.createAcls([
    { ...WRITE, principal: 'Group@staff:support' },
    { ...WRITE, principal: 'Group@staff:CN=a\\=b', permission: 'deny' },
  ]);
  expect(await write(sign('staff', 'sam', ['support']))).toBe(200);
  expect(await write(sign('staff', 'sam', ['support'], {}, 'former'))).toBe(200);
  expect(await write(sign('staff', 'sam', ['support', 'CN=a\\=b']))).toBe(403);
  expect(await write(sign('staff', 'support'))).toBe(403);
});

test('groups apply to forwarded requests, and change with a new token', async () => {
  const { cluster } = await start({}, 3);
  for (const id of [1, 2, 3]) {
    const raw = await RawClient.open(cluster.node(id).url);
    const create = async (groups: string[]) => {
      await raw.login(await sign('staff', 'sam', groups));
      const creations = [
        {
          resourceType: 2,
          resourceName: 't',
          resourcePatternType: 3,
          principal: 'User:x',
          host: '*',
          operation: 3,
          permissionType: 3,
        },
      ];
      return (await raw.call(CreateAcls, { creations })).results[0]?.errorCode;
    };
    expect(await create(['operators'])).toBe(ERROR_CODE.NONE);
    await expect(create([])).rejects.toThrow('may not alter the cluster');
  }
});

test('unusable tokens are rejected', async () => {
  const { write } = await start();
  const tokens = [
    sign('staff', 'sam', [], {}, 'customers'),
    sign('unknown', 'sam', [], {}, 'staff'),
    sign('staff', '*'),
    sign('staff', 'sam', [], { iat: nowSeconds() + 600 }),
    sign('staff', 'sam', [], { iat: undefined }),
    sign('staff', 'sam', [{ name: 'contractors' }]),
    sign(
      'staff',
      'sam',
      Array.from({ length: 257 }, (_, at) => `g${at}`),
    ),
    sign('staff', 'sam', [], { _claim_names: { 'realm.groups': 'elsewhere' } }),
    Promise.resolve('garbage'),
  ];
  expect(await Promise.all(tokens.map((token) => write(token)))).toEqual(tokens.map(() => 401));
});

test.each(['User@staff:sam', 'User@staff:*'])('ending %s revokes earlier tokens', async (principal) => {
  const { cluster, admin, write } = await start();
  const token = sign('staff', 'sam', ['operators']);
  const [raw, other] = [await RawClient.open(cluster.node(1).url), await RawClient.open(cluster.node(1).url)];
  await raw.login(await token);
  await other.login(await sign('customers', 'sam'));
  expect(await write(token)).toBe(200);
  await admin.endSessions(principal);
  expect(await write(token)).toBe(401);
  await raw.closed;
  expect((await admin.listSessions()).sessions).toMatchObject([{ principal: 'User@customers:sam' }]);
  expect(await write(sign('staff', 'sam', ['operators']))).toBe(200);
});

test('ending User:* covers every issuer, as an ACL does', async () => {
  const { admin, write } = await start();
  const token = sign('staff', 'sam', ['operators']);
  await admin.endSessions('User:*');
  expect(await write(token)).toBe(401);
});

test('a restore keeps a token revoked, and the metadata does not name its user', async () => {
  const token = sign('staff', 'samantha', ['operators']);
  const [source, target, older] = [await start(), await start(), await start({ catalogueVersion: 23 })];
  await source.admin.endSessions('User@staff:samantha');
  const store = new MemoryObjectStore();
  await createBackup({ cluster: source.cluster.client(owner).internalCluster(), store });
  const restore = async ({ cluster }: typeof target) => {
    const link = cluster.client(owner).internalCluster();
    const plan = await planRestore(link, store, { only: ['users'] });
    await runRestore(link, plan);
    return plan.warnings;
  };
  expect(await target.write(token)).toBe(200);
  await restore(target);
  expect(await target.write(token)).toBe(401);
  expect(await restore(older)).toContainEqual(expect.stringContaining('Revoked tokens'));
  const snapshot = encodeSnapshot(source.cluster.node(1).image as MetadataImage);
  expect(Buffer.concat([...snapshot]).includes('samantha')).toBe(false);
});

test('an unverified email address is no user name', async () => {
  const { write } = await start({
    security: { issuers: { staff: { ...issuers.staff, subClaimName: 'email' } } },
  });
  const statuses = [true, false, 'false'].map((flag) =>
    write(sign('staff', '7', ['operators'], { email: 'sam@example.com', email_verified: flag })),
  );
  expect(await Promise.all(statuses)).toEqual([200, 401, 401]);
});

test('with the edition, the quota and the revocation of User:NAME still apply to its tokens', async () => {
  const { admin, write, messages } = await start({ edition: 2027, security: { oauthBearer } });
  await admin.createAcls([{ ...WRITE, principal: 'User:*' }]);
  await admin.alterQuotas({ user: 'bob' }, { producer_byte_rate: 1000 });
  await admin.endSessions('User:ann');
  // These tokens have no `iat`.
  expect(await write(tokenOf('ann'))).toBe(401);
  expect(await write(tokenOf('bob'), 'k'.repeat(12_000))).toBe(200);
  expect(messages()).toContain('Throttling a client that exceeds its quota');
});

test.each([
  [24, 't.*', true],
  [24, null, false],
  [23, 't.*', false],
])(
  'at level %i, a member with the regex %s stores its groups: %s',
  async (catalogueVersion, regex, isStored) => {
    const { cluster } = await start({ catalogueVersion });
    const token = () => sign('staff', 'sam', ['operators']);
    const request = {
      groupId: 'g',
      memberId: 'm',
      memberEpoch: 0,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: ['t'],
      subscribedTopicRegex: regex,
      serverAssignor: null,
      topicPartitions: [],
    };
    await cluster.client({ sasl: { token } }).internalCluster().sendAny(ConsumerGroupHeartbeat, request, 0);
    const snapshot = Buffer.concat([...encodeSnapshot(cluster.node(1).image as MetadataImage)]);
    expect([snapshot.includes('User@staff'), snapshot.includes('Group@staff')]).toEqual([true, isStored]);
  },
);

test.each([undefined, 2027])('security.oauthBearer with the edition %s', async (edition) => {
  const { admin, write, messages } = await start({ edition, security: { oauthBearer } });
  await admin.createAcls([{ ...WRITE, principal: 'User:*', keys: '{sub}' }]);
  expect(await write(tokenOf('ann'), 'ann')).toBe(200);
  await admin.createAcls([{ ...WRITE, principal: 'User:ann', permission: 'deny' }]);
  expect(await write(tokenOf('ann'), 'ann')).toBe(403);
  expect(await write(tokenOf('admin'))).toBe(edition ? 403 : 200);
  expect(messages().includes('A token can name any user, including a super user')).toBe(!edition);
});

test.each([
  [{ issuers: { oauth: issuer('a') } }, 'not be oauth'],
  [{ issuers: { a: {} } }, 'required unless publicKey'],
  [{ issuers: { a: issuer('a'), b: { ...issuer('b'), expectedIssuer: 'a' } } }, 'its own expectedIssuer'],
  [{ issuers: { a: issuer('a'), b: { ...issuer('a'), expectedIssuer: 'b' } } }, 'the same secret'],
  [{ issuers: { a: { ...issuer('a'), groupsClaimName: 'user_metadata.groups' } } }, 'cannot edit'],
  [{ acls: false }, 'requires security.acls'],
  [{ superUsers: ['User@customers:admin'] }, 'has endUsersOnly'],
  [{ superUsers: ['User@staff:*'] }, 'name a user or a group'],
])('invalid config %#', (keys, message) => {
  const config = {
    nodeId: 1,
    dataDir: 'data',
    voters: ['1@127.0.0.1:7001'],
    security: { ...security, issuers, ...keys },
  };
  expect(configSchema.safeParse(config).error?.message).toContain(message);
});

test.each([
  ['user:sam', '*', 'case-sensitive'],
  ['Group:support', '*', 'write Group@ISSUER:support'],
  ['Group@plain:support', '*', 'groupsClaimName is not set'],
  ['Group@staff:*', '*', 'no wildcard'],
  ['User@stuff:sam', '*', 'no issuer stuff'],
  ['User:sam', 'db.internal', 'not one IP address'],
  ['User:sam', '10.0.0.0/8', 'not one IP address'],
  ['User:sam', '10.0.0.256', 'not one IP address'],
  ['User:sam', '10.0.0.255', 'matches'],
  ['Group@staff:support', '[::1]', 'matches'],
])('an ACL of %s at %s: %s', (principal, host, expected) => {
  const known = [{ name: 'plain' }, { name: 'staff', groupsClaimName: 'groups' }];
  expect(
    unmatchedReason({ principal, host, isDenial: true, hasKeyPattern: false, readsTopic: false }, known) ??
      'matches',
  ).toContain(expected);
});

test('no two principals share a quota, and a stored one keeps its groups', () => {
  const texts = ['User:a', 'User@staff:a', 'User:User@staff:a', 'User:User:User@staff:a'];
  expect(texts.map(parsePrincipal).map(quotaUserOf)).toEqual(['a', ...texts.slice(1)]);
  const stored = '{"type":"User@c","name":"a","groups":["Group@c:g"],"isEndUser":true}';
  expect(storedPrincipal({ ...parsePrincipal(stored), claims: new Map() })).toBe(stored);
});
