/**
 * Multiplexes many deadlines onto one timer. This suits timeouts that rarely expire, since setting and
 * cancelling one usually needs no timer operation.
 */

import type { Clock, Timer, Timers } from '../ports.ts';

export interface Deadline {
  readonly atMs: number;
  readonly onReached: () => void;
}

export class Deadlines {
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #pending = new Set<Deadline>();
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock;
    this.#timers = timers;
  }

  /** Calls `onReached` after `delayMs`, unless the deadline is cancelled first. */
  set(delayMs: number, onReached: () => void): Deadline {
    const deadline = { atMs: this.#clock.monotonicMs() + delayMs, onReached };
    this.#pending.add(deadline);
    this.#arm(deadline.atMs);
    return deadline;
  }

  cancel(deadline: Deadline): void {
    this.#pending.delete(deadline);
  }

  /** Cancels all deadlines and the timer. */
  clear(): void {
    this.#pending.clear();
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
  }

  /**
   * Arms the timer for the earliest deadline. If that deadline is cancelled, the timer still fires and is
   * then re-armed for the next.
   */
  #arm(atMs: number): void {
    if (atMs >= this.#timerAtMs) return;
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timerAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    // After a process stall, timers fire before pending I/O. Defer the check so that responses that have
    // already arrived do not time out.
    this.#timer = this.#timers.set(delayMs, () => this.#timers.soon(() => this.#expire()));
  }

  #expire(): void {
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
    const nowMs = this.#clock.monotonicMs();
    const reached: Deadline[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const deadline of this.#pending) {
      if (deadline.atMs <= nowMs) reached.push(deadline);
      else nextMs = Math.min(nextMs, deadline.atMs);
    }
    this.#arm(nextMs);
    // A callback may cancel another expired deadline, whose callback must then be skipped.
    for (const deadline of reached) if (this.#pending.delete(deadline)) deadline.onReached();
  }
}
