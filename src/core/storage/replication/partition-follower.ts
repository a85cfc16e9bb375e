/**
 * The follower role of a partition, which executes the decisions of `PartitionFollowerCore`. It gives the
 * fetcher the next position and applies the responses. Each instance lasts for one leader epoch.
 */

import type { Clock, Logger } from '../../platform/ports.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { errorDefinition, KafkaError } from '../../protocol/errors/errors.ts';
import type { CopyThrottle } from './copy-throttle.ts';
import {
  type FetchedPartition,
  type FetchPosition,
  type FollowerAction,
  PartitionFollowerCore,
} from './partition-follower-core.ts';
import type { ReplicationEvents } from './replication-events.ts';
import type { PartitionAssignment, ReplicaLog, ReplicationLimits } from './types.ts';

/**
 * Runs a log operation, such as a truncation. The replica does not start a new leader or follower role until
 * the operation has finished.
 */
export type Exclusively = (operation: () => Promise<void>) => Promise<void>;

/**
 * The result of applying a fetch response. If `progressed`, fetch again immediately. If `done` is set, wait
 * for it before fetching this partition again.
 */
export interface Applied {
  readonly progressed: boolean;
  readonly done?: Promise<void>;
}

/**
 * The initial backoff. It is short because a new leader often rejects fetches for only a few milliseconds,
 * until its metadata arrives.
 */
const BACKOFF_MS_MIN = 5;
const NOTHING: Applied = { progressed: false };

const isEligible = (nodeId: number, { isr, elr }: PartitionAssignment): boolean =>
  isr.includes(nodeId) || elr.includes(nodeId);

/** The interface between replication and the consumers that fetch from this follower. */
export interface FollowerReaders {
  /**
   * Returns the high watermark to include in this follower's fetches, so that the leader responds as soon as
   * its own is higher (KIP-1166). Returns undefined while no consumer reads from this follower, because the
   * follower can then wait for the next regular response.
   */
  knownHighWatermark(nowMs: number): number | undefined;
  /** Called after each successful fetch from the leader. Returns true if consumers were woken. */
  onResponse(hasNewHighWatermark: boolean): boolean;
}

/** The part of the replica manager that a follower uses. */
export interface FollowerHost {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: ReplicationEvents;
  readonly limits: ReplicationLimits;
  /** The throttle shared by all partitions being reassigned to this broker. */
  readonly copies: CopyThrottle;
  /** False if the log may have missed an unclean election that the metadata lacks, and must accept any leader. */
  knowsUncleanElections(log: ReplicaLog): boolean;
  /** Called once a log is known to agree with that of the current leader. */
  onMatched(log: ReplicaLog): void;
  /** Called when a follower has found that its leader, or its own log, lacks committed records. */
  onOutdatedLeader(): void;
}

export class PartitionFollower {
  readonly topicId: string;
  readonly partition: number;
  readonly core: PartitionFollowerCore;
  readonly readers: FollowerReaders;
  /** Fetching pauses while this returns true. */
  mustWait: (() => boolean) | undefined;
  /**
   * Set while this replica cannot follow: it keeps committed records that the leader lacks, or it is an `outdatedReplica`
   * that must leave the ISR and ELR before it starts over.
   */
  conflict: 'outdatedLeader' | 'forked' | 'outdatedReplica' | undefined;
  readonly #uncleanEpoch: number;
  readonly #host: FollowerHost;
  readonly #log: ReplicaLog;
  readonly #exclusively: Exclusively;
  #retryAtMs = 0;
  #failures = 0;
  #isOver = false;
  #isCopying: boolean;
  #isEligible: boolean;
  /**
   * True once the replica has reached the leader's high watermark. It then no longer counts toward the limit
   * on reassigned partitions that are copied concurrently.
   */
  #hasCaughtUp = false;
  #waiters: (() => void)[] = [];

  constructor(
    host: FollowerHost,
    assignment: PartitionAssignment,
    log: ReplicaLog,
    readers: FollowerReaders,
    exclusively: Exclusively,
  ) {
    this.topicId = assignment.topicId;
    this.partition = assignment.partition;
    this.#host = host;
    this.#log = log;
    this.readers = readers;
    this.#exclusively = exclusively;
    this.#isCopying = assignment.isCopying;
    this.#isEligible = isEligible(host.nodeId, assignment);
    this.#uncleanEpoch = assignment.uncleanEpoch ?? -1;
    this.core = new PartitionFollowerCore(assignment.leader, assignment.leaderEpoch, log);
  }

