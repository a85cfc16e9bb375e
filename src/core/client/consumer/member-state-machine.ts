/**
 * The state machine of a consumer group member (KIP-848): the coordinator computes the assignment and the
 * member reconciles it. It does no I/O; `heartbeat-sender.ts` sends its heartbeats and `rebalancer.ts`
 * executes its reconciliation steps.
 *
 * The coordinator reassigns a partition only after the previous owner has omitted it from the owned
 * partitions in a heartbeat. A partition therefore leaves `owned` only after the consumer has stopped using
 * it (`completed`), and enters `owned` only after the coordinator has assigned it.
 */

import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import type { Logger } from '../../platform/ports.ts';
import type { KafkaError } from '../../protocol/errors/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../protocol/messages/consumer-group-heartbeat.ts';
import { isRetriable, mustRejoin } from '../errors.ts';
import { addTo, topicsOf } from '../grouping.ts';

export interface MemberOptions {
  readonly groupId: string;
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly rebalanceTimeoutMs: number;
  /** The session timeout that the member requests. The coordinator's response contains the effective timeout. */
  readonly sessionTimeoutMs: number;
  /** The time to reconnect that the member requests, and the logger for a coordinator that does not grant it. */
  readonly disconnectGrace?: {
    readonly requestedMs: number | undefined;
    readonly warnings: Pick<Logger, 'warn'>;
  };
  /** The member leaves the group if the application does not poll for this long. */
  readonly maxPollIntervalMs: number;
  readonly serverAssignor: string | null;
}

/** The subscribed topics, given as names, as an RE2 pattern, or both. */
export type Subscription = { readonly names: readonly string[]; readonly pattern?: string };

/** Identifies a partition by topic id, because a topic name can be reused after deletion. */
export interface PartitionId {
  readonly topicId: string;
  readonly partition: number;
}

/** One step towards the target assignment: revoke partitions, drop lost partitions, or add new ones. */
export interface ReconciliationStep {
  readonly kind: 'revoke' | 'lost' | 'assign';
  readonly partitions: readonly PartitionId[];
}

const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;
const LEAVE_STATIC_EPOCH = -2;
/** Requests the coordinator's own grace period. */
const SHORTEST_GRACE = 0;
/** The heartbeat interval to use until the coordinator has returned one. */
const FIRST_INTERVAL_MS = 1_000;
/** The minimum session timeout that a coordinator allows. */
export const SESSION_TIMEOUT_MS_MIN = 6_000;
/**
 * The minimum session timeout is divided by this number to give the request timeout of a heartbeat. That
 * leaves time to retry a lost heartbeat before the session expires.
 */
const HEARTBEATS_PER_SESSION = 3;
/**
 * A crashed static member holds its instance id until the coordinator detects the crash. Its successor
 * therefore retries for the session timeout plus this margin before it fails with UNRELEASED_INSTANCE_ID.
 */
const INSTANCE_RELEASE_MARGIN_MS = 9_000;

type Phase = 'idle' | 'joining' | 'member' | 'fenced' | 'failed' | 'stalled' | 'left';

export class MemberStateMachine {
  readonly #options: MemberOptions;
  /** A token that is replaced on every join, used to detect commits started in an earlier membership. */
  membership = {};
  /** The reason why the member last lost its partitions, which is included in the logged warning. */
  lossReason = '';
  #phase: Phase = 'idle';
  #epoch = JOIN_EPOCH;
  #intervalMs = FIRST_INTERVAL_MS;
  #subscription: Subscription = { names: [] };
  readonly #owned = new Map<string, PartitionId>();
  /**
   * The partitions that the consumer is currently adding to its assignment. Heartbeats list them as owned,
   * because the coordinator would otherwise consider them released.
   */
  #adding: readonly PartitionId[] = [];
  #target = new Map<string, PartitionId>();
  #inFlight = false;
  /** True if the in-flight heartbeat belongs to a membership that has since ended. */
  #ignoreResponse = false;
  #nextHeartbeatMs = Number.POSITIVE_INFINITY;
  /** True if the next heartbeat must include all fields, because the coordinator may not have their values. */
  #sendAll = true;
  #sendOwned = false;
  #sendSubscription = false;
  #failure: KafkaError | undefined;
  #joinedAtMs = 0;
  /** The time of the first UNRELEASED_INSTANCE_ID error since the join started. */
  #instanceIdInUseSinceMs: number | undefined;
  /** True if the owned partitions may differ from the target assignment. */
  #maybeStep = false;
  /** True while the consumer is executing a reconciliation step. */
  #stepping = false;
  /** The send times of the last successful heartbeat and of the in-flight heartbeat. */
  #lastSuccessSentMs = 0;
  #sentMs = 0;
  /**
   * True if the last heartbeat failed, so the connection to the coordinator may be closed. The coordinator
   * removes a disconnected member before its session timeout, so the member must stop returning records
   * sooner.
   */
  #mayBeDisconnected = false;
  /**
   * The times in milliseconds after which the coordinator removes a member. The session timeout applies if
   * its heartbeats stop, and the grace period applies if its connection closes.
   */
  #sessionTimeoutMs = Number.POSITIVE_INFINITY;
  #disconnectGraceMs = Number.POSITIVE_INFINITY;
  readonly #requestedGraceMs: number;
  #hasWarnedOfGrace = false;

