/**
 * The rules of consumer groups (KIP-848), pure and synchronous. A request and an image yield records and a
 * reply; the caller makes the records durable before it sends the reply. Membership, epochs and assignments
 * live in the image. This object keeps only state that can be lost: when each member was last heard, and
 * which partitions it last reported to own.
 *
 * The caller passes the image with everything appended, committed or not. So decisions can build on each
 * other at once, and their replies leave in the order of the log.
 */

import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../protocol/messages/consumer-group-heartbeat.ts';
import type { OffsetCommitRequest } from '../../protocol/messages/offset-commit.ts';
import type { ClientInfo, Decision, Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { isSubset, NO_PARTITIONS, sameKeys, toKeys, toTopics } from '../partitions.ts';
import { checkHeartbeat, groupIsFull, JOIN_EPOCH, LEAVE_FOR_A_WHILE_EPOCH } from '../validate.ts';
import { Group, membersOf } from './group.ts';
import {
  asksForOthers,
  type ClassicPart,
  type Member,
  NOTHING_HELD,
  withHeartbeat,
  withOnly,
} from './member.ts';
import { isSettled, reconcile } from './reconcile.ts';
import { type Overdue, type Predecessor, Sessions } from './sessions.ts';
import { fenced, holderOf, predecessorOf } from './static-members.ts';
import { type MayKnow, TopicPatterns } from './topic-patterns.ts';

/** A member that was removed because its session expired or it kept the others waiting. */
export interface Eviction extends Overdue {
  readonly groupId: string;
}

/** The members that one group loses in one tick, and the records that remove them. */
export interface Removal {
  readonly groupId: string;
  readonly records: MetadataRecord[];
  readonly evictions: Eviction[];
}

/** The most groups that one tick changes, so that this node stays responsive when all members vanish. */
const REMOVALS_PER_TICK = 200;

type HeartbeatRequest = ConsumerGroupHeartbeatRequest;
type HeartbeatResponse = ConsumerGroupHeartbeatResponse;

export class ConsumerGroups {
  readonly #limits: GroupLimits;
  readonly #sessions: Sessions;
  readonly #patterns: TopicPatterns;
  readonly #mayKnow: MayKnow | undefined;
  /**
   * For each group (by its `members` object), the parts of the image that its target was last compared with.
   * The same parts need no second comparison.
   */
  readonly #fresh = new WeakMap<object, { topics: unknown; targets: unknown }>();

  constructor(limits: GroupLimits, mayKnow?: MayKnow) {
    this.#limits = limits;
    this.#mayKnow = mayKnow;
    this.#patterns = new TopicPatterns(limits.regexSizeMax);
    this.#sessions = new Sessions(limits);
  }

  /** Starts afresh as the active controller. Every member of the image gets time to send a heartbeat. */
  reset(image: MetadataImage, now: Now, predecessor: Predecessor = 'unknown'): void {
    const assignedHere = image.groups.filter(({ classic, members }) => classic === null && members.size > 0);
    this.#sessions.reset(assignedHere, now.monotonicMs, predecessor);
  }

  /**
   * Handles a heartbeat, by which a member joins, stays alive, reconciles its partitions or leaves. Throws a
   * `KafkaError` when the request is refused.
   */
  heartbeat(
    image: MetadataImage,
    request: HeartbeatRequest,
    client: ClientInfo,
    now: Now,
    classic: ClassicPart | null = null,
  ): Decision<HeartbeatResponse> {
    checkHeartbeat(request, this.#limits);
    this.#sessions.checkOrder(request.groupId, request.memberId, 'heartbeat', client.connectionId);
    if (request.memberEpoch < JOIN_EPOCH) return this.#leave(image, request, client, now);
    const group = new Group(
      request.groupId,
      image.groups.get(request.groupId),
      this.#patterns,
      this.#mayKnow,
    );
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
    else if (!known) this.#checkNewcomer(group, request);
    if (known && request.memberEpoch !== JOIN_EPOCH) {
      checkMemberEpoch(known, request);
      this.#sessions.checkRevocation(request.groupId, request.memberId, now.monotonicMs);
    }
    const heard = withHeartbeat(known, request, client, classic, this.#limits, image.catalogueLevel);
    const updated = known && request.memberEpoch === JOIN_EPOCH ? rejoined(group, heard) : heard;
    const session = this.#sessions.touch(
      group.groupId,
      updated,
      client.connectionId,
      now.monotonicMs,
      client.heedsTimeouts && classic === null,
    );
    const owned = ownedPartitions(request, session.reported);
    // While it joins, a classic member touches no partition but those that it names.
    const joined = classic && owned ? withOnly(updated, owned) : updated;

    group.put(joined);
    const isNew = predecessor === undefined && request.memberEpoch === JOIN_EPOCH;
    if (isNew || asksForOthers(predecessor ?? known, joined) || this.#isStale(group, image))
      group.rebalance(image, now.wallMs);
    const member = this.#advance(group, joined, known, request, owned);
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
        heartbeatIntervalMs: this.#heartbeatIntervalMs(settled, client),
        // The assignment is repeated until the member reports exactly this, since a response may have been
        // lost. It is also sent when it has only just become equal to the reported partitions: an earlier
        // response may have granted more, which the member has not taken up yet.
        assignment:
          session.reported &&
          sameKeys(session.reported, member.assigned) &&
          sameKeys(member.assigned, known?.assigned ?? member.assigned) &&
          !isFull(request)
            ? null
            : { topicPartitions: toTopics(member.assigned) },
        ...this.#patience(member),
      },
    };
  }

  /**
   * Notes that a member of the classic protocol lives. The reply tells whether it has to join again, because
   * that is its only way to learn what it should own.
   */
  keepAlive(
    image: MetadataImage,
    groupId: string,
    member: Member,
    client: ClientInfo,
    now: Now,
  ): Decision<boolean> {
    const { memberId } = member;
    this.#sessions.checkOrder(groupId, memberId, 'heartbeat', client.connectionId);
    this.#sessions.checkRevocation(groupId, memberId, now.monotonicMs);
    const session = this.#sessions.touch(groupId, member, client.connectionId, now.monotonicMs);
    const group = new Group(groupId, image.groups.get(groupId), this.#patterns, this.#mayKnow);
    if (this.#isStale(group, image)) group.rebalance(image, now.wallMs);
    const held = group.heldByOthers(memberId);
    const mustJoin =
      member.memberEpoch !== group.epoch ||
      member.pendingRevocation.size > 0 ||
      [...group.target(memberId)].some((key) => !member.assigned.has(key) && !held.has(key));
    // It has as long for this as for giving up partitions, which it does when it joins.
    if (mustJoin) session.revokeByMs ??= now.monotonicMs + member.rebalanceTimeoutMs;
    return { records: group.records(), reply: mustJoin };
  }

  /** Gives the members of a group that was taken over a full session each. */
  expect(image: MetadataImage, groupId: string, now: Now): void {
    for (const member of membersOf(image.groups.get(groupId)).values())
      this.#sessions.touch(groupId, member, -1, now.monotonicMs);
  }

  /** Notes that the connection on which a member sent its heartbeats has ended. */
  disconnected(groupId: string, memberId: string, connectionId: number, now: Now): void {
    this.#sessions.disconnected(groupId, memberId, connectionId, now.monotonicMs);
  }

  /** Stops to watch a group whose members assign for themselves from now on. */
  forget(groupId: string): void {
    this.#sessions.forget(groupId);
  }

  /** Refuses a commit that was overtaken by a later one of the same member. */
  checkOrder({ groupId, memberId }: OffsetCommitRequest, connectionId: number): void {
    this.#sessions.checkOrder(groupId, memberId, 'commit', connectionId);
  }

  /** Extends all sessions if this node stood still; returns for how long it did. */
  forgiveStall(nowMs: number): number {
    return this.#sessions.forgiveStall(nowMs);
  }

  /** Removes members at their own wish. */
  leave(image: MetadataImage, groupId: string, memberIds: readonly string[], now: Now): MetadataRecord[] {
    const group = new Group(groupId, image.groups.get(groupId), this.#patterns, this.#mayKnow);
    for (const memberId of memberIds) group.remove(memberId);
    group.rebalance(image, now.wallMs);
    return group.records();
  }

  /** Removes members whose time is up, group by group. Call it often; it costs a comparison per member. */
  tick(image: MetadataImage, now: Now): Removal[] {
    const removals: Removal[] = [];
    for (const { groupId, members } of this.#sessions.overdue(now.monotonicMs)) {
      const group = new Group(groupId, image.groups.get(groupId), this.#patterns, this.#mayKnow);
      const evictions: Eviction[] = [];
      for (const member of members) {
        // The session is dropped only once the image no longer has the member, because the log may refuse the
        // records of this removal.
        if (group.remove(member.memberId)) evictions.push({ groupId, ...member });
        else this.#sessions.drop(groupId, member.memberId);
      }
      if (evictions.length === 0) continue;
      group.rebalance(image, now.wallMs);
      removals.push({ groupId, records: group.records(), evictions });
      if (removals.length >= REMOVALS_PER_TICK) break;
    }
    return removals;
  }

  #heartbeatIntervalMs(isSettled: boolean, { heedsTimeouts }: ClientInfo): number {
    if (!isSettled) return this.#limits.groupRebalanceHeartbeatIntervalMs;
    return heedsTimeouts
      ? this.#limits.groupHeartbeatIntervalMs
      : this.#limits.groupConsumerHeartbeatIntervalMs;
  }

  /** The times for which a member may go on without an answer. */
  #patience(member: Member): { readonly sessionTimeoutMs: number; readonly disconnectGraceMs: number } {
    const { groupSessionTimeoutMs, groupDisconnectGraceMs } = this.#limits;
    const sessionTimeoutMs = member.sessionTimeoutMs < 0 ? groupSessionTimeoutMs : member.sessionTimeoutMs;
    return { sessionTimeoutMs, disconnectGraceMs: groupDisconnectGraceMs };
  }

  #leave(
    image: MetadataImage,
    request: HeartbeatRequest,
    { connectionId }: ClientInfo,
    now: Now,
  ): Decision<HeartbeatResponse> {
    const { groupId, memberId, memberEpoch } = request;
    const group = new Group(groupId, image.groups.get(groupId), this.#patterns, this.#mayKnow);
    const member = group.members.get(memberId);
    if (!member) throw holderOf(group, request) ? fenced(request) : unknownMember(memberId);
    if (memberEpoch === LEAVE_FOR_A_WHILE_EPOCH) {
      // It has given up everything. Its target stays, so it gets the same partitions when it is back; its
      // session has the time until then.
      group.put({ ...member, ...NOTHING_HELD, memberEpoch });
      this.#sessions.touch(groupId, member, connectionId, now.monotonicMs).revokeByMs = undefined;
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
      ...this.#patience(member),
    };
    return { records: group.records(), reply };
  }

  #checkNewcomer(group: Group, { memberId, memberEpoch }: HeartbeatRequest): void {
    if (memberEpoch !== JOIN_EPOCH) throw unknownMember(memberId);
    if (group.members.size >= this.#limits.groupMembersMax) throw groupIsFull(this.#limits);
  }

  #advance(
    group: Group,
    member: Member,
    known: Member | undefined,
    request: HeartbeatRequest,
    owned: ReadonlySet<string> | null,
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
    return reconcile(member, {
      target,
      targetEpoch,
      owned,
      heldByOthers: group.heldByOthers(member.memberId),
    });
  }

  #isStale(group: Group, image: MetadataImage): boolean {
    const found = image.groups.get(group.groupId);
    const fresh = found && this.#fresh.get(found.members);
    if (fresh && fresh.topics === image.topics && fresh.targets === found.targets) return false;
    if (group.isTargetStale(image)) return true;
    if (found) this.#fresh.set(found.members, { topics: image.topics, targets: found.targets });
    return false;
  }
}

/**
 * Checks the epoch of a heartbeat (KIP-848). It must be the current one, or the previous one when the member
 * reports no partition beyond those assigned to it.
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
    `the member is in epoch ${member.memberEpoch}, not ${request.memberEpoch}: give up all partitions and join again`,
  );
}

/**
 * The partitions that the member owns; null when they are unknown. A null list in the request means "as last
 * reported". That is trusted only while `reported` is set, which means that nothing was granted since: the
 * member may be taking up a grant right now.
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
 * The member joins again under its id, because it was fenced or missed the response. It owns nothing now, but
 * this request may be an old one that was delayed. So the partitions that it was to give up stay held until a
 * heartbeat in the new epoch confirms that they are free, and a heartbeat in an older epoch is fenced.
 */
function rejoined(group: Group, member: Member): Member {
  group.epoch += 1;
  return { ...member, memberEpoch: group.epoch, previousMemberEpoch: -1 };
}

/**
 * True for a join and for what Kafka calls a full request. It restates everything, because the member does
 * not know what the coordinator knows.
 */
function isFull({ memberEpoch, subscribedTopicNames, topicPartitions }: HeartbeatRequest): boolean {
  return memberEpoch === JOIN_EPOCH || (subscribedTopicNames !== null && topicPartitions !== null);
}

function unknownMember(memberId: string): KafkaError {
  return new KafkaError(
    'UNKNOWN_MEMBER_ID',
    `the group has no member ${JSON.stringify(memberId.slice(0, 64))}`,
  );
}
