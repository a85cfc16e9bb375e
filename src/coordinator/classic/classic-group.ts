/**
 * One group of Kafka's classic protocol. Its members negotiate in generations: all of them join, one of them
 * (the leader) assigns the partitions, and each fetches its assignment. The coordinator only keeps them in
 * step, and never looks into what they tell each other.
 *
 *     Empty -> PreparingRebalance (members join) -> CompletingRebalance (the leader assigns) -> Stable -> ...
 *
 * A generation that was completed is stored; one that is being negotiated is lost with the coordinator, and
 * its members join again at the next one.
 */

import { type ErrorName, KafkaError } from '../../protocol/errors.ts';
import type { JoinGroupRequest } from '../../protocol/messages/join-group.ts';
import type { SyncGroupRequest } from '../../protocol/messages/sync-group.ts';
import { type Answer, Answers } from './answers.ts';
import { checkProtocols, type Joining, JoinRefusal, joined } from './joining.ts';
import {
  type ClassicMember,
  type ClassicState,
  electProtocol,
  isWaiting,
  NO_ASSIGNMENT,
  sameProtocols,
  sameTopics,
} from './member.ts';
import { type MemberNamed, Roster } from './roster.ts';

export type Phase = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

export interface ClassicLimits {
  readonly groupMembersMax: number;
  /** The first members of an empty group wait this long for others, so that they need not rebalance at once. */
  readonly groupInitialRebalanceDelayMs: number;
  /** A member that has not been told its id yet is forgotten after this time. */
  readonly groupNewMemberTimeoutMs: number;
}

export class ClassicGroup {
  readonly #limits: ClassicLimits;
  readonly #members: Roster;
  readonly #answers = new Answers();
  /** The ids that were given out to clients which have yet to join with them, and when they are forgotten. */
  readonly #promised = new Map<string, number>();
  #phase: Phase;
  #generation: number;
  /** The next generation is at least this. */
  readonly #epochMin: number;
  #protocolType: string;
  #protocolName: string | null;
  #leaderId: string | null;
  /** The time at which joining, or fetching the assignment, ends for those that have not done it. */
  #deadlineMs = Number.POSITIVE_INFINITY;
  /** While the first members wait for others: the latest end of that, and whether somebody came lately. */
  #firstRound: { readonly endMs: number; hasNewcomer: boolean } | undefined;
  #isStored = true;
  #dueMs = Number.NEGATIVE_INFINITY;
  /** The reason of the last rebalance, for the log. */
  reason = '';

  constructor(limits: ClassicLimits, stored?: ClassicState) {
    this.#limits = limits;
    this.#generation = stored?.generation ?? 0;
    this.#epochMin = stored?.epoch ?? 0;
    this.#protocolType = stored?.protocolType ?? '';
    this.#protocolName = stored?.protocolName ?? null;
    this.#leaderId = stored?.leaderId ?? null;
    this.#members = new Roster(stored?.members);
    this.#phase = this.#members.size > 0 ? 'Stable' : 'Empty';
  }

  get phase(): Phase {
    return this.#phase;
  }

