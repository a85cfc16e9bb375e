/**
 * The state machine of a group that uses Kafka's classic protocol. In each generation all members join, the
 * group leader assigns the partitions, and each member fetches its assignment. The coordinator only
 * synchronizes the members and relays their metadata.
 *
 * Empty -> PreparingRebalance (members join) -> CompletingRebalance (the leader assigns) -> Stable -> ...
 *
 * Only completed generations are stored. If the coordinator fails during a rebalance, the members rejoin at
 * the new coordinator.
 */

import { assert } from '../../../platform/assert.ts';
import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import type { JoinGroupRequest } from '../../../protocol/messages/join-group.ts';
import type { SyncGroupRequest } from '../../../protocol/messages/sync-group.ts';
import { checkProtocols, type JoinContext, JoinRejection, joined } from './joining.ts';
import {
  type ClassicMember,
  type ClassicState,
  electProtocol,
  isWaiting,
  NO_ASSIGNMENT,
  sameProtocols,
  sameTopics,
} from './member.ts';
import { type MemberIdentity, MemberSet } from './member-set.ts';
import { type DelayedResponse, PendingResponses } from './responses.ts';

export type Phase = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

export const isRebalancing = (phase: Phase | undefined): boolean =>
  phase === 'PreparingRebalance' || phase === 'CompletingRebalance';

export interface ClassicLimits {
  readonly groupMembersMax: number;
  /** The first rebalance of an empty group waits this long for more members, to avoid repeated rebalances. */
  readonly groupInitialRebalanceDelayMs: number;
  /** A new member is removed if its first JoinGroup request has not completed within this time. */
  readonly groupNewMemberTimeoutMs: number;
}

export class ClassicGroup {
  readonly #limits: ClassicLimits;
  readonly #members: MemberSet;
  readonly #responses = new PendingResponses();
  /** Member ids issued with MEMBER_ID_REQUIRED that have not joined yet, with their expiry times. */
  readonly #pendingMemberIds = new Map<string, number>();
  /**
   * Invariant: an `Empty` group has no members, and a `CompletingRebalance` or `Stable` group has some. Only a
   * `PreparingRebalance` group has an initial delay.
   */
  #phase: Phase;
  /** Invariant: each completed join raises it, and nothing else changes it. */
  #generation: number;
  /**
   * The lower bound for the next generation id. It is the stored group epoch, which is ahead of the
   * generation after the group is downgraded from the consumer protocol.
   */
  readonly #epochMin: number;
  #protocolType: string;
  #protocolName: string | null;
  #leaderId: string | null;
  /** The deadline for members to send JoinGroup or SyncGroup in the current rebalance. */
  #deadlineMs = Number.POSITIVE_INFINITY;
  /**
   * The state of the initial rebalance delay while it runs. `endMs` is the limit up to which the delay can be
   * extended, and `hasNewMember` is true if a member has joined since the last extension.
   */
  #initialDelay: { readonly endMs: number; hasNewMember: boolean } | undefined;
  #isStored = true;
  #dueMs = Number.NEGATIVE_INFINITY;
  /** The reason for the last rebalance, for logging. */
  reason = '';

