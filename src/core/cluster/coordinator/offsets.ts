/** Validates, fetches and expires committed offsets, as pure functions of the image. */

import { asStored, type DateOf } from '../../platform/time/stored-dates.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { OffsetCommitRequest, OffsetCommitResponse } from '../../protocol/messages/offset-commit.ts';
import type { OffsetFetchRequest, OffsetFetchResponse } from '../../protocol/messages/offset-fetch.ts';
import type { GroupImage, GroupMemberImage, MetadataImage, TopicImage } from '../metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../metadata/records.ts';
import { resolveTopic, unknownTopic } from '../metadata/resolve-topic.ts';
import { isRebalancing } from './classic/classic-group.ts';
import { rulesOf } from './group-kinds.ts';
import type { GroupLimits } from './limits.ts';
import { partitionKey, toKeys } from './partitions.ts';
import { isEmpty, type PhaseOf, subscribedTopics } from './subscriptions.ts';
import { checkGroupIdLength, JOIN_EPOCH } from './validate.ts';

type Commit = RecordOf<'GroupOffsets'>['commits'][number];
type RequestedGroup = OffsetFetchRequest['groups'][number];
type FoundGroup = OffsetFetchResponse['groups'][number];

/** The epoch in a commit or fetch from a client that is not a group member. */
const NO_EPOCH = -1;

/**
 * Returns the accepted commits of a request and its response. The caller must first validate the member and
 * its epoch. Throws a `KafkaError` if the request fails as a whole.
 */
export function decideCommit(
  image: MetadataImage,
  request: OffsetCommitRequest,
  wallMs: number,
  limits: GroupLimits,
): { commits: Commit[]; response: OffsetCommitResponse } {
  checkGroupIdLength(request.groupId, limits);
  const commits: Commit[] = [];
  const topics = request.topics.map(({ name = '', topicId, partitions }) => {
    const topic = resolveTopic(image, topicId, name);
    const responses = partitions.map((requested) => {
      const problem = topic ? commitProblem(requested, topic, limits) : unknownTopic(topicId);
      const errorCode = ERROR_CODE[problem];
      if (topic && errorCode === ERROR_CODE.NONE) {
        commits.push({
          topicId: topic.id,
          partition: requested.partitionIndex,
          offset: requested.committedOffset,
          leaderEpoch: requested.committedLeaderEpoch,
          metadata: requested.committedMetadata ?? '',
          commitTimestampMs: wallMs,
        });
      }
      return { partitionIndex: requested.partitionIndex, errorCode };
    });
    return { name, topicId, partitions: responses };
  });
  return { commits, response: { throttleTimeMs: 0, topics } };
}

/** Validates the member id, instance id and epoch of a commit to a consumer or streams group. */
export function checkCommitter(image: MetadataImage, request: OffsetCommitRequest): void {
  const group = image.groups.get(request.groupId);
  const { memberId, generationIdOrMemberEpoch: epoch, groupInstanceId } = request;
  const holder =
    groupInstanceId === null
      ? undefined
      : group?.members.find(({ instanceId }) => instanceId === groupInstanceId);
  if (holder && holder.memberId !== memberId) throw new KafkaError('FENCED_INSTANCE_ID');
  if (
    !isAllowedNonMember(group, epoch) &&
    !isValidInPreviousEpoch(image, group?.members.get(memberId), request)
  )
    checkMember(group, memberId, epoch);
}

/**
 * True if an offset commit carries the member's previous epoch and the member still owns every partition in
 * the commit (KIP-1251). Such a commit is safe: losing a partition and regaining it takes more than one
 * epoch, so no other member can have consumed it in between. Older epochs are rejected, because their
 * assignments are not stored.
 */
function isValidInPreviousEpoch(
  image: MetadataImage,
  member: GroupMemberImage | undefined,
  { generationIdOrMemberEpoch: epoch, topics }: OffsetCommitRequest,
): boolean {
  if (!member || epoch <= JOIN_EPOCH || epoch !== member.previousMemberEpoch) return false;
  const kept = toKeys([...member.assignedPartitions, ...member.partitionsPendingRevocation]);
  return topics.every(({ name = '', topicId, partitions }) => {
    const id = resolveTopic(image, topicId, name)?.id ?? topicId;
    return partitions.every(({ partitionIndex }) => kept.has(partitionKey(id, partitionIndex)));
  });
}

/**
 * True for a non-member, such as an admin tool or a consumer with manual assignment, while the group is
 * empty. Non-members may commit only then, and their member id is ignored.
 */
function isAllowedNonMember(group: GroupImage | undefined, epoch: number): boolean {
  return epoch < 0 && (group?.members.size ?? 0) === 0;
}

