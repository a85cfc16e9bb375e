/** Lists and describes groups for admin clients, as pure functions of the image and the rebalances in progress. */

import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { ConsumerGroupDescribeResponse } from '../../protocol/messages/consumer-group-describe.ts';
import type { DescribeGroupsResponse } from '../../protocol/messages/describe-groups.ts';
import type { ListGroupsRequest, ListGroupsResponse } from '../../protocol/messages/list-groups.ts';
import type { GroupImage, MetadataImage, TopicPartitions } from '../metadata/image.ts';
import { resolveTopic } from '../metadata/resolve-topic.ts';
import type { GroupMemberImage } from '../metadata/sections/groups.ts';
import type { Phase } from './classic/classic-group.ts';
import { unescapePattern } from './consumer/topic-patterns.ts';
import { type EncodedMember, rulesOf } from './group-kinds.ts';
import { type Steps, visitInSteps } from './stepped-jobs.ts';
import { allTolerateGrowth } from './streams/members.ts';
import { resolveTopology } from './streams/topology.ts';
import type { LiveGroups, PhaseOf } from './subscriptions.ts';

type DescribedGroup = ConsumerGroupDescribeResponse['groups'][number];
type DescribedClassicGroup = DescribeGroupsResponse['groups'][number];
type GroupState = Phase | 'Reconciling';

const MEMBER_TYPE = { classic: 0, consumer: 1 } as const;

export function stateOf(group: GroupImage, phaseOf: PhaseOf = () => undefined): GroupState {
  const phase = phaseOf(group.id);
  if (phase) return phase;
  if (group.members.size === 0) return 'Empty';
  if (group.kind === 'share') return 'Stable';
  for (const member of group.members.values()) {
    const wanted = countOf(group.targets.get(member.memberId) ?? []);
    const settled =
      member.memberEpoch === group.groupEpoch &&
      member.partitionsPendingRevocation.length === 0 &&
      countOf(member.assignedPartitions) === wanted;
    if (!settled) return 'Reconciling';
  }
  return 'Stable';
}

/**
 * Returns the state of a streams group, which is `NotReady` during its initial rebalance delay, and while topics
 * are missing or wrongly partitioned.
 */
export function streamsStateOf(
  group: GroupImage,
  image: MetadataImage,
  isDelayed: boolean,
): GroupState | 'NotReady' {
  const { members, topology } = group;
  const isWaiting =
    members.size > 0 &&
    topology &&
    (isDelayed || resolveTopology(topology, image, allTolerateGrowth(group)).status.length > 0);
  return isWaiting ? 'NotReady' : stateOf(group);
}

export function* listGroups(
  image: MetadataImage,
  request: ListGroupsRequest,
  { phaseOf, groupOf, isDelayed }: LiveGroups,
): Steps<ListGroupsResponse> {
  const states = new Set(request.statesFilter.map((state) => state.toLowerCase()));
  const types = new Set(request.typesFilter.map((type) => type.toLowerCase()));
  const groups: ListGroupsResponse['groups'] = [];
  yield* visitInSteps(image.groups.values(), (stored) => {
    const group = groupOf(image, stored.id) ?? stored;
    const groupState = group.topology
      ? streamsStateOf(group, image, isDelayed?.(group.id) ?? false)
      : stateOf(group, phaseOf);
    const { protocolType, groupType } = rulesOf(group).listing(group);
    if (states.size > 0 && !states.has(groupState.toLowerCase())) return;
    if (types.size === 0 || types.has(groupType))
      groups.push({ groupId: group.id, groupState, protocolType, groupType });
  });
  groups.sort((a, b) => (a.groupId < b.groupId ? -1 : 1));
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, groups };
}

/** Adds the topic names to an assignment. */
export const namedPartitions = (
  image: MetadataImage,
  topics: TopicPartitions,
): DescribedGroup['members'][number]['assignment'] => ({
  topicPartitions: topics.map(({ topicId, partitions }) => ({
    topicId,
    topicName: resolveTopic(image, topicId, '')?.name ?? '',
    partitions: [...partitions],
  })),
});

export function describeGroup(
  image: MetadataImage,
  groupId: string,
  { phaseOf, groupOf }: LiveGroups,
  alsoClassic: boolean,
): DescribedGroup {
  const found = groupOf(image, groupId);
  const isHidden = found?.kind === 'share' || (found?.kind === 'classic' && !alsoClassic);
  const group = isHidden ? undefined : found;
  const head = {
    groupId,
    errorMessage: null,
    groupEpoch: 0,
    assignmentEpoch: 0,
    assignorName: '',
    members: [],
  };
  if (!group) return { ...head, errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND, groupState: 'Dead' };
  return {
    ...head,
    errorCode: ERROR_CODE.NONE,
    groupState: stateOf(group, phaseOf),
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: group.assignorName,
    members: inOrder(group).map((member) => {
      const { assigned, target } = rulesOf(group).assignmentOf(member, group, image);
      return {
        memberId: member.memberId,
        instanceId: member.instanceId,
        rackId: member.rackId,
        memberEpoch: member.memberEpoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: [...member.subscribedTopicNames],
        subscribedTopicRegex: member.subscribedTopicRegex && unescapePattern(member.subscribedTopicRegex),
        assignment: namedPartitions(image, assigned),
        targetAssignment: namedPartitions(image, target),
        memberType: member.classic ? MEMBER_TYPE.classic : MEMBER_TYPE.consumer,
      };
    }),
  };
}

/**
 * Describes a group in the classic protocol's format. For consumer-protocol members, the subscription and
 * assignment bytes are synthesized.
 */
export function describeClassicGroup(
  image: MetadataImage,
  groupId: string,
  { phaseOf, groupOf }: LiveGroups,
): DescribedClassicGroup {
  const group = groupOf(image, groupId);
  const head = { errorMessage: null, groupId, protocolType: '', protocolData: '', members: [] };
  if (!group || group.kind === 'share') {
    // Older clients expect a missing group to be reported with the state `Dead` and no members.
    const errorMessage = group ? `${groupId} is a share group` : `there is no group ${groupId}`;
    return { ...head, errorMessage, errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND, groupState: 'Dead' };
  }
  const state = stateOf(group, phaseOf);
  const { protocolType, protocolName } = rulesOf(group).protocolOf(group);
  return {
    ...head,
    errorCode: ERROR_CODE.NONE,
    groupState: state === 'Reconciling' ? 'PreparingRebalance' : state,
    protocolType,
    protocolData: protocolName,
    members: inOrder(group).map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      ...encodeMember(member, group, image),
    })),
  };
}

/** Returns a member's subscription and assignment in the classic protocol's encoding. */
export function encodeMember(
  member: GroupMemberImage,
  group: GroupImage,
  image: MetadataImage,
): EncodedMember {
  return rulesOf(group).encodeMember(member, group, image);
}

const inOrder = (group: GroupImage): GroupMemberImage[] =>
  [...group.members.values()].sort((a, b) => (a.memberId < b.memberId ? -1 : 1));

function countOf(topics: TopicPartitions): number {
  return topics.reduce((sum, { partitions }) => sum + partitions.length, 0);
}
