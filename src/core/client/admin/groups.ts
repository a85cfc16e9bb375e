/** Lists, describes and deletes consumer groups, and reads and changes their offsets. */

import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ConsumerGroupDescribe } from '../../protocol/messages/consumer-group-describe.ts';
import { DeleteGroups } from '../../protocol/messages/delete-groups.ts';
import { ListGroups } from '../../protocol/messages/list-groups.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { commitsOf, NO_MEMBER, OffsetCommitter } from '../consumer/offset-committer.ts';
import { fetchCommitted } from '../consumer/offset-resolver.ts';
import type { PartitionOffset } from '../consumer/options.ts';
import { ClientError, mustRejoin } from '../errors.ts';
import { groupDescription } from './responses.ts';
import { check, only } from './retry.ts';
import { topicName } from './topics.ts';
import type { CommittedOffset, GroupDescription, GroupListing } from './types.ts';

/** The active controller coordinates all groups, so any group id locates the coordinator. */
const ANY_GROUP = '*';

export async function listGroups(cluster: Cluster): Promise<GroupListing[]> {
  const request = { statesFilter: [], typesFilter: [] };
  const response = await cluster.coordinators.send(
    ANY_GROUP,
    ListGroups,
    request,
    ({ errorCode }) => errorCode,
  );
  check(response);
  return response.groups
    .map(({ groupId, groupState, groupType }) => ({ groupId, state: groupState, type: groupType }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1));
}

export async function describeGroup(
  cluster: Cluster,
  groupId: string,
  { includeAuthorizedOperations = false },
): Promise<GroupDescription> {
  const response = await cluster.coordinators.send(
    groupId,
    ConsumerGroupDescribe,
    { groupIds: [groupId], ...(includeAuthorizedOperations && { includeAuthorizedOperations }) },
    ({ groups }) => groups[0]?.errorCode ?? ERROR_CODE.NONE,
  );
  const group = only(response.groups);
  check(group);
  return groupDescription(group);
}

export async function deleteGroup(cluster: Cluster, groupId: string, attempt: Attempt): Promise<void> {
  const response = await cluster.coordinators.send(
    groupId,
    DeleteGroups,
    { groupsNames: [groupId] },
    ({ results }) => results[0]?.errorCode ?? ERROR_CODE.NONE,
    attempt,
  );
  check(only(response.results));
}

/** Returns the offsets that a group has committed, by topic and partition. */
export async function committedOffsets(cluster: Cluster, groupId: string): Promise<CommittedOffset[]> {
  const offsets: CommittedOffset[] = [];
  for (const [id, { offset, leaderEpoch, metadata }] of await fetchCommitted(cluster, groupId, null)) {
    const [topicId = '', partition = ''] = id.split(':');
    const topic = await topicName(cluster, topicId);
    if (topic !== undefined)
      offsets.push({ topic, partition: Number(partition), offset, leaderEpoch, metadata });
  }
  return offsets.sort((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  );
}

/** Commits offsets for an empty group, retrying until the monotonic deadline. */
export async function alterGroupOffsets(
  cluster: Cluster,
  group: string,
  offsets: readonly PartitionOffset[],
  deadlineMs: number,
  signal?: AbortSignal,
): Promise<void> {
  const commits = await commitsOf(cluster, offsets, deadlineMs);
  try {
    await new OffsetCommitter(cluster, group, () => NO_MEMBER).commit(commits, deadlineMs, true, signal);
  } catch (error) {
    if (!(error instanceof ClientError && mustRejoin(error.cause))) throw error;
    const message = `group ${group} has members, whose commits would overwrite these offsets; stop them first`;
    throw new KafkaError('NON_EMPTY_GROUP', message, { cause: error });
  }
}
