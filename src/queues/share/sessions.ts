/** Share sessions (KIP-932): the partitions that a member fetches from this node, and the owner of its locks. */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { LEASE_GRACE_MS, SHARE_SESSION_EPOCH } from '../protocol/messages/share-acknowledge.ts';
import type { ShareFetchRequest } from '../protocol/messages/share-fetch.ts';
import { Confirmations } from './confirmations.ts';
import type { Holder } from './range-list.ts';
import { leaseIdOf } from './takeover.ts';

const EPOCH_MAX = 0x7fff_ffff;
const MEMBER_ID_CHARS_MAX = 255;
/** A session that holds no records is dropped after this long without a request. */
const IDLE_MS_MAX = 600_000;
/** A session keeps this many partitions that do not exist, since this node's metadata may merely be behind. */
const UNKNOWN_PARTITIONS_MAX = 500;

/** The sender of a request. */
export interface ShareCaller {
  readonly principal: string;
  readonly isKafka: boolean;
  /** Connection ids increase in the order in which connections were opened. */
  readonly connectionId: number;
  /** The callbacks to run when the connection closes. */
  readonly closeCallbacks: Map<unknown, () => void>;
  /** True once this node has closed the connection because the member was silent. */
  isTimedOut?(): boolean;
}

type SessionRequest = Pick<ShareFetchRequest, 'groupId' | 'memberId' | 'shareSessionEpoch'>;

export class ShareSession implements Holder {
  readonly key: string;
  readonly groupId: string;
  readonly memberId: string;
  /** The partitions to fetch, by topic id. */
  readonly topics = new Map<string, { priority: number; readonly partitions: Set<number> }>();
  heldRecords = 0;
  suspicion = 0;
  /** Set by the member's first report. */
  leaseId: string | undefined;
  hasOtherWork = false;
  /** A report replaces it, because the member then repeats its unconfirmed acknowledgements. */
  confirmations: Confirmations = new Confirmations();
  /**
   * Set while a session with leases has no connection: the `awakeMs` at which the member is presumed dead. It
   * is infinite if the member was merely silent, in which case its locks run until they expire.
   */
  lostAtMs: number | undefined;
  /** True until the member has been told that its topics may have changed. */
  isMetadataStale = true;
  /** The sender of the latest fetch or report. Without leases, the session ends with its connection. */
  caller: ShareCaller;
  /** The epoch that a Kafka client must send next. */
  nextEpoch = 1;
  /** The monotonic time of the latest request. */
  usedAtMs = 0;
  /** Identifies the only fetch that may acquire records. */
  fetchNumber = 0;
  /** Wakes that fetch. */
  wakeFetch: (() => void) | undefined;

  constructor(key: string, groupId: string, memberId: string, caller: ShareCaller) {
    this.key = key;
    this.groupId = groupId;
    this.memberId = memberId;
    this.caller = caller;
  }

  /** Makes the current fetch return without records. */
  endFetch(): void {
    this.fetchNumber++;
    this.wakeFetch?.();
    this.wakeFetch = undefined;
  }
}

interface ShareSessionsOptions {
  readonly sessionsMax: number;
  hasPartition(topicId: string, partition: number): boolean;
  /** Called when `sessionsMax` rejects a member. */
  onRejected?(groupId: string): void;
  /** Called when a session has lost its connection, so that `expire` is called after `LEASE_GRACE_MS`. */
  onDetached(): void;
  /** The clock of the grace period. See `ShareHost`. */
  awakeMs(): number;
  /** Called to release the records of a session that has ended. */
  onEnded(session: ShareSession, cause: 'closed' | 'disconnected'): void;
}

export class ShareSessions {
  readonly #options: ShareSessionsOptions;
  readonly #sessions = new Map<string, ShareSession>();
  readonly #byGroup = new Map<string, Set<ShareSession>>();

  constructor(options: ShareSessionsOptions) {
    this.#options = options;
  }

