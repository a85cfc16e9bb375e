/**
 * The sessions of members: the time by which each must be heard again. This state is lost with the
 * controller, and the next one starts afresh.
 */

import { KafkaError } from '../../protocol/errors.ts';
import type { GroupLimits } from '../limits.ts';
import { isSubset, NO_PARTITIONS, type PartitionKey } from '../partitions.ts';
import type { Holding } from './reconcile.ts';

export interface Overdue {
  readonly memberId: string;
  readonly reason: 'session expired' | 'rebalance timeout';
}

/** The kinds of requests whose order matters. */
type Ordered = 'heartbeat' | 'commit';

export interface Session {
  /** The member is removed unless it is heard by then. */
  expiresAtMs: number;
  /**
   * Its process has surely stopped using its partitions unless it is heard by then. From there on, another
   * process may take the place of a static member (KIP-345).
   */
  silentAtMs: number;
  /** The connection of the last heartbeat to this coordinator; undefined before the first. */
  heardBy: number | undefined;
  /** The session is cut short when the connection ends. */
  endsWithConnection: boolean;
  /** For each kind of request, the newest connection that it came on, over all terms of this node. */
  readonly connectionIds: Record<Ordered, number>;
  /** The time by which the member must have given up partitions; undefined when it need not. */
  revokeByMs: number | undefined;
  /** The partitions that the member has to give up by then. */
  revoking: ReadonlySet<PartitionKey>;
  /** The partitions that the member last reported to own; undefined when it was granted more since. */
  reported: ReadonlySet<PartitionKey> | undefined;
}

/** The state of the previous coordinator. It is `dead` only when its process is surely gone. */
export type Predecessor = 'dead' | 'unknown';

interface Heard {
  readonly memberId: string;
  readonly instanceId: string | null;
  /** -1 for members of our own client that have the shortest session, `groupSessionTimeoutMs`. */
  readonly sessionTimeoutMs: number;
  /** Null unless the member uses the classic protocol. */
  readonly classic: object | null;
}

interface Groups {
  values(): Iterable<{ readonly id: string; readonly members: { values(): Iterable<Heard> } }>;
}

export class Sessions {
  readonly #limits: GroupLimits;
  readonly #groups = new Map<string, Map<string, Session>>();
  #checkedAtMs: number | undefined;

  constructor(limits: GroupLimits) {
    this.#limits = limits;
  }

  /**
   * Gives every member of the image a full session, since the previous coordinator may have answered it just
   * now. If that one is dead, its members' connections ended with it, and a short grace period is enough for
   * those with the shortest session to find this one.
   */
  reset(groups: Groups, nowMs: number, predecessor: Predecessor): void {
    const before = new Map(this.#groups);
    this.#groups.clear();
    this.#checkedAtMs = nowMs;
    const { groupTakeoverGraceMs } = this.#limits;
    for (const { id, members } of groups.values()) {
      for (const member of [...members.values()].sort((a, b) => (a.memberId < b.memberId ? -1 : 1))) {
        const { memberId } = member;
        const session = this.#session(id, memberId);
        // The others may sleep or block between their heartbeats, whatever becomes of their connections.
        const isShort = predecessor === 'dead' && member.sessionTimeoutMs < 0;
        session.silentAtMs = nowMs + (isShort ? groupTakeoverGraceMs : this.#silenceMs(member));
        session.expiresAtMs =
          member.instanceId === null ? session.silentAtMs : nowMs + this.#timeoutMs(member);
        // If this node coordinated before, requests on connections that the member gave up then may still be
        // under way.
        Object.assign(session.connectionIds, before.get(id)?.get(memberId)?.connectionIds);
      }
    }
  }

  /** Notes a heartbeat of the member on this connection. See `ClientInfo` for `heedsTimeouts`. */
  touch(
    groupId: string,
    member: Heard,
    connectionId: number,
    nowMs: number,
    heedsTimeouts = member.sessionTimeoutMs < 0,
  ): Session {
    const session = this.#session(groupId, member.memberId);
    session.silentAtMs = nowMs + this.#silenceMs(member);
    session.expiresAtMs = nowMs + this.#timeoutMs(member);
    session.connectionIds.heartbeat = connectionId;
    session.heardBy = connectionId;
    session.endsWithConnection = heedsTimeouts && member.instanceId === null;
    return session;
  }

  /** A static member has the time that a process needs to start again, since its partitions wait for it. */
  #timeoutMs(member: Heard): number {
    if (member.instanceId === null || member.classic !== null) return this.#silenceMs(member);
    return Math.max(this.#silenceMs(member), this.#limits.groupConsumerSessionTimeoutMs);
  }

  #silenceMs({ sessionTimeoutMs }: Heard): number {
    return sessionTimeoutMs < 0 ? this.#limits.groupSessionTimeoutMs : sessionTimeoutMs;
  }

  #session(groupId: string, memberId: string): Session {
    const members = this.#groups.get(groupId) ?? new Map<string, Session>();
    this.#groups.set(groupId, members);
    const session = members.get(memberId) ?? {
      expiresAtMs: 0,
      silentAtMs: 0,
      heardBy: undefined,
      endsWithConnection: false,
      connectionIds: { heartbeat: -1, commit: -1 },
      revokeByMs: undefined,
      revoking: NO_PARTITIONS,
      reported: undefined,
    };
    members.set(memberId, session);
    return session;
  }

