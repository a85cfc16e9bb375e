/**
 * Group commit. Each log has at most one flush (writes plus an fsync) in flight, and appends that arrive
 * during a flush share the next one. Logs flush independently of each other, up to `RUNNING_MAX` at a time.
 */

import type { Timers } from '../platform/ports.ts';
import type { LogEvents } from './log-events.ts';

/** The interface through which the group commit flushes a log. */
export interface RoundLog {
  /** True if the log has data to write or to fsync. */
  readonly isDirty: boolean;
  flush(): Promise<'done' | 'disk-full'>;
}

/**
 * The maximum number of concurrent flushes, which is enough to keep the disk busy. Each pending flush holds
 * several kilobytes of promises and frames. With thousands pending, these reach V8's old generation, and
 * collecting them costs a third of the node's CPU time.
 */
export const RUNNING_MAX = 128;

export class Rounds {
  readonly #timers: Timers;
  readonly #diskFullRetryMs: number;
  readonly #events: LogEvents;
  readonly #onError: (error: unknown) => void;
  readonly #dirty = new Set<RoundLog>();
  /** Logs with appends for which no flush has been requested yet. */
  readonly #deferred = new Set<RoundLog>();
  readonly #running = new Map<RoundLog, Promise<void>>();
  /** Logs that are waiting for a free flush slot, in FIFO order. */
  readonly #waiting = new Set<RoundLog>();
  #isScheduled = false;
  #isStopped = false;
  #idleWaiters: (() => void)[] = [];

  constructor(timers: Timers, diskFullRetryMs: number, events: LogEvents, onError: (error: unknown) => void) {
    this.#timers = timers;
    this.#diskFullRetryMs = diskFullRetryMs;
    this.#events = events;
    this.#onError = onError;
  }

  /** True after `stop`, which is called at shutdown and when the disk fails. */
  get isBroken(): boolean {
    return this.#isStopped;
  }

  /** Schedules a flush of the log, to start after its current flush, if any. */
  request(log: RoundLog): void {
    if (this.#isStopped) return;
    this.#dirty.add(log);
    if (this.#running.has(log) || this.#isScheduled) return;
    this.#isScheduled = true;
    // Defer the start, so that all appends in this event loop iteration share the flush.
    this.#timers.soon(() => {
      this.#isScheduled = false;
      for (const dirty of this.#dirty) this.#start(dirty);
      this.#wakeIdle();
    });
  }

  /** Marks a log as having appends that need not be flushed until `request` is called. */
  defer(log: RoundLog): void {
    this.#deferred.add(log);
  }

  isDeferred(log: RoundLog): boolean {
    return this.#deferred.has(log);
  }

  /** Reports a disk failure outside a flush, which makes the process exit. */
  fail(error: unknown): void {
    this.#onError(error);
  }

  /** Stops flushing a closed log. Resolves when its current flush has finished. */
  async drop(log: RoundLog): Promise<void> {
    this.#deferred.delete(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
    await this.#running.get(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
  }

  /** Resolves when no flush is running or scheduled. Does not wait for logs that are blocked by a full disk. */
  async idle(): Promise<void> {
    for (const log of this.#deferred) this.request(log);
    while (!this.#isStopped && (this.#isScheduled || this.#running.size > 0)) {
      await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    }
  }

  /** Prevents any further flush from starting. */
  stop(): void {
    this.#isStopped = true;
    this.#wakeIdle();
  }

  #start(log: RoundLog): void {
    if (this.#isStopped || this.#running.has(log)) return;
    this.#dirty.delete(log);
    if (this.#running.size >= RUNNING_MAX) {
      this.#waiting.add(log);
      return;
    }
    this.#waiting.delete(log);
    this.#deferred.delete(log);
    const startedAt = this.#events.meter.now();
    const round = log.flush().then(
      (outcome) => {
        this.#events.roundSeconds.observe(this.#events.meter.now() - startedAt);
        this.#running.delete(log);
        const [next] = this.#waiting;
        if (next) this.#start(next);
        if (outcome === 'disk-full') this.#timers.set(this.#diskFullRetryMs, () => this.request(log));
        else if (this.#dirty.has(log) || (log.isDirty && !this.#deferred.has(log))) this.#start(log);
        this.#wakeIdle();
      },
      (error) => this.#onError(error),
    );
    this.#running.set(log, round);
  }

  #wakeIdle(): void {
    const waiters = this.#idleWaiters;
    this.#idleWaiters = [];
    for (const wake of waiters) wake();
  }
}
