/** Describes share groups and their offsets for admin clients, as pure functions of the image. */

import { namedPartitions, stateOf } from '../../core/cluster/coordinator/describe.ts';
import type { MetadataImage, PartitionImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import { gapsIn } from '../../core/cluster/metadata/lineage.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { lagOf } from '../metadata/share-ranges.ts';
import type {
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse,
} from '../protocol/messages/describe-share-group-offsets.ts';
import type { ShareGroupDescribeResponse } from '../protocol/messages/share-group-describe.ts';

type RequestedGroup = DescribeShareGroupOffsetsRequest['groups'][number];

/** The log start offsets and high watermarks of the partitions whose leaders have responded. */
export interface LogBounds {
  readonly starts: ReadonlyMap<PartitionImage, number>;
  readonly ends: ReadonlyMap<PartitionImage, number>;
}

/** Describes one group for ShareGroupDescribe. */
export function describeShareGroup(
  image: MetadataImage,
  groupId: string,
): ShareGroupDescribeResponse['groups'][number] {
  const group = image.groups.get(groupId);
  if (group?.kind !== 'share')
    return {
      errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND,
      errorMessage: group ? 'the group is not a share group' : 'the group does not exist',
      groupId,
      groupState: 'Dead',
      groupEpoch: 0,
      assignmentEpoch: 0,
      assignorName: '',
      members: [],
    };
  return {
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
    groupId,
    groupState: stateOf(group),
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: group.assignorName,
    members: inOrder(group.members).map(([memberId, member]) => ({
      memberId,
      rackId: member.rackId,
      memberEpoch: member.memberEpoch,
      clientId: member.clientId,
      clientHost: member.clientHost,
      subscribedTopicNames: [...member.subscribedTopicNames],
      assignment: namedPartitions(image, member.assignedPartitions),
    })),
  };
}

/** Returns the requested partitions in which the group has a start offset, and therefore a lag. */
export function startedPartitions(image: MetadataImage, requested: RequestedGroup): PartitionImage[] {
  return topicsOf(image, requested).flatMap(({ topicName, partitions }) => {
    const topicId = image.topicIds.get(topicName) ?? ZERO_UUID;
    return partitions
      .filter((index) => (sharePartitionOf(image, requested.groupId, topicId, index)?.startOffset ?? -1) >= 0)
      .flatMap((index) => image.partition(topicId, index) ?? []);
  });
}

/** Describes the offsets of one group. As in Kafka, unknown groups and partitions have none, and are no error. */
export function describeShareOffsets(
  image: MetadataImage,
  requested: RequestedGroup,
  { starts, ends }: LogBounds,
): DescribeShareGroupOffsetsResponse['groups'][number] {
  const { groupId } = requested;
  const topics = topicsOf(image, requested).map(({ topicName, partitions: indexes }) => {
    const topicId = image.topicIds.get(topicName) ?? ZERO_UUID;
    const partitions = indexes.map((partitionIndex) => {
      const stored = sharePartitionOf(image, groupId, topicId, partitionIndex);
      const partition = image.partition(topicId, partitionIndex);
      const [start, end] = partition ? [starts.get(partition), ends.get(partition)] : [];
      const hasLag = stored && stored.startOffset >= 0 && start !== undefined && end !== undefined;
      return {
        partitionIndex,
        startOffset: stored?.startOffset ?? -1,
        leaderEpoch: stored?.leaderEpoch ?? -1,
        lag: hasLag ? lagOf(stored, start, end, gapsIn(image, topicId, partitionIndex)) : -1,
        errorCode: ERROR_CODE.NONE,
        errorMessage: null,
      };
    });
    return { topicName, topicId, partitions };
  });
  return { groupId, topics, errorCode: ERROR_CODE.NONE, errorMessage: null };
}

function topicsOf(
  image: MetadataImage,
  { groupId, topics }: RequestedGroup,
): NonNullable<RequestedGroup['topics']> {
  if (topics) return topics;
  return Array.from(image.shareStates.get(groupId) ?? [], ([topicId, partitions]) => ({
    topicName: image.topics.get(topicId)?.name ?? '',
    partitions: inOrder(partitions).map(([index]) => index),
  })).sort((a, b) => (a.topicName < b.topicName ? -1 : 1));
}
