/**
 * Creates, resets and deletes the state of share partitions, as pure functions of the image. A group always has
 * state for a prefix of a topic's partitions, so the partitions beyond it are known to have been added later.
 */

import type { Decision } from '../../core/cluster/coordinator/decision.ts';
import { checkMemberProtocol } from '../../core/cluster/coordinator/group-kinds.ts';
import { LimitError } from '../../core/cluster/coordinator/limit-errors.ts';
import type { GroupLimits } from '../../core/cluster/coordinator/limits.ts';
import { admitGroup, checkGroupId } from '../../core/cluster/coordinator/validate.ts';
import type { GroupImage, MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../core/cluster/metadata/records.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../core/protocol/errors/errors.ts';
import type {
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse,
} from '../protocol/messages/alter-share-group-offsets.ts';
import type {
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse,
} from '../protocol/messages/delete-share-group-offsets.ts';

/** The start offset that makes the leader apply `share.auto.offset.reset`. */
const UNINITIALIZED = -1;

const resultOf = (code: ErrorName, errorMessage: string | null = null) => ({
  errorCode: ERROR_CODE[code],
  errorMessage,
});

/**
 * Returns the records that create a share group, or none if the group exists.
 * @throws LimitError if there are too many groups
 */
export function admitShareGroup(
  image: MetadataImage,
  groupId: string,
  owner: string | null,
  limits: GroupLimits,
): MetadataRecord[] {
  if (image.groups.has(groupId)) return [];
  checkGroupId(groupId, limits);
  return [...admitGroup(image, groupId, owner, limits), { type: 'ShareGroup', groupId }];
}

/** Returns the limit that the group would exceed with state for all partitions of these distinct topics. */
export function exceededLimit(
  image: MetadataImage,
  groupId: string,
  topics: Iterable<TopicImage>,
  { sharePartitionsMax, sharePartitionsPerGroupMax }: GroupLimits,
): LimitError | undefined {
  const stored = image.shareStates.get(groupId);
  let added = 0;
  for (const { id, partitions } of topics) added += partitions.length - (stored?.get(id)?.size ?? 0);
  if (added === 0) return undefined;
  const remedy = 'delete unused share group offsets, or raise the limit';
  const ofGroup = [...(stored?.values() ?? [])].reduce((sum, { size }) => sum + size, added);
  if (ofGroup > sharePartitionsPerGroupMax) {
    const problem = `a share group may read ${sharePartitionsPerGroupMax} partitions: ${remedy}`;
    return new LimitError('POLICY_VIOLATION', 'sharePartitionsPerGroupMax', problem);
  }
  if (image.sharePartitionCount + added <= sharePartitionsMax) return undefined;
  const problem = `all share groups together may read ${sharePartitionsMax} partitions: ${remedy}`;
  return new LimitError('POLICY_VIOLATION', 'sharePartitionsMax', problem);
}

/**
 * Returns the records that create the state of a topic's partitions that have none. If the group already reads
 * the topic, they start at offset 0, because `latest` would skip the records that arrived before the assignment.
 */
export function missingSharePartitions(
  image: MetadataImage,
  groupId: string,
  topic: TopicImage,
): RecordOf<'SharePartition'>[] {
  const stored = image.shareStates.get(groupId)?.get(topic.id);
  const startOffset = stored?.find((each) => each.startOffset !== UNINITIALIZED) ? 0 : UNINITIALIZED;
  return topic.partitions
    .slice(stored?.size ?? 0)
    .map((partition) => freshState(image, groupId, partition, startOffset));
}

/**
 * Returns the records that create a group and its state of a topic, as its first member would.
 * @throws KafkaError if the group is of another kind or exceeds a limit
 */
export function createSharePartitions(
  image: MetadataImage,
  groupId: string,
  topicId: string,
  limits: GroupLimits,
): MetadataRecord[] {
  const topic = image.topics.get(topicId);
  if (!topic) throw new KafkaError('UNKNOWN_TOPIC_ID');
  checkMemberProtocol(image.groups.get(groupId), 'share');
  const exceeded = exceededLimit(image, groupId, [topic], limits);
  if (exceeded) throw exceeded;
  return [...admitShareGroup(image, groupId, null, limits), ...missingSharePartitions(image, groupId, topic)];
}

function freshState(
  image: MetadataImage,
  groupId: string,
  { topicId, partition }: { readonly topicId: string; readonly partition: number },
  startOffset: number,
): RecordOf<'SharePartition'> {
  return {
    type: 'SharePartition',
    groupId,
    topicId,
    partition,
    // Unlike a counter, the log index does not repeat when a group is deleted and created again.
    stateEpoch: image.index + 1,
    leaderEpoch: -1,
    sequence: 0,
    startOffset,
    ranges: [],
    transactions: [],
  };
}

/** Handles AlterShareGroupOffsets, which creates the group if necessary. @throws KafkaError */
export function alterShareOffsets(
  image: MetadataImage,
  { groupId, topics }: AlterShareGroupOffsetsRequest,
  owner: string | null,
  limits: GroupLimits,
): Decision<AlterShareGroupOffsetsResponse> {
  checkEmpty(image.groups.get(groupId));
  const created = admitShareGroup(image, groupId, owner, limits);
  const altered = new Map<TopicImage, Map<number, MetadataRecord>>();
  const responses = topics.map(({ topicName, partitions }) => {
    const topic = image.topicByName(topicName);
    const alter = (index: number, startOffset: number) => {
      const partition = topic?.partitions[index];
      if (!topic || !partition) return resultOf('UNKNOWN_TOPIC_OR_PARTITION');
      if (startOffset < UNINITIALIZED)
        return resultOf(
          'INVALID_REQUEST',
          'the start offset must be 0 or more, or -1 to apply share.auto.offset.reset',
        );
      const ofTopic =
        altered.get(topic) ??
        new Map(missingSharePartitions(image, groupId, topic).map((each) => [each.partition, each]));
      altered.set(topic, ofTopic.set(index, freshState(image, groupId, partition, startOffset)));
      return resultOf('NONE');
    };
    return {
      topicName,
      topicId: topic?.id ?? ZERO_UUID,
      partitions: partitions.map(({ partitionIndex, startOffset }) => ({
        partitionIndex,
        ...alter(partitionIndex, startOffset),
      })),
    };
  });
  const exceeded = exceededLimit(image, groupId, altered.keys(), limits);
  if (exceeded) throw exceeded;
  const states = [...altered.values()].flatMap((ofTopic) => [...ofTopic.values()]);
  const records = states.length > 0 ? [...created, ...states] : [];
  return { records, reply: { throttleTimeMs: 0, ...resultOf('NONE'), responses } };
}

/** Handles DeleteShareGroupOffsets. @throws KafkaError */
export function deleteShareOffsets(
  image: MetadataImage,
  { groupId, topics }: DeleteShareGroupOffsetsRequest,
): Decision<DeleteShareGroupOffsetsResponse> {
  const group = image.groups.get(groupId);
  if (!group) throw new KafkaError('GROUP_ID_NOT_FOUND');
  checkEmpty(group);
  const records: MetadataRecord[] = [];
  const responses = topics.map(({ topicName }) => {
    const topicId = image.topicIds.get(topicName) ?? ZERO_UUID;
    if (!image.shareStates.get(groupId)?.has(topicId))
      return {
        topicName,
        topicId,
        ...resultOf('UNKNOWN_TOPIC_OR_PARTITION', 'the group has no offsets for this topic'),
      };
    records.push({ type: 'RemoveSharePartitions', groupId, topicId });
    return { topicName, topicId, ...resultOf('NONE') };
  });
  return { records, reply: { throttleTimeMs: 0, ...resultOf('NONE'), responses } };
}

function checkEmpty(group: GroupImage | undefined): void {
  checkMemberProtocol(group, 'share');
  if (group && group.members.size > 0)
    throw new KafkaError('NON_EMPTY_GROUP', `stop the members of the share group ${group.id} first`);
}
