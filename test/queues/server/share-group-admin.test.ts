/** Tests group configs and the share group admin APIs through the Kafka listener of a node with ACLs. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { AlterConfigs } from '../../../src/core/protocol/messages/alter-configs.ts';
import { DescribeConfigs } from '../../../src/core/protocol/messages/describe-configs.ts';
import { IncrementalAlterConfigs } from '../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { AlterShareGroupOffsets } from '../../../src/queues/protocol/messages/alter-share-group-offsets.ts';
import { DeleteShareGroupOffsets } from '../../../src/queues/protocol/messages/delete-share-group-offsets.ts';
import { DescribeShareGroupOffsets } from '../../../src/queues/protocol/messages/describe-share-group-offsets.ts';
import { ShareGroupDescribe } from '../../../src/queues/protocol/messages/share-group-describe.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';

const DEAD_LETTERS = 'errors.deadletterqueue.topic.name';
const DENIED = { errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED };
const BOTH = ['open', 'secret'];

let cluster: TestCluster;
let peer: KafkaPeer;

const reset = (groupId: string, startOffset: number) =>
  peer.call(AlterShareGroupOffsets, 0, {
    groupId,
    topics: BOTH.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, startOffset }] })),
  });

async function set(resourceName: string, values: Record<string, string>, { replaces = false } = {}) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value, configOperation: 0 }));
  const request = { resources: [{ resourceType: 32, resourceName, configs }], validateOnly: false };
  const response = replaces
    ? peer.call(AlterConfigs, 1, request)
    : peer.call(IncrementalAlterConfigs, 1, request);
  return (await response).responses[0];
}

async function overridesOf(resourceName: string) {
  const resources = [{ resourceType: 32, resourceName, configurationKeys: null }];
  const { results } = await peer.call(DescribeConfigs, 4, {
    resources,
    includeSynonyms: false,
    includeDocumentation: false,
  });
  return results[0]?.configs
    .filter(({ configSource }) => configSource === 8)
    .map(({ name, value }) => `${name}=${value}`);
}

beforeAll(async () => {
  const config = { security: { acls: true, allowEveryoneIfNoAclFound: true }, limits: { groupsMax: 2 } };
  cluster = await startCluster({ nodes: 1, topics: BOTH, config });
  peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  const producer = cluster.client().producer();
  await Promise.all(['a', 'b', 'c'].map((value) => producer.send({ topic: 'open', value })));
  await reset('mixed', 1);
  await peer.call(ShareGroupHeartbeat, 1, {
    groupId: 'mixed',
    memberId: 'm',
    memberEpoch: 0,
    rackId: null,
    subscribedTopicNames: BOTH,
  });
  const denial = { permission: 'deny', principal: 'User:*', operation: 'all', resource: 'topic' } as const;
  await cluster
    .client()
    .admin()
    .createAcls(['secret', 'dlq.secret'].map((name) => ({ ...denial, name })));
});

afterAll(() => cluster?.stop());

test('configs are set before their group exists, for a limited number of groups', async () => {
  await set('a', { 'share.auto.offset.reset': 'by_duration:P1DT2.5S' });
  await set('a', { 'share.order.by': 'key' });
  expect(await overridesOf('a')).toEqual([
    'share.auto.offset.reset=by_duration:P1DT2.5S',
    'share.order.by=key',
  ]);
  await set('b', { [DEAD_LETTERS]: 'dlq.b' });
  expect((await set('c', { 'share.order.by': 'key' }))?.errorMessage).toContain('limits.groupsMax');
  for (const group of ['a', 'b']) await set(group, {}, { replaces: true });
  expect(await overridesOf('a')).toEqual([]);
});

test.each([
  ['share.delivery.count.limt', '3', 'did you mean share.delivery.count.limit'],
  ['share.record.lock.duration.ms', '5', 'from 1000 to 3600000'],
  ['share.auto.offset.reset', 'by_duration:PT', 'ISO 8601'],
  ['share.auto.offset.reset', 'by_duration:-PT1H', 'ISO 8601'],
  ['share.session.timeout.ms', '2000', 'share.heartbeat.interval.ms (5000) must be below'],
  [DEAD_LETTERS, 'open', 'starts with dlq.'],
])('%s=%s is rejected, and nothing is changed', async (name, value, message) => {
  const result = await set('invalid', { 'share.order.by': 'key', [name]: value });
  expect(result).toMatchObject({
    errorCode: ERROR_CODE.INVALID_CONFIG,
    errorMessage: expect.stringContaining(message),
  });
  expect(await overridesOf('invalid')).toEqual([]);
});

test('a dead-letter topic gives no access to a denied topic', async () => {
  for (const replaces of [false, true]) {
    expect(await set('own', { [DEAD_LETTERS]: 'dlq.secret' }, { replaces })).toMatchObject(DENIED);
    expect(await set('mixed', { [DEAD_LETTERS]: 'dlq.own' }, { replaces })).toMatchObject(DENIED);
  }
});

test('descriptions have the lag, and reveal no denied topic', async () => {
  const { groups } = await peer.call(DescribeShareGroupOffsets, 1, {
    groups: [{ groupId: 'mixed', topics: null }],
  });
  expect(groups[0]?.topics).toMatchObject([{ topicName: 'open', partitions: [{ startOffset: 1, lag: 2 }] }]);
  expect((await peer.call(ShareGroupDescribe, 1, { groupIds: ['mixed'] })).groups).toMatchObject([
    { ...DENIED, members: [] },
  ]);
});

test('offsets are changed only for the allowed topics', async () => {
  expect((await reset('empty', 2)).responses).toMatchObject([
    { partitions: [{ errorCode: 0 }] },
    { partitions: [DENIED] },
  ]);
  const topics = BOTH.map((topicName) => ({ topicName }));
  expect((await peer.call(DeleteShareGroupOffsets, 0, { groupId: 'empty', topics })).responses).toMatchObject(
    [{ errorCode: 0 }, DENIED],
  );
});
