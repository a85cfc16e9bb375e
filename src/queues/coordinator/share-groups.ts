/**
 * The membership of share groups (KIP-932). Every member is assigned all partitions of its topics, because
 * record locks, not assignments, divide the work. A new member therefore gets its assignment in its first
 * response, and a dead or stuck member never leaves a partition without consumers.
 */

import { REMOVALS_PER_TICK, type Removal } from '../../core/cluster/coordinator/consumer/consumer-groups.ts';
import { type OrderedRequestKind, Sessions } from '../../core/cluster/coordinator/consumer/sessions.ts';
import type { GroupSessions } from '../../core/cluster/coordinator/core.ts';
import type { ClientInfo, Decision, Now } from '../../core/cluster/coordinator/decision.ts';
import { checkMemberProtocol } from '../../core/cluster/coordinator/group-kinds.ts';
import type { LimitError } from '../../core/cluster/coordinator/limit-errors.ts';
import type { GroupLimits } from '../../core/cluster/coordinator/limits.ts';
import { COORDINATOR_METRICS } from '../../core/cluster/coordinator/metrics.ts';
import {
  checkHeartbeat,
  checkLevel,
  groupIsFull,
  JOIN_EPOCH,
  LEAVE_EPOCH,
} from '../../core/cluster/coordinator/validate.ts';
import type {
  GroupImage,
  GroupMemberImage,
  MetadataImage,
  TopicImage,
} from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../core/cluster/metadata/records.ts';
import type { Sample } from '../../core/platform/ports.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { isForeignPriority } from '../metadata/queue-topics.ts';
import { hasLeases } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import { LEASE_GRACE_MS } from '../protocol/messages/share-acknowledge.ts';
import type {
  ShareGroupHeartbeatRequest as Request,
  ShareGroupHeartbeatResponse as Response,
} from '../protocol/messages/share-group-heartbeat.ts';
import { admitShareGroup, exceededLimit, missingSharePartitions } from './offsets.ts';

/** The name of Kafka's only share assignor, which tools display. */
const ASSIGNOR = 'simple';

interface HeartbeatDecision extends Decision<Response> {
  /** The limit that keeps new partitions from being assigned to an existing member. */
  readonly exceeded?: LimitError;
}

/** Decides the heartbeats and timeouts of all share groups. Only the sessions are kept outside the image. */
export class ShareGroups implements GroupSessions {
  readonly #limits: GroupLimits;
  readonly #sessions: Sessions;

  constructor(limits: GroupLimits) {
    this.#limits = limits;
    this.#sessions = new Sessions(limits);
  }

  /** Starts a full session for every stored member when this node becomes the active controller. */
  reset(image: MetadataImage, now: Now): void {
    const groups = image.groups.filter(({ kind }) => kind === 'share');
    this.#sessions.reset(groups, now.monotonicMs, 'unknown');
  }

