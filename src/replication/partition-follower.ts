/**
 * A partition while this broker follows its leader: the shell around the follower core. The fetcher gets the
 * next position to fetch from it and hands it the answers. One object lives for one leader epoch.
 */

import type { Clock, Logger } from '../platform/ports.ts';
import { errorDefinition, KafkaError } from '../protocol/errors.ts';
import type { CopyThrottle } from './copy-throttle.ts';
import {
  type FetchedPartition,
  type FetchPosition,
  type FollowerAction,
  PartitionFollowerCore,
} from './partition-follower-core.ts';
import type { ReplicationEvents } from './replication-events.ts';
import type { PartitionAssignment, ReplicaLog, ReplicationLimits } from './types.ts';

/** Runs an operation on the log that no role change may overlap. */
export type Exclusively = (operation: () => Promise<void>) => Promise<void>;

/**
 * The result of applying an answer: `progressed` says whether to fetch again at once, and `done` settles when
 * this partition may be fetched again.
 */
export interface Applied {
  readonly progressed: boolean;
  readonly done?: Promise<void>;
}

/** A new leader refuses its followers until it knows that it leads, which is often only some milliseconds. */
const REFUSED_MS_MIN = 5;
const NOTHING: Applied = { progressed: false };

/** The consumers that read here, as the following of the leader sees them. */
export interface FollowerReaders {
  /**
   * The high watermark to name in the fetches from the leader, which answers as soon as it has a higher one (KIP-1166).
   * Undefined while no consumer reads here: news of it then come with the next records.
   */
  knownHighWatermark(nowMs: number): number | undefined;
  /** Called after each answer of the leader that fitted this log. Returns true when it had news for consumers. */
  onResponse(hasNewHighWatermark: boolean): boolean;
}

/** The part of the replica manager that a follower uses. */
export interface FollowerHost {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: ReplicationEvents;
  readonly limits: ReplicationLimits;
  /** Limits the bytes that all partitions which move to this broker copy together. */
  readonly copies: CopyThrottle;
}

