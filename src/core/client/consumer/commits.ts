/** Performs a consumer's manual and automatic offset commits. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { warnUnconfirmed } from '../close-limit.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, closedError, mustRejoin } from '../errors.ts';
import { partitionName } from '../topic-partition.ts';
import { Alarm } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { OffsetAndEpoch } from './ledger.ts';
import {
  type Commit,
  type CommitIdentity,
  type Consumed,
  commitsOf,
  NO_MEMBER,
  notMemberError,
  OffsetCommitter,
} from './offset-committer.ts';
import type { ConsumerSettings, PartitionOffset } from './options.ts';
import type { PartitionState } from './partition-state.ts';

/**
 * Unchanged offsets are committed again at this interval, because the offsets of a group without members
 * expire some time after their last commit.
 */
const RENEWAL_MS = 3_600_000;

/** What the commits need to know of the rest of the consumer. */
interface CommitHost {
  identity(): CommitIdentity | undefined;
  /** True while the body of a `for await` loop is running, or after the loop has exited early. */
  isProcessing(): boolean;
}

export class ConsumerCommits {
  /**
   * True from a `run` with a transaction until the next other read. A plain commit could overwrite the offsets of a
   * transaction, and the output would then be written twice.
   */
  isTransactional = false;
  /** The names of the partitions that the group has taken from this consumer. */
  readonly released = new Set<string>();
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #settings: ConsumerSettings;
  readonly #committer: OffsetCommitter | undefined;
  readonly #host: CommitHost;
  readonly #alarm: Alarm;
  /** The partitions whose last automatic commit is in flight or has failed. */
  readonly #unconfirmed = new WeakSet<PartitionState>();
  #renewAtMs = Number.NEGATIVE_INFINITY;
  /** Resolves once the callbacks of all asynchronous commits so far were called. */
  #called: Promise<void> = Promise.resolve();
  #isScheduled = false;
  #isClosed = false;

