/** Tests the coordinators' limits from a client's point of view. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Api } from '../../../src/core/protocol/api.ts';
import { decodeKafkaResponse, encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ConsumerGroupHeartbeat } from '../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { LeaveGroup } from '../../../src/core/protocol/messages/leave-group.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { EMPTY } from '../cluster/coordinator/support/core-world.ts';
import { errorName } from './support/kafka-listener.ts';

let cluster: TestCluster;

beforeAll(async () => {
  const limits = { groupsPerPrincipalMax: 1, transactionalIdsPerPrincipalMax: 1 };
  cluster = await startCluster({ nodes: 1, topics: ['t'], config: { limits } });
  await cluster.client().producer().send({ topic: 't', value: 'one' });
});

afterAll(() => cluster?.stop());

const SIZE_BYTES = 4;

/** Sends one request with this client id. Its small response arrives in one piece. */
async function call<Request, Response>(
  api: Api<Request, Response>,
  version: number,
  request: Request,
  clientId = 'c',
): Promise<Response> {
  const [host = '', port] = cluster.node(1).kafkaAddress.split(':');
  const socket = connect({ host, port: Number(port) });
  socket.write(Buffer.concat(encodeKafkaRequest(api, version, 1, clientId, request)));
  const [frame] = await once(socket, 'data');
  socket.destroy();
  return decodeKafkaResponse(api, version, frame.subarray(SIZE_BYTES)).body;
}

test('each user has a share of groups and transactional ids, and anonymous clients without ACLs are exempt', async () => {
  const admin = cluster.client().admin();
  const userNamed = async (username: string) => {
    await admin.setPassword(username, 'secret');
    return cluster.client({ sasl: { username, password: 'secret' } });
  };
  const [alice, bob] = [await userNamed('alice'), await userNamed('bob')];
  const offsets = [{ topic: 't', partition: 0, offset: 0 }];
  await alice.admin().alterOffsets('alice 1', offsets);
  await expect(alice.admin().alterOffsets('alice 2', offsets)).rejects.toMatchObject({
    code: 'POLICY_VIOLATION',
  });
  const consumer = alice.consumer({ group: 'alice 2' });
  await consumer.subscribe(['t']);
  await expect(consumer.poll(10_000)).rejects.toThrow('limits.groupsPerPrincipalMax');
  await bob.admin().alterOffsets('bob 1', offsets);
  for (const groupId of ['anonymous 1', 'anonymous 2']) await admin.alterOffsets(groupId, offsets);

  for (const [client, transactionalId] of [
    [bob, 'bob 1'],
    [alice, 'alice 1'],
    [alice, 'alice 2'],
  ] as const) {
    await client.producer({ transactionalId }).transaction((tx) => tx.send({ topic: 't', value: 'two' }));
    await expect.poll(() => cluster.node(1).image?.openTransactions.size).toBe(0);
  }
  expect((await admin.listTransactions()).map(({ transactionalId }) => transactionalId)).toEqual([
    'alice 2',
    'bob 1',
  ]);
});

// The last one is truncated in the middle of a surrogate pair.
const CLIENT_IDS = ['c'.repeat(240), 'c'.repeat(32_000), `c${'🧵'.repeat(200)}`];

test('kafkajs consumes in a classic group with a long client.id', async () => {
  const brokers = [cluster.node(1).kafkaAddress];
  const consume = async (clientId: string, n: number) => {
    const consumer = new Kafka({ brokers, clientId, logLevel: logLevel.NOTHING }).consumer({
      groupId: `classic ${n}`,
      maxWaitTimeInMs: 50,
    });
    onTestFinished(() => consumer.disconnect());
    await consumer.subscribe({ topic: 't', fromBeginning: true });
    return await new Promise((resolve, reject) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
      void consumer.run({ eachMessage: async ({ message }) => resolve(String(message.value)) });
    });
  };
  expect(await Promise.all(CLIENT_IDS.map(consume))).toEqual(['one', 'one', 'one']);
});

test('a member of the consumer protocol joins with a long client.id', async () => {
  for (const [n, clientId] of CLIENT_IDS.entries()) {
    const request = { ...EMPTY, groupId: `consumer ${n}`, subscribedTopicNames: ['t'] };
    expect(await call(ConsumerGroupHeartbeat, 0, request, clientId)).toMatchObject({
      errorCode: 0,
      memberEpoch: 1,
    });
  }
});

// Apache Kafka 4.3.1 responds with these codes.
test.each([0, 1, 2])('LeaveGroup v%i of an unknown member fails', async (version) => {
  const leave = async (groupId: string, memberId: string) =>
    errorName((await call(LeaveGroup, version, { groupId, memberId, members: [] })).errorCode);
  await cluster
    .client()
    .admin()
    .alterOffsets('known', [{ topic: 't', partition: 0, offset: 0 }]);
  for (const groupId of ['known', 'unknown'])
    for (const memberId of ['', 'stranger']) expect(await leave(groupId, memberId)).toBe('UNKNOWN_MEMBER_ID');
  expect(await leave('', 'stranger')).toBe('INVALID_GROUP_ID');
});