  /**
   * Handles a heartbeat, which a member uses to join, stay alive, change its subscription or leave.
   * @throws KafkaError if the request is rejected
   */
  heartbeat(image: MetadataImage, request: Request, client: ClientInfo, now: Now): HeartbeatDecision {
    const { groupId, memberId, memberEpoch } = request;
    checkLevel(image, FEATURE_LEVEL.shareGroups);
    checkShareHeartbeat(request, this.#limits);
    const group = image.groups.get(groupId);
    checkMemberProtocol(group, 'share');
    this.#sessions.checkOrder(groupId, memberId, 'heartbeat', client);
    const known = group?.members.get(memberId);
    if (memberEpoch === LEAVE_EPOCH) {
      const records = group && known ? removalOf(group, [memberId], now) : [];
      return { records, reply: replyTo(request) };
    }
    if (memberEpoch !== JOIN_EPOCH) checkEpoch(known, memberEpoch);
    else if (!known && (group?.members.size ?? 0) >= this.#limits.groupMembersMax)
      throw groupIsFull(this.#limits);

    const { member, ...decision } = this.#update(image, request, client);
    const heartbeatIntervalMs = this.#intervalMs(image, groupId, member, client);
    const session = this.#sessions.touch(groupId, member, client.connectionId, now.monotonicMs, true);
    // Kafka's clients reconnect only when their next heartbeat is due.
    session.reconnectMs = client.usesServerTimeouts ? 0 : heartbeatIntervalMs;
    const isNews = member.memberEpoch !== memberEpoch || request.subscribedTopicNames !== null;
    const assignment = isNews ? assignmentOf(member) : null;
    const reply = {
      hasLeases: hasLeases(member) && request.wantsLeases === true,
      ...replyTo(request),
      memberEpoch: member.memberEpoch,
      heartbeatIntervalMs,
      assignment,
    };
    return { reply, ...decision };
  }

  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number {
    return this.#sessions.newestConnectionId(groupId, memberId, kind);
  }

  /** Shortens the session of a member whose heartbeat connection has closed. */
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void {
    this.#sessions.disconnected(groupId, memberId, connectionId, now.monotonicMs);
  }

  /** Removes the members whose sessions have expired. */
  tick(image: MetadataImage, now: Now): Removal[] {
    this.#sessions.extendAfterStall(now.monotonicMs);
    const removals: Removal[] = [];
    for (const { groupId, members } of this.#sessions.overdue(now.monotonicMs).slice(0, REMOVALS_PER_TICK)) {
      const group = image.groups.get(groupId);
      const evictions: Removal['evictions'] = [];
      // A session is dropped only once its member is gone from the image, so that a failed append is retried.
      for (const member of members) {
        if (group?.kind === 'share' && group.members.has(member.memberId))
          evictions.push({ groupId, ...member });
        else this.#sessions.drop(groupId, member.memberId);
      }
      if (!group || evictions.length === 0) continue;
      const memberIds = evictions.map(({ memberId }) => memberId);
      removals.push({ groupId, evictions, records: removalOf(group, memberIds, now) });
    }
    return removals;
  }

  sample(image: MetadataImage, sample: Sample): void {
    const { limitUsage } = COORDINATOR_METRICS;
    sample(limitUsage, image.sharePartitionCount / this.#limits.sharePartitionsMax, 'sharePartitionsMax');
    sample(limitUsage, image.shareRangeCount / this.#limits.shareRangesMax, 'shareRangesMax');
  }

  /** Returns the member with its current subscription and assignment, and the records that store any change. */
  #update(
    image: MetadataImage,
    request: Request,
    client: ClientInfo,
  ): Omit<HeartbeatDecision, 'reply'> & { readonly member: GroupMemberImage } {
    const { groupId, memberId } = request;
    const group = image.groups.get(groupId);
    const known = group?.members.get(memberId);
    const requested = request.subscribedTopicNames;
    const names = requested ? [...new Set(requested)].sort() : (known?.subscribedTopicNames ?? []);
    const topics = names
      .flatMap((name) => image.topicByName(name) ?? [])
      .filter((topic) => !isForeignPriority(image, groupId, topic));
    const config = shareConfigOf(image, groupId);
    const isLeasing = request.wantsLeases === true && image.featureLevel >= FEATURE_LEVEL.jobLeases;
    // A new leader ends the leases of a member that has left, so a silent member stays for as long as its locks.
    const sessionTimeoutMs = isLeasing
      ? Math.max(config.sessionTimeoutMs, config.lockDurationMs + Math.ceil(config.sessionTimeoutMs / 3))
      : config.sessionTimeoutMs;
    const isSubscribed = known !== undefined && hasSubscription(known, names);
    const hasSameTerms = known?.sessionTimeoutMs === sessionTimeoutMs && hasLeases(known) === isLeasing;
    if (isSubscribed && hasAllPartitions(known, topics) && hasSameTerms)
      return { member: known, records: [] };

    const exceeded = exceededLimit(image, groupId, topics, this.#limits);
    // Clients treat the error as fatal, so a working member keeps its assignment when its topics grow too far.
    if (exceeded && isSubscribed) return { member: known, records: [], exceeded };
    if (exceeded) throw exceeded;

    const next = nextEpochOf(groupId, group, -1);
    const member: GroupMemberImage = {
      memberId,
      memberEpoch: next.groupEpoch,
      // The member repeats this epoch for as long as its responses are lost.
      previousMemberEpoch: request.memberEpoch,
      instanceId: null,
      rackId: request.rackId ?? known?.rackId ?? null,
      clientId: client.clientId,
      clientHost: client.clientHost,
      subscribedTopicNames: names,
      subscribedTopicRegex: null,
      rebalanceTimeoutMs: isLeasing ? LEASE_GRACE_MS : -1,
      assignedPartitions: topics.map(({ id, partitions }) => ({
        topicId: id,
        partitions: [...partitions.keys()],
      })),
      partitionsPendingRevocation: [],
      serverAssignor: null,
      sessionTimeoutMs,
      classic: null,
      principal: client.principal ?? null,
    };
    const records: MetadataRecord[] = [
      ...admitShareGroup(image, groupId, client.owner ?? null, this.#limits),
      next,
      { type: 'GroupMember', groupId, ...member },
      ...topics.flatMap((topic) => missingSharePartitions(image, groupId, topic)),
    ];
    return { member, records };
  }

  /**
   * Members learn of new topics from heartbeats, so one that waits for a topic sends them more often. A member with
   * leases is notified by its leaders, and needs only enough heartbeats to keep its session.
   */
  #intervalMs(image: MetadataImage, groupId: string, member: GroupMemberImage, client: ClientInfo): number {
    const { heartbeatIntervalMs, sessionTimeoutMs } = shareConfigOf(image, groupId);
    if (hasLeases(member) && member.assignedPartitions.length > 0) return Math.floor(sessionTimeoutMs / 3);
    const awaitsTopic = member.assignedPartitions.length < member.subscribedTopicNames.length;
    if (!awaitsTopic && !client.usesServerTimeouts) return heartbeatIntervalMs;
    return Math.min(heartbeatIntervalMs, this.#limits.groupHeartbeatIntervalMs);
  }
}

function checkEpoch(member: GroupMemberImage | undefined, epoch: number): void {
  if (!member) throw new KafkaError('UNKNOWN_MEMBER_ID');
  if (epoch === member.memberEpoch || epoch === member.previousMemberEpoch) return;
  const message = `the member is in epoch ${member.memberEpoch}, not ${epoch}; rejoin with epoch 0`;
  throw new KafkaError('FENCED_MEMBER_EPOCH', message);
}

function hasSubscription({ subscribedTopicNames }: GroupMemberImage, names: readonly string[]): boolean {
  return (
    names.length === subscribedTopicNames.length && names.every((name, i) => name === subscribedTopicNames[i])
  );
}

function hasAllPartitions({ assignedPartitions }: GroupMemberImage, topics: readonly TopicImage[]): boolean {
  return (
    topics.length === assignedPartitions.length &&
    topics.every(({ id, partitions }, i) => {
      const assigned = assignedPartitions[i];
      return assigned?.topicId === id && assigned.partitions.length === partitions.length;
    })
  );
}

function nextEpochOf(
  groupId: string,
  group: GroupImage | undefined,
  emptySinceMs: number,
): RecordOf<'Group'> {
  const groupEpoch = (group?.groupEpoch ?? 0) + 1;
  return {
    type: 'Group',
    groupId,
    groupEpoch,
    assignmentEpoch: groupEpoch,
    assignorName: ASSIGNOR,
    emptySinceMs,
    classic: null,
  };
}

function removalOf(group: GroupImage, memberIds: readonly string[], now: Now): MetadataRecord[] {
  return [
    nextEpochOf(group.id, group, memberIds.length === group.members.size ? now.wallMs : -1),
    ...memberIds.map((memberId) => ({ type: 'RemoveGroupMember' as const, groupId: group.id, memberId })),
  ];
}

function assignmentOf({ assignedPartitions }: GroupMemberImage): Response['assignment'] {
  return {
    topicPartitions: assignedPartitions.map(({ topicId, partitions }) => ({
      topicId,
      partitions: [...partitions],
    })),
  };
}

function replyTo({ memberId, memberEpoch }: Request): Response {
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
    memberId,
    memberEpoch,
    heartbeatIntervalMs: 0,
    assignment: null,
  };
}

/** Validates a ShareGroupHeartbeat request, whose fields are a subset of ConsumerGroupHeartbeat's. */
function checkShareHeartbeat(request: Request, limits: GroupLimits): void {
  if (request.memberEpoch === JOIN_EPOCH && !request.subscribedTopicNames?.length)
    throw new KafkaError('INVALID_REQUEST', 'a join must name the subscribed topics');
  // V8 creates a hidden class for each object that adds fields after a leading spread.
  checkHeartbeat(
    { instanceId: null, rebalanceTimeoutMs: -1, serverAssignor: null, topicPartitions: null, ...request },
    limits,
  );
}
