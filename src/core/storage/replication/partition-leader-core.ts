/**
 * The logic of a partition leader: follower progress, ISR membership (KIP-497, KIP-841, KIP-903) and the high
 * watermark, below which every in-sync replica has all records on disk. It does no I/O; `partition-leader.ts`
 * executes its decisions.
 *
 * Each instance lasts for one leader epoch, and so does its follower state. A replica that was removed and
 * added back empty within one metadata update therefore has no progress until it fetches again.
 */

import { assert } from '../../platform/assert.ts';
import { type AlterOutcome, IsrState, type Settled } from './isr-state.ts';
import type { DegradationOf, LogView, ReplicationLimits } from './types.ts';

export interface LeaderAssignment {
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  readonly leaderEpoch: number;
  readonly partitionEpoch: number;
  readonly minInSyncReplicas: number;
}

/** A follower's fetch. All records below `fetchOffset` are on its disk and agree with this log. */
export interface FollowerFetch {
  readonly brokerId: number;
  /** The follower's broker epoch. Its progress is valid only for this epoch, not after a restart (KIP-903). */
  readonly brokerEpoch: number;
  readonly fetchOffset: number;
  readonly logStartOffset: number;
}

/**
 * An ISR change to send to the controller. Each replica is listed with the broker epoch at which it caught
 * up, or -1 if it was in the ISR before this leader epoch.
 */
export interface LeaderProposal {
  readonly id: number;
  readonly leaderEpoch: number;
  readonly partitionEpoch: number;
  readonly isr: readonly { readonly brokerId: number; readonly brokerEpoch: number }[];
}

export type FollowerFetchResult = 'recorded' | 'notAReplica' | 'staleBrokerEpoch';

/** The leader's state for one follower in this leader epoch. */
interface FollowerState {
  readonly brokerId: number;
  brokerEpoch: number;
  /**
   * The follower's broker epoch at the time it caught up and was proposed for the ISR. Retries of the
   * proposal send this same epoch, so the controller rejects them if the follower has restarted and may have
   * lost records (KIP-903).
   */
  caughtUpEpoch: number;
  /** The follower's durable log end offset, or -1 until it fetches in this leader epoch. */
  fetchOffset: number;
  /** The follower's log start offset, or -1 until it fetches in this leader epoch. */
  logStartOffset: number;
  lastFetchMs: number;
  /**
   * The follower's catch-up target: the leader's log end offset at an earlier fetch, and the time of that
   * fetch. Reaching that offset counts as having been caught up at that time.
   */
  goal: { readonly leaderEnd: number; readonly setMs: number };
  /** The last time at which the follower was caught up: it has every record that the leader had then. */
  lastCaughtUpMs: number;
  /**
   * The follower is not proposed for the ISR before this time, because the controller rejected it (fenced,
   * shutting down or restarted).
   */
  ineligibleUntilMs: number;
}

type LeaderLimits = Pick<
  ReplicationLimits,
  'replicaLagTimeMaxMs' | 'joinWaitMsMax' | 'alterBackoffMsMin' | 'alterBackoffMsMax'
>;

/** A replica lags if it has not synced a record for this long, although two others have. */
const LAG_MS = 1_000;
const NONE: readonly number[] = [];
const NEVER = Number.NEGATIVE_INFINITY;
/** The placeholder catch-up target of a follower that has not fetched yet. No fetch offset can reach it. */
const NO_GOAL: FollowerState['goal'] = { leaderEnd: Number.POSITIVE_INFINITY, setMs: NEVER };

export class PartitionLeaderCore {
  readonly leaderEpoch: number;
  /** The offset at which this leader epoch begins. */
  readonly epochStartOffset: number;
  readonly #nodeId: number;
  readonly #log: LogView;
  readonly #limits: LeaderLimits;
  readonly #isr: IsrState;
  readonly #degradationOf: DegradationOf;
  #replicaCount: number;
  #minInSyncReplicas: number;
  /** Invariant: one entry for each replica except this node. */
  #followers: readonly FollowerState[];
  /**
   * Invariant: it never decreases, and it advances only to an offset that this log and every follower in the
   * maximal ISR have reached. It may start above a follower's offset, for example after an unclean election.
   */
  #highWatermark: number;
  /** A recent log end, and the time at which it was noted. It moves on once all compared replicas have synced it. */
  #mark = { offset: -1, atMs: NEVER };
  #isShortOfSpace = false;