  get state(): ClassicState {
    return {
      generation: this.#generation,
      epoch: Math.max(this.#generation, this.#epochMin),
      protocolType: this.#protocolType,
      protocolName: this.#protocolName,
      leaderId: this.#leaderId,
      members: this.#members,
    };
  }

  /** Nothing is known of the group that would be missed. */
  get isIdle(): boolean {
    return this.#members.size === 0 && this.#promised.size === 0;
  }

  /** `tick` has nothing to do before this time. Heartbeats only put it off. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Takes the answers that are due, and whether the group has changed in a way that must be stored first. */
  takeEffects(): { readonly answers: readonly Answer[]; readonly mustStore: boolean } {
    const mustStore = !this.#isStored;
    this.#isStored = true;
    this.#dueMs = this.#nextDueMs();
    return { answers: this.#answers.take(), mustStore };
  }

  join(joining: Joining, nowMs: number): void {
    const { request, newMemberId } = joining;
    const { memberId, groupInstanceId } = request;
    try {
      this.#checkJoin(request);
      const predecessor = memberId === '' ? this.#members.static(groupInstanceId) : undefined;
      if (predecessor) {
        this.#replace(predecessor, joining, nowMs);
      } else if (this.#promised.delete(memberId)) {
        this.#add(joining, memberId, nowMs);
      } else if (memberId !== '') {
        this.#joinAgain(this.#members.named(request), joining, nowMs);
      } else if (joining.asksForId && groupInstanceId === null) {
        this.#promise(newMemberId, nowMs + request.sessionTimeoutMs);
        throw new JoinRefusal('MEMBER_ID_REQUIRED', newMemberId);
      } else {
        this.#add(joining, newMemberId, nowMs);
      }
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.#answers.refuseJoin(request, error);
    }
  }

  sync(request: SyncGroupRequest, nowMs: number): void {
    const { memberId, generationId, protocolType, protocolName } = request;
    const member = this.#members.named(request);
    if (generationId !== this.#generation) throw new KafkaError('ILLEGAL_GENERATION');
    const isConsistent =
      (protocolType ?? this.#protocolType) === this.#protocolType &&
      (protocolName ?? this.#protocolName) === this.#protocolName;
    if (!isConsistent) throw new KafkaError('INCONSISTENT_GROUP_PROTOCOL');
    if (this.#phase === 'PreparingRebalance') throw new KafkaError('REBALANCE_IN_PROGRESS');
    member.hasSynced = true;
    member.syncing = request;
    if (this.#phase === 'Stable') {
      this.#answers.sync(member, this.state, nowMs);
    } else if (memberId === this.#leaderId) {
      const assignments = new Map(request.assignments.map((each) => [each.memberId, each.assignment]));
      this.#phase = 'Stable';
      this.#isStored = false;
      for (const each of this.#members) {
        each.assignment = assignments.get(each.memberId) ?? NO_ASSIGNMENT;
        this.#answers.sync(each, this.state, nowMs);
      }
    }
  }

  /** Throws REBALANCE_IN_PROGRESS when the member has to join again. */
  heartbeat(request: MemberNamed & { readonly generationId: number }, nowMs: number): void {
    const member = this.#members.named(request);
    if (request.generationId !== this.#generation) throw new KafkaError('ILLEGAL_GENERATION');
    member.expiresAtMs = nowMs + member.sessionTimeoutMs;
    if (this.#phase === 'PreparingRebalance') throw new KafkaError('REBALANCE_IN_PROGRESS');
  }

  /** Removes a member, also by the name of a static one alone. */
  leave(request: MemberNamed, nowMs: number): void {
    const { memberId, groupInstanceId } = request;
    if (this.#promised.delete(memberId)) {
      this.#completeWhenAllJoined(nowMs);
    } else {
      const named = memberId === '' ? this.#members.static(groupInstanceId) : undefined;
      this.#remove([named ?? this.#members.named(request)], 'a member left', nowMs);
    }
  }

  /** Checks who commits offsets. Members of the old generation may do so until all have joined the next. */
  checkCommit(request: MemberNamed & { readonly generationIdOrMemberEpoch: number }): void {
    const { memberId, groupInstanceId, generationIdOrMemberEpoch: generation } = request;
    if (generation < 0 && this.#phase === 'Empty') return;
    if (generation < 0 && memberId === '' && groupInstanceId === null)
      throw new KafkaError('UNKNOWN_MEMBER_ID');
    this.#members.named(request);
    if (generation !== this.#generation) throw new KafkaError('ILLEGAL_GENERATION');
    if (this.#phase === 'CompletingRebalance') throw new KafkaError('REBALANCE_IN_PROGRESS');
  }

  /**
   * Refuses a commit on an older connection than the member's last one. The member gave the older connection up
   * and committed again, so the late commit would undo the newer one.
   */
  checkOrder(memberId: string, connectionId: number): void {
    const member = this.#members.get(memberId);
    if (!member) return;
    if (connectionId < (member.committedBy ?? connectionId))
      throw new KafkaError(
        'COORDINATOR_NOT_AVAILABLE',
        'the member has committed by a newer connection since',
      );
    member.committedBy = connectionId;
  }

  /** Commits may still be under way from an earlier term of this node. */
  keepOrder(earlier: ClassicGroup): void {
    for (const member of this.#members)
      member.committedBy = earlier.#members.get(member.memberId)?.committedBy;
  }

  /** The connection on which the request waits has ended, so nobody will read its answer. */
  abandoned(request: object, nowMs: number): void {
    const member = this.#members.find(({ joining, syncing }) => joining === request || syncing === request);
    if (!member) return;
    member.joining = undefined;
    member.syncing = undefined;
    if (member.isNew) this.#remove([member], 'a joining member hung up', nowMs);
    else member.expiresAtMs = nowMs + member.sessionTimeoutMs;
  }

  /** Does what has become due. Returns the ids of members that fell silent. */
  tick(nowMs: number): string[] {
    for (const [memberId, untilMs] of this.#promised) if (untilMs <= nowMs) this.#promised.delete(memberId);
    const silent = this.#members.filter(
      (member) => member.expiresAtMs <= nowMs && (member.isNew || !isWaiting(member)),
    );
    if (silent.length > 0) this.#remove(silent, 'members fell silent', nowMs);
    else this.#completeWhenAllJoined(nowMs);
    if (this.#deadlineMs <= nowMs) this.#onDeadline(nowMs);
    return silent.map(({ memberId }) => memberId);
  }

  /** Has the members join anew, because the coordinator assigned the partitions until now. */
  restart(nowMs: number): void {
    this.#rebalance('the last member of the consumer protocol left', nowMs);
  }

  /** Grants all members more time, because this node stood still. */
  extend(ms: number): void {
    for (const member of this.#members) member.expiresAtMs += ms;
    for (const [memberId, untilMs] of this.#promised) this.#promised.set(memberId, untilMs + ms);
    this.#deadlineMs += ms;
  }

  /** Ends the group's negotiation: whoever waits has to ask again. */
  dissolve(code: ErrorName): readonly Answer[] {
    for (const member of this.#members) this.#answers.refuse(member, code);
    return this.#answers.take();
  }

  /** A client that keeps asking for ids without joining must not fill the memory: the oldest id is dropped. */
  #promise(memberId: string, untilMs: number): void {
    const [oldest] = this.#promised.keys();
    if (oldest !== undefined && this.#promised.size >= this.#limits.groupMembersMax)
      this.#promised.delete(oldest);
    this.#promised.set(memberId, untilMs);
  }

  #nextDueMs(): number {
    let dueMs = this.#deadlineMs;
    for (const untilMs of this.#promised.values()) dueMs = Math.min(dueMs, untilMs);
    for (const member of this.#members)
      if (member.isNew || !isWaiting(member)) dueMs = Math.min(dueMs, member.expiresAtMs);
    return dueMs;
  }

  #checkJoin(request: JoinGroupRequest): void {
    const { memberId } = request;
    const members = [...this.#members];
    const others = members.filter((each) => each.memberId !== memberId);
    checkProtocols(request, others, others.length === 0 ? request.protocolType : this.#protocolType);
    // While the group joins, whoever comes first stays; so a lowered limit takes effect.
    const taken = this.#phase === 'PreparingRebalance' ? members.filter(({ joining }) => joining) : members;
    const isIn = taken.some((each) => each.memberId === memberId);
    if (!isIn && taken.length >= this.#limits.groupMembersMax)
      throw new JoinRefusal('GROUP_MAX_SIZE_REACHED', '');
  }

  #joinAgain(known: ClassicMember, joining: Joining, nowMs: number): void {
    const { request } = joining;
    const isUnchanged = sameProtocols(known.protocols, request.protocols);
    // The leader joins again to have partitions assigned anew, for instance because a topic has grown.
    const isRepeated =
      this.#phase === 'CompletingRebalance' ||
      (this.#phase === 'Stable' && known.memberId !== this.#leaderId);
    const member = joined(known, request, nowMs);
    this.#members.put(member);
    if (isUnchanged && isRepeated) this.#welcome(member, nowMs);
    else this.#rebalance(request.reason || 'a member joined again', nowMs);
  }

  /** A static member that comes back takes the place of its predecessor, which is fenced. */
  #replace(known: ClassicMember, joining: Joining, nowMs: number): void {
    const { request, newMemberId, canSkipAssignment } = joining;
    this.#answers.refuse(known, 'FENCED_INSTANCE_ID');
    const leaderBefore = this.#leaderId;
    this.#members.delete(known.memberId);
    if (leaderBefore === known.memberId) this.#leaderId = newMemberId;
    const member = joined({ ...known, memberId: newMemberId }, request, nowMs);
    this.#members.put(member);
    const isStillValid =
      this.#phase === 'Stable' &&
      electProtocol(this.#members) === this.#protocolName &&
      sameTopics(this.#protocolType, known.protocols, member.protocols);
    if (isStillValid) {
      this.#isStored = false;
      this.#welcome(member, nowMs, canSkipAssignment ? undefined : leaderBefore);
    } else {
      this.#rebalance('a static member came back', nowMs);
    }
  }

  #add(joining: Joining, memberId: string, nowMs: number): void {
    const { request, client } = joining;
    if (this.#members.size === 0) this.#protocolType = request.protocolType;
    this.#leaderId ??= memberId;
    const blank = {
      memberId,
      instanceId: request.groupInstanceId,
      assignment: NO_ASSIGNMENT,
      syncing: undefined,
      hasSynced: false,
      clientId: client.clientId,
      clientHost: client.clientHost,
    };
    const member = joined(blank, request, nowMs);
    this.#members.put(member);
    member.isNew = true;
    member.expiresAtMs = nowMs + this.#limits.groupNewMemberTimeoutMs;
    if (this.#firstRound) this.#firstRound.hasNewcomer = true;
    this.#rebalance(request.reason || 'a member joined', nowMs);
  }

  /** Answers a member with the current generation. */
  #welcome(member: ClassicMember, nowMs: number, leaderTold = this.#leaderId): void {
    // In a stable group, only a static member that came back is told that it leads.
    const skipAssignment = this.#phase === 'Stable';
    this.#answers.join(member, { ...this.state, leaderId: leaderTold }, skipAssignment, nowMs);
  }

  /** Begins to gather all members, unless that is under way. */
  #rebalance(reason: string, nowMs: number): void {
    if (this.#phase !== 'PreparingRebalance') {
      for (const member of this.#members) this.#answers.refuseSync(member, 'REBALANCE_IN_PROGRESS');
      const timeoutMs = this.#members.rebalanceTimeoutMs();
      this.#deadlineMs = nowMs + timeoutMs;
      if (this.#phase === 'Empty') {
        this.#firstRound = { endMs: nowMs + timeoutMs, hasNewcomer: false };
        this.#deadlineMs = nowMs + Math.min(timeoutMs, this.#limits.groupInitialRebalanceDelayMs);
      }
      this.#phase = 'PreparingRebalance';
      this.reason = reason;
    }
    this.#completeWhenAllJoined(nowMs);
  }

  #completeWhenAllJoined(nowMs: number): void {
    if (this.#phase !== 'PreparingRebalance' || this.#firstRound || this.#promised.size > 0) return;
    if (this.#members.every(({ joining }) => joining !== undefined)) this.#completeJoin(nowMs);
  }

  #onDeadline(nowMs: number): void {
    if (this.#phase === 'PreparingRebalance') {
      const first = this.#firstRound;
      if (first?.hasNewcomer && nowMs < first.endMs) {
        first.hasNewcomer = false;
        this.#deadlineMs = Math.min(first.endMs, nowMs + this.#limits.groupInitialRebalanceDelayMs);
      } else this.#completeJoin(nowMs);
      return;
    }
    this.#deadlineMs = Number.POSITIVE_INFINITY;
    const missing = this.#members.filter(({ hasSynced }) => !hasSynced);
    if (missing.length > 0) this.#remove(missing, 'members did not fetch their assignment', nowMs);
  }

  /** Begins the next generation with those that have joined, and with static members, which may come back. */
  #completeJoin(nowMs: number): void {
    for (const { memberId, joining, instanceId } of this.#members)
      if (!joining && instanceId === null) this.#members.delete(memberId);
    const joined = this.#members.filter(({ joining }) => joining !== undefined);
    if (joined.length === 0 && this.#members.size > 0) {
      this.#deadlineMs = nowMs + this.#members.rebalanceTimeoutMs();
      return;
    }
    this.#firstRound = undefined;
    this.#generation = Math.max(this.#generation + 1, this.#epochMin);
    if (this.#members.size === 0) this.#becomeEmpty();
    else this.#beginGeneration(joined, nowMs);
  }

  #beginGeneration(joined: readonly ClassicMember[], nowMs: number): void {
    if (!joined.some(({ memberId }) => memberId === this.#leaderId))
      this.#leaderId = joined[0]?.memberId ?? null;
    this.#protocolName = electProtocol(this.#members) ?? null;
    this.#phase = 'CompletingRebalance';
    this.#deadlineMs = nowMs + this.#members.rebalanceTimeoutMs();
    for (const member of this.#members) {
      member.hasSynced = false;
      this.#welcome(member, nowMs);
    }
  }

  #becomeEmpty(): void {
    this.#phase = 'Empty';
    this.#protocolName = null;
    this.#leaderId = null;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
    this.#isStored = false;
  }

  #remove(members: readonly ClassicMember[], reason: string, nowMs: number): void {
    for (const member of members) {
      this.#answers.refuse(member, 'UNKNOWN_MEMBER_ID');
      this.#members.delete(member.memberId);
      if (this.#leaderId === member.memberId) this.#leaderId = this.#members.first?.memberId ?? null;
    }
    this.#rebalance(reason, nowMs);
  }
}
