/**
 * The rules of committed offsets: who may commit them, how they are read, and when they expire. Pure
 * functions over the image.
 */

import type { GroupImage, GroupMemberImage, MetadataImage, TopicImage } from '../metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../metadata/records.ts';
import { topicAsked, unknownTopic } from '../metadata/topic-asked.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../protocol/errors.ts';
import type { OffsetCommitRequest, OffsetCommitResponse } from '../protocol/messages/offset-commit.ts';
import type { OffsetFetchRequest, OffsetFetchResponse } from '../protocol/messages/offset-fetch.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import type { GroupLimits } from './limits.ts';
import { partitionKey, toKeys } from './partitions.ts';
import { isEmpty, type PhaseOf, subscribedTopics } from './subscriptions.ts';
import { checkGroupId, JOIN_EPOCH } from './validate.ts';

type Commit = RecordOf<'GroupOffsets'>['commits'][number];
type AskedGroup = OffsetFetchRequest['groups'][number];
type FoundGroup = OffsetFetchResponse['groups'][number];

/** The epoch that a client sends with a commit or fetch when it is no member. */
const NO_EPOCH = -1;

/**
 * Returns the accepted commits of a request, and its response. Throws a `KafkaError` when the whole request
 * is refused. A commit by a member that has been fenced since is never accepted, because its epoch is old.
 */
export function decideCommit(
  image: MetadataImage,
  request: OffsetCommitRequest,
  wallMs: number,
  limits: GroupLimits,
): { commits: Commit[]; response: OffsetCommitResponse } {
  checkGroupId(request.groupId, limits);
  const commits: Commit[] = [];
  const topics = request.topics.map(({ name = '', topicId, partitions }) => {
    const topic = topicAsked(image, topicId, name);
    const answers = partitions.map((asked) => {
      const problem = topic ? commitProblem(asked, topic, limits) : unknownTopic(topicId);
      const errorCode = ERROR_CODE[problem];
      if (topic && errorCode === ERROR_CODE.NONE) {
        commits.push({
          topicId: topic.id,
          partition: asked.partitionIndex,
          offset: asked.committedOffset,
          leaderEpoch: asked.committedLeaderEpoch,
          metadata: asked.committedMetadata ?? '',
          commitTimestampMs: wallMs,
        });
      }
      return { partitionIndex: asked.partitionIndex, errorCode };
    });
    return { name, topicId, partitions: answers };
  });
  return { commits, response: { throttleTimeMs: 0, topics } };
}

/** Checks who commits offsets to a group that the coordinator assigns. */
export function checkCommitter(image: MetadataImage, request: OffsetCommitRequest): void {
  const group = image.groups.get(request.groupId);
  const { memberId, generationIdOrMemberEpoch: epoch, groupInstanceId } = request;
  const holder =
    groupInstanceId === null
      ? undefined
      : group?.members.find(({ instanceId }) => instanceId === groupInstanceId);
  if (holder && holder.memberId !== memberId) throw new KafkaError('FENCED_INSTANCE_ID');
  if (!isOutside(group, epoch) && !isOvertaken(image, group?.members.get(memberId), request))
    checkMember(group, memberId, epoch);
}

/**
 * True for a commit that was sent before its member learned of its current epoch, if the member has kept the
 * partitions since (KIP-1251). A member is in another epoch as soon as it gives one up, so nobody else can have
 * read them meanwhile. Of older epochs than the previous one, the image does not know what the member had.
 */
function isOvertaken(
  image: MetadataImage,
  member: GroupMemberImage | undefined,
  { generationIdOrMemberEpoch: epoch, topics }: OffsetCommitRequest,
): boolean {
  if (!member || epoch <= JOIN_EPOCH || epoch !== member.previousMemberEpoch) return false;
  const kept = toKeys([...member.assignedPartitions, ...member.partitionsPendingRevocation]);
  return topics.every(({ name = '', topicId, partitions }) => {
    const id = topicAsked(image, topicId, name)?.id ?? topicId;
    return partitions.every(({ partitionIndex }) => kept.has(partitionKey(id, partitionIndex)));
  });
}

/**
 * True for a consumer with manual assignment, or a tool. These are no members, whatever id they name, and may
 * commit only while the group has no members that could be consuming.
 */
function isOutside(group: GroupImage | undefined, epoch: number): boolean {
  return epoch < 0 && (group?.members.size ?? 0) === 0;
}

function checkMember(group: GroupImage | undefined, memberId: string, epoch: number): void {
  const member = group?.members.get(memberId);
  // A static member that only restarts has an epoch below 0 meanwhile.
  if (!member || member.memberEpoch < 0) throw new KafkaError('UNKNOWN_MEMBER_ID');
  if (epoch === member.memberEpoch) return;
  const code = member.classic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
  throw new KafkaError(code, `the member is in epoch ${member.memberEpoch}, not ${epoch}`);
}

function commitProblem(
  asked: OffsetCommitRequest['topics'][number]['partitions'][number],
  { partitions }: TopicImage,
  limits: GroupLimits,
): ErrorName {
  if (asked.partitionIndex < 0 || asked.partitionIndex >= partitions.length)
    return 'UNKNOWN_TOPIC_OR_PARTITION';
  if ((asked.committedMetadata?.length ?? 0) > limits.offsetMetadataBytesMax)
    return 'OFFSET_METADATA_TOO_LARGE';
  return 'NONE';
}