  /** The number of sessions. */
  get size(): number {
    return this.#sessions.size;
  }

  /** Lists the sessions. */
  all(): Iterable<ShareSession> {
    return this.#sessions.values();
  }

  /** Lists the sessions of a group. */
  ofGroup(groupId: string): Iterable<ShareSession> {
    return this.#byGroup.get(groupId) ?? [];
  }

  /**
   * Opens or resumes the session of a member with leases. Its current fetch ends, because the report cannot list
   * what that fetch would acquire.
   * @throws KafkaError if the request does not fit the session
   */
  forReport(request: SessionRequest, caller: ShareCaller, nowMs: number): ShareSession {
    const key = keyOf(request, caller);
    this.#checkOrder(key, caller);
    const session = this.#open(key, request, caller);
    session.leaseId = leaseIdOf(session.memberId, caller.principal);
    session.confirmations = new Confirmations();
    this.#attach(session, caller, nowMs);
    return session;
  }

  /**
   * Opens or continues the session of a fetch. Reopening a session keeps the member's locks, as in Kafka.
   * @throws KafkaError if the request does not fit the session
   */
  forFetch(request: ShareFetchRequest, caller: ShareCaller, nowMs: number): ShareSession {
    const key = keyOf(request, caller);
    this.#checkOrder(key, caller);
    const isOpening = request.shareSessionEpoch === SHARE_SESSION_EPOCH.open;
    const acknowledges = () =>
      request.topics.some(({ partitions }) =>
        partitions.some((each) => each.acknowledgementBatches.length > 0),
      );
    if (isOpening && acknowledges())
      throw new KafkaError(
        'INVALID_REQUEST',
        'a request that opens a share session cannot acknowledge records',
      );
    const session = isOpening ? this.#open(key, request, caller) : this.continued(request, caller, nowMs);
    this.#attach(session, caller, nowMs);
    this.#updatePartitions(session, request);
    return session;
  }

  /**
   * Returns an existing session and counts the request. Odradek clients send overlapping requests, so their
   * epochs are not counted.
   * @throws KafkaError if the request does not fit the session
   */
  continued(request: SessionRequest, caller: ShareCaller, nowMs: number): ShareSession {
    const session = this.#sessions.get(keyOf(request, caller));
    const epoch = request.shareSessionEpoch;
    if (epoch === SHARE_SESSION_EPOCH.open)
      throw new KafkaError(
        'INVALID_SHARE_SESSION_EPOCH',
        'only a ShareFetch request can open a share session',
      );
    if (!session) throw new KafkaError('SHARE_SESSION_NOT_FOUND');
    if (epoch === SHARE_SESSION_EPOCH.close) return session;
    if (session.leaseId !== undefined && caller.connectionId !== session.caller.connectionId)
      throw new KafkaError(
        'INVALID_SHARE_SESSION_EPOCH',
        'a member must report its locks on a new connection',
      );
    if (caller.isKafka ? epoch !== session.nextEpoch : epoch < 0)
      throw new KafkaError('INVALID_SHARE_SESSION_EPOCH');
    session.nextEpoch = (epoch % EPOCH_MAX) + 1;
    session.usedAtMs = nowMs;
    return session;
  }

