/** Tests authorization from a client's point of view, on both listeners of a node. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { batch, errorName, fetchOf, metadataOf, produceOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

let cluster: TestCluster;
let peer: KafkaPeer;

beforeAll(async () => {
  const security = { acls: true, allowEveryoneIfNoAclFound: true };
  cluster = await startCluster({ nodes: 1, topics: ['open', 'secret'], config: { security } });
  peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  const admin = cluster.client().admin();
  await admin.alterOffsets('secret-group', [{ topic: 'open', partition: 0, offset: 0 }]);
  const everybody = { permission: 'deny', principal: 'User:*', operation: 'all' } as const;
  await admin.createAcls([
    { ...everybody, resource: 'topic', name: 'secret', pattern: 'prefixed' },
    { ...everybody, resource: 'group', name: 'secret', pattern: 'prefixed' },
    // Deny describe on the cluster, which would list all groups, but allow alter so that the tests can still
    // edit ACLs.
    { ...everybody, permission: 'allow', operation: 'alter', resource: 'cluster', name: 'kafka-cluster' },
    { ...everybody, operation: 'describe', resource: 'cluster', name: 'kafka-cluster' },
  ]);
});

afterAll(() => cluster?.stop());

test('Kafka clients cannot see denied resources, and can use the rest', async () => {
  for (const name of ['secret', 'secret-that-does-not-exist']) {
    const [topic] = (await peer.call(Metadata, 12, metadataOf(name))).topics;
    expect(topic).toMatchObject({ errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED, partitions: [] });
  }
  const { topics, brokers } = await peer.call(Metadata, 12, { topics: null, allowAutoTopicCreation: false });
  expect(topics.map(({ name }) => name)).toEqual(expect.arrayContaining(['open']));
  expect(topics.map(({ name }) => name)).not.toContain('secret');
  expect(brokers).toHaveLength(1);

  const { groups } = await peer.call(ListGroups, 4, { statesFilter: [], typesFilter: [] });
  expect(groups).toEqual([]);

  const both = produceOf('open', [batch(['one'])]);
  both.topicData.push(...produceOf('secret', [batch(['two'])]).topicData);
  const { responses } = await peer.call(Produce, 9, both);
  const written = responses.map(({ name, partitionResponses }) => [
    name,
    errorName(partitionResponses[0]?.errorCode),
  ]);
  expect(Object.fromEntries(written)).toEqual({ open: 'NONE', secret: 'TOPIC_AUTHORIZATION_FAILED' });
});

test('a fetch session resumes a topic once it is allowed', async () => {
  const asked = { ...fetchOf('secret', 0, { maxWaitMs: 0 }), sessionEpoch: 0 };
  const first = await peer.call(Fetch, 11, asked);
  expect(errorName(first.responses[0]?.partitions[0]?.errorCode)).toBe('TOPIC_AUTHORIZATION_FAILED');
  const admin = cluster.client().admin();
  expect(await admin.deleteAcls({ resource: 'topic' })).toHaveLength(1);
  const next = { ...asked, sessionId: first.sessionId ?? 0, sessionEpoch: 1, topics: [] };
  const second = await peer.call(Fetch, 11, next);
  expect(errorName(second.responses[0]?.partitions[0]?.errorCode)).toBe('NONE');
});

test('the describe permission does not allow reading a topic', async () => {
  const admin = cluster.client().admin();
  const entry = { principal: 'User:*', resource: 'topic', name: 'described' } as const;
  await admin.createAcls([{ ...entry, permission: 'allow', operation: 'describe' }]);
  const { responses } = await peer.call(Fetch, 11, fetchOf('described', 0, { maxWaitMs: 0 }));
  expect(errorName(responses[0]?.partitions[0]?.errorCode)).toBe('TOPIC_AUTHORIZATION_FAILED');
});

test('a group with a topic that is denied to the caller is not described', async () => {
  const admin = cluster.client().admin();
  await admin.createTopic({ name: 'hidden-later' });
  const consumer = cluster.client().consumer({ group: 'readers' });
  await consumer.subscribe(['hidden-later']);
  while (consumer.assignment().length === 0) await consumer.poll(10);
  expect(await admin.describeGroups(['readers'])).toMatchObject([{ groupId: 'readers' }]);
  const entry = { permission: 'deny', principal: 'User:*', operation: 'all' } as const;
  await admin.createAcls([{ ...entry, resource: 'topic', name: 'hidden-later' }]);
  await expect(admin.describeGroups(['readers'])).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
});

test('a pattern skips topics denied to the member, so its group can be described', async () => {
  const admin = cluster.client().admin();
  for (const name of ['matched-a', 'matched-b']) await admin.createTopic({ name });
  const entry = { permission: 'deny', principal: 'User:*', operation: 'describe' } as const;
  await admin.createAcls([{ ...entry, resource: 'topic', name: 'matched-b' }]);
  const consumer = cluster.client().consumer({ group: 'matching' });
  consumer.subscribe(/^matched-/);
  while (consumer.assignment().length === 0) await consumer.poll(10);
  expect(consumer.assignment()).toEqual([{ topic: 'matched-a', partition: 0 }]);
  expect(await admin.describeGroups(['matching'])).toMatchObject([{ groupId: 'matching' }]);
});

test('Odradek clients report the missing permission', async () => {
  const admin = cluster.client().admin();
  await expect(admin.deleteGroups(['secret-group'])).rejects.toMatchObject({
    code: 'GROUP_AUTHORIZATION_FAILED',
  });
  await expect(admin.describeQuorum()).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' });
  await expect(
    admin.createAcls([
      { permission: 'allow', principal: 'alice', operation: 'read', resource: 'topic', name: 'open' },
    ]),
  ).rejects.toMatchObject({ code: 'INVALID_REQUEST', message: expect.stringContaining('User:alice') });
});
