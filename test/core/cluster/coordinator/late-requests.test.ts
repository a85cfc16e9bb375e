/** Tests requests from an abandoned connection that arrive after newer requests on another connection. */

import { beforeEach, expect, test } from 'vitest';
import { GroupCoordinator } from '../../../../src/core/cluster/coordinator/coordinator.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { FakeLog, FakeLogger, FakeTime, fakeRandom, topicRecords } from './support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const [OLD, NEW] = [1, 2];

let log: FakeLog;
let time: FakeTime;
let coordinator: GroupCoordinator;

beforeEach(async () => {
  log = new FakeLog();
  time = new FakeTime();
  coordinator = new GroupCoordinator({
    log,
    clock: time,
    timers: time,
    random: fakeRandom,
    logger: new FakeLogger(),
  });
  await log.propose([{ type: 'CatalogueLevel', level: PROTOCOL_VERSION }, ...topicRecords('t', TOPIC, 4)]);
  coordinator.onLeader();
});

/** Returns the member's assigned partitions, or the error. */
async function beat(memberId: string, memberEpoch: number, owned: number[], connectionId = NEW) {
  const { errorCode, assignment } = await coordinator.heartbeat(
    {
      groupId: 'g',
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: ['t'],
      serverAssignor: null,
      topicPartitions: owned.length > 0 ? [{ topicId: TOPIC, partitions: owned }] : [],
    },
    { clientId: 'c', clientHost: 'h', connectionId, usesServerTimeouts: true },
  );
  return errorCode === ERROR_CODE.NONE
    ? assignment?.topicPartitions.flatMap(({ partitions }) => partitions)
    : errorCode;
}

async function commit(memberId: string, epoch: number, committedOffset: number, connectionId: number) {
  const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: null };
  const topics = [{ topicId: TOPIC, partitions: [partition] }];
  const ids = { groupId: 'g', memberId, generationIdOrMemberEpoch: epoch, groupInstanceId: null };
  await coordinator.commitOffsets({ ...ids, topics }, { connectionId });
  return log.committed.groups.get('g')?.offsets.get(TOPIC)?.get(0)?.offset;
}

test('a delayed heartbeat does not release a partition that was assigned after it was sent', async () => {
  await beat('a', 0, []);
  await beat('b', 0, [], OLD);
  // Member b's report that it owns nothing is delayed here, so it retries.
  await beat('a', 1, [0, 1, 2, 3]);
  await beat('a', 1, [0, 1]);
  expect(await beat('b', 2, [])).toEqual([2, 3]);
  await beat('b', 2, [2, 3]);
  await beat('c', 0, []);
  expect(await beat('b', 2, [2, 3])).toEqual([2]);
  expect(await beat('b', 2, [], OLD)).toBe(ERROR_CODE.COORDINATOR_NOT_AVAILABLE);
  expect(await beat('c', 3, [])).toEqual([]);
  await beat('b', 2, [2]);
  expect(await beat('c', 3, [])).toEqual([3]);
});

test('a delayed join does not fence a member that has since rejoined', async () => {
  await beat('a', 0, []);
  expect(await beat('a', 0, [], OLD)).toBe(ERROR_CODE.COORDINATOR_NOT_AVAILABLE);
  expect(await beat('a', 1, [0, 1, 2, 3])).toEqual([0, 1, 2, 3]);
});

test('a delayed commit does not overwrite a newer one', async () => {
  await beat('a', 0, []);
  expect(await commit('a', 1, 5, OLD)).toBe(5);
  expect(await commit('a', 1, 9, NEW)).toBe(9);
  expect(await commit('a', 1, 7, OLD)).toBe(9);
});

test("a classic member's delayed commit does not overwrite a newer one, even after a re-election", async () => {
  const request = {
    groupId: 'g',
    memberId: '',
    groupInstanceId: null,
    protocolType: 'consumer',
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 60_000,
    protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
  };
  const client = { clientId: 'c', clientHost: 'h', connectionId: OLD, usesServerTimeouts: false };
  const joining = coordinator.join({
    request,
    client,
    requiresKnownMemberId: false,
    canSkipAssignment: true,
  });
  await time.pass(5_000);
  const { memberId, generationId } = await joining;
  const ids = { groupId: 'g', memberId, groupInstanceId: null, generationId };
  await coordinator.sync({ ...ids, protocolType: null, protocolName: null, assignments: [] });
  expect(await commit(memberId, generationId, 5, OLD)).toBe(5);
  expect(await commit(memberId, generationId, 9, NEW)).toBe(9);
  expect(await commit(memberId, generationId, 7, OLD)).toBe(9);
  coordinator.onNotLeader();
  coordinator.onLeader();
  expect(await commit(memberId, generationId, 7, OLD)).toBe(9);
  expect(await commit(memberId, generationId, 10, NEW)).toBe(10);
});

test('a delayed request is still rejected after the coordinator is re-elected', async () => {
  await beat('a', 0, []);
  await commit('a', 1, 9, NEW);
  coordinator.onNotLeader();
  coordinator.onLeader();
  expect(await commit('a', 1, 7, OLD)).toBe(9);
  expect(await beat('a', 0, [], OLD)).toBe(ERROR_CODE.COORDINATOR_NOT_AVAILABLE);
  expect(await commit('a', 1, 10, NEW)).toBe(10);
});
