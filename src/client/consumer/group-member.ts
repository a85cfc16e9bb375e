/**
 * A member of a consumer group, in the manner of KIP-848: the coordinator assigns, the member reconciles. It
 * does no I/O; `group-session.ts` sends its heartbeats, and `rebalancer.ts` carries out its steps.
 *
 * The coordinator grants a partition only once its last owner has given it up, and it takes a heartbeat's
 * list of owned partitions as the proof. So a partition leaves `owned` only when the consumer has stopped
 * using it (`completed`), and enters it only after the coordinator granted it.
 */

import { asError } from '../../platform/as-error.ts';
import type { KafkaError } from '../../protocol/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../protocol/messages/consumer-group-heartbeat.ts';
import { isRetriable, mustRejoin } from '../errors.ts';
import { addTo, topicsOf } from '../grouping.ts';

export interface GroupMemberOptions {
  readonly groupId: string;
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly rebalanceTimeoutMs: number;
  /** The requested session timeout. The coordinator's response has the one that applies. */
  readonly sessionTimeoutMs: number;
  /** A member whose application asks for no records for this long leaves. */
  readonly maxPollIntervalMs: number;
  readonly serverAssignor: string | null;
}

/** The topics that a member asks for: by their names, or by a pattern in the syntax of RE2. */
export type Subscription = { readonly names: readonly string[]; readonly pattern?: string };

/** A partition by its topic's id, because another topic may get the name. */
export interface PartitionId {
  readonly topicId: string;
  readonly partition: number;
}

/**
 * The next thing that the consumer has to do about its partitions: give some up, forget those it lost, or
 * take new ones.
 */
export interface ReconciliationStep {
  readonly kind: 'revoke' | 'lost' | 'assign';
  readonly partitions: readonly PartitionId[];
}

const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;
const LEAVE_STATIC_EPOCH = -2;
/** The time between heartbeats until the coordinator says how often it wants them. */
const FIRST_INTERVAL_MS = 1_000;
/** The shortest session that a coordinator grants. */
export const SESSION_TIMEOUT_MS_MIN = 6_000;
/**
 * This many heartbeats may go unanswered, each over a new connection if need be, within the shortest session.
 */
const HEARTBEATS_PER_SESSION = 3;
/**
 * A process that crashed keeps its static name until the coordinator is sure of its end. So the next one asks
 * for a session and this much longer before it takes the other for alive.
 */
const SUCCESSION_MARGIN_MS = 9_000;

type Phase = 'idle' | 'joining' | 'member' | 'fenced' | 'failed' | 'stalled' | 'left';

export class GroupMember {
  readonly #options: GroupMemberOptions;
  /** Each join makes a new object, by which work of an earlier membership is recognized. */
  membership = {};
  /** The reason why the partitions were last lost, for the warning. */
  lossReason = '';
  #phase: Phase = 'idle';
  #epoch = JOIN_EPOCH;
  #intervalMs = FIRST_INTERVAL_MS;
  #subscription: Subscription = { names: [] };
  readonly #owned = new Map<string, PartitionId>();
  /**
   * Granted partitions that are being taken up. Heartbeats list them as owned, because the coordinator would
   * otherwise count them as given up.
   */
  #takingUp: readonly PartitionId[] = [];
  #target = new Map<string, PartitionId>();
  #inFlight = false;
  /** The heartbeat under way belongs to a membership that was given up since, so its answer is ignored. */
  #ignoreAnswer = false;
  #nextHeartbeatMs = Number.POSITIVE_INFINITY;
  /**
   * The next heartbeat carries everything, because the coordinator may not know (or may have forgotten) it.
   */
  #sendAll = true;
  #sendOwned = false;
  #sendSubscription = false;
  #failure: KafkaError | undefined;
  #joinedAtMs = 0;
  /** The time since which another process has this member's static name. */
  #nameTakenSinceMs: number | undefined;
  /** Owned and granted partitions may differ. */
  #maybeStep = false;
  /** The consumer is carrying out a step, so what it holds is about to change. */
  #stepping = false;
  /** The times when the last answered heartbeat, and the one under way, were sent. */
  #answeredSentMs = 0;
  #sentMs = 0;
  /** The last heartbeat failed, so the connection may have ended at any time since the one before. */
  #isCutOff = false;
  /**
   * The times after which the coordinator removes a member that is silent, and one whose connection ended.
   */
  #sessionTimeoutMs = Number.POSITIVE_INFINITY;
  #disconnectGraceMs = Number.POSITIVE_INFINITY;

  constructor(options: GroupMemberOptions) {
    this.#options = options;
  }

  get memberId(): string {
    return this.#options.memberId;
  }

  /** -1 while this is not a member; `OffsetCommitter` then refuses to commit. */
  get epoch(): number {
    return this.#phase === 'member' ? this.#epoch : -1;
  }

