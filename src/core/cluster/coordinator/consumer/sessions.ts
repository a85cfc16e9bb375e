/**
 * Tracks the heartbeat deadlines of group members. Sessions are kept only in memory, so a new coordinator
 * restarts them.
 */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { Connection } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { isSubset, NO_PARTITIONS, type PartitionKey } from '../partitions.ts';
import type { Holding } from './reconcile.ts';

export interface Overdue {
  readonly memberId: string;
  readonly reason: 'session expired' | 'rebalance timeout';
}

/**
 * The kinds of request that are protected against reordering. After a member reconnects and sends one, a
 * delayed request of the same kind from its old connection is rejected.
 */
export type OrderedRequestKind = 'heartbeat' | 'commit';

export interface Session {
  /** The member is removed unless it sends a heartbeat by this time. */
  expiresAtMs: number;
  /**
   * The time after which a member that has sent no further heartbeat is assumed to have stopped consuming.
   * Another process may then take over a static member's instance id (KIP-345).
   */
  silentAtMs: number;
  /** The id of the connection that carried the member's last heartbeat to this coordinator, if any. */
  lastConnectionId: number | undefined;
  /** True if the member's session expires early when its heartbeat connection closes. */
  endsWithConnection: boolean;
  /** The time that the member gets to reconnect, in addition to `groupDisconnectGraceMs`. */
  reconnectMs: number;
  /**
   * The id of the newest connection on which the member has sent each kind of request, used to reject delayed
   * requests from older connections. The ids are kept if this node loses and regains the coordinator role.
   */
  readonly connectionIds: Record<OrderedRequestKind, number>;
  /** The deadline for revoking partitions, or undefined if no revocation is pending. */
  revokeByMs: number | undefined;
  /** The partitions that must be revoked by `revokeByMs`. */
  revoking: ReadonlySet<PartitionKey>;
  /** The partitions that the member last reported as owned. Undefined if it has been assigned more since. */
  reported: ReadonlySet<PartitionKey> | undefined;
}

/** The state of the previous coordinator: `dead` only if its process is known to have exited. */
export type Predecessor = 'dead' | 'unknown';

interface SessionMember {
  readonly memberId: string;
  readonly instanceId: string | null;
  /**
   * The member's session timeout, or -1 for an Odradek client that uses the minimum, `groupSessionTimeoutMs`.
   */
  readonly sessionTimeoutMs: number;
  /** The member's classic-protocol state, or null if the member does not use the classic protocol. */
  readonly classic: object | null;
}

interface Groups {
  values(): Iterable<{ readonly id: string; readonly members: { values(): Iterable<SessionMember> } }>;
}

export class Sessions {
  readonly #limits: GroupLimits;
  readonly #groups = new Map<string, Map<string, Session>>();
  #checkedAtMs: number | undefined;
  /** Invariant: no session expires before this time, so most ticks need not look at any. */
  #firstExpiryMs = Number.POSITIVE_INFINITY;

  constructor(limits: GroupLimits) {
    this.#limits = limits;
  }

