/** Tests the access of a user with few permissions, and the resulting audit log. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Odradek } from '../../../src/client/node.ts';
import { AddPartitionsToTxn } from '../../../src/core/protocol/messages/add-partitions-to-txn.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { DescribeGroups } from '../../../src/core/protocol/messages/describe-groups.ts';
import { DescribeTransactions } from '../../../src/core/protocol/messages/describe-transactions.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { batch } from '../storage/log/support.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';
import { errorName, produceOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { owner, security } from './support/owner.ts';
import { STEADY_LIMITS, untilApplied } from './support/steady-cluster.ts';

const { logger, lines } = recordingLogger();
let cluster: TestCluster;
let admin: Odradek;
let alice: Odradek;
/** An anonymous client, to which the ACLs of `User:*` apply. */
let peer: KafkaPeer;

const trail = (kind: string) =>
  lines
    .map(({ fields }) => fields as { audit?: string; api?: string; principal?: string })
    .filter(({ audit }) => audit === kind);

/** Omits the metadata refreshes of Alice's client, which asks for a denied topic again in the background. */
const deniedCalls = () =>
  trail('denied').filter(({ api, principal }) => api !== 'Metadata' || principal !== 'User:alice');

beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    logger,
    config: { security: { ...security, loginRequired: false }, limits: STEADY_LIMITS },
  });
  const root = cluster.client(owner).admin();
  for (const name of ['open', 'secret']) await root.createTopic({ name });
  const allow = { permission: 'allow', principal: 'User:*' } as const;
  await root.createAcls([
    { ...allow, operation: 'all', resource: 'topic', name: 'open' },
    { ...allow, operation: 'create', resource: 'topic', name: 'new', pattern: 'prefixed' },
    { ...allow, operation: 'describe', resource: 'group', name: '*' },
    { ...allow, operation: 'all', resource: 'transactionalId', name: 'mine' },
    { ...allow, operation: 'describe', resource: 'transactionalId', name: 'theirs' },
  ]);
  for (const name of ['admin', 'alice']) await root.setPassword(name, 'a password');
  await cluster.untilHealthy();
  await untilApplied(cluster);
  admin = cluster.client({ sasl: { username: 'admin', password: 'a password' } });
  alice = cluster.client({ sasl: { username: 'alice', password: 'a password' } });
  peer = new KafkaPeer(cluster.controller.kafkaAddress);
});

beforeEach(() => {
  lines.length = 0;
});

afterAll(async () => {
  peer?.close();
  await cluster?.stop();
});

test('a denied request is logged with principal, address, operation and resource', async () => {
  await expect(alice.admin().deleteTopics(['secret'])).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
  expect(trail('denied')).toContainEqual(
    expect.objectContaining({
      principal: 'User:alice',
      address: '127.0.0.1',
      resourceType: 'topic',
      resource: 'secret',
    }),
  );
  await expect(alice.admin().setPassword('alice', 'mine')).rejects.toThrow();
  expect(deniedCalls().at(-1)).toMatchObject({
    api: 'AlterUserScramCredentials',
    operation: 'alter',
    resourceType: 'cluster',
  });
  expect(trail('changed')).toEqual([]);
});

test('a change is logged once, by the node that knows the client, and without secrets', async () => {
  const changes = admin.admin();
  await changes.createTopic({ name: 'audited' });
  await expect(changes.createTopic({ name: 'audited' })).rejects.toMatchObject({
    code: 'TOPIC_ALREADY_EXISTS',
  });
  await changes.alterConfigs('audited', { 'retention.ms': '1000' });
  await changes.createAcls([
    { permission: 'allow', principal: 'User:bob', operation: 'read', resource: 'topic', name: 'audited' },
  ]);
  await changes.setPassword('bob', 'not for the log');
  await changes.deleteTopics(['audited']);
  const by = { principal: 'User:admin', address: '127.0.0.1', outcome: 'done' };
  expect(trail('changed')).toMatchObject([
    { ...by, api: 'CreateTopics', operation: 'create', resourceType: 'topic', resource: 'audited' },
    {
      ...by,
      operation: 'alterConfigs',
      resource: 'audited',
      detail: { configs: [{ name: 'retention.ms', value: '1000' }] },
    },
    {
      ...by,
      api: 'CreateAcls',
      resourceType: 'cluster',
      detail: { principal: 'User:bob', resourceName: 'audited' },
    },
    {
      ...by,
      api: 'AlterUserScramCredentials',
      detail: { name: 'bob', salt: undefined, saltedPassword: undefined },
    },
    { ...by, api: 'DeleteTopics', operation: 'delete', resource: 'audited' },
  ]);
});

