import { expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { topicRecords } from '../../core/cluster/coordinator/support/fakes.ts';
import { KAFKA_CLIENT, OTHER_TOPIC, shareWorld, TOPIC } from './support.ts';

const assignmentOf = (topicId: string, partitions: number[]) => ({
  topicPartitions: [{ topicId, partitions }],
});
const thirdPartition = topicRecords('t', TOPIC, 3).slice(3);
const consumerJoin = {
  groupId: 'g',
  memberId: 'c',
  memberEpoch: 0,
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: -1,
  subscribedTopicNames: ['t'],
  serverAssignor: null,
  topicPartitions: null,
};

test('each member gets all partitions when it joins, without disturbing the others', async () => {
  const { beat, log, coordinator, expectReplicable } = await shareWorld();
  const assignment = assignmentOf(TOPIC, [0, 1]);
  expect(await beat('a', 0, ['t', 't'])).toMatchObject({
    memberEpoch: 1,
    assignment,
    heartbeatIntervalMs: 5000,
  });
  expect(await beat('b', 0, ['t'])).toMatchObject({ memberEpoch: 2, assignment });
  const entries = log.proposals.length;
  expect(await beat('a', 1)).toMatchObject({ errorCode: 0, memberEpoch: 1, assignment: null });
  expect(log.proposals).toHaveLength(entries);
  const { groups } = await coordinator.listGroups({ statesFilter: [], typesFilter: ['Share'] });
  expect(groups).toEqual([{ groupId: 'g', groupState: 'Stable', protocolType: 'share', groupType: 'share' }]);
  expectReplicable();
});

test('invalid heartbeats are rejected', async () => {
  const { beat } = await shareWorld({ groupMembersMax: 1 });
  await beat('a', 0, ['t']);
  expect((await beat('a', 7)).errorCode).toBe(ERROR_CODE.FENCED_MEMBER_EPOCH);
  expect((await beat('b', 1)).errorCode).toBe(ERROR_CODE.UNKNOWN_MEMBER_ID);
  expect((await beat('b', 0, ['t'])).errorCode).toBe(ERROR_CODE.GROUP_MAX_SIZE_REACHED);
  for (const invalid of [beat('a', 0, []), beat('', 0, ['t']), beat('a', -2)])
    expect((await invalid).errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
});

test('an added partition starts at offset 0, and is assigned again if the response is lost', async () => {
  const { beat, log, write, state } = await shareWorld();
  await beat('a', 0, ['t']);
  await write({ startOffset: 50 });
  await log.propose(thirdPartition);
  for (const _attempt of [1, 2])
    expect(await beat('a', 1)).toMatchObject({ memberEpoch: 2, assignment: assignmentOf(TOPIC, [0, 1, 2]) });
  expect([0, 1, 2].map((partition) => state(partition)?.startOffset)).toEqual([50, -1, 0]);
});

test('a topic that is deleted and created again gets new state', async () => {
  const { beat, log, write, expectReplicable } = await shareWorld();
  await beat('a', 0, ['t']);
  await write({ startOffset: 50 });
  await log.propose([{ type: 'RemoveTopic', topicId: TOPIC }]);
  expect(log.committed.shareStates.size).toBe(0);
  expect(await beat('a', 1)).toMatchObject({ assignment: { topicPartitions: [] }, heartbeatIntervalMs: 500 });
  await log.propose(topicRecords('t', OTHER_TOPIC, 1));
  expect((await beat('a', 2)).assignment).toEqual(assignmentOf(OTHER_TOPIC, [0]));
  expect(log.committed.shareStates.toJS()).toMatchObject({
    g: { [OTHER_TOPIC]: { 0: { startOffset: -1 } } },
  });
  expectReplicable();
});

test('members are removed soon after a disconnect, and otherwise after their session timeout', async () => {
  const { beat, log, time, coordinator, configure } = await shareWorld();
  await configure('share.session.timeout.ms', '10000');
  await beat('odradek', 0, ['t'], { client: { ...KAFKA_CLIENT, usesServerTimeouts: true } });
  for (const id of ['java', 'silent']) await beat(id, 0, ['t']);
  for (const id of ['odradek', 'java']) coordinator.memberDisconnected('g', id, 1);
  const membersAfter = async (ms: number) => {
    await time.pass(ms);
    return [...(log.committed.groups.get('g')?.members.keys() ?? [])].sort();
  };
  expect(await membersAfter(1600)).toEqual(['java', 'silent']);
  expect(await membersAfter(5000)).toEqual(['silent']);
  coordinator.onLeader('dead');
  expect(await membersAfter(9000)).toEqual(['silent']);
  expect(await membersAfter(1100)).toEqual([]);
});

test('an empty share group neither expires nor changes its kind', async () => {
  const { reset, coordinator, time, state } = await shareWorld({ offsetsRetentionMs: 1 });
  await reset(5);
  await time.pass(500);
  expect((await coordinator.heartbeat(consumerJoin, KAFKA_CLIENT)).errorCode).toBe(
    ERROR_CODE.GROUP_ID_NOT_FOUND,
  );
  const partitions = [
    { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: null },
  ];
  const commit = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, groupInstanceId: null };
  const { topics } = await coordinator.commitOffsets(
    { ...commit, topics: [{ topicId: TOPIC, partitions }] },
    { connectionId: 1 },
  );
  expect(topics[0]?.partitions[0]?.errorCode).toBe(ERROR_CODE.GROUP_ID_NOT_FOUND);
  expect(state()?.startOffset).toBe(5);
});

test('a consumer group follows its group configs, and does not become a share group', async () => {
  const { beat, reset, coordinator, configure } = await shareWorld();
  await configure('consumer.session.timeout.ms', '50000');
  await configure('consumer.heartbeat.interval.ms', '7000');
  expect(await coordinator.heartbeat(consumerJoin, KAFKA_CLIENT)).toMatchObject({
    sessionTimeoutMs: 50_000,
    heartbeatIntervalMs: 7000,
  });
  await coordinator.heartbeat({ ...consumerJoin, memberEpoch: -1 }, KAFKA_CLIENT);
  for (const response of [await beat('a', 0, ['t']), await reset(0)])
    expect(response.errorCode).toBe(ERROR_CODE.GROUP_ID_NOT_FOUND);
});

test('offsets and the group can be changed only while it is empty', async () => {
  const { beat, reset, coordinator, shares } = await shareWorld();
  await beat('a', 0, ['t']);
  const responses = [
    await reset(0),
    await shares.deleteOffsets({ groupId: 'g', topics: [{ topicName: 't' }] }),
    ...(await coordinator.deleteGroups({ groupsNames: ['g'] })).results,
  ];
  expect(responses.map(({ errorCode }) => errorCode)).toEqual(new Array(3).fill(ERROR_CODE.NON_EMPTY_GROUP));
});

test.each(['sharePartitionsMax', 'sharePartitionsPerGroupMax'])(
  '%s rejects a new member but not a working one',
  async (limit) => {
    const { beat, log, logger } = await shareWorld({ [limit]: 2 });
    await beat('a', 0, ['t']);
    await log.propose(thirdPartition);
    expect(await beat('a', 1)).toMatchObject({ errorCode: 0, assignment: null });
    expect(logger.lines.at(-1)).toMatchObject({ level: 'warn', fields: { limit: `limits.${limit}` } });
    expect((await beat('b', 0, ['t'])).errorMessage).toContain(`limits.${limit}`);
  },
);
