/** Helpers for deadlines and cancellation. */

import type { Timer } from '../platform/ports.ts';
import { atMost } from '../platform/time/retry.ts';
import type { Time } from './cluster/rpc.ts';
import { ClientError } from './errors.ts';

/**
 * Waits for `promise`, but resolves at the deadline (monotonic) if it is still pending. The underlying work
 * is not cancelled.
 */
export function atMostUntil(
  { clock, timers }: Time,
  deadlineMs: number,
  promise: Promise<unknown>,
): Promise<void> {
  return atMost(timers, Math.max(0, deadlineMs - clock.monotonicMs()), promise);
}

export function abortedError(signal: AbortSignal | undefined): ClientError {
  return new ClientError('ABORTED', 'the operation was aborted', { cause: signal?.reason });
}

/** The options of a call that can be cancelled. */
export interface Abortable {
  /**
   * Cancels the call, which then rejects with `ABORTED`. Requests that were already sent may still take
   * effect.
   */
  readonly signal?: AbortSignal | undefined;
}

/** Settles as `promise` does, or rejects with `ABORTED` as soon as the signal fires. */
export const abortable = <T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> =>
  signal ? raceAbort(promise, signal) : promise;

async function raceAbort<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  let onAbort = () => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(abortedError(signal));
  });
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

/**
 * A reschedulable timer. Setting it again replaces the previous time. Most requests only postpone or cancel an alarm,
 * so the underlying timer then keeps running, and is set again when it fires.
 */
export class Alarm {
  readonly #runtime: Time;
  readonly #callback: () => void;
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  #atMs = Number.POSITIVE_INFINITY;

  constructor(runtime: Time, callback: () => void) {
    this.#runtime = runtime;
    this.#callback = callback;
  }

  /** Schedules the callback for `atMs` on the monotonic clock. Infinity cancels it. */
  set(atMs: number): void {
    if (atMs < this.#timerAtMs) {
      this.clear();
      this.#timerAtMs = atMs;
      this.#timer = this.#runtime.timers.set(Math.max(0, atMs - this.#runtime.clock.monotonicMs()), () => {
        this.#timerAtMs = Number.POSITIVE_INFINITY;
        if (this.#atMs > atMs) this.set(this.#atMs);
        else this.#callback();
      });
    }
    this.#atMs = atMs;
  }

  /** Cancels the callback and the underlying timer, which would keep the process alive. */
  clear(): void {
    if (this.#timer) this.#runtime.timers.clear(this.#timer);
    this.#timerAtMs = Number.POSITIVE_INFINITY;
  }
}

/** A condition variable on which `poll` and `position` wait for changes in the consumer's state. */
export class ChangeSignal {
  readonly #runtime: Time;
  readonly #waiters = new Set<() => void>();
  /** Set by a waiter that has nothing left to do, and cleared by `notify`. */
  isCalm = false;

  constructor(runtime: Time) {
    this.#runtime = runtime;
  }

  /** Wakes all waiting calls. */
  notify(): void {
    this.isCalm = false;
    this.wake();
  }

  /** Wakes all waiting calls for a routine change, which leaves `isCalm` as it is. */
  wake(): void {
    for (const wakeUp of this.#waiters) wakeUp();
  }

  /** Resolves on the next `notify`, at the deadline (monotonic, may be infinite), or when the signal fires. */
  next(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    const { timers, clock } = this.#runtime;
    return new Promise<void>((resolve) => {
      const finish = () => {
        if (timer !== undefined) timers.clear(timer);
        signal?.removeEventListener('abort', finish);
        this.#waiters.delete(finish);
        resolve();
      };
      const timer =
        deadlineMs === Number.POSITIVE_INFINITY
          ? undefined
          : timers.set(Math.max(0, deadlineMs - clock.monotonicMs()), finish);
      signal?.addEventListener('abort', finish, { once: true });
      this.#waiters.add(finish);
    });
  }
}