  constructor(cluster: Cluster, positions: FetchPositions, settings: ConsumerSettings, host: CommitHost) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#settings = settings;
    this.#host = host;
    this.#committer =
      settings.group === undefined ? undefined : new OffsetCommitter(cluster, settings.group, host.identity);
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.#onAlarm());
  }

  /** Commits the given offsets or, by default, the current position of each assigned partition. */
  async commit(
    offsets: readonly PartitionOffset[] | undefined,
    deadlineMs: number,
    signal?: AbortSignal,
  ): Promise<void> {
    if (this.#isClosed) throw closedError('consumer');
    if (this.#committer === undefined)
      throw new ClientError('INVALID_STATE', 'commits need a consumer with a group');
    if (this.isTransactional)
      throw new ClientError(
        'INVALID_STATE',
        'a run with a transaction commits its offsets itself; remove this commit',
      );
    const wanted = offsets === undefined ? this.#currentPositions() : this.#allowed(offsets);
    const commits = offsets
      ? commitsOf(this.#cluster, wanted, deadlineMs, this.#positions)
      : (wanted as Commit[]);
    // Automatic commits cover only records that are marked as processed. Mark the records of this manual
    // commit too, or the next automatic commit would move the offsets back to the start of the last poll.
    if (offsets === undefined && !this.#isInterrupted) this.#positions.markProcessed();
    for (const state of this.#positions.all()) state.committed = -1;
    for (const at of wanted)
      this.#positions.get(at)?.ledger.onCommitted({ offset: at.offset, leaderEpoch: at.leaderEpoch ?? -1 });
    await this.#committer.commit(commits, deadlineMs, offsets !== undefined, signal);
  }

  /** True if the consumer is releasing its partitions while the record of a loop body may be unfinished. */
  get #isInterrupted(): boolean {
    return this.#host.isProcessing() && [...this.#positions.all()].some(({ suspended }) => suspended);
  }

  /**
   * Removes the partitions that belong to other members now, and lowers offsets that would pass an unfinished record.
   * The coordinator checks only the member epoch, so it would accept both.
   */
  #allowed(offsets: readonly PartitionOffset[]): PartitionOffset[] {
    const isOwned = (at: PartitionOffset) => this.#positions.get(at) || !this.released.has(partitionName(at));
    const [lost] = offsets.filter((at) => !isOwned(at));
    if (lost && !offsets.some(isOwned))
      throw new ClientError('COMMIT_FAILED', `${partitionName(lost)} is no longer assigned to this consumer`);
    if (lost) this.#cluster.warnOnce('consumer: a commit omits the partitions that are no longer assigned');
    return offsets.filter(isOwned).map((at) => {
      const state = this.#positions.get(at);
      if (!state?.inProgress || !(at.offset >= 0)) return at;
      const allowed = state.ledger.allowed(
        { offset: at.offset, leaderEpoch: at.leaderEpoch ?? -1 },
        state.next,
      );
      if (allowed.offset < at.offset)
        this.#cluster.warnOnce(
          'consumer: a commit stops before an unfinished record, and a later one adds the rest',
        );
      return { ...at, ...allowed };
    });
  }

  /** Returns the offsets of a consumer that an application or a connector commits in its own transaction. */
  consumed(commits: readonly Commit[] = this.#currentPositions()): Consumed {
    if (this.#isClosed) throw closedError('consumer');
    if (this.#settings.group === undefined || this.#settings.autoCommit)
      throw new ClientError(
        'INVALID_STATE',
        'sendOffsets needs a consumer with a group and autoCommit: false',
      );
    return this.ofMember(commits);
  }

  /** Adds the member's identity to the offsets of a transaction. */
  ofMember(commits: readonly Commit[]): Consumed {
    const { group: groupId = '' } = this.#settings;
    // A consumer that has not joined its group yet has nothing to commit and needs no member id.
    const identity = commits.length === 0 ? NO_MEMBER : this.#host.identity();
    if (identity === undefined) throw notMemberError(groupId);
    return { groupId, identity, commits };
  }

  /**
   * Commits offsets in the background and calls the callbacks in commit order. Without a callback, a failure
   * is logged.
   */
  commitAsync(
    offsets: readonly PartitionOffset[] | undefined,
    deadlineMs: number,
    callback: ((error: Error | undefined) => void) | undefined,
  ): void {
    const outcome = this.commit(offsets, deadlineMs).then(
      () => undefined,
      (error: Error) => error,
    );
    // Commits can complete out of order, because a queued commit that a newer one replaces completes after
    // that newer one. Chain the callbacks, so that they still run in the order of the `commitAsync` calls.
    this.#called = this.#called.then(async () => this.#call(callback, await outcome));
  }

  #call(callback: ((error: Error | undefined) => void) | undefined, error: Error | undefined): void {
    const { warnings } = this.#cluster.runtime;
    const { group } = this.#settings;
    if (callback === undefined) {
      if (error) warnings.warn({ group, err: error }, 'An offset commit failed');
      return;
    }
    try {
      callback(error);
    } catch (err) {
      // Only log the error, so that the callbacks of later commits still run.
      warnings.error({ group, err }, 'The callback of an offset commit failed');
    }
  }

  /** Waits for the handlers of `consumer.run` in partitions that are being released. Undefined without any. */
  drain(states: readonly PartitionState[], deadlineMs?: number): Promise<unknown> | undefined {
    const timeoutMs =
      deadlineMs === undefined ? this.#settings.limits.rebalanceTimeoutMs : deadlineMs - this.#nowMs();
    const draining = states.flatMap(({ inProgress }) => inProgress?.drain(timeoutMs) ?? []);
    return draining.length > 0 ? Promise.all(draining) : undefined;
  }

  /**
   * Commits the offsets of processed records if `autoCommit` is on. A failure is only logged, because at
   * worst the records are consumed again.
   */
  async commitProcessed(states: readonly PartitionState[], deadlineMs = this.#deadline()): Promise<void> {
    const { logger } = this.#cluster.runtime;
    const changed = this.#dueOf(states);
    const commits = changed.map((state) => commitOf(state, state.ledger.done));
    if (this.#committer === undefined || commits.length === 0) return;
    // Mark the cached committed offset as unknown while this commit is in flight. Otherwise, if the
    // application seeks back to the cached offset, the next automatic commit would skip the partition as
    // unchanged.
    for (const state of changed) {
      state.committed = -1;
      this.#unconfirmed.add(state);
    }
    try {
      const committed = this.#committer.commit(commits, deadlineMs, false);
      const { settled } = this.#committer;
      await committed;
      for (const state of changed) this.#unconfirmed.delete(state);
      // Cache the offsets that were just committed, unless another commit was queued in the meantime. That
      // commit may overwrite them on the coordinator, so they stay marked as unknown.
      if (this.#committer.settled !== settled) return;
      changed.forEach((state, i) => {
        state.committed = (commits[i] as Commit).offset;
      });
    } catch (error) {
      const level = error instanceof KafkaError ? 'warn' : 'info';
      logger[level]({ group: this.#settings.group, err: error }, 'An automatic commit failed');
      if (
        logger !== this.#cluster.runtime.warnings &&
        error instanceof KafkaError &&
        !error.retriable &&
        !mustRejoin(error)
      )
        this.#cluster.warnOnce(
          `consumer: an automatic commit of the group ${this.#settings.group} failed (${error.code}), so records may be processed again`,
        );
    }
  }

  /** Sends the queued commits and an automatic one before it returns, for a page that is being left. */
  commitNow(): void {
    const changed = this.#dueOf([...this.#positions.all()]);
    for (const state of changed) state.committed = -1;
    this.#committer?.sendNow(changed.map((state) => commitOf(state, state.ledger.done)));
  }

  /** Returns the partitions that an automatic commit would cover. */
  #dueOf(states: readonly PartitionState[]): PartitionState[] {
    if (!this.#settings.autoCommit || this.isTransactional) return [];
    return states.filter(
      ({ ledger, committed }) =>
        ledger.done.offset >= 0 && ledger.finishedUpTo(ledger.done).offset !== committed,
    );
  }

  /** Warns if automatic commits have not stored the processed offsets of partitions that are being released. */
  reportUncommitted(states: readonly PartitionState[]): void {
    const { group } = this.#settings;
    if (states.some((state) => this.#unconfirmed.has(state)))
      warnUnconfirmed(
        this.#cluster,
        { group },
        `the last offsets of ${group}; records may be processed again`,
      );
  }

  /** Resolves once all pending commits have succeeded or failed and their callbacks have run. */
  async settled(): Promise<void> {
    await this.#committer?.settled;
    await this.#called;
  }

  /** Starts the automatic commits, if they are on. */
  schedule(): void {
    this.#isScheduled = this.#settings.autoCommit && this.#committer !== undefined && !this.#isClosed;
    this.#setAlarm();
  }

  /** Stops periodic commits. The rebalance listener can still commit manually. */
  stopSchedule(): void {
    this.#isScheduled = false;
    this.#alarm.clear();
  }

  close(): void {
    this.#isClosed = true;
  }

  #nowMs(): number {
    return this.#cluster.runtime.clock.monotonicMs();
  }

  #deadline(): number {
    return this.#nowMs() + this.#settings.limits.apiTimeoutMs;
  }

  #setAlarm(): void {
    const { clock } = this.#cluster.runtime.realTime;
    if (this.#isScheduled) this.#alarm.set(clock.monotonicMs() + this.#settings.limits.autoCommitIntervalMs);
  }

  #onAlarm(): void {
    if (this.#cluster.closed) return;
    const states = [...this.#positions.all()];
    if (this.#nowMs() >= this.#renewAtMs) {
      this.#renewAtMs = this.#nowMs() + RENEWAL_MS;
      for (const state of states) state.committed = -1;
    }
    void this.commitProcessed(states).then(() => this.#setAlarm());
  }

  #currentPositions(): Commit[] {
    const isInterrupted = this.#isInterrupted;
    return [...this.#positions.all()]
      .filter(({ next }) => next.offset >= 0)
      .map((state) => commitOf(state, isInterrupted ? state.ledger.done : state.next));
  }
}

function commitOf(state: PartitionState, position: OffsetAndEpoch): Commit {
  const { topic, topicId, partition } = state;
  return { topic, topicId, partition, ...state.ledger.finishedUpTo(position), metadata: null };
}