export class PartitionFollower {
  readonly topicId: string;
  readonly partition: number;
  readonly core: PartitionFollowerCore;
  readonly readers: FollowerReaders;
  readonly #host: FollowerHost;
  readonly #log: ReplicaLog;
  readonly #exclusively: Exclusively;
  #retryAtMs = 0;
  #failures = 0;
  #isOver = false;
  #isCopying: boolean;
  /** It has had all records of its leader. What comes since is copied at once, whoever else is copied. */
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
    this.core = new PartitionFollowerCore(assignment.leader, assignment.leaderEpoch, log);
  }

  /** Takes over new metadata of the same leader epoch. */
  update({ isCopying }: PartitionAssignment): void {
    this.#isCopying = isCopying;
    if (!isCopying) this.#host.copies.end(this);
  }

  /**
   * No fetch includes this partition before this time: after an error, while the disk is full, or while others
   * are copied first or have used up what may be copied.
   */
  get retryAtMs(): number {
    if (!this.#isCopying && this.#log.hasRoom) return this.#retryAtMs;
    const { clock, copies, limits } = this.#host;
    const nowMs = clock.monotonicMs();
    const mayCopy = this.#log.hasRoom && (this.#hasCaughtUp || copies.hasTurn(this));
    const waitMs = mayCopy ? copies.waitMs(nowMs) : Number.POSITIVE_INFINITY;
    // The disk may get room, the rate be raised, or another copy end, at any time.
    return waitMs > 0 ? nowMs + Math.min(waitMs, limits.fetchBackoffMsMax) : this.#retryAtMs;
  }

  get logStartOffset(): number {
    return this.#log.logStartOffset;
  }

  /** Returns what the next fetch asks for. A copy begins with its first one. */
  position(): FetchPosition {
    if (this.#isCopying && !this.#hasCaughtUp) this.#host.copies.begin(this);
    return this.core.position();
  }

  /** Applies the answer to the fetch that asked from `asked`. */
  apply(asked: FetchPosition, answer: FetchedPartition): Applied {
    // A damaged log is never truncated: the rest would pass for a sound log that is shorter than what this
    // replica confirmed.
    if (this.#isOver || this.#log.failed) return NOTHING;
    const action = this.core.onResponse(asked, answer);
    switch (action.kind) {
      case 'drop':
        return NOTHING;
      case 'backOff':
        this.#backOff(action.errorCode);
        return { progressed: true };
      case 'append':
        return this.#append(action.records, answer);
      case 'truncate':
      case 'reset':
        return { progressed: true, done: this.#cut(action, answer) };
    }
  }

  /**
   * Resolves when all appended records are durable, the role is over, or the disk is full. A full disk may
   * stay so forever, and other partitions that follow the same leader must not wait for it. Undefined when
   * there is nothing to wait for.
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

  /** Ends the role. Answers that arrive later change nothing. */
  end(): void {
    this.#isOver = true;
    this.#host.copies.end(this);
    this.#wakeWaiters();
  }

  get #isSynced(): boolean {
    return this.#log.syncedOffset >= this.#log.logEndOffset;
  }

  #append(records: readonly Uint8Array[], answer: FetchedPartition): Applied {
    try {
      for (const run of records) this.#log.appendAsFollower(run);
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
    if (!this.#hasCaughtUp && this.#log.logEndOffset >= answer.highWatermark) {
      this.#hasCaughtUp = true;
      this.#host.copies.end(this);
    }
    const { highWatermark, logStartOffset } = this.core.progressAfterAppend(answer);
    const isCommitted = highWatermark > this.#log.highWatermark;
    if (isCommitted) this.#log.setHighWatermark(highWatermark);
    const hasNews = this.readers.onResponse(isCommitted);
    const progressed = records.length > 0 || hasNews;
    if (logStartOffset <= this.#log.logStartOffset) return { progressed };
    return { progressed, done: this.#advanceLogStart(logStartOffset) };
  }

  async #advanceLogStart(offset: number): Promise<void> {
    try {
      await this.#log.advanceLogStartOffset(offset);
    } catch (error) {
      // The disk may be full, or the log closed meanwhile. The log start follows with a later answer.
      if (!(error instanceof KafkaError)) throw error;
      const { topicId, partition } = this;
      this.#host.logger.warn({ topicId, partition, offset, err: error }, 'Could not advance the log start');
    }
  }

  async #cut(
    action: FollowerAction & { kind: 'truncate' | 'reset' },
    answer: FetchedPartition,
  ): Promise<void> {
    const { topicId, partition } = this;
    const { leaderId, leaderEpoch } = this.core;
    const { logStartOffset, logEndOffset, highWatermark, latestEpoch } = this.#log;
    // Nothing is lost when the truncation only gives up a leader epoch without records, so that is no
    // warning.
    const isCut = action.kind === 'reset' || action.offset < logEndOffset;
    this.#host.logger[isCut ? 'warn' : 'debug'](
      {
        topicId,
        partition,
        leaderId,
        leaderEpoch,
        offset: action.offset,
        diverging: answer.divergingEpoch,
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
        await this.#log.resetTo(action.offset, action.epochBefore, action.producerSnapshot);
      else await this.#log.truncateTo(action.offset);
    });
  }

  #backOff(errorCode: number): void {
    const { fetchBackoffMsMax } = this.#host.limits;
    const delayMs = Math.min(fetchBackoffMsMax, REFUSED_MS_MIN * 2 ** Math.min(this.#failures++, 10));
    this.#host.events.fetchFailures.add();
    this.#host.copies.end(this);
    this.#retryAtMs = this.#host.clock.monotonicMs() + delayMs;
    const { topicId, partition } = this;
    const { leaderId, leaderEpoch } = this.core;
    const error = errorDefinition(errorCode).name;
    // The leader logs its refusals itself. Most of them end as soon as it hears that it leads.
    this.#host.logger.debug(
      { topicId, partition, leaderId, leaderEpoch, error, delayMs },
      'Could not fetch from the leader, will try again',
    );
  }

  #wakeWaiters(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }
}