  /** Applies new metadata within the same leader epoch. */
  update(assignment: PartitionAssignment): void {
    this.#isCopying = assignment.isCopying;
    this.#isEligible = isEligible(this.#host.nodeId, assignment);
    if (!this.#isCopying) this.#host.copies.end(this);
  }

  /**
   * The earliest time at which this partition may be fetched. It is in the future after an error, while the
   * disk is full, or while a reassignment is throttled.
   */
  get retryAtMs(): number {
    if (this.mustWait?.()) return this.#host.clock.monotonicMs() + this.#host.limits.fetchBackoffMsMin;
    if (!this.#isCopying && this.#log.hasRoom) return this.#retryAtMs;
    const { clock, copies, limits } = this.#host;
    const nowMs = clock.monotonicMs();
    const mayCopy = this.#log.hasRoom && (this.#hasCaughtUp || copies.hasSlot(this));
    const waitMs = mayCopy ? copies.waitMs(nowMs) : Number.POSITIVE_INFINITY;
    // Check again after at most `fetchBackoffMsMax`. Nothing notifies the fetcher when disk space is freed,
    // the rate limit changes or another partition finishes copying.
    return waitMs > 0 ? nowMs + Math.min(waitMs, limits.fetchBackoffMsMax) : this.#retryAtMs;
  }

  get logStartOffset(): number {
    return this.#log.logStartOffset;
  }

  /**
   * Returns the position for the next fetch. From its first fetch, a reassigned replica counts toward the
   * limit on partitions that are copied concurrently.
   */
  position(): FetchPosition {
    if (this.#isCopying && !this.#hasCaughtUp) this.#host.copies.begin(this);
    return this.core.position();
  }

  /** Applies the response to a fetch that was sent with the position `sentPosition`. */
  apply(sentPosition: FetchPosition, response: FetchedPartition): Applied {
    // Ignore the response if the follower role has ended or the log is corrupt. A truncation could remove the
    // corrupt part, and the log would then look valid although it lacks records that this replica
    // acknowledged.
    if (this.#isOver || this.#log.failed) return NOTHING;
    const uncleanEpoch = this.#host.knowsUncleanElections(this.#log) ? this.#uncleanEpoch : undefined;
    const action = this.core.onResponse(sentPosition, response, uncleanEpoch, this.#isEligible);
    if (action.kind === 'append' || action.kind === 'truncate' || action.kind === 'reset')
      this.conflict = undefined;
    switch (action.kind) {
      case 'drop':
        return NOTHING;
      case 'backOff':
        this.#backOff(action.errorCode);
        return { progressed: true };
      case 'keep':
        this.#keep(action);
        return { progressed: true };
      case 'resign':
        this.#resign();
        return { progressed: true };
      case 'append':
        return this.#append(action.records, response);
      case 'truncate':
      case 'reset':
        return { progressed: true, done: this.#truncate(action, response) };
    }
  }

  /**
   * Resolves when all appended records are durable or the follower role ends. It also resolves if the disk is
   * full, because the fetcher waits for it before fetching any partition from this leader again. Returns
   * undefined if there is nothing to wait for.
   */
  synced(): Promise<void> | undefined {
    if (this.#isOver || this.#isSynced || this.#log.isDiskFull) return undefined;
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  onSynced(): void {
    if (this.#isSynced) this.#wakeWaiters();
  }

  tick(): void {
    if (this.#log.isDiskFull) this.#wakeWaiters();
  }

  /** Ends the follower role. Later responses are ignored. */
  end(): void {
    this.#isOver = true;
    this.#host.copies.end(this);
    this.#wakeWaiters();
  }

  get #isSynced(): boolean {
    return this.#log.syncedOffset >= this.#log.logEndOffset;
  }

  #append(records: readonly Uint8Array[], response: FetchedPartition): Applied {
    const { purgedOffset = 0 } = response;
    if (purgedOffset > (this.#log.purgedOffset ?? 0)) void this.#log.adoptPurgedOffset(purgedOffset);
    try {
      for (const run of records)
        this.#log.appendAsFollower(run, this.#log.logEndOffset < response.highWatermark);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.#backOff(error.errorCode);
      return { progressed: true };
    }
    this.#failures = 0;
    if (this.#isCopying) {
      const bytes = records.reduce((sum, run) => sum + run.byteLength, 0);
      this.#host.copies.copied(bytes, this.#host.clock.monotonicMs());
    }
    if (!this.#hasCaughtUp && this.#log.logEndOffset >= response.highWatermark) {
      this.#hasCaughtUp = true;
      this.#host.onMatched(this.#log);
      this.#host.copies.end(this);
    }
    const { highWatermark, logStartOffset } = this.core.progressAfterAppend(response);
    const isCommitted = highWatermark > this.#log.highWatermark;
    if (isCommitted) this.#log.setHighWatermark(highWatermark);
    const hasUpdates = this.readers.onResponse(isCommitted);
    const progressed = records.length > 0 || hasUpdates;
    if (logStartOffset <= this.#log.localLogStartOffset) return { progressed };
    return { progressed, done: this.#advanceLogStart(logStartOffset) };
  }

  /** Adopts the leader's log start while the disk is too full to fetch. Returns true if the start advanced. */
  async followLogStart(leaderStartOffset: number): Promise<boolean> {
    const offset = Math.min(leaderStartOffset, this.#log.highWatermark);
    if (this.#isOver || this.#log.failed || offset <= this.#log.localLogStartOffset) return false;
    await this.#advanceLogStart(offset);
    return true;
  }

  async #advanceLogStart(offset: number): Promise<void> {
    try {
      await this.#log.advanceLocalLogStartOffset(offset);
    } catch (error) {
      // A `KafkaError` means that the disk is full or the log is closed. It is only logged, because later
      // fetch responses carry the leader's log start offset again.
      if (!(error instanceof KafkaError)) throw error;
      const { topicId, partition } = this;
      this.#host.logger.warn({ topicId, partition, offset, err: error }, 'Could not advance the log start');
    }
  }

  async #truncate(
    action: FollowerAction & { kind: 'truncate' | 'reset' },
    response: FetchedPartition,
  ): Promise<void> {
    const { topicId, partition } = this;
    const { leaderId, leaderEpoch } = this.core;
    const { logStartOffset, logEndOffset, highWatermark, latestEpoch } = this.#log;
    // A truncation that only removes an empty leader epoch loses no records, so it is logged at debug level.
    const removesRecords = action.kind === 'reset' || action.offset < logEndOffset;
    this.#host.logger[removesRecords ? 'warn' : 'debug'](
      {
        topicId,
        partition,
        leaderId,
        leaderEpoch,
        offset: action.offset,
        diverging: response.divergingEpoch,
        logStartOffset,
        logEndOffset,
        highWatermark,
        latestEpoch,
      },
      action.kind === 'reset'
        ? 'Starting over at the log start of the leader'
        : 'Truncating to the log of the leader',
    );
    await this.#exclusively(async () => {
      if (this.#isOver || this.#log.failed) return;
      if (action.kind === 'reset')
        await this.#log.resetTo(
          action.offset,
          action.epochBefore,
          action.producerSnapshot,
          action.remoteEpochs,
        );
      else await this.#log.truncateTo(action.offset);
    });
  }

  #keep({ offset, isForked }: FollowerAction & { kind: 'keep' }): void {
    const { clock, limits, logger, events, copies } = this.#host;
    this.#retryAtMs = clock.monotonicMs() + limits.fetchBackoffMsMax;
    copies.end(this);
    const conflict = isForked ? 'forked' : 'outdatedLeader';
    if (conflict === this.conflict) return;
    this.conflict = conflict;
    const { topicId, partition } = this;
    const { leaderId, leaderEpoch } = this.core;
    logger.error(
      { topicId, partition, leaderId, leaderEpoch, offset, highWatermark: this.#log.highWatermark },
      isForked
        ? 'The leader has committed other records at offsets that this replica has committed; keeping them and staying out of sync'
        : 'The leader lacks committed records; keeping them and asking for another leader',
    );
    events.rejectedTruncations.add();
    if (!isForked) this.#host.onOutdatedLeader();
  }

  #resign(): void {
    const { clock, limits, logger, copies } = this.#host;
    this.#retryAtMs = clock.monotonicMs() + limits.fetchBackoffMsMax;
    copies.end(this);
    if (this.conflict === 'outdatedReplica') return;
    this.conflict = 'outdatedReplica';
    const { topicId, partition } = this;
    logger.warn(
      { topicId, partition, logEndOffset: this.#log.logEndOffset },
      'The replica has missed tombstones that are now removed; giving up its eligibility to lead before it starts over',
    );
    this.#host.onOutdatedLeader();
  }

  #backOff(errorCode: number): void {
    const { fetchBackoffMsMax } = this.#host.limits;
    const delayMs = backoffMs(++this.#failures, BACKOFF_MS_MIN, fetchBackoffMsMax);
    this.#host.events.fetchFailures.add();
    this.#host.copies.end(this);
    this.#retryAtMs = this.#host.clock.monotonicMs() + delayMs;
    const { topicId, partition } = this;
    const { leaderId, leaderEpoch } = this.core;
    const error = errorDefinition(errorCode).name;
    // Log at debug level only. The leader logs the fetches that it rejects, and most rejections stop as soon
    // as the leader receives the latest metadata.
    this.#host.logger.debug(
      { topicId, partition, leaderId, leaderEpoch, error, delayMs },
      'Could not fetch from the leader; retrying',
    );
  }

  #wakeWaiters(): void {
    const waiters = this.#waiters;
    if (waiters.length === 0) return;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }
}
