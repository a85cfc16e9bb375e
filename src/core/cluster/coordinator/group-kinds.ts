/**
 * The differences between the kinds of groups. To add a kind, extend `GroupKind` and derive it in
 * `cluster/metadata/sections/groups.ts`. The compiler then requires its rules here, and an entry for it in every
 * other kind's `conflicts`.
 */

import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  readAssignment,
  writeAssignment,
  writeSubscription,
} from '../../protocol/reading/consumer-protocol.ts';
import type { GroupImage, GroupKind, MetadataImage, TopicPartitions } from '../metadata/image.ts';
import { resolveTopic } from '../metadata/resolve-topic.ts';
import type { GroupMemberImage } from '../metadata/sections/groups.ts';
import { metadataOf } from './classic/member.ts';
import { STATIC_LEAVE_EPOCH } from './validate.ts';

/** A member's subscription and assignment in the classic protocol's encoding. */
export interface EncodedMember {
  readonly memberMetadata: Uint8Array;
  readonly memberAssignment: Uint8Array;
}

interface GroupKindRules {
  /** True if the coordinator assigns each partition to one member and reconciles the members, as in KIP-848. */
  readonly isServerAssigned: boolean;
  /**
   * Determines which protocols may be used to join a non-empty group of this kind. The key is the joining
   * member's protocol. The value is null if the member may join, or else a function that builds the error.
   */
  readonly conflicts: Readonly<Record<GroupKind, ((groupId: string) => KafkaError) | null>>;
  /** Returns the protocol type and the group type that ListGroups reports for the group. */
  listing(group: GroupImage): { readonly protocolType: string; readonly groupType: string };
  /** Returns the protocol type and the protocol name that DescribeGroups reports for the group. */
  protocolOf(group: GroupImage): { readonly protocolType: string; readonly protocolName: string };
  /** Returns a member's current and target assignment. */
  assignmentOf(
    member: GroupMemberImage,
    group: GroupImage,
    image: MetadataImage,
  ): { readonly assigned: TopicPartitions; readonly target: TopicPartitions };
  encodeMember(member: GroupMemberImage, group: GroupImage, image: MetadataImage): EncodedMember;
}

const hasConsumers = (groupId: string) =>
  new KafkaError('GROUP_ID_NOT_FOUND', `the members of ${groupId} are consumers, not Kafka Streams`);

const hasStreamsMembers = (groupId: string) =>
  `the members of ${groupId} are Kafka Streams with group.protocol=streams: stop them first`;

const isNoShareGroup = (groupId: string) =>
  new KafkaError(
    'GROUP_ID_NOT_FOUND',
    `${groupId} is not a share group: use another group id, or delete the group`,
  );

const isShareGroup = (groupId: string) =>
  `${groupId} is a share group: use another group id, or delete the group`;

const CLASSIC: GroupKindRules = {
  isServerAssigned: false,
  conflicts: { classic: null, consumer: null, streams: hasConsumers, share: isNoShareGroup },
  listing: ({ classic }) => ({ protocolType: classic?.protocolType ?? '', groupType: 'classic' }),
  protocolOf: ({ classic, assignorName }) => ({
    protocolType: classic?.protocolType ?? '',
    protocolName: classic?.protocolName ?? assignorName,
  }),
  assignmentOf(member, group, image) {
    const assigned = assignedByLeader(member, group, image);
    return { assigned, target: assigned };
  },
  encodeMember(member, { classic }, image) {
    if (!member.classic) return encodeAsConsumer(member, image);
    return {
      memberMetadata: metadataOf(member.classic, classic?.protocolName ?? ''),
      memberAssignment: member.classic.assignment,
    };
  },
};

/** A static member that has left temporarily holds nothing, but its target is reserved for its return. */
function ownedOrReserved(member: GroupMemberImage, { targets }: GroupImage): TopicPartitions {
  if (member.memberEpoch !== STATIC_LEAVE_EPOCH) return member.assignedPartitions;
  return targets.get(member.memberId) ?? [];
}

