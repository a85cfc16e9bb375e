import { beforeEach, describe, expect, it, vi } from 'vitest';
import { GroupCoordinator } from '../../../../src/core/cluster/coordinator/coordinator.ts';
import { GROUP_LIMITS, type GroupLimits } from '../../../../src/core/cluster/coordinator/limits.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { ERROR_CODE, KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { METADATA_FORMAT } from '../../../../src/node/metadata.ts';
import { FakeLog, FakeLogger, FakeTime, fakeRandom, settled, topicRecords } from './support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: true };

let log: FakeLog;
let time: FakeTime;
let logger: FakeLogger;
let coordinator: GroupCoordinator;

const coordinatorWith = (limits: Partial<GroupLimits>) =>
  new GroupCoordinator({ log, clock: time, timers: time, random: fakeRandom, logger, limits });

beforeEach(async () => {
  log = new FakeLog();
  time = new FakeTime();
  logger = new FakeLogger();
  coordinator = coordinatorWith({});
  await log.propose(topicRecords('t', TOPIC, 4));
  log.proposals.length = 0;
});

const beat = (
  memberId: string,
  memberEpoch: number,
  subscribedTopicNames: string[] | null = null,
  groupId = 'g',
) =>
  coordinator.heartbeat(
    {
      groupId,
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames,
      serverAssignor: null,
      topicPartitions: null,
    },
    CLIENT,
  );

const commit = (
  groupId: string,
  partition: number,
  offset: number,
  memberId = '',
  epoch = -1,
  committedMetadata: string | null = null,
) => {
  const committed = {
    partitionIndex: partition,
    committedOffset: offset,
    committedLeaderEpoch: -1,
    committedMetadata,
  };
  const topics = [{ topicId: TOPIC, partitions: [committed] }];
  const request = { groupId, memberId, generationIdOrMemberEpoch: epoch, groupInstanceId: null, topics };
  return coordinator.commitOffsets(request, CLIENT);
};

const fetch = (groupId: string) =>
  coordinator.fetchOffsets({
    groups: [{ groupId, memberId: null, memberEpoch: -1, topics: null }],
    requireStable: false,
  });

/** The maximum size of a Raft entry (`proposalBytesMax`). */
const ENTRY_BYTES_MAX = 4 * 1024 * 1024;
const entryBytes = (records: readonly MetadataRecord[]) =>
  METADATA_FORMAT.encode(records, PROTOCOL_VERSION).length;

/** Returns whether a promise has settled, without waiting for it. */
async function isDone(promise: Promise<unknown>): Promise<boolean> {
  let done = false;
  promise.then(
    () => {
      done = true;
    },
    () => {
      done = true;
    },
  );
  await settled();
  return done;
}

