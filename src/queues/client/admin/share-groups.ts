/** Describes share groups, and reads, changes and deletes their start offsets (KIP-932). */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import type { ShareGroupOffset } from '../../../core/client/admin/operation-types.ts';
import { groupDescription } from '../../../core/client/admin/responses.ts';
import { check, only } from '../../../core/client/admin/retry.ts';
import type { DescribeOptions, GroupDescription } from '../../../core/client/admin/types.ts';
import type { PartitionOffset } from '../../../core/client/consumer/options.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { addTo } from '../../../core/client/grouping.ts';
import { ERROR_CODE, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { AlterShareGroupOffsets } from '../../protocol/messages/alter-share-group-offsets.ts';
import { DeleteShareGroupOffsets } from '../../protocol/messages/delete-share-group-offsets.ts';
import { DescribeShareGroupOffsets } from '../../protocol/messages/describe-share-group-offsets.ts';
import { ShareGroupDescribe } from '../../protocol/messages/share-group-describe.ts';

const errorOf = ({ errorCode }: { readonly errorCode: number }) => errorCode;
const errorOfGroup = ({ groups }: { readonly groups: readonly { readonly errorCode: number }[] }) =>
  groups[0]?.errorCode ?? ERROR_CODE.NONE;

/** Returns undefined if there is no share group with this id, which includes clusters that predate share groups. */
export async function findShareGroup(
  calls: AdminCalls,
  groupId: string,
  { includeAuthorizedOperations = false }: DescribeOptions = {},
): Promise<GroupDescription | undefined> {
  const request = { groupIds: [groupId], includeAuthorizedOperations };
  try {
    return await calls.retry(async () => {
      const response = await calls.cluster.coordinators.send(
        groupId,
        ShareGroupDescribe,
        request,
        errorOfGroup,
      );
      const group = only(response.groups);
      check(group);
      const members = group.members.map((member) => ({
        ...member,
        instanceId: null,
        targetAssignment: member.assignment,
      }));
      return { ...groupDescription({ ...group, members }), isShareGroup: true };
    });
  } catch (error) {
    if (error instanceof KafkaError && ['GROUP_ID_NOT_FOUND', 'UNSUPPORTED_VERSION'].includes(error.code))
      return undefined;
    throw error;
  }
}

export function fetchShareOffsets(calls: AdminCalls, groupId: string): Promise<ShareGroupOffset[]> {
  const request = { groups: [{ groupId, topics: null }] };
  return calls.retry(async () => {
    const response = await calls.cluster.coordinators.send(
      groupId,
      DescribeShareGroupOffsets,
      request,
      errorOfGroup,
    );
    const group = only(response.groups);
    check(group);
    return group.topics
      .flatMap(({ topicName: topic, partitions }) =>
        partitions.map(({ partitionIndex: partition, startOffset: offset, lag }) => ({
          topic,
          partition,
          offset,
          lag: lag < 0 ? null : lag,
        })),
      )
      .filter(({ offset }) => offset >= 0)
      .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
  });
}

export function alterShareOffsets(
  calls: AdminCalls,
  groupId: string,
  offsets: readonly PartitionOffset[],
): Promise<void> {
  const topics = new Map<string, { partitionIndex: number; startOffset: number }[]>();
  for (const { topic, partition, offset } of offsets) {
    if (!Number.isSafeInteger(offset) || offset < 0)
      throw new ClientError(
        'INVALID_CONFIG',
        `alterShareOffsets: the offset must be a non-negative integer, not ${offset}`,
      );
    addTo(topics, topic, { partitionIndex: partition, startOffset: offset });
  }
  const request = {
    groupId,
    topics: [...topics].map(([topicName, partitions]) => ({ topicName, partitions })),
  };
  return calls.change(undefined, async (attempt) => {
    const response = await calls.cluster.coordinators.send(
      groupId,
      AlterShareGroupOffsets,
      request,
      errorOf,
      attempt,
    );
    check(response);
    for (const { partitions } of response.responses) partitions.forEach(check);
  });
}

export function deleteShareOffsets(
  calls: AdminCalls,
  groupId: string,
  topics: readonly string[],
): Promise<void> {
  const request = { groupId, topics: topics.map((topicName) => ({ topicName })) };
  return calls.change(undefined, async (attempt) => {
    const response = await calls.cluster.coordinators.send(
      groupId,
      DeleteShareGroupOffsets,
      request,
      errorOf,
      attempt,
    );
    check(response);
    response.responses.forEach(check);
  });
}
