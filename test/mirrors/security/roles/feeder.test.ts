/** What a mirror with the role `standby-target` can do to a standby. */

import { expect, onTestFinished, test } from 'vitest';
import { grantRole, revokeRole } from '../../../../src/client/admin/role-changes.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { aclKey } from '../../../../src/core/cluster/metadata/sections/acls.ts';
import { credentialKey } from '../../../../src/core/cluster/metadata/sections/scram-credentials.ts';
import {
  CLUSTER_NAME,
  OPERATION,
  PATTERN,
  PERMISSION,
  RESOURCE,
} from '../../../../src/core/protocol/access/access.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { DescribeUserScramCredentials } from '../../../../src/core/protocol/messages/describe-user-scram-credentials.ts';
import {
  MirrorHeartbeat,
  MirrorTopics,
  PromoteMirror,
} from '../../../../src/mirrors/protocol/messages/mirror.ts';
import {
  type CutItem,
  DescribeHeldCut,
  SealStandby,
  StoreStandbyCut,
} from '../../../../src/mirrors/protocol/messages/standby.ts';
import { RemoteCluster } from '../../../../src/mirrors/runner/remote-cluster.ts';
import { METADATA_FORMAT } from '../../../../src/node/metadata.ts';
import { PASSWORD, withRoles } from '../../../core/security/roles/support.ts';
import { recordingLogger } from '../../../core/transport/support/recording-logger.ts';
import { PATIENCE } from '../../../patience.ts';

const mirror = 'default';
const feeder = { role: 'standby-target', name: mirror } as const;
const operator = { role: 'standby', name: '*' } as const;

const itemOf = (key: string, record: MetadataRecord): CutItem => ({
  key,
  data: METADATA_FORMAT.encode([record], FEATURE_LEVEL.standbys),
});
const removal = ({ key }: CutItem): CutItem => ({ key, data: null });

function onCluster(principal: string, permission: 'allow' | 'deny' = 'allow'): CutItem {
  const acl = {
    principal,
    host: '*',
    permissionType: PERMISSION[permission],
    operation: OPERATION.all,
    resourceType: RESOURCE.cluster,
    resourceName: CLUSTER_NAME,
    patternType: PATTERN.literal,
  };
  return itemOf(`acl ${aclKey(acl)}`, { type: 'AccessControlEntry', ...acl });
}

function passwordOf(user: string, mechanism = 1): CutItem {
  const key = new Uint8Array(32 * mechanism);
  const credential = { user, mechanism, salt: key, iterations: 4096, storedKey: key, serverKey: key };
  return itemOf(`user ${credentialKey(credential)}`, { type: 'ScramCredential', ...credential });
}

async function standby(nodes: 1 | 3 = 1) {
  const { logger, lines } = recordingLogger();
  const site = await withRoles({ feeder, ops: operator }, { nodes, logger });
  const root = site.root.internalCluster();
  const heartbeat = {
    mirror,
    epoch: -1,
    holder: 'test',
    release: false,
    source: 'primary',
    sourceClusterId: 'primary',
    topicPatterns: { include: [], exclude: [] },
    groupPatterns: { include: [], exclude: [] },
    replicationFactor: -1,
    notes: [],
    topics: [],
    standby: { deleteDelayMs: 0 },
  };
  const epoch = (await root.sendAny(MirrorHeartbeat, heartbeat, 0)).mirrors[0]?.epoch ?? -1;
  const requestOf = (items: CutItem[]) => ({
    mirror,
    epoch,
    sequence: 0,
    keptPrincipals: [],
    items,
    cut: null,
  });
  return {
    ...site,
    lines,
    epoch,
    requestOf,
    feed: (items: CutItem[], user = 'feeder') =>
      site.as(user).internalCluster().sendAny(StoreStandbyCut, requestOf(items), 0),
    seal: () => root.sendAny(SealStandby, { mirror, isSealed: true }, 0),
    keys: async () => (await root.sendAny(DescribeHeldCut, { mirror, withItemKeys: true }, 0)).cut?.itemKeys,
    users: async () =>
      (await root.sendAny(DescribeUserScramCredentials, { users: null }, 0)).results
        .map(({ user }) => user)
        .sort(),
    entries: async () =>
      (await site.admin.listAcls({ operation: 'all' })).map(({ principal }) => principal).sort(),
  };
}

test("a feeder's users and ACLs wait for the promotion, and never change itself or an administrator", async () => {
  const site = await standby();
  const passwords = ['ANONYMOUS', 'ops', 'late', 'eve'].flatMap((user) => [
    passwordOf(user),
    passwordOf(user, 2),
  ]);
  await site.feed([...passwords, ...['feeder', 'eve', 'gone'].map((user) => onCluster(`User:${user}`))]);
  expect(await site.entries()).toEqual([]);
  expect(await site.users()).toEqual(['feeder', 'ops']);
  expect(await site.keys()).toContain(onCluster('User:gone').key);
  await site.feed([removal(onCluster('User:gone')), removal(passwordOf('ops'))]);
  await site.admin.setPassword('late', PASSWORD);
  await site.grant('late', operator);
  await site.admin.deleteAcls({ principal: 'User:feeder' });

  await site.seal();
  expect(await site.entries()).toEqual(['User:eve']);
  expect(await site.users()).toEqual(['eve', 'feeder', 'late', 'ops']);
  for (const user of ['ops', 'late']) await site.as(user).admin().listAcls();
  expect(site.lines.map(({ fields }) => fields)).toContainEqual(
    expect.objectContaining({
      audit: 'changed',
      principal: 'User:feeder',
      detail: expect.objectContaining({ user: 'eve' }),
    }),
  );
});