  /**
   * Refuses a request on an older connection than the last one of its kind. The member gave up the older
   * connection and asked again on a new one. TCP keeps the order only within one connection, and a late
   * request would undo what was done since.
   */
  checkOrder(groupId: string, memberId: string, kind: Ordered, connectionId: number): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session === undefined) return;
    if (connectionId < session.connectionIds[kind])
      throw new KafkaError('COORDINATOR_NOT_AVAILABLE', 'the member has asked by a newer connection since');
    session.connectionIds[kind] = connectionId;
    if (kind === 'heartbeat') session.heardBy = connectionId;
  }

  /** True while the member's process may still use its partitions. */
  mayBeAlive(groupId: string, memberId: string, nowMs: number): boolean {
    const session = this.#groups.get(groupId)?.get(memberId);
    return session !== undefined && nowMs < session.silentAtMs;
  }

  /**
   * Notes that the member's connection ended, unless it was heard on a newer one. That shortens its session,
   * if it knows of this and does not keep its partitions while it restarts. Kafka's clients do not know of it,
   * but a static one whose place is taken meanwhile is fenced by its next heartbeat.
   */
  disconnected(groupId: string, memberId: string, connectionId: number, nowMs: number): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session?.heardBy !== connectionId) return;
    session.silentAtMs = Math.min(session.silentAtMs, nowMs + this.#limits.groupDisconnectGraceMs);
    if (session.endsWithConnection) session.expiresAtMs = Math.min(session.expiresAtMs, session.silentAtMs);
  }

  /**
   * Starts the rebalance timer when the member has partitions to give up, and stops it when it has none. When
   * it is told to give up more partitions meanwhile, it gets the full time again.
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
   * Refuses a member that took too long to give up partitions. Other members get them only once it has joined
   * again or its session has ended, because it goes on using them until it hears of this.
   */
  checkRevocation(groupId: string, memberId: string, nowMs: number): void {
    const session = this.#groups.get(groupId)?.get(memberId);
    if (session !== undefined && isOverstaying(session, nowMs))
      throw new KafkaError(
        'FENCED_MEMBER_EPOCH',
        'the member took longer than its rebalance timeout: give up all partitions and join again',
      );
  }

  /** The members whose time is up, by group. */
  overdue(nowMs: number): { groupId: string; members: Overdue[] }[] {
    const found: { groupId: string; members: Overdue[] }[] = [];
    for (const [groupId, sessions] of this.#groups) {
      const members: Overdue[] = [];
      for (const [memberId, session] of sessions) {
        if (session.expiresAtMs > nowMs) continue;
        const reason = isOverstaying(session, nowMs) ? 'rebalance timeout' : 'session expired';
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
   * Extends all sessions after this node itself stood still (a pause, an overload). Heartbeats then wait
   * unread in its sockets, so the members were not silent (KAFKA-15019). The threshold is half of the
   * shortest time that any member ever has. Returns the time that was forgiven.
   */
  forgiveStall(nowMs: number): number {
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

function isOverstaying({ revokeByMs }: Session, nowMs: number): boolean {
  return revokeByMs !== undefined && revokeByMs <= nowMs;
}
