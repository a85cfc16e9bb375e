/** Makes a consumer's commits: those that the application asks for, and the automatic ones. */

import { KafkaError } from '../../protocol/errors.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, closedError } from '../errors.ts';
import { Alarm } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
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
 * Positions are committed again after this time even if they have not changed, because a group without
 * members forgets offsets some time after their last commit.
 */
const RENEWAL_MS = 3_600_000;

export class ConsumerCommits {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #settings: ConsumerSettings;
  readonly #committer: OffsetCommitter | undefined;
  readonly #identity: () => CommitIdentity | undefined;
  readonly #alarm: Alarm;
  #renewAtMs = Number.NEGATIVE_INFINITY;
  /** Resolves once the callbacks of all asynchronous commits so far were called. */
  #called: Promise<void> = Promise.resolve();
  #isScheduled = false;
  #isClosed = false;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    settings: ConsumerSettings,
    identity: () => CommitIdentity | undefined,
  ) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#settings = settings;
    this.#identity = identity;
    this.#committer =
      settings.group === undefined ? undefined : new OffsetCommitter(cluster, settings.group, identity);
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.#onAlarm());
  }

  /** Commits these offsets; by default the position behind every record handed out so far. */
  async commit(offsets: readonly PartitionOffset[] | undefined, deadlineMs: number): Promise<void> {
    if (this.#isClosed) throw closedError('consumer');
    if (this.#committer === undefined)
      throw new ClientError('INVALID_STATE', 'commits need a consumer with a group');
    const commits =
      offsets === undefined
        ? this.#handedOut()
        : commitsOf(this.#cluster, offsets, deadlineMs, this.#positions);
    // Otherwise the next automatic commit would move the offsets back to the start of the last poll.
    if (offsets === undefined) this.#positions.markDone();
    for (const state of this.#positions.all()) state.committed = -1;
    await this.#committer.commit(commits, deadlineMs, offsets !== undefined);
  }

  /** The positions behind every record handed out so far, for a transaction to commit. */
  consumed(): Consumed {
    const { group: groupId, autoCommit } = this.#settings;
    if (this.#isClosed) throw closedError('consumer');
    if (groupId === undefined || autoCommit)
      throw new ClientError(
        'INVALID_STATE',
        'sendOffsets needs a consumer with a group and autoCommit: false',
      );
    const commits = this.#handedOut();
    // A consumer that is still about to join its group has handed out nothing.
    const identity = commits.length === 0 ? NO_MEMBER : this.#identity();
    if (identity === undefined) throw notMemberError(groupId);
    return { groupId, identity, commits };
  }

  /** Commits in the background. Callbacks are called in order. Without one, a failure is logged. */
  commitAsync(
    offsets: readonly PartitionOffset[] | undefined,
    deadlineMs: number,
    callback: ((error: Error | undefined) => void) | undefined,
  ): void {
    const outcome = this.commit(offsets, deadlineMs).then(
      () => undefined,
      (error: Error) => error,
    );
    // A commit that was replaced by a later one is settled after it.
    this.#called = this.#called.then(async () => this.#call(callback, await outcome));
  }

  #call(callback: ((error: Error | undefined) => void) | undefined, error: Error | undefined): void {
    const { logger } = this.#cluster.runtime;
    const { group } = this.#settings;
    if (callback === undefined) {
      if (error) logger.warn({ group, err: error }, 'An offset commit failed');
      return;
    }
    try {
      callback(error);
    } catch (err) {
      // The callbacks of later commits must be called nevertheless.
      logger.error({ group, err }, 'The callback of an offset commit failed');
    }
  }

  /**
   * Commits what the application is done with, if commits are automatic. A failure is only logged: those
   * records are read again at worst.
   */
  async commitDone(states: readonly PartitionState[], deadlineMs = this.#deadline()): Promise<void> {
    if (!this.#settings.autoCommit) return;
    const { logger } = this.#cluster.runtime;
    const news = states.filter(({ done, committed }) => done.offset >= 0 && done.offset !== committed);
    const commits = news.map(({ topic, topicId, partition, done }) => ({
      topic,
      topicId,
      partition,
      ...done,
      metadata: null,
    }));
    if (this.#committer === undefined || commits.length === 0) return;
    // Until the answer is there, every offset counts as new, because the application may go back to the one
    // that was committed before.
    for (const state of news) state.committed = -1;
    try {
      const committed = this.#committer.commit(commits, deadlineMs, false);
      const { settled } = this.#committer;
      await committed;
      // A commit that was made since may have changed these offsets.
      if (this.#committer.settled !== settled) return;
      news.forEach((state, i) => {
        state.committed = (commits[i] as Commit).offset;
      });
    } catch (error) {
      const level = error instanceof KafkaError ? 'warn' : 'info';
      logger[level]({ group: this.#settings.group, err: error }, 'An automatic commit failed');
    }
  }

  /**
   * Resolves once every commit so far, whoever asked for it, has been answered or given up, and callbacks know.
   */
  async settled(): Promise<void> {
    await this.#committer?.settled;
    await this.#called;
  }

  /** Starts the automatic commits, if they are on. */
  schedule(): void {
    this.#isScheduled = this.#settings.autoCommit && this.#committer !== undefined && !this.#isClosed;
    this.#setAlarm();
  }

  /** Stops the automatic commits. The listener may still commit what it gives up. */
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
    void this.commitDone(states).then(() => this.#setAlarm());
  }

  #handedOut(): Commit[] {
    const commits: Commit[] = [];
    for (const { topic, topicId, partition, next } of this.#positions.all()) {
      if (next.offset >= 0) commits.push({ topic, topicId, partition, ...next, metadata: null });
    }
    return commits;
  }
}