describe('a coordinator', () => {
  it('returns no stale state after it was deposed', async () => {
    coordinator.onLeader();
    const { memberEpoch } = await beat('a', 0, ['t']);
    expect(await beat('a', memberEpoch)).toMatchObject({ errorCode: ERROR_CODE.NONE });
    log.isReplaced = true;
    expect(await beat('a', memberEpoch)).toMatchObject({
      errorCode: ERROR_CODE.NOT_COORDINATOR,
      assignment: null,
    });
  });

  it('rejects every request with NOT_COORDINATOR while it is inactive', async () => {
    const { NOT_COORDINATOR } = ERROR_CODE;
    expect(await beat('a', 0, ['t'])).toMatchObject({ errorCode: NOT_COORDINATOR });
    const committed = await commit('g', 0, 1);
    expect(committed.topics[0]?.partitions[0]?.errorCode).toBe(NOT_COORDINATOR);
    expect((await fetch('g')).groups[0]?.errorCode).toBe(NOT_COORDINATOR);
    expect(await coordinator.listGroups({ statesFilter: [], typesFilter: [] })).toMatchObject({
      errorCode: NOT_COORDINATOR,
    });
    expect((await coordinator.describeGroups({ groupIds: ['g'] })).groups[0]?.errorCode).toBe(
      NOT_COORDINATOR,
    );
    expect((await coordinator.deleteGroups({ groupsNames: ['g'] })).results[0]?.errorCode).toBe(
      NOT_COORDINATOR,
    );
    expect(logger.lines).toHaveLength(6);
    expect(logger.lines.every(({ level }) => level === 'debug')).toBe(true);
  });

  it("responds to a heartbeat only after the group's pending records are committed", async () => {
    coordinator.onLeader();
    log.auto = false;
    const joining = beat('a', 0, ['t']);
    const following = beat('a', 1);
    expect(await isDone(joining)).toBe(false);
    expect(await isDone(following)).toBe(false);
    log.commit();
    expect(await joining).toMatchObject({ errorCode: 0, memberEpoch: 1 });
    expect(await following).toMatchObject({ errorCode: 0, memberEpoch: 1 });
    expect(await beat('a', 1)).toMatchObject({ errorCode: 0 });
  });

  it("responds to one group's heartbeats while another group's change waits for the quorum", async () => {
    coordinator.onLeader();
    await beat('a', 0, ['t'], 'settled');
    log.auto = false;
    const joining = beat('a', 0, ['t'], 'changing');
    expect(await isDone(beat('a', 1, null, 'settled'))).toBe(true);
    expect(await isDone(joining)).toBe(false);
    log.commit();
    await joining;
  });

  it('batches the commits that arrive while an append is in flight', async () => {
    coordinator.onLeader();
    log.auto = false;
    const first = commit('g', 0, 1);
    const rest = [commit('g', 0, 2), commit('g', 1, 7), commit('h', 0, 9), commit('g', 0, 3)];
    await settled();
    expect(log.proposals).toHaveLength(1);
    log.commit(1);
    expect((await first).topics[0]?.partitions[0]?.errorCode).toBe(0);
    await settled();
    expect(log.proposals).toHaveLength(2);
    // The entry has one record per group, with only the last commit of each partition.
    expect(log.proposals[1]).toMatchObject([
      {
        groupId: 'g',
        commits: [
          { partition: 0, offset: 3 },
          { partition: 1, offset: 7 },
        ],
      },
      { groupId: 'h', commits: [{ partition: 0, offset: 9 }] },
    ]);
    expect(await isDone(Promise.all(rest))).toBe(false);
    log.commit();
    await Promise.all(rest);
    expect(log.committed.groups.get('g')?.offsets.get(TOPIC)?.get(0)?.offset).toBe(3);
  });

  it('reserves an offset in __consumer_offsets for the group metadata after each membership change', async () => {
    const ends = async () => {
      await commit('g', 0, 1, 'a', log.committed.groups.get('g')?.members.get('a')?.memberEpoch);
      return Math.max(...log.committed.offsetsLogEnds);
    };
    await log.propose([{ type: 'CatalogueLevel', level: 4 }]);
    coordinator.onLeader();
    await beat('a', 0, ['t']);
    expect([await ends(), await ends()]).toEqual([2, 3]);
    await beat('b', 0, ['t']);
    expect([await ends(), await ends()]).toEqual([5, 6]);
  });

  it('appends queued commits before later changes', async () => {
    coordinator.onLeader();
    log.auto = false;
    const commits = [commit('g', 0, 1), commit('g', 0, 2)];
    const joining = beat('a', 0, ['t']);
    await settled();
    expect(log.proposals.slice(1).map((records) => records.map(({ type }) => type))).toEqual([
      ['GroupOffsets'],
      ['Group', 'GroupMember', 'GroupTarget'],
    ]);
    log.commit();
    await Promise.all([...commits, joining]);
  });

  it('keeps batches of commits within the entry size limit', async () => {
    coordinator.onLeader();
    log.auto = false;
    const metadata = 'm'.repeat(GROUP_LIMITS.offsetMetadataBytesMax);
    const commits = Array.from({ length: 1_100 }, (_, n) => commit(`g${n}`, 0, n, '', -1, metadata));
    log.commit();
    await settled();
    log.commit();
    for (const { topics } of await Promise.all(commits)) expect(topics[0]?.partitions[0]?.errorCode).toBe(0);
    expect(Math.max(...log.proposals.map(entryBytes))).toBeLessThan(ENTRY_BYTES_MAX);
  });

  it('rejects commits beyond commitsPendingMax with a retriable error', async () => {
    coordinator = coordinatorWith({ commitsPendingMax: 2 });
    coordinator.onLeader();
    log.auto = false;
    const accepted = [commit('g', 0, 1), commit('g', 0, 2), commit('g', 0, 3)];
    const rejected = await commit('g', 0, 4);
    expect(rejected.topics[0]?.partitions[0]?.errorCode).toBe(ERROR_CODE.COORDINATOR_LOAD_IN_PROGRESS);
    log.commit();
    await settled();
    log.commit();
    await Promise.all(accepted);
  });

  it('fetches only committed offsets, after confirming its leadership and without writing to the log', async () => {
    coordinator.onLeader();
    await commit('g', 2, 5);
    log.auto = false;
    void commit('g', 2, 6);
    const entries = log.proposals.length;
    const offset = async () => (await fetch('g')).groups[0]?.topics[0]?.partitions[0]?.committedOffset;
    expect(await offset()).toBe(5);
    log.commit();
    expect(await offset()).toBe(6);
    expect(log.proposals).toHaveLength(entries);
    log.isReplaced = true;
    expect((await fetch('g')).groups[0]?.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
  });

  it('fails all pending requests when it loses leadership', async () => {
    coordinator.onLeader();
    log.auto = false;
    const waiting = [beat('a', 0, ['t']), beat('a', 1)];
    const commits = [commit('h', 0, 1), commit('h', 0, 2)];
    log.lose();
    coordinator.onNotLeader();
    for (const reply of await Promise.all(waiting)) expect(reply.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
    for (const reply of await Promise.all(commits))
      expect(reply.topics[0]?.partitions[0]?.errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
    await time.pass(60_000);
    expect(log.committed.groups.size).toBe(0);
  });

  it('removes members and offsets when they expire', async () => {
    coordinator = coordinatorWith({ offsetsRetentionMs: 3_600_000 });
    coordinator.onLeader();
    await beat('a', 0, ['t']);
    await commit('g', 0, 1, 'a', 1);
    await time.pass(5_900);
    expect(log.committed.groups.get('g')?.members.size).toBe(1);
    await time.pass(200);
    expect(log.committed.groups.get('g')?.members.size).toBe(0);
    await time.pass(3_500_000);
    expect(log.committed.groups.has('g')).toBe(true);
    await time.pass(700_000);
    expect(log.committed.groups.has('g')).toBe(false);
  });

  it('retries the removal of a member after a throttled append', async () => {
    coordinator.onLeader();
    await beat('silent', 0, ['t']);
    await time.pass(3_000);
    await beat('leaving', 0, ['t']);
    const busy = vi
      .spyOn(log, 'propose')
      .mockImplementation(() => Promise.reject(new KafkaError('THROTTLING_QUOTA_EXCEEDED')));
    expect(await beat('leaving', -1)).toMatchObject({ errorCode: ERROR_CODE.COORDINATOR_LOAD_IN_PROGRESS });
    await time.pass(3_500);
    busy.mockRestore();
    await time.pass(200);
    expect([...(log.committed.groups.get('g')?.members.keys() ?? [])]).toEqual(['leaving']);
    await time.pass(6_000);
    expect(log.committed.groups.get('g')?.members.size).toBe(0);
  });

  it("removes expired members even if another group's change is too large for the log", async () => {
    coordinator.onLeader();
    await Promise.all([beat('a', 0, ['t'], 'large'), beat('a', 0, ['t'], 'small')]);
    const propose = log.propose.bind(log);
    vi.spyOn(log, 'propose').mockImplementation((records) =>
      records.some((record) => 'groupId' in record && record.groupId === 'large')
        ? Promise.reject(new KafkaError('RECORD_LIST_TOO_LARGE'))
        : propose(records),
    );
    await time.pass(6_500);
    expect(log.committed.groups.get('small')?.members.size).toBe(0);
  });

  it('does not expire an offset that is being committed again', async () => {
    coordinator = coordinatorWith({
      offsetsRetentionMs: 1_000_000,
      offsetsRetentionCheckIntervalMs: 600_000,
    });
    coordinator.onLeader();
    await commit('g', 0, 1);
    await time.pass(1_199_900);
    expect(log.committed.groups.has('g')).toBe(true);
    log.auto = false;
    // The second commit is still queued behind the first when the expiry check runs.
    const committing = [commit('h', 0, 1), commit('g', 0, 2)];
    await time.pass(600);
    log.auto = true;
    log.commit();
    await Promise.all(committing);
    expect(log.committed.groups.get('g')?.offsets.get(TOPIC)?.get(0)?.offset).toBe(2);
  });

  it('expires the offsets of many groups in short steps that stay within the entry size limit', async () => {
    const position = { topicId: TOPIC, offset: 1, leaderEpoch: 0, metadata: '', commitTimestampMs: 0 };
    const commits = Array.from({ length: 1_000 }, (_, partition) => ({ ...position, partition }));
    const groupIds = Array.from({ length: 100 }, (_, n) => `console-consumer-${n}`);
    await log.propose(groupIds.map((groupId) => ({ type: 'GroupOffsets', groupId, commits })));
    log.proposals.length = 0;
    time.nowMs += GROUP_LIMITS.offsetsRetentionMs;
    coordinator.onLeader();
    await time.pass(200);
    expect(log.committed.groups.size).toBeGreaterThan(90);
    await time.pass(5_000);
    expect(log.committed.groups.size).toBe(0);
    expect(Math.max(...log.proposals.map(entryBytes))).toBeLessThan(ENTRY_BYTES_MAX);
  });

  it('lists, describes and deletes groups', async () => {
    coordinator.onLeader();
    await beat('a', 0, ['t']);
    await commit('offsets-only', 0, 1);
    const listed = await coordinator.listGroups({ statesFilter: [], typesFilter: [] });
    expect(listed.groups.map(({ groupId, groupState }) => [groupId, groupState])).toEqual([
      ['g', 'Stable'],
      ['offsets-only', 'Empty'],
    ]);
    const empty = await coordinator.listGroups({ statesFilter: ['EMPTY'], typesFilter: ['Classic'] });
    expect(empty.groups).toMatchObject([{ groupId: 'offsets-only', protocolType: '' }]);
    expect((await coordinator.listGroups({ statesFilter: [], typesFilter: ['share'] })).groups).toEqual([]);
    const described = await coordinator.describeGroups({ groupIds: ['g', 'none'] });
    expect(described.groups[0]).toMatchObject({
      groupState: 'Stable',
      groupEpoch: 1,
      assignorName: 'uniform',
      members: [
        {
          memberId: 'a',
          clientId: 'c',
          assignment: { topicPartitions: [{ topicName: 't', partitions: [0, 1, 2, 3] }] },
        },
      ],
    });
    expect(described.groups[1]).toMatchObject({
      groupState: 'Dead',
      errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND,
    });
    const deleted = await coordinator.deleteGroups({ groupsNames: ['g', 'offsets-only', 'none'] });
    expect(deleted.results).toEqual([
      { groupId: 'g', errorCode: ERROR_CODE.NON_EMPTY_GROUP },
      { groupId: 'offsets-only', errorCode: ERROR_CODE.NONE },
      { groupId: 'none', errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND },
    ]);
    expect(log.committed.groups.has('offsets-only')).toBe(false);
  });
});
