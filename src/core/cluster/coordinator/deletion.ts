/** Handles DeleteGroups and OffsetDelete as pure functions of the image. */

import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { DeleteGroupsResponse } from '../../protocol/messages/delete-groups.ts';
import type { OffsetDeleteRequest, OffsetDeleteResponse } from '../../protocol/messages/offset-delete.ts';
import { CONSUMER_PROTOCOL_TYPE } from '../../protocol/reading/consumer-protocol.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { checkNoShareGroup, rulesOf } from './group-kinds.ts';
import { isEmpty, type LiveGroups, type PhaseOf, subscribedTopics } from './subscriptions.ts';

/**
 * Handles DeleteGroups, which deletes only empty groups, along with their offsets. `phaseOf` is needed
 * because members that are still joining a classic group exist only in memory, not in the metadata image.
 */
export function decideDeleteGroups(
  image: MetadataImage,
  groupIds: readonly string[],
  phaseOf: PhaseOf,
): { records: MetadataRecord[]; response: DeleteGroupsResponse } {
  const records: MetadataRecord[] = [];
  const removed: string[] = [];
  const results = [...new Set(groupIds)].map((groupId) => {
    const group = image.groups.get(groupId);
    if ((phaseOf(groupId) ?? 'Empty') !== 'Empty' || (group && !isEmpty(group, phaseOf)))
      return { groupId, errorCode: ERROR_CODE.NON_EMPTY_GROUP };
    if (!group) return { groupId, errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND };
    records.push({ type: 'RemoveGroup', groupId });
    removed.push(groupId);
    return { groupId, errorCode: ERROR_CODE.NONE };
  });
  return {
    records: [...image.rules.beforeGroupRemoval(image, removed), ...records],
    response: { throttleTimeMs: 0, results },
  };
}

/** Removes offsets of topics that no member of the group reads (KIP-496). @throws KafkaError */
export function decideDeleteOffsets(
  image: MetadataImage,
  { groupId, topics }: OffsetDeleteRequest,
  live: LiveGroups,
): { records: MetadataRecord[]; response: OffsetDeleteResponse } {
  const group = live.groupOf(image, groupId);
  if (!group) throw new KafkaError('GROUP_ID_NOT_FOUND');
  checkNoShareGroup(image, groupId);
  const subscribed = subscribedTopics(group, new Set(topics.map(({ name }) => name)));
  if (subscribed === 'unknown' && rulesOf(group).protocolOf(group).protocolType !== CONSUMER_PROTOCOL_TYPE)
    throw new KafkaError(
      'NON_EMPTY_GROUP',
      'the members are not consumers, so their subscribed topics are unknown',
    );
  const records: MetadataRecord[] = [];
  const responses = topics.map(({ name, partitions }) => {
    const topic = image.topicByName(name);
    const remove = (partition: number): ErrorName => {
      if (!topic || partition < 0 || partition >= topic.partitions.length)
        return 'UNKNOWN_TOPIC_OR_PARTITION';
      if (subscribed === 'unknown' || subscribed.has(name)) return 'GROUP_SUBSCRIBED_TO_TOPIC';
      if (group.offsets.get(topic.id)?.has(partition))
        records.push({ type: 'RemoveGroupOffsets', groupId, topicId: topic.id, partition });
      return 'NONE';
    };
    return {
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: ERROR_CODE[remove(partitionIndex)],
      })),
    };
  });
  return { records, response: { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, topics: responses } };
}
