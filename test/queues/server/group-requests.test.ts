/** Group requests of Kafka clients on a real listener, in cases that no client library produces on demand. */

import { expect, onTestFinished, test } from 'vitest';
import type { Api } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { decodeKafkaResponse, encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ConsumerGroupDescribe } from '../../../src/core/protocol/messages/consumer-group-describe.ts';
import { ConsumerGroupHeartbeat } from '../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { Heartbeat } from '../../../src/core/protocol/messages/heartbeat.ts';
import { JoinGroup } from '../../../src/core/protocol/messages/join-group.ts';
import { LeaveGroup } from '../../../src/core/protocol/messages/leave-group.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { OffsetCommit } from '../../../src/core/protocol/messages/offset-commit.ts';
import { OffsetDelete } from '../../../src/core/protocol/messages/offset-delete.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import { TxnOffsetCommit } from '../../../src/core/protocol/messages/txn-offset-commit.ts';
import { WriteTxnMarkers } from '../../../src/core/protocol/messages/write-txn-markers.ts';
import { writeSubscription } from '../../../src/core/protocol/reading/consumer-protocol.ts';
import { AlterShareGroupOffsets } from '../../../src/queues/protocol/messages/alter-share-group-offsets.ts';
import { errorName, kafkaListener } from '../../core/server/support/kafka-listener.ts';
import type { KafkaPeer } from '../../core/server/support/kafka-peer.ts';

const { peer, overWebSocket, newTopic } = kafkaListener();

const heartbeat = (groupId: string, memberEpoch: number, instanceId: string | null = null) => ({
  groupId,
  memberId: 'm',
  memberEpoch,
  instanceId,
  rackId: null,
  rebalanceTimeoutMs: 60_000,
  subscribedTopicNames: ['t'],
  serverAssignor: null,
  topicPartitions: [],
});

const commit = (groupId: string, epoch: number, committedOffset: number) => ({
  groupId,
  memberId: epoch < 0 ? '' : 'm',
  generationIdOrMemberEpoch: epoch,
  groupInstanceId: null,
  topics: [
    {
      name: 't',
      topicId: ZERO_UUID,
      partitions: [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: null }],
    },
  ],
});

const errorOf = ({ topics }: { topics: readonly { partitions: readonly { errorCode: number }[] }[] }) =>
  errorName(topics[0]?.partitions[0]?.errorCode);

async function committed(groupId: string): Promise<number | undefined> {
  const { topics } = await peer().call(OffsetFetch, 7, {
    groupId,
    topics: null,
    groups: [],
    requireStable: false,
  });
  return topics?.[0]?.partitions[0]?.committedOffset;
}

function join(connection: KafkaPeer, groupId: string, memberId = '') {
  const subscription = { topics: ['t'], userData: null, ownedPartitions: [], generationId: -1, rackId: null };
  return connection.call(JoinGroup, 3, {
    groupId,
    memberId,
    groupInstanceId: null,
    sessionTimeoutMs: 30_000,
    rebalanceTimeoutMs: 30_000,
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: writeSubscription(subscription) }],
  });
}

function ownClient() {
  const client = overWebSocket();
  onTestFinished(() => client.close());
  return client;
}

test.each([1, 3])(
  '%i late commit(s) on an abandoned connection do not move the offset back',
  async (count) => {
    const groupId = `late-${count}`;
    const abandoned = peer();
    const { memberEpoch } = await abandoned.call(ConsumerGroupHeartbeat, 1, heartbeat(groupId, 0));
    const pooled = peer();
    await pooled.call(ConsumerGroupHeartbeat, 1, heartbeat(groupId, memberEpoch));
    await peer().call(OffsetCommit, 9, commit(groupId, memberEpoch, 9));
    for (let i = 0; i < count; i++) abandoned.send(OffsetCommit, 9, commit(groupId, memberEpoch, 5 + i));
    abandoned.end();
    await abandoned.closed;
    // A request on another old connection waits as long, so the late commits are decided before it returns.
    await pooled.call(OffsetCommit, 9, { ...commit(groupId, memberEpoch, 0), topics: [] });
    expect(await committed(groupId)).toBe(9);
  },
);

test("Odradek's client cannot commit on an older connection, even one that is open", async () => {
  const [older, newer] = [ownClient(), ownClient()];
  const { memberEpoch } = await older.call(ConsumerGroupHeartbeat, heartbeat('own', 0));
  expect(errorOf(await newer.call(OffsetCommit, commit('own', memberEpoch, 9)))).toBe('NONE');
  expect(errorOf(await older.call(OffsetCommit, commit('own', memberEpoch, 5)))).toBe(
    'COORDINATOR_NOT_AVAILABLE',
  );
});

