/** Lists and describes groups for admin clients, as pure functions of the image. */

import type { GroupImage, MetadataImage, TopicPartitions } from '../metadata/image.ts';
import type { GroupMemberImage } from '../metadata/sections/groups.ts';
import { topicAsked } from '../metadata/topic-asked.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  readAssignment,
  writeAssignment,
  writeSubscription,
} from '../protocol/consumer-protocol.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import type { ConsumerGroupDescribeResponse } from '../protocol/messages/consumer-group-describe.ts';
import type { DescribeGroupsResponse } from '../protocol/messages/describe-groups.ts';
import type { ListGroupsRequest, ListGroupsResponse } from '../protocol/messages/list-groups.ts';
import { ProtocolError } from '../protocol/protocol-error.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import type { Phase } from './classic/classic-group.ts';
import { metadataOf } from './classic/member.ts';
import { type Steps, visitInSteps } from './stepped-jobs.ts';
import type { PhaseOf } from './subscriptions.ts';

type DescribedGroup = ConsumerGroupDescribeResponse['groups'][number];
type DescribedClassicGroup = DescribeGroupsResponse['groups'][number];
type GroupState = Phase | 'Reconciling';

const MEMBER_TYPE = { classic: 0, consumer: 1 } as const;

export function stateOf(group: GroupImage, phaseOf: PhaseOf = () => undefined): GroupState {
  const phase = phaseOf(group.id);
  if (phase) return phase;
  if (group.members.size === 0) return 'Empty';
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

export function* listGroups(
  image: MetadataImage,
  request: ListGroupsRequest,
  phaseOf: PhaseOf,
): Steps<ListGroupsResponse> {
  const states = new Set(request.statesFilter.map((state) => state.toLowerCase()));
  const types = new Set(request.typesFilter.map((type) => type.toLowerCase()));
  const groups: ListGroupsResponse['groups'] = [];
  yield* visitInSteps(image.groups.values(), (group) => {
    const groupState = stateOf(group, phaseOf);
    const { protocolType, groupType } = kindOf(group);
    if (states.size > 0 && !states.has(groupState.toLowerCase())) return;
    if (types.size === 0 || types.has(groupType))
      groups.push({ groupId: group.id, groupState, protocolType, groupType });
  });
  groups.sort((a, b) => (a.groupId < b.groupId ? -1 : 1));
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, groups };
}

/** A group that never had members, but only offsets, counts as a classic one, as in Apache Kafka. */
function kindOf({ classic, groupEpoch }: GroupImage): { protocolType: string; groupType: string } {
  if (classic || groupEpoch === 0) return { protocolType: classic?.protocolType ?? '', groupType: 'classic' };
  return { protocolType: CONSUMER_PROTOCOL_TYPE, groupType: 'consumer' };
}

export function describeGroup(
  image: MetadataImage,
  groupId: string,
  phaseOf: PhaseOf,
  alsoClassic: boolean,
): DescribedGroup {
  const found = image.groups.get(groupId);
  const group = found?.classic && !alsoClassic ? undefined : found;
  const head = {
    groupId,
    errorMessage: null,
    groupEpoch: 0,
    assignmentEpoch: 0,
    assignorName: '',
    members: [],
  };
  if (!group) return { ...head, errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND, groupState: 'Dead' };
  const named = (topics: TopicPartitions) => ({
    topicPartitions: topics.map(({ topicId, partitions }) => ({
      topicId,
      topicName: topicAsked(image, topicId, '')?.name ?? '',
      partitions: [...partitions],
    })),
  });
  return {
    ...head,
    errorCode: ERROR_CODE.NONE,
    groupState: stateOf(group, phaseOf),
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: group.assignorName,
    members: inOrder(group).map((member) => {
      const assigned = group.classic ? assignedByLeader(member, group, image) : member.assignedPartitions;
      return {
        memberId: member.memberId,
        instanceId: member.instanceId,
        rackId: member.rackId,
        memberEpoch: member.memberEpoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: [...member.subscribedTopicNames],
        subscribedTopicRegex: member.subscribedTopicRegex,
        assignment: named(assigned),
        targetAssignment: named(group.classic ? assigned : (group.targets.get(member.memberId) ?? [])),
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
  phaseOf: PhaseOf,
): DescribedClassicGroup {
  const group = image.groups.get(groupId);
  const head = { errorMessage: null, groupId, protocolType: '', protocolData: '', members: [] };
  if (!group) {
    // Older clients expect a missing group to be reported with the state `Dead` and no members.
    const errorMessage = `there is no group ${groupId}`;
    return { ...head, errorMessage, errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND, groupState: 'Dead' };
  }
  const state = stateOf(group, phaseOf);
  const protocolData = group.classic?.protocolName ?? group.assignorName;
  return {
    ...head,
    errorCode: ERROR_CODE.NONE,
    groupState: state === 'Reconciling' ? 'PreparingRebalance' : state,
    protocolType: group.classic?.protocolType ?? CONSUMER_PROTOCOL_TYPE,
    protocolData,
    members: inOrder(group).map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      ...wordsOf(member, group, image),
    })),
  };
}

/** Returns a member's subscription and assignment in the classic protocol's encoding. */
export function wordsOf(
  member: GroupMemberImage,
  group: GroupImage,
  image: MetadataImage,
): { readonly memberMetadata: Uint8Array; readonly memberAssignment: Uint8Array } {
  if (group.classic && member.classic)
    return {
      memberMetadata: metadataOf(member.classic, group.classic.protocolName ?? ''),
      memberAssignment: member.classic.assignment,
    };
  const { subscribedTopicNames, rackId, memberEpoch, assignedPartitions } = member;
  const assigned = assignedPartitions.flatMap(({ topicId, partitions }) => {
    const topic = topicAsked(image, topicId, '')?.name;
    return topic === undefined ? [] : [{ topic, partitions: [...partitions] }];
  });
  const memberMetadata = writeSubscription({
    topics: [...subscribedTopicNames],
    userData: null,
    ownedPartitions: assigned,
    generationId: memberEpoch,
    rackId,
  });
  const memberAssignment = writeAssignment({ assignedPartitions: assigned, userData: null }, memberMetadata);
  return { memberMetadata, memberAssignment };
}

/**
 * Decodes the assignment that a classic group's leader gave a member. Empty unless it is a consumer
 * assignment.
 */
function assignedByLeader(
  { classic }: GroupMemberImage,
  group: GroupImage,
  image: MetadataImage,
): TopicPartitions {
  if (!classic || group.classic?.protocolType !== CONSUMER_PROTOCOL_TYPE) return [];
  try {
    return readAssignment(classic.assignment).assignedPartitions.flatMap(({ topic, partitions }) => {
      const topicId = topicAsked(image, ZERO_UUID, topic)?.id;
      return topicId === undefined ? [] : [{ topicId, partitions }];
    });
  } catch (error) {
    if (error instanceof ProtocolError) return [];
    throw error;
  }
}

const inOrder = (group: GroupImage): GroupMemberImage[] =>
  [...group.members.values()].sort((a, b) => (a.memberId < b.memberId ? -1 : 1));

function countOf(topics: TopicPartitions): number {
  return topics.reduce((sum, { partitions }) => sum + partitions.length, 0);
}
