/** Tests the authentication of users and nodes. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { Vote } from '../../../src/core/protocol/messages/vote.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { errorName, metadataOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { owner, security } from './support/owner.ts';
import { untilApplied } from './support/steady-cluster.ts';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, config: { security } });
  // The first user is created by a client that has the cluster secret.
  await cluster.client(owner).admin().setPassword('admin', 'first');
  await untilApplied(cluster);
  const admin = cluster.client({ sasl: { username: 'admin', password: 'first' } }).admin();
  await admin.createTopic({ name: 'orders' });
  await admin.setPassword('alice', 'secret, of = course');
  const entry = { permission: 'allow', principal: 'User:alice', resource: 'topic', name: 'orders' } as const;
  await admin.createAcls([{ ...entry, operation: 'write' }]);
  await untilApplied(cluster);
});

afterAll(() => cluster?.stop());

test('a user is authorized by the ACLs of its principal', async () => {
  const alice = cluster.client({ sasl: { username: 'alice', password: 'secret, of = course' } });
  await alice.producer().send({ topic: 'orders', value: 'one' });
  await expect(alice.admin().deleteTopics(['orders'])).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
  const admin = cluster.client({ sasl: { username: 'admin', password: 'first' } }).admin();
  const entry = { permission: 'allow', principal: 'User:alice', operation: 'write' } as const;
  await admin.createAcls([{ ...entry, resource: 'transactionalId', name: 'payments' }]);
  await untilApplied(cluster);
  const producer = alice.producer({ transactionalId: 'payments' });
  await producer.transaction((tx) => tx.send({ topic: 'orders', value: 'two' }));
  expect(await alice.admin().listGroups()).toEqual([]);
  expect(await admin.listUsers()).toEqual([
    { user: 'admin', mechanisms: ['SCRAM-SHA-256'] },
    { user: 'alice', mechanisms: ['SCRAM-SHA-256'] },
  ]);
});

test('a wrong password and an unknown user fail identically, and missing credentials fail too', async () => {
  for (const sasl of [
    { username: 'alice', password: 'wrong' },
    { username: 'nobody', password: 'wrong' },
  ])
    await expect(cluster.client({ sasl }).admin().listTopics()).rejects.toMatchObject({
      code: 'SASL_AUTHENTICATION_FAILED',
      message: 'invalid username or password',
    });
  const anonymous = cluster.client().admin();
  await expect(anonymous.listTopics()).rejects.toThrow('this listener requires authentication');
  await expect(anonymous.describeTopics(['orders'])).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
});

test('a client id alone does not authenticate a node', async () => {
  const impostor = new RpcClient({
    dialer: new WsDialer(),
    clock: nodeClock,
    timers: nodeTimers,
    url: cluster.node(1).url,
    clientId: 'node-2',
  });
  const ids = { clusterId: '', voterId: 1, voterDirectoryId: ZERO_UUID, candidateId: 2 };
  const term = { candidateDirectoryId: ZERO_UUID, candidateEpoch: 99, lastEpoch: 99, lastIndex: 99 };
  const vote = impostor.call(Vote, { ...ids, ...term, preVote: false, transfer: true });
  await expect(vote).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' });
  impostor.close();
});

test('Kafka clients get the list of mechanisms and one attempt per connection', async () => {
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  const [topic] = (await peer.call(Metadata, 12, metadataOf('orders'))).topics;
  expect(errorName(topic?.errorCode)).toBe('TOPIC_AUTHORIZATION_FAILED');
  expect(await peer.call(SaslHandshake, 1, { mechanism: 'GSSAPI' })).toEqual({
    errorCode: 33,
    mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN'],
  });
  expect((await peer.call(SaslHandshake, 1, { mechanism: 'PLAIN' })).errorCode).toBe(0);
  const answer = await peer.call(SaslAuthenticate, 2, { authBytes: Buffer.from('\0alice\0wrong') });
  expect(errorName(answer.errorCode)).toBe('SASL_AUTHENTICATION_FAILED');
  await peer.closed;
});
