/**
 * The requests waiting on a partition. Produce and DeleteRecords wait for an offset, and fetches wait for
 * records.
 */

import type { Clock, Timer, Timers } from '../../platform/ports.ts';

/** A fetch that waits for more records, as seen by the partitions that it waits on. */
export interface ParkedFetch {
  /**
   * Retries the fetch at the end of this event loop iteration, because an offset that it waits for has
   * advanced.
   */
  wake(producedBatches?: number): void;
}

export interface FollowerFetch extends ParkedFetch {
  /**
   * Notifies a follower's fetch that the high watermark has advanced, so acknowledged producers may soon send
   * more batches.
   */
  committed(): void;
}

/**
 * All requests waiting on one partition. It outlives role changes, so requests that the next role can serve
 * keep waiting.
 */
export class PartitionWaiters {
  /** Produce requests that wait for the high watermark: acks=all. */
  readonly commits: AckQueue;
  /** Produce requests that wait for the leader's own disk: acks=1. */
  readonly writes: AckQueue;
  /** DeleteRecords requests that wait for all in-sync replicas to advance their log start offset. */
  readonly deletions: AckQueue;
  /**
   * The fetches that are waiting for new records. Follower fetches are woken when the log end offset
   * advances, and consumer fetches when the high watermark advances.
   */
  readonly followerFetches = new Set<FollowerFetch>();
  readonly consumerFetches = new Set<ParkedFetch>();

  constructor(clock: Clock, timers: Timers) {
    this.commits = new AckQueue(clock, timers);
    this.writes = new AckQueue(clock, timers);
    this.deletions = new AckQueue(clock, timers);
  }

  get produceCount(): number {
    return this.commits.size + this.writes.size;
  }

  /**
   * Wakes the followers' waiting fetches. If `producedBatches` is given, a fetch that is being delayed to
   * collect batches (`FetchLinger`) may keep waiting for more.
   */
  wakeFollowers(producedBatches?: number): void {
    for (const fetch of this.followerFetches) fetch.wake(producedBatches);
  }

  committed(): void {
    for (const fetch of this.followerFetches) fetch.committed();
    this.wakeConsumers();
  }

  wakeConsumers(): void {
    for (const fetch of this.consumerFetches) fetch.wake();
  }

  /**
   * Fails all waiting Produce and DeleteRecords requests, because this broker can no longer acknowledge them.
   */
  abandonChanges(): void {
    this.commits.abandon();
    this.writes.abandon();
    this.deletions.abandon();
  }
}

/** The result of a wait: the offset was reached, the wait timed out, or the queue was abandoned. */
export type WaitOutcome = 'reached' | 'timedOut' | 'abandoned';

interface Waiter {
  readonly offset: number;
  readonly deadlineMs: number;
  readonly resolve: (outcome: WaitOutcome) => void;
}

/**
 * A queue of requests that wait, with a timeout, for an offset such as the high watermark to reach a target.
 * The queue is sorted by target, so completed requests are removed from the front. One timer serves the whole
 * queue.
 */
export class AckQueue {
  readonly #clock: Clock;
  readonly #timers: Timers;
  /** Invariant: sorted by offset from `#head` on. */
  #waiters: Waiter[] = [];
  /**
   * The index of the first pending entry in `#waiters`. The completed entries before it are removed in bulk
   * from time to time.
   */
  #head = 0;
  /** Invariant: it fires no later than the deadline of any waiting request. */
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock;
    this.#timers = timers;
  }

  get size(): number {
    return this.#waiters.length - this.#head;
  }

  /** Resolves once `reach` is called with `offset` or more, the time is up, or the queue is abandoned. */
  wait(offset: number, timeoutMs: number): Promise<WaitOutcome> {
    return new Promise((resolve) => this.add(offset, timeoutMs, resolve));
  }

  /** Like `wait`, without its promise. `resolve` must neither throw nor use the queue. */
  add(offset: number, timeoutMs: number, resolve: Waiter['resolve']): void {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    this.#insert({ offset, deadlineMs, resolve });
    this.#armTimer(deadlineMs);
  }

  reach(offset: number): void {
    if (this.size === 0) return;
    for (
      let next = this.#waiters[this.#head];
      next && next.offset <= offset;
      next = this.#waiters[this.#head]
    ) {
      this.#head++;
      next.resolve('reached');
    }
    if (this.#head === this.#waiters.length) {
      this.#waiters.length = 0;
      this.#head = 0;
    } else if (this.#head > 1024) {
      this.#waiters = this.#waiters.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Resolves every waiter as abandoned. The queue can be used again. */
  abandon(): void {
    const waiters = this.#waiters.slice(this.#head);
    this.#waiters = [];
    this.#head = 0;
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
    for (const waiter of waiters) waiter.resolve('abandoned');
  }

  /**
   * Inserts a waiting request in offset order. The search starts at the end of the queue, because a new
   * request normally waits for the highest offset. The exception is a producer's retry of an older batch.
   */
  #insert(waiter: Waiter): void {
    let index = this.#waiters.length;
    while (index > this.#head && (this.#waiters[index - 1]?.offset ?? 0) > waiter.offset) index--;
    if (index === this.#waiters.length) this.#waiters.push(waiter);
    else this.#waiters.splice(index, 0, waiter);
  }

  #armTimer(deadlineMs: number): void {
    if (deadlineMs >= this.#timerAtMs) return;
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timerAtMs = deadlineMs;
    const delayMs = Math.max(0, deadlineMs - this.#clock.monotonicMs());
    this.#timer = this.#timers.set(delayMs, () => this.#expire());
  }

  #expire(): void {
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
    const nowMs = this.#clock.monotonicMs();
    const waiting = this.#waiters.slice(this.#head);
    this.#waiters = waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    this.#head = 0;
    const earliestMs = this.#waiters.reduce((least, { deadlineMs }) => Math.min(least, deadlineMs), Infinity);
    if (earliestMs < Infinity) this.#armTimer(earliestMs);
    for (const waiter of waiting) if (waiter.deadlineMs <= nowMs) waiter.resolve('timedOut');
  }
}
