/**
 * The consumer group protocol (KIP-848), without I/O. Each method takes a request and an image and returns
 * records and a response. The caller commits the records before it sends the response. Membership, epochs and
 * assignments live in the image. This class keeps only transient state: the members' sessions and the
 * partitions that they last reported as owned.
 *
 * The image includes uncommitted entries, so a decision can build on the previous one without waiting for it.
 * Responses are sent in log order.
 */

import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../protocol/messages/consumer-group-heartbeat.ts';
import type { OffsetCommitRequest } from '../../../protocol/messages/offset-commit.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { ClientInfo, Connection, Decision, Now } from '../decision.ts';
import { hasServerAssignedMembers } from '../group-kinds.ts';
import { type GroupLimits, withGroupConfigs } from '../limits.ts';
import { isSubset, NO_PARTITIONS, sameKeys, toKeys, toTopics } from '../partitions.ts';
import { TaskPlanner } from '../streams/planner.ts';
import { checkHeartbeat, groupIsFull, JOIN_EPOCH, STATIC_LEAVE_EPOCH } from '../validate.ts';
import { Group, membersOf } from './group.ts';
import {
  type ClassicPart,
  extraGraceMsOf,
  type Member,
  NOTHING_HELD,
  needsNewAssignment,
  withHeartbeat,
  withOnly,
} from './member.ts';
import { isSettled, reconcile } from './reconcile.ts';
import { type OrderedRequestKind, type Overdue, type Predecessor, Sessions } from './sessions.ts';
import { fenced, holderOf, predecessorOf } from './static-members.ts';
import { type CanDescribe, escapePattern, TopicPatterns } from './topic-patterns.ts';

/** A member that was removed because its session or its rebalance timeout expired. */
export interface Eviction extends Overdue {
  readonly groupId: string;
}

/** The members evicted from one group in one tick, and the records that remove them. */
export interface Removal {
  readonly groupId: string;
  readonly records: MetadataRecord[];
  readonly evictions: Eviction[];
}

/**
 * The maximum number of groups whose expired members are removed in one timer tick. The limit keeps the node
 * responsive when many sessions expire at once.
 */
export const REMOVALS_PER_TICK = 200;

type HeartbeatRequest = ConsumerGroupHeartbeatRequest;
type HeartbeatResponse = ConsumerGroupHeartbeatResponse;

export class ConsumerGroups {
  /** Computes the target assignments of streams groups. */
  readonly planner = new TaskPlanner();
  readonly #limits: GroupLimits;
  readonly #sessions: Sessions;
  readonly #patterns: TopicPatterns;
  readonly #canDescribeTopic: CanDescribe | undefined;
  /**
   * Remembers the topics against which each group's target assignment was last found to be up to date.
   * Heartbeats skip that check until the topics, members or target assignment change. The key is the group's
   * immutable `members` map.
   */
  readonly #fresh = new WeakMap<object, { topics: unknown; targets: unknown }>();

  constructor(limits: GroupLimits, canDescribeTopic?: CanDescribe) {
    this.#limits = limits;
    this.#canDescribeTopic = canDescribeTopic;
    this.#patterns = new TopicPatterns(limits.regexSizeMax);
    this.#sessions = new Sessions(limits);
  }

  /** Starts a new session for every stored member when this node becomes the active controller. */
  reset(image: MetadataImage, now: Now, predecessor: Predecessor = 'unknown'): void {
    this.planner.reset();
    this.#sessions.reset(image.groups.filter(hasServerAssignedMembers), now.monotonicMs, predecessor);
  }