  constructor(options: MemberOptions) {
    this.#options = options;
    this.#requestedGraceMs = options.disconnectGrace?.requestedMs ?? SHORTEST_GRACE;
  }

  get memberId(): string {
    return this.#options.memberId;
  }

  /** The member epoch, or -1 while the consumer is not a member and therefore cannot commit. */
  get epoch(): number {
    return this.#phase === 'member' ? this.#epoch : -1;
  }

  /** The fatal error that ended the membership, if any. */
  get failure(): KafkaError | undefined {
    return this.#failure;
  }

  get owned(): readonly PartitionId[] {
    return [...this.#owned.values()];
  }

  /** The time (monotonic) of the next heartbeat. Infinite while one is in flight or the member is inactive. */
  get nextHeartbeatMs(): number {
    const isActive = this.#phase === 'joining' || this.#phase === 'member';
    return isActive && !this.#inFlight ? this.#nextHeartbeatMs : Number.POSITIVE_INFINITY;
  }

  /**
   * The request timeout of a heartbeat, in milliseconds. It is short, so that a half-open connection is
   * detected before the session expires. A joining member is exempt, because it has no session yet and each
   * retried join would trigger another rebalance.
   */
  get heartbeatTimeoutMs(): number {
    return this.#phase === 'member'
      ? Math.min(this.#sessionTimeoutMs, SESSION_TIMEOUT_MS_MIN) / HEARTBEATS_PER_SESSION
      : Number.POSITIVE_INFINITY;
  }

  /**
   * The time (monotonic) until which records may be returned without another successful heartbeat. This lease
   * is at most half the session timeout, so a handler that blocks the event loop starts each record with most
   * of the session remaining. The lease is shorter after a failed heartbeat, because the coordinator removes
   * disconnected members sooner.
   */
  get ownsUntilMs(): number {
    if (this.#phase !== 'member') return Number.POSITIVE_INFINITY;
    const leaseMs = Math.min(this.#sessionTimeoutMs / 2, SESSION_TIMEOUT_MS_MIN);
    return (
      this.#lastSuccessSentMs +
      (this.#mayBeDisconnected ? Math.min(this.#disconnectGraceMs, leaseMs) : leaseMs)
    );
  }

  /** The time (monotonic) at which the member considers its session expired and its partitions lost. */
  get lostAtMs(): number {
    if (this.#phase !== 'member' || (this.#owned.size === 0 && !this.#stepping))
      return Number.POSITIVE_INFINITY;
    return this.#lastSuccessSentMs + this.#sessionTimeoutMs;
  }

  /**
   * Marks all partitions as lost and returns true if the session has expired. The member rejoins after the
   * consumer has released them.
   */
  expire(nowMs: number): boolean {
    if (nowMs < this.lostAtMs) return false;
    this.lossReason =
      `no heartbeat succeeded within ${this.#sessionTimeoutMs} ms (sessionTimeoutMs): ` +
      'the event loop was blocked, or the coordinator was unreachable';
    this.#lose(nowMs);
    return true;
  }

  subscribe({ names, pattern }: Subscription, nowMs: number): void {
    // To cancel a pattern subscription, the member must send an empty pattern. Omit the field if there was no
    // previous pattern, because brokers of older releases do not support it.
    const none = this.#subscription.pattern === undefined ? {} : { pattern: '' };
    this.#subscription = { names, ...(pattern === undefined ? none : { pattern }) };
    this.#sendSubscription = true;
    this.#nextHeartbeatMs = nowMs;
    if (this.#phase === 'idle' || this.#phase === 'left' || this.#phase === 'failed') this.#lose(nowMs);
  }

  /**
   * Returns the heartbeat that is due, if any. The caller must report its outcome before the next one is
   * issued. If the last poll (`polledAtMs`) was more than `maxPollIntervalMs` ago, returns a leave request
   * instead.
   */
  heartbeat(nowMs: number, polledAtMs = nowMs): ConsumerGroupHeartbeatRequest | undefined {
    if (nowMs < this.nextHeartbeatMs) return undefined;
    this.#inFlight = true;
    this.#sentMs = nowMs;
    if (nowMs - Math.max(polledAtMs, this.#joinedAtMs) >= this.#options.maxPollIntervalMs) {
      this.#phase = 'stalled';
      this.lossReason = `no poll within ${this.#options.maxPollIntervalMs} ms (maxPollIntervalMs)`;
      this.#maybeStep = true;
      return this.#leaveRequest();
    }
    const { groupId, memberId, instanceId, rackId, rebalanceTimeoutMs, serverAssignor } = this.#options;
    const all = this.#sendAll;
    const subscription = all || this.#sendSubscription ? this.#subscription : undefined;
    const request: ConsumerGroupHeartbeatRequest = {
      groupId,
      memberId,
      memberEpoch: this.#epoch,
      instanceId,
      rackId: all ? rackId : null,
      rebalanceTimeoutMs: all ? rebalanceTimeoutMs : -1,
      subscribedTopicNames: subscription ? [...subscription.names] : null,
      subscribedTopicRegex: subscription?.pattern ?? null,
      serverAssignor: all ? serverAssignor : null,
      topicPartitions: all || this.#sendOwned ? this.#ownedByTopic() : null,
      sessionTimeoutMs: this.#options.sessionTimeoutMs,
      disconnectGraceMs: this.#requestedGraceMs,
    };
    // The coordinator may reassign any partition that the heartbeat does not list as owned. Drop such
    // partitions from the target assignment until a response assigns them again.
    if (request.topicPartitions !== null) this.#dropUnclaimedTargets();
    this.#sendAll = false;
    this.#sendOwned = false;
    this.#sendSubscription = false;
    return request;
  }

  /**
   * Handles a poll. Returns true if the member had left the group after exceeding `maxPollIntervalMs`. It
   * rejoins after the consumer has released its partitions.
   */
  wake(nowMs: number): boolean {
    if (this.#phase !== 'stalled') return false;
    this.#lose(nowMs);
    return true;
  }

  /** Marks all partitions as lost and rejoins, because a restored cluster has different members and offsets. */
  onClusterReset(nowMs: number, isSwitch = false): void {
    if (this.#phase !== 'joining' && this.#phase !== 'member') return;
    this.lossReason = isSwitch ? 'a planned switch' : 'the cluster was restored or replaced';
    this.#lose(nowMs);
  }

  /**
   * Marks all partitions as lost because the page is being left, and returns the leave request, if the member is in the
   * group. Its next heartbeat rejoins.
   */
  withdraw(nowMs: number): ConsumerGroupHeartbeatRequest | undefined {
    if (this.#phase !== 'joining' && this.#phase !== 'member') return undefined;
    this.lossReason = 'the page was left or frozen';
    this.#lose(nowMs);
    return this.#leaveRequest();
  }

  onResponse(response: ConsumerGroupHeartbeatResponse, nowMs: number): void {
    this.#inFlight = false;
    if (this.#isIgnored() || (this.#phase !== 'joining' && this.#phase !== 'member')) return;
    this.#phase = 'member';
    this.#epoch = response.memberEpoch;
    this.#lastSuccessSentMs = this.#sentMs;
    this.#mayBeDisconnected = false;
    if (response.sessionTimeoutMs > 0) this.#sessionTimeoutMs = response.sessionTimeoutMs;
    if (response.disconnectGraceMs > 0) this.#disconnectGraceMs = response.disconnectGraceMs;
    this.#warnOfIgnoredGrace();
    this.#intervalMs = response.heartbeatIntervalMs > 0 ? response.heartbeatIntervalMs : this.#intervalMs;
    const hasChanges = this.#sendOwned || this.#sendSubscription || this.#sendAll;
    // The consumer may return records only for a limited time after it sent its last successful heartbeat
    // (`ownsUntilMs`). If this response took a whole heartbeat interval, part of that time has already
    // passed, so send the next heartbeat immediately.
    const isLate = nowMs - this.#sentMs >= this.#intervalMs;
    this.#nextHeartbeatMs = hasChanges || isLate ? nowMs : nowMs + this.#intervalMs;
    if (response.assignment === null) return;
    this.#target = new Map();
    this.#maybeStep = true;
    // Report the owned partitions in the next heartbeat, even if they are unchanged. The coordinator may have
    // assigned a partition in a response that never arrived. It cannot give that partition to another member
    // until this member reports that it does not own it.
    this.#sendOwned = true;
    for (const { topicId, partitions } of response.assignment.topicPartitions) {
      for (const partition of partitions) this.#target.set(keyOf(topicId, partition), { topicId, partition });
    }
  }

  /** Handles a heartbeat that was rejected or received no response. */
  onFailure(error: unknown, nowMs: number, retryAtMs: number, mayRetry: boolean = isRetriable(error)): void {
    this.#inFlight = false;
    // The coordinator may not have processed the heartbeat, so the next one includes all fields.
    this.#sendAll = true;
    if (this.#isIgnored()) return;
    if (this.#phase !== 'joining' && this.#phase !== 'member') return;
    this.#mayBeDisconnected = true;
    this.lossReason = `a heartbeat failed: ${asError(error).message}`;
    if (mustRejoin(error)) {
      if (this.#wasDisconnected(error as KafkaError, nowMs))
        this.lossReason += `; the connection was probably closed for more than ${this.#disconnectGraceMs} ms (disconnectGraceMs)`;
      this.#lose(nowMs);
    } else if (mayRetry && !this.#isInstanceIdInUse(error as KafkaError, nowMs)) {
      this.#nextHeartbeatMs = retryAtMs;
    } else {
      this.#failure = error as KafkaError;
      this.#phase = 'failed';
      this.#target = new Map();
      this.#maybeStep = true;
    }
  }

  /** True if the coordinator has removed the member after its grace period, but before its session timeout. */
  #wasDisconnected({ code }: KafkaError, nowMs: number): boolean {
    const silentMs = nowMs - this.#lastSuccessSentMs;
    return (
      code === 'UNKNOWN_MEMBER_ID' && silentMs >= this.#disconnectGraceMs && silentMs < this.#sessionTimeoutMs
    );
  }

  #warnOfIgnoredGrace(): void {
    const { groupId, disconnectGrace } = this.#options;
    const wantedMs = Math.min(this.#requestedGraceMs, this.#sessionTimeoutMs);
    if (this.#hasWarnedOfGrace || this.#disconnectGraceMs >= wantedMs) return;
    this.#hasWarnedOfGrace = true;
    disconnectGrace?.warnings.warn(
      { group: groupId, effectiveMs: this.#disconnectGraceMs },
      'disconnectGraceMs has no effect until the cluster has feature level 25',
    );
  }

  #isInstanceIdInUse({ code }: KafkaError, nowMs: number): boolean {
    if (code !== 'UNRELEASED_INSTANCE_ID') return false;
    this.#instanceIdInUseSinceMs ??= nowMs;
    return (
      nowMs - this.#instanceIdInUseSinceMs >= this.#options.sessionTimeoutMs + INSTANCE_RELEASE_MARGIN_MS
    );
  }

  #dropUnclaimedTargets(): void {
    const adding = new Set(this.#adding.map(({ topicId, partition }) => keyOf(topicId, partition)));
    for (const key of this.#target.keys())
      if (!this.#owned.has(key) && !adding.has(key)) this.#target.delete(key);
  }

  #isIgnored(): boolean {
    const ignored = this.#ignoreResponse;
    this.#ignoreResponse = false;
    return ignored;
  }

  /**
   * Ends a membership whose partitions may have been reassigned. The member rejoins after the consumer has
   * released them.
   */
  #lose(nowMs: number): void {
    this.#ignoreResponse = this.#inFlight;
    this.#target = new Map();
    this.#maybeStep = true;
    if (this.#owned.size > 0 || this.#stepping) this.#phase = 'fenced';
    else this.#join(nowMs);
  }

  /** True if a reconciliation step may be pending. This is checked for every record, so it must be cheap. */
  get hasStep(): boolean {
    return this.#maybeStep && !this.#stepping;
  }

  /** Starts and returns the next reconciliation step, if any. Call `completed` before starting another. */
  begin(): ReconciliationStep | undefined {
    assert(!this.#stepping, 'reconciliation steps do not overlap');
    const step = this.#step();
    this.#maybeStep = step !== undefined;
    this.#stepping = step !== undefined;
    this.#adding = step?.kind === 'assign' ? step.partitions : [];
    return step;
  }

  /**
   * Records a finished reconciliation step. An `assign` step may cover only some of its partitions.
   * Assignment changes that arrived in the meantime are handled by the next step.
   */
  completed({ kind, partitions }: ReconciliationStep, nowMs: number): void {
    this.#stepping = false;
    this.#adding = [];
    for (const partition of partitions) {
      const key = keyOf(partition.topicId, partition.partition);
      if (kind === 'assign') this.#owned.set(key, partition);
      else this.#owned.delete(key);
    }
    this.#maybeStep = true;
    if (partitions.length === 0 && this.#phase === 'member') return;
    if (this.#phase === 'fenced' && this.#owned.size === 0) this.#join(nowMs);
    this.#sendOwned = true;
    this.#nextHeartbeatMs = nowMs;
  }

  #step(): ReconciliationStep | undefined {
    if (this.#phase === 'fenced' || this.#phase === 'failed') {
      return this.#owned.size > 0 ? { kind: 'lost', partitions: this.owned } : undefined;
    }
    if (this.#phase !== 'member') return undefined;
    const revoked = missing(this.#owned, this.#target);
    if (revoked.length > 0) return { kind: 'revoke', partitions: revoked };
    const added = missing(this.#target, this.#owned);
    return added.length > 0 ? { kind: 'assign', partitions: added } : undefined;
  }

  /** Ends the membership. Returns the leave request to send, or undefined if the member is not in the group. */
  leave(): ConsumerGroupHeartbeatRequest | undefined {
    const known = this.#phase === 'member' || this.#phase === 'joining';
    this.#phase = 'left';
    this.#owned.clear();
    this.#target = new Map();
    this.#epoch = JOIN_EPOCH;
    this.#sendAll = true;
    return known ? this.#leaveRequest() : undefined;
  }

  /** Builds the heartbeat that leaves the group. A static member leaves temporarily and keeps its assignment. */
  #leaveRequest(): ConsumerGroupHeartbeatRequest {
    const { groupId, memberId, instanceId } = this.#options;
    return {
      groupId,
      memberId,
      memberEpoch: instanceId === null ? LEAVE_EPOCH : LEAVE_STATIC_EPOCH,
      instanceId,
      rackId: null,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: null,
      serverAssignor: null,
      topicPartitions: null,
    };
  }

  #join(nowMs: number): void {
    this.#phase = 'joining';
    this.membership = {};
    this.#failure = undefined;
    this.#joinedAtMs = nowMs;
    this.#instanceIdInUseSinceMs = undefined;
    this.#epoch = JOIN_EPOCH;
    this.#sendAll = true;
    this.#nextHeartbeatMs = nowMs;
  }

  #ownedByTopic(): { topicId: string; partitions: number[] }[] {
    const byTopic = new Map<string, number[]>();
    for (const { topicId, partition } of [...this.#owned.values(), ...this.#adding]) {
      addTo(byTopic, topicId, partition);
    }
    return topicsOf(byTopic);
  }
}

const keyOf = (topicId: string, partition: number): string => `${topicId}:${partition}`;

function missing(from: Map<string, PartitionId>, than: Map<string, PartitionId>): PartitionId[] {
  const result: PartitionId[] = [];
  for (const [key, partition] of from) if (!than.has(key)) result.push(partition);
  return result;
}