test('members of a mixed group use pooled connections, and an administrator removes either kind', async () => {
  const groupId = 'mixed';
  const older = peer();
  const { memberEpoch } = await older.call(ConsumerGroupHeartbeat, 1, heartbeat(groupId, 0, 'static'));
  const newer = peer();
  const { memberId, generationId } = await join(newer, groupId);
  const errors: string[] = [];
  for (const connection of [newer, older]) {
    const classic = await connection.call(Heartbeat, 4, {
      groupId,
      memberId,
      generationId,
      groupInstanceId: null,
    });
    const consumer = await connection.call(
      ConsumerGroupHeartbeat,
      1,
      heartbeat(groupId, memberEpoch, 'static'),
    );
    const joined = await join(connection, groupId, memberId);
    errors.push(...[classic, consumer, joined].map(({ errorCode }) => errorName(errorCode)));
  }
  expect(errors).not.toContain('COORDINATOR_NOT_AVAILABLE');

  const remove = async (member: { memberId: string; groupInstanceId: string | null }) =>
    errorName((await newer.call(LeaveGroup, 5, { groupId, members: [member] })).members[0]?.errorCode);
  expect(await remove({ memberId: 'other', groupInstanceId: 'static' })).toBe('FENCED_INSTANCE_ID');
  expect(await remove({ memberId: '', groupInstanceId: 'static' })).toBe('NONE');
  const { groups } = await newer.call(ListGroups, 5, { statesFilter: [], typesFilter: ['classic'] });
  expect(groups).toContainEqual(expect.objectContaining({ groupId }));
  expect(await remove({ memberId, groupInstanceId: null })).toBe('NONE');
});

test('admin requests see the members of a first rebalance, which is not stored yet', async () => {
  const groupId = 'forming';
  await newTopic('unread');
  const { memberId } = await join(peer(), groupId);
  const { groups } = await peer().call(ListGroups, 5, {
    statesFilter: ['CompletingRebalance'],
    typesFilter: [],
  });
  expect(groups).toMatchObject([{ groupId, protocolType: 'consumer', groupType: 'classic' }]);
  expect((await ownClient().call(ConsumerGroupDescribe, { groupIds: [groupId] })).groups).toMatchObject([
    { members: [{ memberId, clientHost: '127.0.0.1', subscribedTopicNames: ['t'] }] },
  ]);
  const deleted = async (name: string) =>
    errorOf(
      await peer().call(OffsetDelete, 0, {
        groupId,
        topics: [{ name, partitions: [{ partitionIndex: 0 }] }],
      }),
    );
  expect([await deleted('t'), await deleted('unread')]).toEqual(['GROUP_SUBSCRIBED_TO_TOPIC', 'NONE']);
});

/** The encoder rejects unsafe integers, so `callWith` replaces this value in its output. */
const PLACEHOLDER = 0x12_3456_789a_bcde;
const LONG_MAX = 2n ** 63n - 1n;

async function callWith<Request, Response>(
  value: bigint,
  api: Api<Request, Response>,
  version: number,
  request: Request,
): Promise<Response> {
  const frame = Buffer.concat(encodeKafkaRequest(api, version, 1, 'peer', request));
  frame.writeBigInt64BE(value, frame.indexOf(PLACEHOLDER.toString(16).padStart(16, '0'), 0, 'hex'));
  const connection = peer();
  connection.raw(frame);
  return decodeKafkaResponse(api, version, await connection.frame()).body;
}

/** Returns the errors of the requests that would store a 64-bit integer. */
async function errorsOfStoring(value: bigint): Promise<string[]> {
  const producer = { producerId: 0, producerEpoch: 0 };
  const request = commit(`large${value}`, -1, PLACEHOLDER);
  const topics = [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset: PLACEHOLDER }] }];
  const marker = { ...producer, transactionResult: false, coordinatorEpoch: 0, transactionVersion: 0 };
  const { markers } = await callWith(value, WriteTxnMarkers, 1, {
    markers: [{ ...marker, producerId: PLACEHOLDER, topics: [{ name: 'missing', partitionIndexes: [0] }] }],
  });
  const altered = await callWith(value, AlterShareGroupOffsets, 0, { groupId: `share${value}`, topics });
  return [
    errorOf(await callWith(value, OffsetCommit, 9, request)),
    errorOf(await callWith(value, TxnOffsetCommit, 3, { ...request, ...producer, transactionalId: 'x' })),
    errorName(altered.errorCode),
    ...markers.map(errorOf),
  ];
}

test.each([2n ** 53n, 2n ** 53n + 1n, LONG_MAX, -(2n ** 53n), -LONG_MAX - 1n])(
  '%s is not a safe integer, and is never stored',
  async (value) => {
    expect(await errorsOfStoring(value)).toEqual([
      ...Array(3).fill('OFFSET_OUT_OF_RANGE'),
      'INVALID_REQUEST',
    ]);
    expect(await committed(`large${value}`)).toBeUndefined();
  },
);

test('2^53 - 1 is stored exactly', async () => {
  const max = Number.MAX_SAFE_INTEGER;
  expect(await errorsOfStoring(BigInt(max))).toEqual([
    'NONE',
    'INVALID_PRODUCER_ID_MAPPING',
    'NONE',
    'UNKNOWN_TOPIC_OR_PARTITION',
  ]);
  expect(await committed(`large${max}`)).toBe(max);
  await ownClient().call(OffsetCommit, commit('large', -1, max));
  expect(await committed('large')).toBe(max);
});

test('a commit may have the retention time Long.MAX_VALUE', async () => {
  const request = { ...commit('retained', -1, Number.MAX_SAFE_INTEGER), retentionTimeMs: PLACEHOLDER };
  expect(errorOf(await callWith(LONG_MAX, OffsetCommit, 2, request))).toBe('NONE');
});

test("only Kafka's plain commits accept the empty group id", async () => {
  expect(errorOf(await peer().call(OffsetCommit, 9, commit('', -1, 4)))).toBe('NONE');
  expect(errorOf(await ownClient().call(OffsetCommit, commit('', -1, 5)))).toBe('INVALID_GROUP_ID');
  expect(await committed('')).toBe(4);
});