  constructor(limits: ClassicLimits, stored?: ClassicState) {
    this.#limits = limits;
    this.#generation = stored?.generation ?? 0;
    this.#epochMin = stored?.epoch ?? 0;
    this.#protocolType = stored?.protocolType ?? '';
    this.#protocolName = stored?.protocolName ?? null;
    this.#leaderId = stored?.leaderId ?? null;
    this.#members = new MemberSet(stored?.members);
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

  /** True if the group has no members or pending member ids, so it can be dropped from memory. */
  get isIdle(): boolean {
    return this.#members.size === 0 && this.#pendingMemberIds.size === 0;
  }

  /**
   * The time at which the group must next be checked for expired timeouts. Heartbeats do not update it: they
   * only postpone deadlines, so at worst the check runs early.
   */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Drains the ready responses, and reports whether the group's state must be stored before they are sent. */
  takeEffects(): { readonly responses: readonly DelayedResponse[]; readonly mustStore: boolean } {
    const phase = this.#phase;
    if (phase !== 'PreparingRebalance') {
      assert((phase === 'Empty') === (this.#members.size === 0), 'a group is empty if it has no members', {
        phase,
      });
      assert(!this.#initialDelay, 'the initial delay ends with the join phase', { phase });
    }
    const mustStore = !this.#isStored;
    this.#isStored = true;
    this.#dueMs = this.#nextDueMs();
    return { responses: this.#responses.take(), mustStore };
  }

  join(joining: JoinContext, nowMs: number): void {
    const { request, newMemberId } = joining;
    const { memberId, groupInstanceId } = request;
    try {
      this.#checkJoin(request);
      const predecessor = memberId === '' ? this.#members.static(groupInstanceId) : undefined;
      if (predecessor) {
        this.#replace(predecessor, joining, nowMs);
      } else if (this.#pendingMemberIds.delete(memberId)) {
        this.#add(joining, memberId, nowMs);
      } else if (memberId !== '') {
        this.#rejoin(this.#members.named(request), joining, nowMs);
      } else if (joining.requiresKnownMemberId && groupInstanceId === null) {
        this.#addPendingMember(newMemberId, nowMs + request.sessionTimeoutMs);
        throw new JoinRejection('MEMBER_ID_REQUIRED', newMemberId);
      } else {
        this.#add(joining, newMemberId, nowMs);
      }
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.#responses.rejectJoin(request, error);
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
      this.#responses.sync(member, this.state, nowMs);
    } else if (memberId === this.#leaderId) {
      const assignments = new Map(request.assignments.map((each) => [each.memberId, each.assignment]));
      this.#phase = 'Stable';
      this.#isStored = false;
      for (const each of this.#members) {
        each.assignment = assignments.get(each.memberId) ?? NO_ASSIGNMENT;
        this.#responses.sync(each, this.state, nowMs);
      }
    }
  }

  /** Renews a member's session. Throws REBALANCE_IN_PROGRESS if the member must rejoin the group. */
  heartbeat(request: MemberIdentity & { readonly generationId: number }, nowMs: number): void {
    const member = this.#members.named(request);
    if (request.generationId !== this.#generation) throw new KafkaError('ILLEGAL_GENERATION');
    member.expiresAtMs = nowMs + member.sessionTimeoutMs;
    if (this.#phase === 'PreparingRebalance') throw new KafkaError('REBALANCE_IN_PROGRESS');
  }

  /** Removes a member. A static member can be identified by its instance id alone. */
  leave(request: MemberIdentity, nowMs: number): void {
    const { memberId, groupInstanceId } = request;
    if (this.#pendingMemberIds.delete(memberId)) {
      this.#completeWhenAllJoined(nowMs);
    } else {
      const named = memberId === '' ? this.#members.static(groupInstanceId) : undefined;
      this.#remove([named ?? this.#members.named(request)], 'a member left', nowMs);
    }
  }

  /**
   * Validates the member id and generation of an offset commit. During a rebalance, members may still commit
   * with their current generation id until all of them have rejoined.
   */
  checkCommit(request: MemberIdentity & { readonly generationIdOrMemberEpoch: number }): void {
    const { memberId, groupInstanceId, generationIdOrMemberEpoch: generation } = request;
    if (generation < 0 && this.#phase === 'Empty') return;
    if (generation < 0 && memberId === '' && groupInstanceId === null)
      throw new KafkaError('UNKNOWN_MEMBER_ID');
    this.#members.named(request);
    if (generation !== this.#generation) throw new KafkaError('ILLEGAL_GENERATION');
    if (this.#phase === 'CompletingRebalance') throw new KafkaError('REBALANCE_IN_PROGRESS');
  }

  /**
   * Rejects a commit from an older connection than the member's last commit. The member has reconnected and
   * committed again, so the delayed request would overwrite a newer offset.
   */
  checkOrder(memberId: string, connectionId: number): void {
    const member = this.#members.get(memberId);
    if (!member) return;
    if (connectionId < (member.lastCommitConnectionId ?? connectionId))
      throw new KafkaError(
        'COORDINATOR_NOT_AVAILABLE',
        'the member has since committed on a newer connection',
      );
    member.lastCommitConnectionId = connectionId;
  }

  /** Returns the id of the newest connection on which a member has committed offsets, or -1. */
  lastCommitConnectionId(memberId: string): number {
    return this.#members.get(memberId)?.lastCommitConnectionId ?? -1;
  }

  /**
   * Copies from the group's previous in-memory state the id of the connection on which each member last
   * committed offsets. A delayed commit from an older connection is then still rejected after the group is
   * reloaded.
   */
  inheritCommitOrder(earlier: ClassicGroup): void {
    for (const member of this.#members)
      member.lastCommitConnectionId = earlier.#members.get(member.memberId)?.lastCommitConnectionId;
  }

  /** Drops a pending JoinGroup or SyncGroup request whose connection has closed. */
  abandoned(request: object, nowMs: number): void {
    const member = this.#members.find(({ joining, syncing }) => joining === request || syncing === request);
    if (!member) return;
    member.joining = undefined;
    member.syncing = undefined;
    if (member.isNew) this.#remove([member], 'a joining member disconnected', nowMs);
    else member.expiresAtMs = nowMs + member.sessionTimeoutMs;
  }

  /** Processes expired timeouts. Returns the ids of the members whose sessions expired. */
  tick(nowMs: number): string[] {
    for (const [memberId, untilMs] of this.#pendingMemberIds)
      if (untilMs <= nowMs) this.#pendingMemberIds.delete(memberId);
    const silent = this.#members.filter(
      (member) => member.expiresAtMs <= nowMs && (member.isNew || !isWaiting(member)),
    );
    if (silent.length > 0) this.#remove(silent, 'member sessions expired', nowMs);
    else this.#completeWhenAllJoined(nowMs);
    if (this.#deadlineMs <= nowMs) this.#onDeadline(nowMs);
    return silent.map(({ memberId }) => memberId);
  }

  /** Starts a rebalance after the group has been downgraded from the consumer protocol. */
  restart(nowMs: number): void {
    this.#rebalance('the last member of the consumer protocol left', nowMs);
  }

  /**
   * Postpones all of the group's deadlines by `ms`, the time for which this node was paused or overloaded and
   * could not read the members' requests.
   */
  extend(ms: number): void {
    for (const member of this.#members) member.expiresAtMs += ms;
    for (const [memberId, untilMs] of this.#pendingMemberIds)
      this.#pendingMemberIds.set(memberId, untilMs + ms);
    this.#deadlineMs += ms;
  }

  /** Fails all pending JoinGroup and SyncGroup requests with `code`, so that the members retry. */
  rejectPending(code: ErrorName): readonly DelayedResponse[] {
    for (const member of this.#members) this.#responses.reject(member, code);
    return this.#responses.take();
  }

  /**
   * Remembers a member id issued with MEMBER_ID_REQUIRED until the client joins with it. Once
   * `groupMembersMax` ids are pending, the oldest is dropped, so that clients that never join cannot exhaust
   * memory.
   */
  #addPendingMember(memberId: string, untilMs: number): void {
    const [oldest] = this.#pendingMemberIds.keys();
    if (oldest !== undefined && this.#pendingMemberIds.size >= this.#limits.groupMembersMax)
      this.#pendingMemberIds.delete(oldest);
    this.#pendingMemberIds.set(memberId, untilMs);
  }

  #nextDueMs(): number {
    let dueMs = this.#deadlineMs;
    for (const untilMs of this.#pendingMemberIds.values()) dueMs = Math.min(dueMs, untilMs);
    for (const member of this.#members)
      if (member.isNew || !isWaiting(member)) dueMs = Math.min(dueMs, member.expiresAtMs);
    return dueMs;
  }

  #checkJoin(request: JoinGroupRequest): void {
    const { memberId } = request;
    const members = [...this.#members];
    const others = members.filter((each) => each.memberId !== memberId);
    checkProtocols(request, others, others.length === 0 ? request.protocolType : this.#protocolType);
    // During a rebalance, only members that have already rejoined count towards `groupMembersMax`. If the
    // group is larger because that limit was lowered, the last members to rejoin are rejected.
    const taken = this.#phase === 'PreparingRebalance' ? members.filter(({ joining }) => joining) : members;
    const isIn = taken.some((each) => each.memberId === memberId);
    if (!isIn && taken.length >= this.#limits.groupMembersMax)
      throw new JoinRejection('GROUP_MAX_SIZE_REACHED', '');
  }

  #rejoin(known: ClassicMember, joining: JoinContext, nowMs: number): void {
    const { request } = joining;
    const isUnchanged = sameProtocols(known.protocols, request.protocols);
    // A JoinGroup from the leader of a stable group is not a retry: it requests a rebalance, for example
    // after a topic gained partitions.
    const isRetry =
      this.#phase === 'CompletingRebalance' ||
      (this.#phase === 'Stable' && known.memberId !== this.#leaderId);
    const member = joined(known, request, nowMs);
    this.#members.put(member);
    if (isUnchanged && isRetry) this.#respondToJoin(member, nowMs);
    else this.#rebalance(request.reason || 'a member joined again', nowMs);
  }

  /** Replaces a static member with its restarted instance and fences the old member id. */
  #replace(known: ClassicMember, joining: JoinContext, nowMs: number): void {
    const { request, newMemberId, canSkipAssignment } = joining;
    this.#responses.reject(known, 'FENCED_INSTANCE_ID');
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
      this.#respondToJoin(member, nowMs, canSkipAssignment ? undefined : leaderBefore);
    } else {
      this.#rebalance('a static member rejoined', nowMs);
    }
  }

  #add(joining: JoinContext, memberId: string, nowMs: number): void {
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
    if (this.#initialDelay) this.#initialDelay.hasNewMember = true;
    this.#rebalance(request.reason || 'a member joined', nowMs);
  }

  /** Responds to a member's JoinGroup request with the current generation. */
  #respondToJoin(member: ClassicMember, nowMs: number, reportedLeaderId = this.#leaderId): void {
    // In a stable group, the group leader gets a JoinGroup response only if it is a restarted static member.
    // It must not compute a new assignment in that case.
    const skipAssignment = this.#phase === 'Stable';
    this.#responses.join(member, { ...this.state, leaderId: reportedLeaderId }, skipAssignment, nowMs);
  }

  /** Starts a rebalance unless one is already in progress. */
  #rebalance(reason: string, nowMs: number): void {
    if (this.#phase !== 'PreparingRebalance') {
      for (const member of this.#members) this.#responses.rejectSync(member, 'REBALANCE_IN_PROGRESS');
      const timeoutMs = this.#members.rebalanceTimeoutMs();
      this.#deadlineMs = nowMs + timeoutMs;
      if (this.#phase === 'Empty') {
        this.#initialDelay = { endMs: nowMs + timeoutMs, hasNewMember: false };
        this.#deadlineMs = nowMs + Math.min(timeoutMs, this.#limits.groupInitialRebalanceDelayMs);
      }
      this.#phase = 'PreparingRebalance';
      this.reason = reason;
    }
    this.#completeWhenAllJoined(nowMs);
  }

  #completeWhenAllJoined(nowMs: number): void {
    if (this.#phase !== 'PreparingRebalance' || this.#initialDelay || this.#pendingMemberIds.size > 0) return;
    if (this.#members.every(({ joining }) => joining !== undefined)) this.#completeJoin(nowMs);
  }

  #onDeadline(nowMs: number): void {
    if (this.#phase === 'PreparingRebalance') {
      const first = this.#initialDelay;
      if (first?.hasNewMember && nowMs < first.endMs) {
        first.hasNewMember = false;
        this.#deadlineMs = Math.min(first.endMs, nowMs + this.#limits.groupInitialRebalanceDelayMs);
      } else this.#completeJoin(nowMs);
      return;
    }
    this.#deadlineMs = Number.POSITIVE_INFINITY;
    const missing = this.#members.filter(({ hasSynced }) => !hasSynced);
    if (missing.length > 0) this.#remove(missing, 'members did not fetch their assignment', nowMs);
  }

  /** Starts the next generation. Members that did not rejoin are removed, except for static members. */
  #completeJoin(nowMs: number): void {
    assert(this.#phase === 'PreparingRebalance', 'a generation begins only after a join phase');
    for (const { memberId, joining, instanceId } of this.#members)
      if (!joining && instanceId === null) this.#members.delete(memberId);
    const joined = this.#members.filter(({ joining }) => joining !== undefined);
    if (joined.length === 0 && this.#members.size > 0) {
      this.#deadlineMs = nowMs + this.#members.rebalanceTimeoutMs();
      return;
    }
    this.#initialDelay = undefined;
    this.#generation = Math.max(this.#generation + 1, this.#epochMin);
    if (this.#members.size === 0) this.#becomeEmpty();
    else this.#beginGeneration(joined, nowMs);
  }

  #beginGeneration(joined: readonly ClassicMember[], nowMs: number): void {
    if (!joined.some(({ memberId }) => memberId === this.#leaderId))
      this.#leaderId = joined[0]?.memberId ?? null;
    assert(this.#leaderId !== null, 'a generation has a leader');
    this.#protocolName = electProtocol(this.#members) ?? null;
    this.#phase = 'CompletingRebalance';
    this.#deadlineMs = nowMs + this.#members.rebalanceTimeoutMs();
    for (const member of this.#members) {
      member.hasSynced = false;
      this.#respondToJoin(member, nowMs);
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
      this.#responses.reject(member, 'UNKNOWN_MEMBER_ID');
      this.#members.delete(member.memberId);
      if (this.#leaderId === member.memberId) this.#leaderId = this.#members.first?.memberId ?? null;
    }
    this.#rebalance(reason, nowMs);
  }
}