const CONSUMER: GroupKindRules = {
  isServerAssigned: true,
  conflicts: { classic: null, consumer: null, streams: hasConsumers, share: isNoShareGroup },
  // As in Apache Kafka, a group that has offsets but never had members is listed as a classic group.
  listing: ({ groupEpoch }) =>
    groupEpoch === 0
      ? { protocolType: '', groupType: 'classic' }
      : { protocolType: CONSUMER_PROTOCOL_TYPE, groupType: 'consumer' },
  protocolOf: ({ assignorName }) => ({ protocolType: CONSUMER_PROTOCOL_TYPE, protocolName: assignorName }),
  assignmentOf: (member, group) => ({
    assigned: ownedOrReserved(member, group),
    target: group.targets.get(member.memberId) ?? [],
  }),
  encodeMember: (member, group, image) =>
    encodeAsConsumer({ ...member, assignedPartitions: ownedOrReserved(member, group) }, image),
};

/** Tools that predate streams groups can describe one as a consumer group. */
const STREAMS: GroupKindRules = {
  ...CONSUMER,
  listing: () => ({ protocolType: 'streams', groupType: 'streams' }),
  conflicts: {
    classic: (groupId) => new KafkaError('INCONSISTENT_GROUP_PROTOCOL', hasStreamsMembers(groupId)),
    consumer: (groupId) => new KafkaError('GROUP_ID_NOT_FOUND', hasStreamsMembers(groupId)),
    streams: null,
    share: isNoShareGroup,
  },
};

const SHARE: GroupKindRules = {
  isServerAssigned: false,
  conflicts: {
    classic: (groupId) => new KafkaError('INCONSISTENT_GROUP_PROTOCOL', isShareGroup(groupId)),
    consumer: (groupId) => new KafkaError('GROUP_ID_NOT_FOUND', isShareGroup(groupId)),
    streams: (groupId) => new KafkaError('GROUP_ID_NOT_FOUND', isShareGroup(groupId)),
    share: null,
  },
  listing: () => ({ protocolType: 'share', groupType: 'share' }),
  protocolOf: ({ assignorName }) => ({ protocolType: 'share', protocolName: assignorName }),
  assignmentOf: ({ assignedPartitions }) => ({ assigned: assignedPartitions, target: assignedPartitions }),
  encodeMember: (member, _, image) => encodeAsConsumer(member, image),
};

const RULES: Readonly<Record<GroupKind, GroupKindRules>> = {
  classic: CLASSIC,
  consumer: CONSUMER,
  streams: STREAMS,
  share: SHARE,
};

export const rulesOf = ({ kind }: GroupImage): GroupKindRules => RULES[kind];

/** True if the group has members whose partitions the coordinator assigns. */
export const hasServerAssignedMembers = (group: GroupImage | undefined): boolean =>
  group !== undefined && group.members.size > 0 && rulesOf(group).isServerAssigned;

/**
 * Throws if a member that uses `protocol` cannot take part in the group. An empty group can change its protocol,
 * except to or from `share`, because share state and committed offsets cannot replace each other.
 */
export function checkMemberProtocol(group: GroupImage | undefined, protocol: GroupKind): void {
  if (!group || (group.members.size === 0 && group.kind !== 'share' && protocol !== 'share')) return;
  const conflict = rulesOf(group).conflicts[protocol];
  if (conflict) throw conflict(group.id);
}

/** Throws for a share group, which has neither committed offsets nor classic members. */
export function checkNoShareGroup({ groups }: MetadataImage, groupId: string): void {
  if (groups.get(groupId)?.kind === 'share')
    throw new KafkaError('GROUP_ID_NOT_FOUND', isShareGroup(groupId));
}

/** Synthesizes the subscription and assignment bytes that a classic consumer would have. */
function encodeAsConsumer(member: GroupMemberImage, image: MetadataImage): EncodedMember {
  const { subscribedTopicNames, rackId, memberEpoch, assignedPartitions } = member;
  const assigned = assignedPartitions.flatMap(({ topicId, partitions }) => {
    const topic = resolveTopic(image, topicId, '')?.name;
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
      const topicId = resolveTopic(image, ZERO_UUID, topic)?.id;
      return topicId === undefined ? [] : [{ topicId, partitions }];
    });
  } catch (error) {
    if (error instanceof ProtocolError) return [];
    throw error;
  }
}