  /**
   * Starts a session for every stored member when this node becomes the coordinator. Members get their full
   * session timeout, because the previous coordinator may have just accepted a heartbeat. If that
   * coordinator's process is known to be dead, members have lost their connections, and those with the
   * minimum session timeout get only `groupTakeoverGraceMs` to reconnect.
   */
  reset(groups: Groups, nowMs: number, predecessor: Predecessor): void {
    const before = new Map(this.#groups);
    this.#groups.clear();
    this.#checkedAtMs = nowMs;
    this.#firstExpiryMs = nowMs;
    const { groupTakeoverGraceMs } = this.#limits;
    for (const { id, members } of groups.values()) {
      for (const member of [...members.values()].sort((a, b) => (a.memberId < b.memberId ? -1 : 1))) {
        const { memberId } = member;
        const session = this.#session(id, memberId);
        // If the previous coordinator died, members with the minimum session timeout (stored as -1) must
        // reconnect within a short grace period. Other members keep their full timeout, because they may be
        // blocked between heartbeats and not notice the closed connection.
        const isShort = predecessor === 'dead' && member.sessionTimeoutMs < 0;
        session.silentAtMs = nowMs + (isShort ? groupTakeoverGraceMs : this.#silenceMs(member));
        session.expiresAtMs =
          member.instanceId === null ? session.silentAtMs : nowMs + this.#timeoutMs(member);
        // If this node was the coordinator before, keep the ids of the member's newest connections, so that
        // delayed requests from its older connections are still rejected.
        Object.assign(session.connectionIds, before.get(id)?.get(memberId)?.connectionIds);
      }
    }
  }

  /**
   * Renews a member's session after a heartbeat. `usesServerTimeouts` is true for Odradek's own client, whose
   * dynamic members are removed soon after their connection closes.
   */
  touch(
    groupId: string,
    member: SessionMember,
    connectionId: number,
    nowMs: number,
    usesServerTimeouts = member.sessionTimeoutMs < 0,
  ): Session {
    const session = this.#session(groupId, member.memberId);
    session.silentAtMs = nowMs + this.#silenceMs(member);
    session.expiresAtMs = usesServerTimeouts ? nowMs + this.#timeoutMs(member) : session.silentAtMs;
    this.#firstExpiryMs = Math.min(this.#firstExpiryMs, session.expiresAtMs);
    session.connectionIds.heartbeat = Math.max(session.connectionIds.heartbeat, connectionId);
    session.lastConnectionId = connectionId;
    session.endsWithConnection = usesServerTimeouts && member.instanceId === null;
    return session;
  }

  /**
   * Returns the time without a heartbeat after which a member is removed. A static member of Odradek's client
   * gets at least `groupConsumerSessionTimeoutMs`, so that its process can restart without losing its
   * partitions. After a failover every static member does, because the kind of client is not stored.
   */
  #timeoutMs(member: SessionMember): number {
    if (member.instanceId === null || member.classic !== null) return this.#silenceMs(member);
    return Math.max(this.#silenceMs(member), this.#limits.groupConsumerSessionTimeoutMs);
  }

  #silenceMs({ sessionTimeoutMs }: SessionMember): number {
    return sessionTimeoutMs < 0 ? this.#limits.groupSessionTimeoutMs : sessionTimeoutMs;
  }

  #session(groupId: string, memberId: string): Session {
    const members = this.#groups.get(groupId) ?? new Map<string, Session>();
    this.#groups.set(groupId, members);
    const session = members.get(memberId) ?? {
      expiresAtMs: 0,
      silentAtMs: 0,
      lastConnectionId: undefined,
      endsWithConnection: false,
      reconnectMs: 0,
      connectionIds: { heartbeat: -1, commit: -1 },
      revokeByMs: undefined,
      revoking: NO_PARTITIONS,
      reported: undefined,
    };
    members.set(memberId, session);
    return session;
  }

