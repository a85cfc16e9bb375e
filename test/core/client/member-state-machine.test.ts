import { expect, test } from 'vitest';
import { MemberStateMachine } from '../../../src/core/client/consumer/member-state-machine.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ';
const SESSION_TIMEOUT_MS = 6_000;
const DISCONNECT_GRACE_MS = 1_500;

function responseWith(partitions: number[] | null, memberEpoch = 1) {
  return {
    throttleTimeMs: 0,
    errorCode: 0,
    errorMessage: null,
    memberId: 'm',
    memberEpoch,
    heartbeatIntervalMs: 500,
    assignment: partitions && { topicPartitions: [{ topicId: TOPIC, partitions }] },
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    disconnectGraceMs: DISCONNECT_GRACE_MS,
  };
}

const OPTIONS = {
  groupId: 'g',
  memberId: 'm',
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: 60_000,
  sessionTimeoutMs: SESSION_TIMEOUT_MS,
  maxPollIntervalMs: 60_000,
  serverAssignor: null,
};

/** Returns a member that owns partition 0 and sent its last successful heartbeat at 1,000 ms. */
function owner(): MemberStateMachine {
  const member = new MemberStateMachine(OPTIONS);
  member.subscribe({ names: ['t'] }, 0);
  member.heartbeat(0);
  member.onResponse(responseWith([0]), 1);
  const step = member.begin();
  if (step) member.completed(step, 2);
  member.heartbeat(1_000);
  member.onResponse(responseWith(null), 1_010);
  return member;
}

test('without heartbeat responses, a member loses its partitions after the session timeout and rejoins', () => {
  const member = owner();
  expect(member.heartbeat(1_600)).toBeDefined();
  expect(member.heartbeatTimeoutMs).toBe(SESSION_TIMEOUT_MS / 3);
  expect(member.ownsUntilMs).toBe(1_000 + SESSION_TIMEOUT_MS / 2);
  expect(member.expire(6_999)).toBe(false);
  expect(member.expire(7_000)).toBe(true);
  const step = member.begin();
  expect(step).toMatchObject({ kind: 'lost', partitions: [{ partition: 0 }] });
  if (step) member.completed(step, 7_001);
  // A late response to a heartbeat of the previous membership is ignored.
  member.onResponse(responseWith([0]), 7_002);
  expect(member.begin()).toBeUndefined();
  expect(member.heartbeatTimeoutMs).toBe(Number.POSITIVE_INFINITY);
  expect(member.heartbeat(7_002)).toMatchObject({ memberEpoch: 0, topicPartitions: [] });
});

// BROKER_NOT_AVAILABLE occurs if the connection closed between two heartbeats.
test.each(['NETWORK_EXCEPTION', 'BROKER_NOT_AVAILABLE'] as const)(
  'a disconnected member (%s) stops consuming after the grace period but keeps its partitions',
  (code) => {
    const member = owner();
    member.heartbeat(1_600);
    member.onFailure(new KafkaError(code), 1_700, 1_800);
    expect(member.ownsUntilMs).toBe(1_000 + DISCONNECT_GRACE_MS);
    expect(member.expire(3_000)).toBe(false);
    member.heartbeat(3_000);
    member.onResponse(responseWith(null), 3_010);
    expect(member.ownsUntilMs).toBe(3_000 + SESSION_TIMEOUT_MS / 2);
    expect(member.begin()).toBeUndefined();
  },
);

test('a partition omitted from the owned list is added only after it is assigned again', () => {
  const member = owner();
  member.heartbeat(1_600);
  member.onResponse(responseWith([0, 1]), 1_610);
  expect(member.heartbeat(2_200)?.topicPartitions).toEqual([{ topicId: TOPIC, partitions: [0] }]);
  // The coordinator may have assigned partition 1 to another member by now.
  expect(member.begin()).toBeUndefined();
  member.onResponse(responseWith([0, 1]), 2_210);
  expect(member.begin()).toMatchObject({ kind: 'assign', partitions: [{ partition: 1 }] });
});

test('partitions that are being added are reported as owned', () => {
  const member = owner();
  member.heartbeat(1_600);
  member.onResponse(responseWith([0, 1]), 1_610);
  expect(member.begin()).toMatchObject({ kind: 'assign', partitions: [{ partition: 1 }] });
  member.heartbeat(1_700);
  member.onFailure(new KafkaError('REQUEST_TIMED_OUT'), 1_800, 1_800);
  expect(member.heartbeat(1_800)?.topicPartitions).toEqual([{ topicId: TOPIC, partitions: [0, 1] }]);
});

test('after a fatal error, a member loses its partitions before it rejoins', () => {
  const member = owner();
  member.subscribe({ names: ['no topic'] }, 1_600);
  member.heartbeat(1_600);
  member.onFailure(new KafkaError('INVALID_REQUEST'), 1_610, 0);
  // The session has expired in the meantime, and partition 0 belongs to another member.
  member.subscribe({ names: ['t'] }, 60_000);
  expect(member.heartbeat(60_000)).toBeUndefined();
  const step = member.begin();
  expect(step).toMatchObject({ kind: 'lost', partitions: [{ partition: 0 }] });
  if (step) member.completed(step, 60_001);
  expect(member.heartbeat(60_001)).toMatchObject({ memberEpoch: 0, topicPartitions: [] });
});

test('a join with an instance id that is in use is retried until its holder is known to be alive', () => {
  const member = new MemberStateMachine({ ...OPTIONS, instanceId: 'one' });
  member.subscribe({ names: ['t'] }, 0);
  for (let nowMs = 0; nowMs < 15_000; nowMs += 1_000) {
    expect(member.heartbeat(nowMs)).toMatchObject({ memberEpoch: 0, instanceId: 'one' });
    member.onFailure(new KafkaError('UNRELEASED_INSTANCE_ID'), nowMs, nowMs + 1_000);
    expect(member.failure).toBeUndefined();
  }
  member.heartbeat(15_000);
  member.onFailure(new KafkaError('UNRELEASED_INSTANCE_ID'), 15_000, 16_000);
  expect(member.failure).toMatchObject({ advice: expect.stringContaining('groupInstanceId') });
  expect(member.nextHeartbeatMs).toBe(Number.POSITIVE_INFINITY);
});