test('a node tells the controller that a cut is from a feeder', async () => {
  const site = await standby(3);
  const link = site.as('feeder').internalCluster();
  for (const { id: nodeId } of (await site.admin.describeCluster()).brokers)
    await expect
      .poll(() => link.send(nodeId, StoreStandbyCut, site.requestOf([onCluster(`User:${nodeId}`)])), PATIENCE)
      .toBeDefined();
  expect(await site.entries()).toEqual([]);
});

test('a feeder cannot store an item under the key of another', async () => {
  const { feed } = await standby();
  const group = itemOf('configs a', {
    type: 'GroupConfig',
    groupId: 'a',
    name: 'share.paused',
    value: 'true',
  });
  for (const item of [
    { ...passwordOf('ops'), key: group.key },
    { ...passwordOf('ops'), key: passwordOf('eve').key },
    { ...group, key: onCluster('User:ops').key },
    { ...group, key: `deferred ${group.key}` },
  ])
    await expect(feed([item])).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
});

test('a feeder ends followed access at once, but lifts a denial only with the promotion', async () => {
  const site = await standby();
  const items = [passwordOf('ada'), onCluster('User:ada'), onCluster('User:eve', 'deny')];
  await site.feed(items, 'ops');
  expect(await site.entries()).toEqual(['User:ada', 'User:eve']);
  await site.feed(items.map(removal));
  expect([await site.entries(), await site.users()]).toEqual([['User:eve'], ['feeder', 'ops']]);
  await site.seal();
  expect([await site.entries(), await site.keys()]).toEqual([[], []]);
});

test('a standby follows no denial that could cover its operators through an issuer or a group', async () => {
  const site = await standby();
  const denials = ['User:*', 'User@staff:*', 'Group@staff:ops'].map((each) => onCluster(each, 'deny'));
  expect((await site.feed(denials, 'ops')).notes).toHaveLength(3);
  expect(await site.entries()).toEqual([]);
});

test('a feeder that shares its role is advised to get the same role for itself', async () => {
  const site = await standby();
  await site.admin.setPassword('ada', PASSWORD);
  await grantRole(site.root.internalCluster(), 'User:*', feeder);
  await expect(site.feed([], 'ada')).rejects.toThrow('grant User:ada standby-target default');
});

const { NONE, TOPIC_AUTHORIZATION_FAILED: DENIED } = ERROR_CODE;

async function withCopies(...names: string[]) {
  const site = await standby();
  const root = site.root.internalCluster();
  const topics = names.map((name, index) => ({
    name,
    sourceTopicId: `${index + 1}${ZERO_UUID.slice(1)}`,
    numPartitions: 1,
    configs: [],
    lineage: { restoredMs: 0, origins: [] },
  }));
  await root.sendAny(MirrorTopics, { mirror, epoch: site.epoch, topics }, 0);
  await site.admin.createTopic({ name: 'local', partitions: 1 });
  const target = new RemoteCluster([site.cluster.bootstrap], site.as('feeder').internalCluster().runtime);
  onTestFinished(() => target.close());
  await target.refresh();
  const idOf = (name: string) => target.topics.get(name)?.topicId ?? expect.fail(name);
  return {
    ...site,
    async fetch(topics: string[], waitMs = 0) {
      const at = topics.map((topic) => ({
        topic,
        topicId: idOf(topic),
        partition: 0,
        offset: 0,
        lastEpoch: -1,
      }));
      const results = await target.fetch(target.nodeIds[0] ?? -1, at, { waitMs });
      return results.map((each) => each?.errorCode);
    },
    async promote(name: string) {
      await site.seal();
      for (const endOffsets of [null, [0]])
        await root.sendAny(PromoteMirror, { topics: [{ name, topicId: idOf(name), endOffsets }] }, 0);
    },
  };
}

test('a feeder fetches the copies of its own mirror, and nothing else', async () => {
  const site = await withCopies('a');
  await expect.poll(() => site.fetch(['a']), PATIENCE).toEqual([NONE]);
  expect(await site.fetch(['local'])).toEqual([DENIED]);
  expect((await site.fetch(['a', 'local']))[1]).toBe(DENIED);
  await site.grant('feeder', { ...feeder, name: 'another' });
  await revokeRole(site.root.internalCluster(), 'User:feeder', feeder);
  expect(await site.fetch(['a'])).toEqual([DENIED]);
});

test('a promotion ends even a waiting fetch of a feeder, which can still compare the schemas', async () => {
  const site = await withCopies('a', 'b', '_schemas');
  await expect.poll(() => site.fetch(['a', '_schemas']), PATIENCE).toEqual([NONE, NONE]);
  const waiting = site.fetch(['a'], 25_000);
  await site.promote('a');
  await site.promote('_schemas');
  await site.root.producer().send({ topic: 'a', value: 'new' });
  expect(await waiting).toEqual([DENIED]);
  expect(await site.fetch(['b', '_schemas'])).toEqual([NONE, NONE]);
  await site.promote('b');
  expect(await site.fetch(['_schemas'])).toEqual([DENIED]);
});
