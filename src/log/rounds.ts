/**
 * The group commit: each log has at most one round of writes and a sync in flight, and whatever arrives for it meanwhile
 * joins its next. A log waits for the syncs of others only while hundreds are written at once.
 */

import type { Timers } from '../platform/ports.ts';
import type { LogEvents } from './log-events.ts';

/** The part of a log that a round needs. */
export interface RoundLog {
  /** There is something to write or to sync. */
  readonly isDirty: boolean;
  flush(): Promise<'done' | 'disk-full'>;
}

/**
 * Enough to keep the disk busy. A round that waits for it holds several kilobytes of promises and frames; with thousands of
 * them, these outlive the young generation, and collecting them took a third of a node's CPU time.
 */
export const RUNNING_MAX = 128;

export class Rounds {
  readonly #timers: Timers;
  readonly #diskFullRetryMs: number;
  readonly #events: LogEvents;
  readonly #onError: (error: unknown) => void;
  readonly #dirty = new Set<RoundLog>();
  /** Logs with appends for which nobody has asked for a round yet. */
  readonly #deferred = new Set<RoundLog>();
  readonly #running = new Map<RoundLog, Promise<void>>();
  /** Logs whose round begins when another one ends, in this order. */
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

  /** True once `stop` was called, as it is when the disk fails. */
  get isBroken(): boolean {
    return this.#isStopped;
  }

  /** Lets the log's next round begin as soon as the present one is over. */
  request(log: RoundLog): void {
    if (this.#isStopped) return;
    this.#dirty.add(log);
    if (this.#running.has(log) || this.#isScheduled) return;
    this.#isScheduled = true;
    // Start a little later, so that whatever else arrives in this turn of the event loop shares the round.
    this.#timers.soon(() => {
      this.#isScheduled = false;
      for (const dirty of this.#dirty) this.#start(dirty);
      this.#wakeIdle();
    });
  }

  /** Notes appends that need no round until there is a request for one. */
  defer(log: RoundLog): void {
    this.#deferred.add(log);
  }

  isDeferred(log: RoundLog): boolean {
    return this.#deferred.has(log);
  }

  /** Reports that the disk failed outside of a round, so that the process ends. */
  fail(error: unknown): void {
    this.#onError(error);
  }

  /** Leaves a closed log out from now on. Resolves once no round works on it. */
  async drop(log: RoundLog): Promise<void> {
    this.#deferred.delete(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
    await this.#running.get(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
  }

  /** Resolves once no round is running or due. Logs that wait for a full disk do not count. */
  async idle(): Promise<void> {
    for (const log of this.#deferred) this.request(log);
    while (!this.#isStopped && (this.#isScheduled || this.#running.size > 0)) {
      await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    }
  }

  /** Ends all rounds: nothing is promised from now on. */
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