  /**
   * Handles a heartbeat, which a member uses to join, stay alive, reconcile its assignment or leave.
   * @param blocked partitions that the member cannot take yet, even if no other member owns them
   * @throws KafkaError if the request is rejected
   */
  heartbeat(
    image: MetadataImage,
    sent: HeartbeatRequest,
    client: ClientInfo,
    now: Now,
    classic: ClassicPart | null = null,
    blocked: ReadonlySet<string> = NO_PARTITIONS,
  ): Decision<HeartbeatResponse> {
    checkHeartbeat(sent, this.#limits);
    const request =
      sent.subscribedTopicRegex && !client.usesServerTimeouts
        ? { ...sent, subscribedTopicRegex: escapePattern(sent.subscribedTopicRegex) }
        : sent;
    this.#sessions.checkOrder(request.groupId, request.memberId, 'heartbeat', client);
    if (request.memberEpoch < JOIN_EPOCH) return this.#leave(image, request, client, now);
    const group = this.#group(image, request.groupId);
    const known = group.members.get(request.memberId);
    if (request.subscribedTopicRegex) this.#patterns.matches(request.subscribedTopicRegex, image.topicIds);
    const pattern = request.subscribedTopicRegex ?? known?.subscribedTopicRegex;
    if (pattern) this.#patterns.check(pattern);
    const predecessor = predecessorOf(
      group,
      request,
      (holder) =>
        classic === null && this.#sessions.mayBeAlive(group.groupId, holder.memberId, now.monotonicMs),
    );
    if (predecessor) group.replace(predecessor, request.memberId);
    else if (!known) this.#checkNewMember(group, request);
    if (known && request.memberEpoch !== JOIN_EPOCH) {
      checkMemberEpoch(known, request);
      this.#sessions.checkRevocation(request.groupId, request.memberId, now.monotonicMs);
    }
    const limits = withGroupConfigs(this.#limits, image, request.groupId);
    const withRequest = withHeartbeat(known, request, client, classic, limits, image.featureLevel);
    const updated = known && request.memberEpoch === JOIN_EPOCH ? rejoined(group, withRequest) : withRequest;
    const session = this.#sessions.touch(
      group.groupId,
      updated,
      client.connectionId,
      now.monotonicMs,
      client.usesServerTimeouts && classic === null,
    );
    session.reconnectMs = extraGraceMsOf(request, client, limits, image.featureLevel);
    const owned = ownedPartitions(request, session.reported);
    // A classic-protocol member lists the partitions that it still owns in its JoinGroup request. Treat all
    // of its other partitions as released, so that they can be assigned to other members.
    const joined = classic && owned ? withOnly(updated, owned) : updated;

    group.put(joined);
    const isNew = predecessor === undefined && request.memberEpoch === JOIN_EPOCH;
    if (isNew || needsNewAssignment(predecessor ?? known, joined) || this.#isStale(group, image, joined))
      group.rebalance(image, now.wallMs);
    const member = this.#advance(group, joined, known, request, owned, blocked);
    group.put(member);

    session.reported = owned && isSubset(member.assigned, owned) ? owned : undefined;
    if (request.memberEpoch === JOIN_EPOCH) session.revokeByMs = undefined;
    this.#sessions.awaitRevocation(session, member, now.monotonicMs);
    const settled = isSettled(member, group.target(member.memberId), group.epoch);
    return {
      records: group.records(),
      reply: {
        throttleTimeMs: 0,
        errorCode: ERROR_CODE.NONE,
        errorMessage: null,
        memberId: member.memberId,
        memberEpoch: member.memberEpoch,
        heartbeatIntervalMs: this.#heartbeatIntervalMs(settled, client, limits),
        // Responses can be lost, so the assignment is resent until the member reports owning exactly the
        // assigned partitions. An assignment that has just changed is sent even if it matches the member's
        // report, because the member may still be about to apply a larger assignment from an earlier
        // response.
        assignment:
          session.reported &&
          sameKeys(session.reported, member.assigned) &&
          sameKeys(member.assigned, known?.assigned ?? member.assigned) &&
          !isFull(request)
            ? null
            : { topicPartitions: toTopics(member.assigned) },
        ...this.#timeoutsOf(member, session.reconnectMs),
      },
    };
  }

  /**
   * Renews the session of a classic-protocol member. The reply is true if the member must rejoin, which is
   * its only way to receive a new assignment.
   */
  keepAlive(
    image: MetadataImage,
    groupId: string,
    member: Member,
    client: ClientInfo,
    now: Now,
  ): Decision<boolean> {
    const { memberId } = member;
    this.#sessions.checkOrder(groupId, memberId, 'heartbeat', client);
    this.#sessions.checkRevocation(groupId, memberId, now.monotonicMs);
    const session = this.#sessions.touch(groupId, member, client.connectionId, now.monotonicMs);
    const group = this.#group(image, groupId);
    if (this.#isStale(group, image, member)) group.rebalance(image, now.wallMs);
    const held = group.heldByOthers(memberId);
    const mustJoin =
      member.memberEpoch !== group.epoch ||
      member.pendingRevocation.size > 0 ||
      [...group.target(memberId)].some((key) => !member.assigned.has(key) && !held.has(key));
    // Start the rebalance timeout if the member must rejoin. A classic-protocol member confirms a revocation
    // by sending JoinGroup, and is fenced if it does not do so in time.
    if (mustJoin) session.revokeByMs ??= now.monotonicMs + member.rebalanceTimeoutMs;
    return { records: group.records(), reply: mustJoin };
  }

  /** Starts a session for each member of a group that was just upgraded from the classic protocol. */
  startSessions(image: MetadataImage, groupId: string, now: Now): void {
    for (const member of membersOf(image.groups.get(groupId)).values())
      this.#sessions.touch(groupId, member, -1, now.monotonicMs);
  }

  /** Called when a member's heartbeat connection closes. */
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void {
    this.#sessions.disconnected(groupId, memberId, connectionId, now.monotonicMs);
  }

  /** Drops the sessions of a group that was downgraded to the classic protocol. */
  forget(groupId: string): void {
    this.#sessions.forget(groupId);
  }

  /** Rejects a delayed commit that arrives after a newer commit from the same member. */
  checkOrder({ groupId, memberId }: OffsetCommitRequest, connection: Connection): void {
    this.#sessions.checkOrder(groupId, memberId, 'commit', connection);
  }

  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number {
    return this.#sessions.newestConnectionId(groupId, memberId, kind);
  }

  /**
   * Extends all member sessions by the time for which this node was paused or overloaded and could not read
   * heartbeats. Returns that time in milliseconds, or 0.
   */
  extendAfterStall(nowMs: number): number {
    return this.#sessions.extendAfterStall(nowMs);
  }

  /** Removes the members named in a LeaveGroup request. */
  leave(image: MetadataImage, groupId: string, memberIds: readonly string[], now: Now): MetadataRecord[] {
    const group = this.#group(image, groupId);
    for (const memberId of memberIds) group.remove(memberId);
    group.rebalance(image, now.wallMs);
    return group.records();
  }

  /** Removes members whose sessions have expired. It costs one comparison per member, so it can run often. */
  tick(image: MetadataImage, now: Now): Removal[] {
    const removals: Removal[] = [];
    for (const { groupId, members } of this.#sessions.overdue(now.monotonicMs)) {
      const group = this.#group(image, groupId);
      const evictions: Eviction[] = [];
      for (const member of members) {
        // Drop the expired session only on a later tick, when the member is no longer in the stored group. If
        // writing the removal to the metadata log fails, the session is still there and triggers another
        // attempt.
        if (group.remove(member.memberId)) evictions.push({ groupId, ...member });
        else this.#sessions.drop(groupId, member.memberId);
        this.planner.setReport(groupId, member.memberId, undefined);
      }
      if (evictions.length === 0) continue;
      group.rebalance(image, now.wallMs);
      removals.push({ groupId, records: group.records(), evictions });
      if (removals.length >= REMOVALS_PER_TICK) break;
    }
    return removals;
  }

  #heartbeatIntervalMs(isSettled: boolean, { usesServerTimeouts }: ClientInfo, limits: GroupLimits): number {
    if (!isSettled) return limits.groupRebalanceHeartbeatIntervalMs;
    return usesServerTimeouts ? limits.groupHeartbeatIntervalMs : limits.groupConsumerHeartbeatIntervalMs;
  }

  /**
   * Returns the session timeout and the disconnect grace period for a heartbeat response. They limit how long
   * the member may keep consuming without a response from the coordinator.
   */
  #timeoutsOf(
    member: Member,
    reconnectMs = 0,
  ): { readonly sessionTimeoutMs: number; readonly disconnectGraceMs: number } {
    const { groupSessionTimeoutMs, groupDisconnectGraceMs } = this.#limits;
    const sessionTimeoutMs = member.sessionTimeoutMs < 0 ? groupSessionTimeoutMs : member.sessionTimeoutMs;
    return {
      sessionTimeoutMs,
      disconnectGraceMs: Math.min(groupDisconnectGraceMs + reconnectMs, sessionTimeoutMs),
    };
  }

  #leave(
    image: MetadataImage,
    request: HeartbeatRequest,
    { connectionId, usesServerTimeouts }: ClientInfo,
    now: Now,
  ): Decision<HeartbeatResponse> {
    const { groupId, memberId, memberEpoch } = request;
    const group = this.#group(image, groupId);
    const member = group.members.get(memberId);
    if (!member) throw holderOf(group, request) ? fenced(request) : unknownMember(memberId);
    if (memberEpoch === STATIC_LEAVE_EPOCH) {
      // A static member that leaves temporarily releases its partitions but keeps its target assignment. It
      // gets the same partitions back if it returns within its session timeout.
      group.put({ ...member, ...NOTHING_HELD, memberEpoch });
      const session = this.#sessions.touch(
        groupId,
        member,
        connectionId,
        now.monotonicMs,
        usesServerTimeouts,
      );
      session.revokeByMs = undefined;
    } else {
      group.remove(memberId);
      group.rebalance(image, now.wallMs);
    }
    const reply = {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      errorMessage: null,
      memberId,
      memberEpoch,
      heartbeatIntervalMs: 0,
      assignment: null,
      ...this.#timeoutsOf(member),
    };
    return { records: group.records(), reply };
  }

  #checkNewMember(group: Group, { memberId, memberEpoch }: HeartbeatRequest): void {
    if (memberEpoch !== JOIN_EPOCH) throw unknownMember(memberId);
    if (group.members.size >= this.#limits.groupMembersMax) throw groupIsFull(this.#limits);
  }

  #advance(
    group: Group,
    member: Member,
    known: Member | undefined,
    request: HeartbeatRequest,
    owned: ReadonlySet<string> | null,
    blocked: ReadonlySet<string>,
  ): Member {
    const target = group.target(member.memberId);
    const targetEpoch = group.epoch;
    if (known && request.memberEpoch === JOIN_EPOCH) {
      const kept = new Set([...member.assigned].filter((key) => target.has(key)));
      const unconfirmed = [...member.assigned].filter((key) => !target.has(key));
      const pendingRevocation = new Set([...member.pendingRevocation, ...unconfirmed]);
      if (pendingRevocation.size > 0) return { ...member, assigned: kept, pendingRevocation };
    }
    if (isSettled(member, target, targetEpoch)) return member;
    const heldByOthers = group.heldByOthers(member.memberId);
    for (const key of blocked) heldByOthers.add(key);
    return reconcile(member, { target, targetEpoch, owned, heldByOthers });
  }

  #group({ groups }: MetadataImage, groupId: string): Group {
    return new Group(groupId, groups.get(groupId), this.#patterns, this.planner, this.#canDescribeTopic);
  }

  #isStale(group: Group, image: MetadataImage, { memberId }: Member): boolean {
    const found = image.groups.get(group.groupId);
    if (found?.topology) return this.planner.isStale(image, found, group, memberId);
    const fresh = found && this.#fresh.get(found.members);
    if (fresh && fresh.topics === image.topics && fresh.targets === found.targets) return false;
    if (group.isTargetStale(image)) return true;
    if (found) this.#fresh.set(found.members, { topics: image.topics, targets: found.targets });
    return false;
  }
}