  /** The error that ended the membership for good, if one did. */
  get failure(): KafkaError | undefined {
    return this.#failure;
  }

  get owned(): readonly PartitionId[] {
    return [...this.#owned.values()];
  }

  /**
   * The time (monotonic) of the next heartbeat; infinite while an answer is due or there is no membership.
   */
  get nextHeartbeatMs(): number {
    const speaks = this.#phase === 'joining' || this.#phase === 'member';
    return speaks && !this.#inFlight ? this.#nextHeartbeatMs : Number.POSITIVE_INFINITY;
  }

  /**
   * The time to wait for the answer to a heartbeat, since a connection may be half-open. A join has no limit
   * here: it has no session to lose, and each repetition would be another rebalance.
   */
  get answerTimeoutMs(): number {
    return this.#phase === 'member'
      ? Math.min(this.#sessionTimeoutMs, SESSION_TIMEOUT_MS_MIN) / HEARTBEATS_PER_SESSION
      : Number.POSITIVE_INFINITY;
  }

  /**
   * The time (monotonic) until which records may be handed out. After it, the member waits for the response to a
   * heartbeat. So a handler that blocks the event loop begins each record with most of the session still ahead. The
   * time is earlier for a member that may have lost its connection, which shortens its session.
   */
  get ownsUntilMs(): number {
    if (this.#phase !== 'member') return Number.POSITIVE_INFINITY;
    const leaseMs = Math.min(this.#sessionTimeoutMs / 2, SESSION_TIMEOUT_MS_MIN);
    return this.#answeredSentMs + (this.#isCutOff ? Math.min(this.#disconnectGraceMs, leaseMs) : leaseMs);
  }

  /**
   * The time (monotonic) when the coordinator has surely removed this member, because it heard nothing of it
   * for a session.
   */
  get lostAtMs(): number {
    if (this.#phase !== 'member' || (this.#owned.size === 0 && !this.#stepping))
      return Number.POSITIVE_INFINITY;
    return this.#answeredSentMs + this.#sessionTimeoutMs;
  }

  /**
   * Gives up all partitions if `lostAtMs` has come, and returns whether it did. The member joins again once
   * the consumer has let go of them.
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
    // An empty pattern takes back the one before. Brokers of older releases know none at all.
    const none = this.#subscription.pattern === undefined ? {} : { pattern: '' };
    this.#subscription = { names, ...(pattern === undefined ? none : { pattern }) };
    this.#sendSubscription = true;
    this.#nextHeartbeatMs = nowMs;
    if (this.#phase === 'idle' || this.#phase === 'left' || this.#phase === 'failed') this.#lose(nowMs);
  }

  /**
   * Returns the heartbeat that is due now, if one is. Its answer must be reported before there is another.
   * `polledAtMs` is the time when the application last asked for records. If that is too long ago, the member
   * says that it leaves, so that others can have its partitions.
   */
  heartbeat(nowMs: number, polledAtMs = nowMs): ConsumerGroupHeartbeatRequest | undefined {
    if (nowMs < this.nextHeartbeatMs) return undefined;
    this.#inFlight = true;
    this.#sentMs = nowMs;
    if (nowMs - Math.max(polledAtMs, this.#joinedAtMs) >= this.#options.maxPollIntervalMs) {
      this.#phase = 'stalled';
      this.lossReason = `no poll within ${this.#options.maxPollIntervalMs} ms (maxPollIntervalMs)`;
      this.#maybeStep = true;
      return this.#farewell();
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
    };
    // The coordinator may give partitions to others that this list leaves out. So the member forgets grants
    // that it has not begun to take up, unless the answer grants them again.
    if (request.topicPartitions !== null) this.#forgetGrants();
    this.#sendAll = false;
    this.#sendOwned = false;
    this.#sendSubscription = false;
    return request;
  }

  /**
   * Notes that the application asks for records. Returns true if the member had left because of its silence;
   * it joins again once the consumer has let go of its partitions.
   */
  wake(nowMs: number): boolean {
    if (this.#phase !== 'stalled') return false;
    this.#lose(nowMs);
    return true;
  }

  /** Gives up all partitions and joins again, because the group has other members and offsets now. */
  onClusterReset(nowMs: number): void {
    if (this.#phase !== 'joining' && this.#phase !== 'member') return;
    this.lossReason = 'the cluster was restored or replaced';
    this.#lose(nowMs);
  }

  onResponse(response: ConsumerGroupHeartbeatResponse, nowMs: number): void {
    this.#inFlight = false;
    if (this.#isIgnored() || (this.#phase !== 'joining' && this.#phase !== 'member')) return;
    this.#phase = 'member';
    this.#epoch = response.memberEpoch;
    this.#answeredSentMs = this.#sentMs;
    this.#isCutOff = false;
    if (response.sessionTimeoutMs > 0) this.#sessionTimeoutMs = response.sessionTimeoutMs;
    if (response.disconnectGraceMs > 0) this.#disconnectGraceMs = response.disconnectGraceMs;
    this.#intervalMs = response.heartbeatIntervalMs > 0 ? response.heartbeatIntervalMs : this.#intervalMs;
    const hasNews = this.#sendOwned || this.#sendSubscription || this.#sendAll;
    // A response that was read late, after the event loop was blocked, does not extend `ownsUntilMs` far enough.
    const isLate = nowMs - this.#sentMs >= this.#intervalMs;
    this.#nextHeartbeatMs = hasNews || isLate ? nowMs : nowMs + this.#intervalMs;
    if (response.assignment === null) return;
    this.#target = new Map();
    this.#maybeStep = true;
    // The list is sent even when nothing changes here. If the answer with a grant was lost, only a list
    // without that partition gives it back.
    this.#sendOwned = true;
    for (const { topicId, partitions } of response.assignment.topicPartitions) {
      for (const partition of partitions) this.#target.set(keyOf(topicId, partition), { topicId, partition });
    }
  }

  /** The heartbeat was refused or got no answer. */
  onFailure(error: unknown, nowMs: number, retryAtMs: number): void {
    this.#inFlight = false;
    // The coordinator may or may not have read it, so the next one repeats everything.
    this.#sendAll = true;
    if (this.#isIgnored()) return;
    if (this.#phase !== 'joining' && this.#phase !== 'member') return;
    this.#isCutOff = true;
    this.lossReason = `a heartbeat failed: ${asError(error).message}`;
    if (mustRejoin(error)) {
      this.#lose(nowMs);
    } else if (isRetriable(error) && !this.#isNameTaken(error as KafkaError, nowMs)) {
      this.#nextHeartbeatMs = retryAtMs;
    } else {
      this.#failure = error as KafkaError;
      this.#phase = 'failed';
      this.#target = new Map();
      this.#maybeStep = true;
    }
  }

  #isNameTaken({ code }: KafkaError, nowMs: number): boolean {
    if (code !== 'UNRELEASED_INSTANCE_ID') return false;
    this.#nameTakenSinceMs ??= nowMs;
    return nowMs - this.#nameTakenSinceMs >= this.#options.sessionTimeoutMs + SUCCESSION_MARGIN_MS;
  }

  #forgetGrants(): void {
    const takingUp = new Set(this.#takingUp.map(({ topicId, partition }) => keyOf(topicId, partition)));
    for (const key of this.#target.keys())
      if (!this.#owned.has(key) && !takingUp.has(key)) this.#target.delete(key);
  }

  #isIgnored(): boolean {
    const ignored = this.#ignoreAnswer;
    this.#ignoreAnswer = false;
    return ignored;
  }

  /**
   * Ends a membership whose partitions may be somebody else's by now. The member joins again once the
   * consumer has let go of them.
   */
  #lose(nowMs: number): void {
    this.#ignoreAnswer = this.#inFlight;
    this.#target = new Map();
    this.#maybeStep = true;
    if (this.#owned.size > 0 || this.#stepping) this.#phase = 'fenced';
    else this.#join(nowMs);
  }

  /** True if there may be a step to take. This is checked for each record, so it must be cheap. */
  get hasStep(): boolean {
    return this.#maybeStep && !this.#stepping;
  }

  /** Begins the next step, if there is one; `completed` must follow before there is another. */
  begin(): ReconciliationStep | undefined {
    const step = this.#step();
    this.#maybeStep = step !== undefined;
    this.#stepping = step !== undefined;
    this.#takingUp = step?.kind === 'assign' ? step.partitions : [];
    return step;
  }

  /**
   * The consumer has carried a step out (or, for new partitions, as much of it as it could). What has changed
   * since it began is left to the next step.
   */
  completed({ kind, partitions }: ReconciliationStep, nowMs: number): void {
    this.#stepping = false;
    this.#takingUp = [];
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

  /**
   * Ends the membership; returns the last heartbeat, or nothing when the coordinator knows no such member.
   */
  leave(): ConsumerGroupHeartbeatRequest | undefined {
    const known = this.#phase === 'member' || this.#phase === 'joining';
    this.#phase = 'left';
    this.#owned.clear();
    this.#target = new Map();
    this.#epoch = JOIN_EPOCH;
    this.#sendAll = true;
    return known ? this.#farewell() : undefined;
  }

  /** The last heartbeat. The partitions of a static member wait for it to come back. */
  #farewell(): ConsumerGroupHeartbeatRequest {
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
    this.#nameTakenSinceMs = undefined;
    this.#epoch = JOIN_EPOCH;
    this.#sendAll = true;
    this.#nextHeartbeatMs = nowMs;
  }

  #ownedByTopic(): { topicId: string; partitions: number[] }[] {
    const byTopic = new Map<string, number[]>();
    for (const { topicId, partition } of [...this.#owned.values(), ...this.#takingUp]) {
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
