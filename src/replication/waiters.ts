/** Requests that wait on a partition: changes for an offset, fetches for records. */

import type { Clock, Timer, Timers } from '../platform/ports.ts';

/** A fetch that waits for more records, as seen by the partitions that it waits on. */
export interface ParkedFetch {
  /** Has it read again at the end of this turn, because an offset that it waits for has moved. */
  wake(producedBatches?: number): void;
}

export interface FollowerFetch extends ParkedFetch {
  /** The high watermark has moved, so producers may send more. */
  committed(): void;
}

/**
 * All requests that wait on one partition. This object outlives a role, so that a request that the next role
 * can still serve goes on waiting.
 */
export class PartitionWaiters {
  /** Produce requests that wait for the high watermark: acks=all. */
  readonly commits: AckQueue;
  /** Produce requests that wait for the leader's own disk: acks=1. */
  readonly writes: AckQueue;
  /** Deletions of records that wait for the log start of every in-sync replica. */
  readonly deletions: AckQueue;
  /** Fetches of followers wait for the log end, those of consumers for the high watermark. */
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

  /** With `producedBatches`, a fetch that gathers records may go on waiting. */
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

  /** Gives up all changes that wait, since this broker will not acknowledge them any more. */
  abandonChanges(): void {
    this.commits.abandon();
    this.writes.abandon();
    this.deletions.abandon();
  }
}

/** The end of a wait: the offset was reached, the time was up, or the queue was abandoned. */
export type WaitOutcome = 'reached' | 'timedOut' | 'abandoned';

interface Waiter {
  readonly offset: number;
  readonly deadlineMs: number;
  readonly resolve: (outcome: WaitOutcome) => void;
}

/**
 * Changes that wait for an offset. A produce request waits until the high watermark (or the synced offset)
 * reaches the end of the records that it appended, or until its time is up. Appends come in offset order, so
 * the queue is sorted and reaching an offset only takes waiters from its front. One timer serves all waiters
 * of a queue.
 */
export class AckQueue {
  readonly #clock: Clock;
  readonly #timers: Timers;
  #waiters: Waiter[] = [];
  /** Waiters before this index are done. They are removed from time to time, all at once. */
  #head = 0;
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
    return new Promise((resolve) => {
      const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
      this.#insert({ offset, deadlineMs, resolve });
      this.#armTimer(deadlineMs);
    });
  }

  reach(offset: number): void {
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

  /** A waiter nearly always belongs at the end; only the retry of an old batch belongs further forward. */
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