/**
 * Validates the member epoch of a heartbeat (KIP-848). The current epoch is always accepted. The previous
 * epoch is accepted if the member reports owning only partitions that it is assigned or still revoking.
 */
function checkMemberEpoch(member: Member, request: HeartbeatRequest): void {
  if (request.memberEpoch === member.memberEpoch) return;
  const missedTheRaise =
    request.memberEpoch === member.previousMemberEpoch &&
    request.topicPartitions !== null &&
    isSubset(toKeys(request.topicPartitions), new Set([...member.assigned, ...member.pendingRevocation]));
  if (missedTheRaise) return;
  throw new KafkaError(
    'FENCED_MEMBER_EPOCH',
    `the member is in epoch ${member.memberEpoch}, not ${request.memberEpoch}: revoke all partitions and rejoin`,
  );
}

/**
 * Returns the partitions that a member owns according to its heartbeat, or null if they are unknown. A
 * heartbeat without a partition list means "unchanged", so the member's last report is used. `reported` is
 * undefined if the member has been assigned more partitions since then, because it may already be taking them
 * over.
 */
function ownedPartitions(
  request: HeartbeatRequest,
  reported: ReadonlySet<string> | undefined,
): ReadonlySet<string> | null {
  if (request.topicPartitions) return toKeys(request.topicPartitions);
  if (request.memberEpoch === JOIN_EPOCH) return NO_PARTITIONS;
  return reported ?? null;
}

/**
 * Gives a new epoch to a member that rejoins with its old id after being fenced or losing a response, and
 * invalidates its older epochs. A join implies that the member owns no partitions, but this request could be
 * a delayed duplicate from a member that is still consuming. Its partitions are therefore not released to
 * others until a heartbeat with the new epoch confirms the revocation.
 */
function rejoined(group: Group, member: Member): Member {
  group.epoch += 1;
  return { ...member, memberEpoch: group.epoch, previousMemberEpoch: -1 };
}

/** True for a join or a full heartbeat, in which a member resends all of its state to resynchronize. */
function isFull({ memberEpoch, subscribedTopicNames, topicPartitions }: HeartbeatRequest): boolean {
  return memberEpoch === JOIN_EPOCH || (subscribedTopicNames !== null && topicPartitions !== null);
}

function unknownMember(memberId: string): KafkaError {
  return new KafkaError(
    'UNKNOWN_MEMBER_ID',
    `the group has no member ${JSON.stringify(memberId.slice(0, 64))}`,
  );
}