/**
 * The committed offsets of one group; -1 where nothing was committed. With `requireStable`, an offset that an open
 * transaction may replace is refused (KIP-447).
 */
export function fetchOffsets(image: MetadataImage, asked: AskedGroup, requireStable = false): FoundGroup {
  const { groupId, memberId, memberEpoch } = asked;
  const group = image.groups.get(groupId);
  // Members of a group that assigns for itself are not checked, as in Apache Kafka: some name no generation.
  const isMember = memberEpoch !== NO_EPOCH || !!memberId;
  if (isMember && !group?.classic && !isOutside(group, memberEpoch)) {
    try {
      checkMember(group, memberId ?? '', memberEpoch);
    } catch (error) {
      if (error instanceof KafkaError) return { groupId, topics: [], errorCode: error.errorCode };
      throw error;
    }
  }
  const wanted = asked.topics ?? allPartitions(group);
  const topics = wanted.map(({ name, topicId, partitionIndexes }) => {
    const topic = topicAsked(image, topicId, name ?? '');
    // A name may stand for a topic that is yet to come, while an id does not.
    const isGone = !topic && topicId !== ZERO_UUID;
    const id = topic?.id ?? topicId;
    const isPending = (partition: number) =>
      requireStable && !!group?.pendingOffsets.find((offsets) => offsets.get(id)?.has(partition) ?? false);
    const partitions = partitionIndexes.map((partitionIndex) => {
      const isUnstable = isPending(partitionIndex);
      const found = isUnstable ? undefined : group?.offsets.get(id)?.get(partitionIndex);
      return {
        partitionIndex,
        committedOffset: found?.offset ?? -1,
        committedLeaderEpoch: found?.leaderEpoch ?? -1,
        metadata: found?.metadata ?? '',
        errorCode: ERROR_CODE[isGone ? 'UNKNOWN_TOPIC_ID' : isUnstable ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE'],
      };
    });
    return { name: topic?.name ?? name ?? '', topicId, partitions };
  });
  return { groupId, topics, errorCode: ERROR_CODE.NONE };
}

function allPartitions(
  group: GroupImage | undefined,
): { name?: string; topicId: string; partitionIndexes: number[] }[] {
  if (!group) return [];
  return [...group.offsets]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([topicId, partitions]) => ({
      topicId,
      partitionIndexes: [...partitions.keys()].sort((a, b) => a - b),
    }));
}

/** The expiry of so many groups and offsets takes a few milliseconds, and fits into one entry of the metadata log. */
const EXPIRY_CHECKS_PER_STEP = 2_000;

/** Takes the groups for one step of a pass over all of them, in their current state. */
export function nextGroups(
  image: MetadataImage,
  groupIds: Iterator<string>,
): { groups: GroupImage[]; isLast: boolean } {
  const groups: GroupImage[] = [];
  for (let checks = 0; checks < EXPIRY_CHECKS_PER_STEP; checks++) {
    const { done, value: groupId } = groupIds.next();
    if (done) return { groups, isLast: true };
    const group = image.groups.get(groupId);
    if (!group) continue;
    groups.push(group);
    for (const ofTopic of group.offsets.values()) checks += ofTopic.size;
  }
  return { groups, isLast: false };
}

/**
 * Returns the records that remove expired state: offsets that nobody has used for the retention time, offsets of
 * topics that are gone, and groups of which nothing is left. The time counts from the last commit, and for a
 * group without members also from when the last one left (KIP-211).
 */
export function expiredOffsets(
  image: MetadataImage,
  groups: Iterable<GroupImage>,
  wallMs: number,
  limits: GroupLimits,
  phaseOf: PhaseOf,
): MetadataRecord[] {
  const records: MetadataRecord[] = [];
  for (const group of groups) {
    const committed = new Set(
      [...group.offsets.keys()].flatMap((id) => topicAsked(image, id, '')?.name ?? []),
    );
    const subscribed = subscribedTopics(group, phaseOf, committed);
    const expired: MetadataRecord[] = [];
    let kept = group.pendingOffsets.size;
    for (const { topicId, partitionIndexes } of allPartitions(group)) {
      const topic = topicAsked(image, topicId, '')?.name;
      for (const partition of partitionIndexes) {
        const committedAtMs = group.offsets.get(topicId)?.get(partition)?.commitTimestampMs ?? 0;
        const idleMs = wallMs - Math.max(committedAtMs, group.emptySinceMs);
        const isInUse = topic !== undefined && (subscribed === 'unknown' || subscribed.has(topic));
        if (topic !== undefined && (isInUse || idleMs < limits.offsetsRetentionMs)) kept++;
        else expired.push({ type: 'RemoveGroupOffsets', groupId: group.id, topicId, partition });
      }
    }
    // Removing the group removes its offsets as well. Removed one by one, the offsets of many groups would
    // not fit into an entry.
    if (kept === 0 && isEmpty(group, phaseOf)) records.push({ type: 'RemoveGroup', groupId: group.id });
    else for (const record of expired) records.push(record);
  }
  return records;
}