  constructor(
    nodeId: number,
    assignment: LeaderAssignment,
    log: LogView,
    limits: LeaderLimits,
    nowMs: number,
    degradationOf: DegradationOf = () => undefined,
  ) {
    this.#degradationOf = degradationOf;
    this.#nodeId = nodeId;
    this.#log = log;
    this.#limits = limits;
    this.leaderEpoch = assignment.leaderEpoch;
    this.epochStartOffset = log.logEndOffset;
    this.#highWatermark = log.highWatermark;
    this.#isr = new IsrState(assignment.isr, assignment.partitionEpoch, limits);
    this.#replicaCount = assignment.replicas.length;
    this.#minInSyncReplicas = assignment.minInSyncReplicas;
    // A new leader does not know its followers' offsets yet. Treat ISR members as caught up now, so that each
    // has the full `replica.lag.time.max.ms` to fetch before it is removed from the ISR.
    this.#followers = this.#followersOf(assignment.replicas, (id) =>
      newFollower(id, this.#isr.committed.has(id) ? nowMs : NEVER),
    );
    this.#advanceHighWatermark(nowMs);
  }

  get highWatermark(): number {
    return this.#highWatermark;
  }

  /** Records below this offset are on all in-sync replicas. Produce requests with `acks=all` wait for it. */
  get acknowledgedOffset(): number {
    return this.#highWatermark;
  }

  /**
   * The smallest log start offset among the in-sync replicas. A DeleteRecords request completes when this
   * reaches the requested offset.
   */
  get lowWatermark(): number {
    let offset = this.#log.logStartOffset;
    for (const { brokerId, logStartOffset } of this.#followers)
      if (this.#isr.maximal.has(brokerId)) offset = Math.min(offset, logStartOffset);
    return offset;
  }

  /** Returns the in-sync followers whose logs contain `offset`. */
  holdersOf(offset: number): number[] {
    return this.#followers
      .filter(({ brokerId, logStartOffset, fetchOffset }) => {
        return this.#isr.committed.has(brokerId) && logStartOffset <= offset && offset <= fetchOffset;
      })
      .map(({ brokerId }) => brokerId);
  }

  get isr(): ReadonlySet<number> {
    return this.#isr.committed;
  }

  get maximalIsr(): ReadonlySet<number> {
    return this.#isr.maximal;
  }

  get partitionEpoch(): number {
    return this.#isr.partitionEpoch;
  }

  /** False while the high watermark may be lower than the one that the previous leader served (KIP-207). */
  get isHighWatermarkCurrent(): boolean {
    return this.#highWatermark >= this.epochStartOffset;
  }

  /** True when the committed ISR satisfies `min.insync.replicas`. A proposed member does not count yet. */
  get hasEnoughReplicas(): boolean {
    return this.#isr.committed.size >= this.#requiredReplicas;
  }

  /**
   * Builds the `NOT_ENOUGH_REPLICAS` message, which lists the replicas that are in sync and those that are
   * not.
   */
  describeShortage(): string {
    const inSync = this.#isr.committed;
    const others = this.#outOfSync;
    const unexplained = others.filter((id) => !this.#degradationOf(id));
    return [
      this.hasEnoughReplicas
        ? 'too few in-sync replicas have disk space'
        : `${inSync.size} of ${this.#requiredReplicas} in-sync replicas required by min.insync.replicas`,
      `in sync: broker ${[...inSync].sort(ascending).join(', ')}`,
      ...(unexplained.length > 0 ? [`down or behind: broker ${unexplained.join(', ')}`] : []),
      ...this.#followers.flatMap(
        ({ brokerId }) => this.#degradationOf(brokerId)?.reason.replace(/^N(.*)\.$/, 'n$1') ?? [],
      ),
    ].join('; ');
  }

  /** True if only full disks keep the partition from having enough writable in-sync replicas, as of the last tick. */
  get isShortOfSpace(): boolean {
    return this.#isShortOfSpace;
  }

  /**
   * Returns the replicas that are far behind the others, which may include the leader. Degraded ones are compared
   * although they have left the ISR, so that they do not count as recovered. Call it at every tick.
   */
  findLagging(nowMs: number): readonly number[] {
    const { offset, atMs } = this.#mark;
    const compared = this.#followers.filter(
      ({ brokerId }) => this.#isr.committed.has(brokerId) || this.#degradationOf(brokerId),
    );
    const behind = compared.filter(({ fetchOffset }) => fetchOffset < offset).map(({ brokerId }) => brokerId);
    if (this.#log.syncedOffset < offset) behind.push(this.#nodeId);
    const { logEndOffset } = this.#log;
    if (behind.length === 0 && logEndOffset > this.epochStartOffset)
      this.#mark = { offset: logEndOffset, atMs: nowMs };
    return nowMs - atMs >= LAG_MS && compared.length + 1 - behind.length >= 2 ? behind : NONE;
  }

  #checkSpace(): void {
    const full = this.#followers.filter(
      ({ brokerId }) => this.#degradationOf(brokerId)?.cause === 'full-disk',
    );
    const writable =
      this.#isr.committed.size - full.filter(({ brokerId }) => this.#isr.committed.has(brokerId)).length;
    this.#isShortOfSpace =
      writable < this.#requiredReplicas && writable + full.length >= this.#requiredReplicas;
  }

