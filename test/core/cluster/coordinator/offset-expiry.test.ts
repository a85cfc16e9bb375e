import { expect, it } from 'vitest';
import type { Phase } from '../../../../src/core/cluster/coordinator/classic/classic-group.ts';
import { decideDeleteOffsets } from '../../../../src/core/cluster/coordinator/deletion.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import { expiredOffsets } from '../../../../src/core/cluster/coordinator/offsets.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import type { RecordOf } from '../../../../src/core/cluster/metadata/records.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { STORED_GROUPS } from './support/fakes.ts';

const TOPICS = { read: 'AQEBAQEBAQEBAQEBAQEBAQ', dropped: 'AgICAgICAgICAgICAgICAg' };
const RETENTION_MS = GROUP_LIMITS.offsetsRetentionMs;
const COMMITTED_AT_MS = 1_000;

interface Setting {
  /** The protocol type of a classic group. Undefined for a consumer group. */
  readonly protocolType?: string;
  readonly phase?: Phase;
  /** The topics to which the group's only member subscribes. Undefined for an empty group. */
  readonly subscribed?: string[];
  readonly pattern?: string | null;
  readonly emptySinceMs?: number;
}

/** Builds an image with a group that has committed offsets for both topics. */
function groupOf({ protocolType, subscribed, pattern = null, emptySinceMs = -1 }: Setting): MetadataImage {
  const classic = protocolType === undefined ? null : { protocolType, protocolName: 'range', leaderId: 'a' };
  const epochs = { groupEpoch: 1, assignmentEpoch: 1 };
  const member: RecordOf<'GroupMember'> = {
    type: 'GroupMember',
    groupId: 'g',
    memberId: 'a',
    memberEpoch: 1,
    previousMemberEpoch: 0,
    instanceId: null,
    rackId: null,
    clientId: '',
    clientHost: '',
    rebalanceTimeoutMs: 1,
    assignedPartitions: [],
    partitionsPendingRevocation: [],
    serverAssignor: null,
    sessionTimeoutMs: 1,
    subscribedTopicNames: subscribed ?? [],
    subscribedTopicRegex: pattern,
    classic: classic && { protocols: [], assignment: new Uint8Array(0) },
  };
  const partition = { partition: 0, replicas: [1], isr: [1], elr: [], leader: 1, leaderEpoch: 0 };
  const commit = {
    partition: 0,
    offset: 1,
    leaderEpoch: 0,
    metadata: '',
    commitTimestampMs: COMMITTED_AT_MS,
  };
  const topicIds = Object.values(TOPICS);
  return EMPTY_IMAGE.apply(
    [
      ...Object.entries(TOPICS).map(([name, topicId]) => ({ type: 'Topic' as const, name, topicId })),
      ...topicIds.map((topicId) => ({
        type: 'Partition' as const,
        topicId,
        partitionEpoch: 0,
        reassignment: null,
        ...partition,
      })),
      { type: 'Group', groupId: 'g', ...epochs, assignorName: '', emptySinceMs, classic },
      ...(subscribed ? [member] : []),
      { type: 'GroupOffsets', groupId: 'g', commits: topicIds.map((topicId) => ({ ...commit, topicId })) },
    ],
    1,
  );
}

/** Returns the topics whose offsets have expired after `idleMs`, or `group` if the whole group has. */
function expiredOf(setting: Setting, idleMs = RETENTION_MS): string[] {
  const phaseOf = () => setting.phase;
  const nowMs = COMMITTED_AT_MS + idleMs;
  const image = groupOf(setting);
  return expiredOffsets(image, image.groups.values(), nowMs, GROUP_LIMITS, phaseOf).map((record) =>
    record.type === 'RemoveGroupOffsets' && record.topicId === TOPICS.dropped ? 'dropped' : 'group',
  );
}

const classic = { protocolType: 'consumer', phase: 'Stable' } as const;

it('removes a group that has been empty for the retention time', () => {
  expect(expiredOf({})).toEqual(['group']);
  expect(expiredOf({}, RETENTION_MS - 1)).toEqual([]);
  const emptySinceMs = COMMITTED_AT_MS + 5;
  expect(expiredOf({ emptySinceMs }, RETENTION_MS + 4)).toEqual([]);
  expect(expiredOf({ emptySinceMs }, RETENTION_MS + 5)).toEqual(['group']);
});

it('expires the offsets of unsubscribed topics in classic and consumer groups (KIP-211)', () => {
  for (const protocol of [{}, classic]) {
    expect(expiredOf({ ...protocol, subscribed: ['read'] })).toEqual(['dropped']);
    expect(expiredOf({ ...protocol, subscribed: ['read'] }, RETENTION_MS - 1)).toEqual([]);
    expect(expiredOf({ ...protocol, subscribed: ['read', 'dropped'] })).toEqual([]);
  }
});

it('counts topics that match the pattern of a member as subscribed', () => {
  expect(expiredOf({ subscribed: [], pattern: 're.*' })).toEqual(['dropped']);
  expect(expiredOf({ subscribed: [], pattern: '.*' })).toEqual([]);
});

it('keeps all offsets while the subscriptions are unknown', () => {
  expect(expiredOf({ protocolType: 'connect', phase: 'Stable', subscribed: [] })).toEqual([]);
  // For a classic member, an empty topic list means that its subscription could not be decoded.
  expect(expiredOf({ ...classic, subscribed: [] })).toEqual([]);
  expect(expiredOf({ ...classic, phase: 'PreparingRebalance', subscribed: ['read'] })).toEqual([]);
  // The first members are still joining, so they are not in the image yet.
  expect(expiredOf({ phase: 'PreparingRebalance' })).toEqual([]);
});

it('deletes offsets on request only if they are not in use', () => {
  const topics = Object.keys(TOPICS).map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }));
  const deleteIn = (setting: Setting) =>
    decideDeleteOffsets(groupOf(setting), { groupId: 'g', topics }, STORED_GROUPS);
  const { records, response } = deleteIn({ ...classic, subscribed: ['read'] });
  expect(records).toMatchObject([{ topicId: TOPICS.dropped }]);
  expect(response.topics.map(({ partitions }) => partitions[0]?.errorCode)).toEqual([
    ERROR_CODE.GROUP_SUBSCRIBED_TO_TOPIC,
    ERROR_CODE.NONE,
  ]);
  expect(() => deleteIn({ protocolType: 'connect', phase: 'Stable', subscribed: [] })).toThrow(
    expect.objectContaining({ code: 'NON_EMPTY_GROUP' }),
  );
});