test('the creator of a topic sees its configs only with describeConfigs', async () => {
  const topic = { name: 'new-topic', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  const create = async () =>
    (await peer.call(CreateTopics, 7, { topics: [topic], timeoutMs: 10_000, validateOnly: false })).topics;
  expect(await create()).toMatchObject([{ errorCode: 0, configs: null, topicConfigErrorCode: 29 }]);
  expect(await create()).toMatchObject([{ errorCode: 36, configs: null, numPartitions: -1 }]);
});

test('DescribeGroups shows no group that reads a hidden topic', async () => {
  for (const topic of ['open', 'secret']) {
    const consumer = admin.consumer({ group: `reads-${topic}` });
    consumer.subscribe([topic]);
    while (consumer.assignment().length === 0) await consumer.poll(10);
  }
  const { groups } = await peer.call(DescribeGroups, 5, { groups: ['reads-open', 'reads-secret'] });
  expect(groups.map(({ errorCode, members }) => [errorName(errorCode), members.length])).toEqual([
    ['NONE', 1],
    ['TOPIC_AUTHORIZATION_FAILED', 0],
  ]);
  expect(deniedCalls()).toMatchObject([{ api: 'DescribeGroups', resource: 'secret' }]);
});

test("a client cannot write into another's transaction, with no transactional id or with its own", async () => {
  const producer = admin.producer({ transactionalId: 'theirs' });
  await producer.begin();
  await producer.send({ topic: 'open', value: 'theirs' });
  await alice.producer({ transactionalId: 'mine' }).transaction(() => {});
  const [theirs] = (await peer.call(DescribeTransactions, 0, { transactionalIds: ['theirs'] }))
    .transactionStates;
  const ids = { producerId: theirs?.producerId ?? -1, producerEpoch: theirs?.producerEpoch ?? -1 };
  const records = [batch(['smuggled'], { ...ids, baseSequence: 1, transactional: true })];
  const write = async (transactionalId: string | null) => {
    const leader = new KafkaPeer(cluster.leaderOf('open').kafkaAddress);
    const { responses } = await leader.call(Produce, 12, { ...produceOf('open', records), transactionalId });
    leader.close();
    return errorName(responses[0]?.partitionResponses[0]?.errorCode);
  };
  expect(await write(null)).toBe('TRANSACTIONAL_ID_AUTHORIZATION_FAILED');
  expect(await write('mine')).toBe('INVALID_PRODUCER_ID_MAPPING');
  await producer.commit();
});

test('only nodes send AddPartitionsToTxn from version 4 on', async () => {
  const transaction = {
    transactionalId: 'mine',
    producerId: 0,
    producerEpoch: 0,
    verifyOnly: true,
    topics: [],
  };
  const { errorCode } = await peer.call(AddPartitionsToTxn, 4, { transactions: [transaction] });
  expect(errorName(errorCode)).toBe('CLUSTER_AUTHORIZATION_FAILED');
});

test('AddPartitionsToTxn adds no partition unless it can add all of them', async () => {
  const transactionalId = 'mine';
  const init = { transactionalId, transactionTimeoutMs: 60_000, producerId: -1, producerEpoch: -1 };
  const { producerId, producerEpoch } = await peer.call(InitProducerId, 2, init);
  const add = async (topics: Record<string, number[]>) => {
    const { resultsByTopicV3AndBelow = [] } = await peer.call(AddPartitionsToTxn, 3, {
      transactions: [],
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: Object.entries(topics).map(([name, partitions]) => ({ name, partitions })),
    });
    return Object.fromEntries(
      resultsByTopicV3AndBelow.map(({ name, resultsByPartition }) => [
        name,
        resultsByPartition.map(({ partitionErrorCode }) => errorName(partitionErrorCode)),
      ]),
    );
  };
  const [skipped, denied, unknown] = [
    'OPERATION_NOT_ATTEMPTED',
    'TOPIC_AUTHORIZATION_FAILED',
    'UNKNOWN_TOPIC_OR_PARTITION',
  ];
  expect(await add({ open: [0], secret: [0] })).toEqual({ open: [skipped], secret: [denied] });
  expect(await add({ open: [0, 999] })).toEqual({ open: [skipped, unknown] });
  expect(await add({ open: [0, 999], secret: [0, 999] })).toEqual({
    open: [skipped, unknown],
    secret: [denied, denied],
  });
  const state = async () => {
    const described = await peer.call(DescribeTransactions, 0, { transactionalIds: [transactionalId] });
    return described.transactionStates[0]?.transactionState;
  };
  expect(await state()).toBe('Empty');
  expect(await add({ open: [0] })).toEqual({ open: ['NONE'] });
  expect(await state()).toBe('Ongoing');
});