  /**
   * Rejects a request from an older connection than the last request of its kind. The member has reconnected
   * and retried. TCP orders requests only within a connection, so the delayed request could undo newer
   * changes.
   */
  checkOrder(
    groupId: string,
    memberId: string,
    kind: OrderedRequestKind,
    { connectionId, isPooled }: Connection,
  ): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session === undefined || isPooled) return;
    if (connectionId < session.connectionIds[kind])
      throw new KafkaError(
        'COORDINATOR_NOT_AVAILABLE',
        'the member has since sent a request on a newer connection',
      );
    session.connectionIds[kind] = connectionId;
    if (kind === 'heartbeat') session.lastConnectionId = connectionId;
  }

  /** Returns the id of the newest connection on which a member has sent a kind of request, or -1. */
  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number {
    return this.#groups.get(groupId)?.get(memberId)?.connectionIds[kind] ?? -1;
  }

  /** True while the member's process may still use its partitions. */
  mayBeAlive(groupId: string, memberId: string, nowMs: number): boolean {
    const session = this.#groups.get(groupId)?.get(memberId);
    return session !== undefined && nowMs < session.silentAtMs;
  }

  /**
   * Called when a member's heartbeat connection closes. Unless the member sends another heartbeat within
   * `groupDisconnectGraceMs`, it is assumed to have stopped. A dynamic member that uses Odradek's client is
   * then removed. Other members keep their full session, but a new process may take over a static member's
   * instance id and fence it.
   */
  disconnected(groupId: string, memberId: string, connectionId: number, nowMs: number): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session?.lastConnectionId !== connectionId) return;
    const graceMs = this.#limits.groupDisconnectGraceMs + session.reconnectMs;
    session.silentAtMs = Math.min(session.silentAtMs, nowMs + graceMs);
    if (session.endsWithConnection) session.expiresAtMs = Math.min(session.expiresAtMs, session.silentAtMs);
    this.#firstExpiryMs = Math.min(this.#firstExpiryMs, session.expiresAtMs);
  }

  /**
   * Starts the rebalance timeout when the member has partitions to revoke, and clears it when it has none.
   * Revoking additional partitions restarts the timeout.
   */
  awaitRevocation(
    session: Session,
    { pendingRevocation, rebalanceTimeoutMs }: Holding & { readonly rebalanceTimeoutMs: number },
    nowMs: number,
  ): void {
    if (pendingRevocation.size === 0) session.revokeByMs = undefined;
    else if (session.revokeByMs === undefined || !isSubset(pendingRevocation, session.revoking))
      session.revokeByMs = nowMs + rebalanceTimeoutMs;
    session.revoking = pendingRevocation;
  }

  /**
   * Throws FENCED_MEMBER_EPOCH if a member has not revoked its partitions within its rebalance timeout. The
   * member may keep consuming until it receives this error, so its partitions are reassigned only after it
   * rejoins or its session expires.
   */
  checkRevocation(groupId: string, memberId: string, nowMs: number): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session !== undefined && isRevocationOverdue(session, nowMs))
      throw new KafkaError(
        'FENCED_MEMBER_EPOCH',
        'the member took longer than its rebalance timeout: revoke all partitions and rejoin',
      );
  }

  /** Returns the members whose sessions have expired, by group. */
  overdue(nowMs: number): { groupId: string; members: Overdue[] }[] {
    const found: { groupId: string; members: Overdue[] }[] = [];
    if (nowMs < this.#firstExpiryMs) return found;
    this.#firstExpiryMs = Number.POSITIVE_INFINITY;
    for (const [groupId, sessions] of this.#groups) {
      const members: Overdue[] = [];
      for (const [memberId, session] of sessions) {
        this.#firstExpiryMs = Math.min(this.#firstExpiryMs, session.expiresAtMs);
        if (session.expiresAtMs > nowMs) continue;
        const reason = isRevocationOverdue(session, nowMs) ? 'rebalance timeout' : 'session expired';
        members.push({ memberId, reason });
      }
      if (members.length > 0) found.push({ groupId, members });
    }
    return found;
  }

  forget(groupId: string): void {
    this.#groups.delete(groupId);
  }

  drop(groupId: string, memberId: string): void {
    const members = this.#groups.get(groupId);
    members?.delete(memberId);
    if (members?.size === 0) this.#groups.delete(groupId);
  }

  /**
   * Extends all sessions after this node was paused or overloaded, because heartbeats may be waiting unread
   * in its sockets (KAFKA-15019). The node has stalled if the time since the last call is at least half of
   * `groupDisconnectGraceMs`, the shortest member deadline. Returns the extension in milliseconds.
   */
  extendAfterStall(nowMs: number): number {
    const stalledMs = nowMs - (this.#checkedAtMs ?? nowMs);
    this.#checkedAtMs = nowMs;
    if (stalledMs < this.#limits.groupDisconnectGraceMs / 2) return 0;
    for (const sessions of this.#groups.values()) {
      for (const session of sessions.values()) {
        session.expiresAtMs += stalledMs;
        session.silentAtMs += stalledMs;
        if (session.revokeByMs !== undefined) session.revokeByMs += stalledMs;
      }
    }
    return stalledMs;
  }
}

function isRevocationOverdue({ revokeByMs }: Session, nowMs: number): boolean {
  return revokeByMs !== undefined && revokeByMs <= nowMs;
}
