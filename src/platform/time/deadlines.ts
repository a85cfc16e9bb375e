/**
 * Keeps many deadlines on one timer. This suits deadlines that are seldom reached, since setting one and
 * lifting it again costs no timer.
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

  /** Calls `onReached` once, `delayMs` from now, unless the deadline is lifted before. */
  set(delayMs: number, onReached: () => void): Deadline {
    const deadline = { atMs: this.#clock.monotonicMs() + delayMs, onReached };
    this.#pending.add(deadline);
    this.#arm(deadline.atMs);
    return deadline;
  }

  lift(deadline: Deadline): void {
    this.#pending.delete(deadline);
  }

  /** Lifts all, and leaves no timer. */
  clear(): void {
    this.#pending.clear();
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
  }

  /**
   * Sets the timer for the earliest deadline. If that one is lifted, the timer fires in vain, and is then set
   * for the next one.
   */
  #arm(atMs: number): void {
    if (atMs >= this.#timerAtMs) return;
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timerAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    // A process that stood still finds its timers due before it reads the answers that came meanwhile, so those are read first.
    this.#timer = this.#timers.set(delayMs, () => this.#timers.soon(() => this.#look()));
  }

  #look(): void {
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
    // One callback may lift the deadline of another, which must not be called then.
    for (const deadline of reached) if (this.#pending.delete(deadline)) deadline.onReached();
  }
}
