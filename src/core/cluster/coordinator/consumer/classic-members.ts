/**
 * Serves classic-protocol members of a consumer group during an online migration (KIP-848, "Migrating
 * consumers"). The coordinator computes the assignment, so these members never become group leader. They use
 * JoinGroup and SyncGroup as usual, and a heartbeat error makes them rejoin when their assignment changes.
 */

import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { ProtocolError } from '../../../protocol/errors/protocol-error.ts';
import type { HeartbeatRequest, HeartbeatResponse } from '../../../protocol/messages/heartbeat.ts';
import type { JoinGroupRequest, JoinGroupResponse } from '../../../protocol/messages/join-group.ts';
import type { SyncGroupRequest, SyncGroupResponse } from '../../../protocol/messages/sync-group.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  type ConsumerSubscription,
  readSubscription,
  writeAssignment,
} from '../../../protocol/reading/consumer-protocol.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { resolveTopic } from '../../metadata/resolve-topic.ts';
import { checkProtocols, type JoinContext, JoinRejection } from '../classic/joining.ts';
import { NO_ASSIGNMENT } from '../classic/member.ts';
import type { MemberIdentity } from '../classic/member-set.ts';
import type { ClientInfo, Decision, Now } from '../decision.ts';
import { toTopics } from '../partitions.ts';
import { JOIN_EPOCH } from '../validate.ts';
import type { ConsumerGroups } from './consumer-groups.ts';
import { membersOf } from './group.ts';
import type { Member } from './member.ts';

/** A member that uses the classic protocol. */
type ClassicMember = Member & { readonly classic: NonNullable<Member['classic']> };

type NamedMember = MemberIdentity & { readonly groupId: string };

export class ClassicMembers {
  readonly #groups: ConsumerGroups;

  constructor(groups: ConsumerGroups) {
    this.#groups = groups;
  }

  join(image: MetadataImage, joining: JoinContext, now: Now): Decision<JoinGroupResponse> {
    const { request, client, newMemberId, requiresKnownMemberId } = joining;
    const { groupId, groupInstanceId, protocols, sessionTimeoutMs, rebalanceTimeoutMs } = request;
    const members = membersOf(image.groups.get(groupId));
    const subscription = subscriptionOf(request, members.values());
    if (request.memberId === '' && groupInstanceId === null && requiresKnownMemberId)
      throw new JoinRejection('MEMBER_ID_REQUIRED', newMemberId);
    // If a static member rejoins with a member id, check that no other member has taken over its instance id
    // (KIP-345). `memberOf` is called only because it throws in that case.
    if (request.memberId !== '' && groupInstanceId !== null) memberOf(image, request);
    const memberId = request.memberId || newMemberId;
    const known = members.get(memberId);
    const { reply, records } = this.#groups.heartbeat(
      image,
      {
        groupId,
        memberId,
        memberEpoch: known?.memberEpoch ?? JOIN_EPOCH,
        instanceId: groupInstanceId,
        rackId: subscription.rackId,
        rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
        subscribedTopicNames: subscription.topics,
        serverAssignor: null,
        topicPartitions: known ? ownedBy(subscription, image) : null,
      },
      client,
      now,
      { sessionTimeoutMs, classic: { protocols, assignment: NO_ASSIGNMENT } },
    );
    const response = {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      generationId: reply.memberEpoch,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName: protocols[0]?.name ?? null,
      leader: '',
      skipAssignment: false,
      memberId,
      members: [],
    };
    return { records, reply: response };
  }

  sync(image: MetadataImage, request: SyncGroupRequest): SyncGroupResponse {
    const group = image.groups.get(request.groupId);
    const member = memberOf(image, request, request.generationId);
    // Make a member rejoin if its epoch is behind the group's, unless it has partitions to revoke. Such a
    // member needs this SyncGroup response to learn which partitions to give up, and then rejoins by itself.
    if (member.memberEpoch !== group?.groupEpoch && member.pendingRevocation.size === 0)
      throw new KafkaError('REBALANCE_IN_PROGRESS');
    const [preferred] = member.classic.protocols;
    const { protocolType, protocolName } = request;
    const isConsistent =
      (protocolType ?? CONSUMER_PROTOCOL_TYPE) === CONSUMER_PROTOCOL_TYPE &&
      (protocolName ?? preferred?.name) === preferred?.name;
    if (!preferred || !isConsistent) throw new KafkaError('INCONSISTENT_GROUP_PROTOCOL');
    const assignedPartitions = toTopics(member.assigned).flatMap(({ topicId, partitions }) => {
      const topic = resolveTopic(image, topicId, '');
      return topic ? [{ topic: topic.name, partitions }] : [];
    });
    const assignment = writeAssignment({ assignedPartitions, userData: null }, preferred.metadata);
    return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, protocolType, protocolName, assignment };
  }

  heartbeat(
    image: MetadataImage,
    request: HeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<HeartbeatResponse> {
    const member = memberOf(image, request, request.generationId);
    const { records, reply: mustJoin } = this.#groups.keepAlive(image, request.groupId, member, client, now);
    const errorCode = mustJoin ? ERROR_CODE.REBALANCE_IN_PROGRESS : ERROR_CODE.NONE;
    return { records, reply: { throttleTimeMs: 0, errorCode } };
  }
}

/** Looks up a member of any protocol. An administrator names a static member by its instance id alone. */
export function namedMember(image: MetadataImage, named: NamedMember): Member {
  const members = membersOf(image.groups.get(named.groupId));
  const { memberId, groupInstanceId } = named;
  const holder =
    groupInstanceId === null
      ? undefined
      : [...members.values()].find(({ instanceId }) => instanceId === groupInstanceId);
  if (holder && memberId !== '' && holder.memberId !== memberId) throw new KafkaError('FENCED_INSTANCE_ID');
  const member = holder ?? (groupInstanceId === null ? members.get(memberId) : undefined);
  if (!member) throw new KafkaError('UNKNOWN_MEMBER_ID');
  return member;
}

/** Looks up the classic member that sent a request, and validates its instance id and generation. */
function memberOf(image: MetadataImage, named: NamedMember, generationId?: number): ClassicMember {
  const member = namedMember(image, named);
  if (!isClassic(member)) throw new KafkaError('UNKNOWN_MEMBER_ID');
  if (generationId !== undefined && generationId !== member.memberEpoch)
    throw new KafkaError('ILLEGAL_GENERATION');
  return member;
}

const isClassic = (member: Member): member is ClassicMember => !!member.classic;

/** Decodes a member's subscription. Throws unless it shares a protocol with the other classic members. */
function subscriptionOf(request: JoinGroupRequest, members: Iterable<Member>): ConsumerSubscription {
  const others = [...members].flatMap(({ memberId, classic }) =>
    classic && memberId !== request.memberId ? [classic] : [],
  );
  checkProtocols(request, others, CONSUMER_PROTOCOL_TYPE);
  try {
    return readSubscription(request.protocols[0]?.metadata ?? NO_ASSIGNMENT);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    throw new KafkaError('INCONSISTENT_GROUP_PROTOCOL', error.message, { cause: error });
  }
}

function ownedBy({ ownedPartitions }: ConsumerSubscription, image: MetadataImage) {
  return ownedPartitions.flatMap(({ topic, partitions }) => {
    const topicId = resolveTopic(image, ZERO_UUID, topic)?.id;
    return topicId === undefined ? [] : [{ topicId, partitions }];
  });
}