function checkMember(group: GroupImage | undefined, memberId: string, epoch: number): void {
  const member = group?.members.get(memberId);
  // A static member that has left temporarily stays in the group with a negative epoch. Treat it as unknown
  // until it rejoins.
  if (!member || member.memberEpoch < 0) throw new KafkaError('UNKNOWN_MEMBER_ID');
  if (epoch === member.memberEpoch) return;
  const code = member.classic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
  throw new KafkaError(code, `the member is in epoch ${member.memberEpoch}, not ${epoch}`);
}

function commitProblem(
  requested: OffsetCommitRequest['topics'][number]['partitions'][number],
  { partitions }: TopicImage,
  limits: GroupLimits,
): ErrorName {
  if (requested.partitionIndex < 0 || requested.partitionIndex >= partitions.length)
    return 'UNKNOWN_TOPIC_OR_PARTITION';
  if ((requested.committedMetadata?.length ?? 0) > limits.offsetMetadataBytesMax)
    return 'OFFSET_METADATA_TOO_LARGE';
  return 'NONE';
}

/**
 * Returns a group's committed offsets, with -1 for partitions that have none. With `requireStable`, a
 * partition with a pending transactional commit fails with UNSTABLE_OFFSET_COMMIT (KIP-447).
 */
export function fetchOffsets(
  image: MetadataImage,
  requested: RequestedGroup,
  requireStable = false,
): FoundGroup {
  const { groupId, memberId, memberEpoch } = requested;
  const group = image.groups.get(groupId);
  // As in Apache Kafka, members of classic groups are not validated, because some clients send no generation.
  const isMember = memberEpoch !== NO_EPOCH || !!memberId;
  const hasMemberEpochs = !group || rulesOf(group).isServerAssigned;
  if (isMember && hasMemberEpochs && !isAllowedNonMember(group, memberEpoch)) {
    try {
      checkMember(group, memberId ?? '', memberEpoch);
    } catch (error) {
      if (error instanceof KafkaError) return { groupId, topics: [], errorCode: error.errorCode };
      throw error;
    }
  }
  const wanted = requested.topics ?? allPartitions(group);
  const topics = wanted.map(({ name, topicId, partitionIndexes }) => {
    const topic = resolveTopic(image, topicId, name ?? '');
    // An unknown topic id is an error. An unknown name is not, because the topic may be created later.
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

/**
 * The number of groups and offsets that one step of the offset expiry scan checks. A step takes a few
 * milliseconds, and its removals fit in one metadata log entry.
 */
const EXPIRY_CHECKS_PER_STEP = 2_000;

/** Returns the current state of the next batch of groups to check for expired offsets. */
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
 * Returns the records that remove expired offsets, offsets of deleted topics, and groups left with no members
 * or offsets. Retention counts from the last commit or from when the group became empty, whichever is later
 * (KIP-211).
 */
export function expiredOffsets(
  image: MetadataImage,
  groups: Iterable<GroupImage>,
  wallMs: number,
  limits: GroupLimits,
  phaseOf: PhaseOf,
  dateOf = asStored,
): MetadataRecord[] {
  const records: MetadataRecord[] = [];
  for (const group of groups) {
    // The offsets of a share group never expire (KIP-932).
    if (image.rules.keepsGroup(image, group.id)) continue;
    const committed = new Set(
      [...group.offsets.keys()].flatMap((id) => resolveTopic(image, id, '')?.name ?? []),
    );
    const subscribed = isRebalancing(phaseOf(group.id)) ? 'unknown' : subscribedTopics(group, committed);
    const expired: MetadataRecord[] = [];
    let kept = group.pendingOffsets.size;
    for (const { topicId, partitionIndexes } of allPartitions(group)) {
      const topic = resolveTopic(image, topicId, '')?.name;
      for (const partition of partitionIndexes) {
        const commit = group.offsets.get(topicId)?.get(partition);
        const isInUse = topic !== undefined && (subscribed === 'unknown' || subscribed.has(topic));
        const idleMs = commit && !isInUse ? wallMs - idleSinceMs(group, commit, dateOf) : 0;
        if (topic !== undefined && (isInUse || idleMs < limits.offsetsRetentionMs)) kept++;
        else expired.push({ type: 'RemoveGroupOffsets', groupId: group.id, topicId, partition });
      }
    }
    // One RemoveGroup record also removes all of the group's offsets. With one record per offset, the
    // removals for many groups would not fit into a metadata log entry.
    if (kept === 0 && isEmpty(group, phaseOf)) records.push({ type: 'RemoveGroup', groupId: group.id });
    else for (const record of expired) records.push(record);
  }
  return records;
}

/** The two dates are judged apart, because an early one from a wrong clock may belong to the later event. */
function idleSinceMs(
  group: GroupImage,
  commit: { readonly commitTimestampMs: number },
  dateOf: DateOf,
): number {
  const committedMs = dateOf(commit, commit.commitTimestampMs);
  return group.emptySinceMs < 0 ? committedMs : Math.max(committedMs, dateOf(group, group.emptySinceMs));
}