  /** Ends a session and releases its records. */
  end(session: ShareSession, cause: 'closed' | 'disconnected'): void {
    if (this.#sessions.get(session.key) !== session) return;
    this.#sessions.delete(session.key);
    const ofGroup = this.#byGroup.get(session.groupId);
    if (ofGroup?.delete(session) && ofGroup.size === 0) this.#byGroup.delete(session.groupId);
    session.caller.closeCallbacks.delete(session);
    session.endFetch();
    this.#options.onEnded(session, cause);
  }

  /** Ends the sessions whose member has not reconnected, and those that were abandoned on an open connection. */
  expire(nowMs: number): void {
    const awakeMs = this.#options.awakeMs();
    for (const session of this.#sessions.values()) {
      const { lostAtMs, heldRecords, usedAtMs } = session;
      if (lostAtMs !== undefined && (awakeMs >= lostAtMs || heldRecords === 0))
        this.end(session, 'disconnected');
      else if (heldRecords === 0 && nowMs - usedAtMs > IDLE_MS_MAX) this.end(session, 'closed');
    }
  }

  /** Ends all sessions. */
  close(): void {
    for (const session of this.#sessions.values()) this.end(session, 'closed');
  }

  #checkOrder(key: string, caller: ShareCaller): void {
    const known = this.#sessions.get(key);
    if (known && caller.connectionId < known.caller.connectionId)
      throw new KafkaError(
        'INVALID_SHARE_SESSION_EPOCH',
        'the share session has moved to a newer connection',
      );
  }

  #attach(session: ShareSession, caller: ShareCaller, nowMs: number): void {
    session.usedAtMs = nowMs;
    session.lostAtMs = undefined;
    session.endFetch();
    session.caller.closeCallbacks.delete(session);
    session.caller = caller;
    caller.closeCallbacks.set(session, () => this.#onClosed(session));
  }

  #onClosed(session: ShareSession): void {
    if (session.leaseId === undefined || session.heldRecords === 0) {
      this.end(session, 'disconnected');
      return;
    }
    const graceMs = session.caller.isTimedOut?.() ? Number.POSITIVE_INFINITY : LEASE_GRACE_MS;
    session.lostAtMs = this.#options.awakeMs() + graceMs;
    session.endFetch();
    this.#options.onDetached();
  }

  #open(key: string, { groupId, memberId }: SessionRequest, caller: ShareCaller): ShareSession {
    const { sessionsMax } = this.#options;
    if (!this.#sessions.has(key) && this.#sessions.size >= sessionsMax) {
      this.#options.onRejected?.(groupId as string);
      throw new KafkaError(
        'SHARE_SESSION_LIMIT_REACHED',
        `the node already has ${sessionsMax} share sessions; raise limits.shareSessionsMax`,
      );
    }
    const session =
      this.#sessions.get(key) ?? new ShareSession(key, groupId as string, memberId as string, caller);
    this.#sessions.set(key, session);
    this.#byGroup.set(
      session.groupId,
      (this.#byGroup.get(session.groupId) ?? new Set<ShareSession>()).add(session),
    );
    session.topics.clear();
    session.nextEpoch = 1;
    return session;
  }

  #updatePartitions({ topics }: ShareSession, request: ShareFetchRequest): void {
    for (const { topicId, partitions, priority = 0 } of request.topics) {
      const topic = topics.get(topicId) ?? { priority, partitions: new Set() };
      topics.set(topicId, topic);
      topic.priority = priority;
      for (const { partitionIndex } of partitions) topic.partitions.add(partitionIndex);
    }
    for (const { topicId, partitions } of request.forgottenTopicsData)
      for (const partition of partitions) topics.get(topicId)?.partitions.delete(partition);
    let unknown = 0;
    for (const [topicId, { partitions }] of topics) {
      for (const partition of partitions)
        if (!this.#options.hasPartition(topicId, partition) && ++unknown > UNKNOWN_PARTITIONS_MAX)
          partitions.delete(partition);
      if (partitions.size === 0) topics.delete(topicId);
    }
  }
}

/** The key includes the principal, because member ids are visible to everyone who may describe the group. */
function keyOf({ groupId, memberId }: SessionRequest, { principal }: ShareCaller): string {
  if (!groupId) throw new KafkaError('INVALID_REQUEST', 'the request has no group id');
  if (!memberId || memberId.length > MEMBER_ID_CHARS_MAX)
    throw new KafkaError('INVALID_REQUEST', `the member id must have 1 to ${MEMBER_ID_CHARS_MAX} characters`);
  return JSON.stringify([groupId, memberId, principal]);
}