  get #outOfSync(): number[] {
    return this.#followers.map(({ brokerId }) => brokerId).filter((id) => !this.#isr.committed.has(id));
  }

  /**
   * Applies committed metadata for this leader epoch, which may arrive before or after an AlterPartition
   * response. Returns true if it was new.
   */
  update(assignment: LeaderAssignment, nowMs: number): boolean {
    assert(assignment.leaderEpoch === this.leaderEpoch, 'a leader lasts for one leader epoch', assignment);
    const before = this.#isr.maximal;
    this.#minInSyncReplicas = assignment.minInSyncReplicas;
    if (!this.#isr.update(assignment.isr, assignment.partitionEpoch)) {
      this.#advanceHighWatermark(nowMs);
      return false;
    }
    this.#replicaCount = assignment.replicas.length;
    this.#followers = this.#followersOf(
      assignment.replicas,
      (id) => this.#follower(id) ?? newFollower(id, NEVER),
    );
    this.#resetRemovedFollowers(before);
    this.#advanceHighWatermark(nowMs);
    return true;
  }

  /** Called when more of this broker's log is durable. Returns true when that moved the high watermark. */
  onSynced(nowMs: number): boolean {
    return this.#advanceHighWatermark(nowMs);
  }

  /** Records a follower's fetch. The caller must have checked that the follower's log has not diverged. */
  onFollowerFetch(fetch: FollowerFetch, nowMs: number): FollowerFetchResult {
    const follower = this.#follower(fetch.brokerId);
    if (!follower) return 'notAReplica';
    // Ignore a fetch sent before the follower restarted, because the new process may have a different log
    // (KIP-903).
    if (fetch.brokerEpoch < Math.max(0, follower.brokerEpoch)) return 'staleBrokerEpoch';
    this.#recordFetch(follower, fetch, nowMs);
    this.#maybeProposeExpansion(follower, nowMs);
    this.#advanceHighWatermark(nowMs);
    return 'recorded';
  }

  /**
   * Called while a follower's fetch waits for records. If the follower is in sync and has the whole log, it
   * counts as caught up now, as if it had fetched again. Otherwise returns false: a new fetch is required.
   */
  confirmIdle(brokerId: number, nowMs: number): boolean {
    const follower = this.#follower(brokerId);
    if (follower?.fetchOffset !== this.#log.logEndOffset || !this.#isr.committed.has(brokerId)) return false;
    follower.lastCaughtUpMs = nowMs;
    return true;
  }

  /** Called periodically. Proposes to remove lagging followers from the ISR. */
  tick(nowMs: number): void {
    this.#checkSpace();
    if (!this.#isr.isPending) this.#maybeProposeShrink(nowMs);
    // The high watermark also waits for a follower that is about to join the ISR, but only for a limited
    // time. Recompute it in case such a follower has stopped fetching.
    this.#advanceHighWatermark(nowMs);
  }

  hasDueProposal(nowMs: number): boolean {
    return this.#isr.hasDueProposal(nowMs);
  }

  /** The ISR change to send to the controller now, if any. Its outcome must go to `onAlterOutcome`. */
  takeProposal(nowMs: number): LeaderProposal | undefined {
    const proposal = this.#isr.takeProposal(nowMs);
    if (!proposal) return undefined;
    const keepsLeader = proposal.isr.includes(this.#nodeId) || !this.#isr.committed.has(this.#nodeId);
    assert(keepsLeader, 'a leader never removes itself from the ISR', proposal);
    const epochs = new Map(this.#followers.map(({ brokerId, caughtUpEpoch }) => [brokerId, caughtUpEpoch]));
    return {
      id: proposal.id,
      leaderEpoch: this.leaderEpoch,
      partitionEpoch: proposal.partitionEpoch,
      isr: proposal.isr.map((brokerId) => ({ brokerId, brokerEpoch: epochs.get(brokerId) ?? -1 })),
    };
  }

  onAlterOutcome(id: number, outcome: AlterOutcome, nowMs: number): Settled {
    const before = this.#isr.maximal;
    const settled = this.#isr.settle(id, outcome, this.leaderEpoch, nowMs);
    if (settled === 'rolledBack') {
      for (const follower of this.#followers) {
        const rejected = before.has(follower.brokerId) && !this.#isr.maximal.has(follower.brokerId);
        if (rejected) follower.ineligibleUntilMs = nowMs + this.#limits.alterBackoffMsMax;
      }
    }
    if (settled === 'committed') this.#resetRemovedFollowers(before);
    if (settled !== 'stale') this.#advanceHighWatermark(nowMs);
    return settled;
  }

  /**
   * Returns each follower's fetch offset and the broker epoch with which it was proposed for the ISR, for
   * logs and status pages.
   */
  describeFollowers(): readonly Pick<FollowerState, 'brokerId' | 'caughtUpEpoch' | 'fetchOffset'>[] {
    return this.#followers.map(({ brokerId, caughtUpEpoch, fetchOffset }) => ({
      brokerId,
      caughtUpEpoch,
      fetchOffset,
    }));
  }

  get #requiredReplicas(): number {
    return Math.min(this.#minInSyncReplicas, this.#replicaCount);
  }

  #advanceHighWatermark(nowMs: number): boolean {
    // Do not advance the high watermark while the ISR is smaller than `min.insync.replicas`. This guarantees
    // that the eligible leader replicas, which left the ISR but can still be elected, have all committed
    // records (KIP-966).
    if (!this.hasEnoughReplicas) return false;
    const counted = this.#isr.maximal;
    let offset = this.#log.syncedOffset;
    for (const follower of this.#followers) {
      if (follower.fetchOffset >= offset) continue;
      if (counted.has(follower.brokerId) || this.#isAboutToJoin(follower, nowMs))
        offset = follower.fetchOffset;
    }
    if (offset <= this.#highWatermark) return false;
    assert(offset <= this.#log.logEndOffset, 'the high watermark is within the log');
    this.#highWatermark = offset;
    return true;
  }

  /**
   * Returns whether a follower outside the ISR is keeping up and may join at its next fetch. The high
   * watermark waits for such a follower. Joining requires reaching the high watermark, which under steady
   * load would otherwise always stay ahead.
   */
  #isAboutToJoin(follower: FollowerState, nowMs: number): boolean {
    return (
      follower.fetchOffset >= this.epochStartOffset &&
      nowMs - follower.lastCaughtUpMs <= this.#limits.replicaLagTimeMaxMs &&
      nowMs - follower.lastFetchMs <= this.#limits.joinWaitMsMax &&
      this.#mayJoin(follower, nowMs)
    );
  }

  /** A degraded follower would slow down every write, so it joins only if `min.insync.replicas` requires it. */
  #mayJoin({ brokerId, ineligibleUntilMs }: FollowerState, nowMs: number): boolean {
    return nowMs >= ineligibleUntilMs && !(this.hasEnoughReplicas && this.#degradationOf(brokerId));
  }

  #recordFetch(follower: FollowerState, fetch: FollowerFetch, nowMs: number): void {
    const leaderEnd = this.#log.logEndOffset;
    if (fetch.brokerEpoch > follower.brokerEpoch) {
      follower.brokerEpoch = fetch.brokerEpoch;
      follower.ineligibleUntilMs = NEVER;
      follower.goal = NO_GOAL;
    }
    // Under steady load a follower never reaches the current log end. Reaching an earlier log end counts as
    // being caught up at that earlier time.
    const { goal } = follower;
    if (fetch.fetchOffset >= leaderEnd) follower.lastCaughtUpMs = nowMs;
    else if (fetch.fetchOffset >= goal.leaderEnd)
      follower.lastCaughtUpMs = Math.max(follower.lastCaughtUpMs, goal.setMs);
    if (goal === NO_GOAL || fetch.fetchOffset >= goal.leaderEnd) follower.goal = { leaderEnd, setMs: nowMs };
    follower.fetchOffset = fetch.fetchOffset;
    follower.logStartOffset = fetch.logStartOffset;
    follower.lastFetchMs = nowMs;
  }

  #maybeProposeExpansion(follower: FollowerState, nowMs: number): void {
    if (this.#isr.isPending || this.#isr.maximal.has(follower.brokerId)) return;
    if (!this.#mayJoin(follower, nowMs)) return;
    // To join the ISR, a follower must reach both the high watermark and the start of this leader epoch. A
    // new leader's high watermark may be stale, so reaching it alone does not show that the follower has all
    // records that the previous leader acknowledged.
    if (follower.fetchOffset < Math.max(this.#highWatermark, this.epochStartOffset)) return;
    // Reaching the high watermark is not enough to join the ISR. The high watermark stalls while the ISR is
    // below `min.insync.replicas`, so the log end may be far ahead.
    if (this.#isLagging(follower, nowMs)) return;
    follower.caughtUpEpoch = follower.brokerEpoch;
    this.#isr.propose([...this.#isr.committed, follower.brokerId].sort(ascending), nowMs);
  }

  #maybeProposeShrink(nowMs: number): void {
    const lags = (follower: FollowerState) =>
      this.#isr.committed.has(follower.brokerId) && this.#isLagging(follower, nowMs);
    if (!this.#followers.some(lags)) return;
    const lagging = new Set(this.#followers.filter(lags).map(({ brokerId }) => brokerId));
    this.#isr.propose([...this.#isr.committed].filter((id) => !lagging.has(id)).sort(ascending), nowMs);
  }

  /** True if the follower has not caught up within `replica.lag.time.max.ms`. */
  #isLagging({ fetchOffset, lastCaughtUpMs }: FollowerState, nowMs: number): boolean {
    return (
      fetchOffset !== this.#log.logEndOffset && nowMs - lastCaughtUpMs > this.#limits.replicaLagTimeMaxMs
    );
  }

  /**
   * Forgets the progress of followers that just left the ISR. They may be down, so they must fetch again
   * before they can count as caught up or hold back the high watermark.
   */
  #resetRemovedFollowers(before: ReadonlySet<number>): void {
    for (const follower of this.#followers) {
      if (!before.has(follower.brokerId) || this.#isr.maximal.has(follower.brokerId)) continue;
      follower.fetchOffset = -1;
      follower.logStartOffset = -1;
      follower.lastCaughtUpMs = NEVER;
      follower.goal = NO_GOAL;
    }
  }

  #follower(id: number): FollowerState | undefined {
    return this.#followers.find(({ brokerId }) => brokerId === id);
  }

  #followersOf(replicas: readonly number[], state: (id: number) => FollowerState): readonly FollowerState[] {
    return replicas.filter((id) => id !== this.#nodeId).map(state);
  }
}

function newFollower(brokerId: number, lastCaughtUpMs: number): FollowerState {
  return {
    brokerId,
    brokerEpoch: -1,
    caughtUpEpoch: -1,
    logStartOffset: -1,
    fetchOffset: -1,
    lastFetchMs: NEVER,
    goal: NO_GOAL,
    lastCaughtUpMs,
    ineligibleUntilMs: NEVER,
  };
}

const ascending = (a: number, b: number) => a - b;
