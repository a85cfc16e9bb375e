/**
 * A clock and timers that pause while the event loop is blocked. A blocked process can neither send requests
 * nor read responses, so that time must not count towards timeouts.
 */

import type { Clock, Timer, Timers } from '../platform/ports.ts';
import type { Time } from './cluster/rpc.ts';

const TICK_MS = 200;
/**
 * If the periodic timer's ticks are further apart than this, the excess counts as time when the event loop
 * was blocked.
 */
const GAP_MS_MAX = 2 * TICK_MS;

export class RunningTime implements Time {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly #real: Time;
  /** Maps each timer returned by `set` to the real timer that currently backs it. */
  readonly #pending = new Map<Timer, Timer>();
  #ticker: Timer | undefined;
  #tickedAtMs = 0;
  #blockedMs = 0;
  #isClosed = false;

  constructor(real: Time) {
    this.#real = real;
    this.clock = { wallMs: () => real.clock.wallMs(), monotonicMs: () => this.#nowMs() };
    this.timers = {
      set: (delayMs, fn) => this.#set(delayMs, fn),
      clear: (timer) => this.#clear(timer),
      soon: (fn) => real.timers.soon(fn),
    };
  }

  /** Stops the ticker, which would keep the process alive. The clock no longer pauses afterwards. */
  close(): void {
    this.#isClosed = true;
    if (this.#ticker !== undefined) this.#real.timers.clear(this.#ticker);
    this.#tick();
  }

  #nowMs(): number {
    const realMs = this.#real.clock.monotonicMs();
    if (this.#isClosed) return realMs - this.#blockedMs;
    if (this.#ticker === undefined) this.#awaitTick(realMs);
    return Math.min(realMs, this.#tickedAtMs + GAP_MS_MAX) - this.#blockedMs;
  }

  #awaitTick(realMs: number): void {
    this.#tickedAtMs = realMs;
    this.#ticker = this.#real.timers.set(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    if (this.#ticker === undefined) return;
    this.#ticker = undefined;
    const realMs = this.#real.clock.monotonicMs();
    this.#blockedMs += Math.max(0, realMs - this.#tickedAtMs - GAP_MS_MAX);
    if (this.#pending.size > 0 && !this.#isClosed) this.#awaitTick(realMs);
  }

  #set(delayMs: number, fn: () => void): Timer {
    const { timers } = this.#real;
    const dueMs = this.#nowMs() + delayMs;
    const fire = () => {
      const leftMs = dueMs - this.#nowMs();
      // This clock pauses while the event loop is blocked, so the real timer may fire before the deadline.
      // Wait again for the remainder. Ignore a remainder of up to 1 ms, because Node.js timers can fire that
      // much early.
      if (leftMs > 1) {
        this.#pending.set(timer, timers.set(leftMs, fire));
        return;
      }
      this.#pending.delete(timer);
      fn();
    };
    const timer = timers.set(delayMs, fire);
    this.#pending.set(timer, timer);
    return timer;
  }

  #clear(timer: Timer): void {
    const real = this.#pending.get(timer);
    if (real === undefined) return;
    this.#pending.delete(timer);
    this.#real.timers.clear(real);
  }
}
