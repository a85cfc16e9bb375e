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

/**
 * Measures the time for which an event loop has run. The clients of a process share one, because a ticker for each
 * would be most of the CPU time of idle clients.
 */
export class LoopClock {
  readonly real: Time;
  /** The ticker continues for as long as an open client has a timer. */
  pendingTimers = 0;
  #ticker: Timer | undefined;
  #tickedAtMs = 0;
  #blockedMs = 0;

  constructor(real: Time) {
    this.real = real;
  }

  nowMs(): number {
    const realMs = this.real.clock.monotonicMs();
    if (this.#ticker === undefined) this.#awaitTick(realMs);
    return Math.min(realMs, this.#tickedAtMs + GAP_MS_MAX) - this.#blockedMs;
  }

  /** Ticks at once, so that a ticker without timers stops keeping the process alive. Returns the blocked time. */
  tick(): number {
    if (this.#ticker === undefined) return this.#blockedMs;
    this.real.timers.clear(this.#ticker);
    this.#ticker = undefined;
    const realMs = this.real.clock.monotonicMs();
    this.#blockedMs += Math.max(0, realMs - this.#tickedAtMs - GAP_MS_MAX);
    if (this.pendingTimers > 0) this.#awaitTick(realMs);
    return this.#blockedMs;
  }

  #awaitTick(realMs: number): void {
    this.#tickedAtMs = realMs;
    this.#ticker = this.real.timers.set(TICK_MS, () => this.tick());
  }
}

/** The clock and timers of one client. */
export class RunningTime implements Time {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly #loop: LoopClock;
  readonly #real: Time;
  /** Maps each timer returned by `set` to the real timer that currently backs it. */
  readonly #pending = new Map<Timer, Timer>();
  /** Set by `close`. */
  #finalBlockedMs: number | undefined;

  constructor(loop: LoopClock) {
    const { real } = loop;
    this.#loop = loop;
    this.#real = real;
    this.clock = { wallMs: () => real.clock.wallMs(), monotonicMs: () => this.#nowMs() };
    this.timers = {
      set: (delayMs, fn) => this.#set(delayMs, fn),
      clear: (timer) => this.#clear(timer),
      soon: (fn) => real.timers.soon(fn),
    };
  }

  /** Stops using the ticker, which would keep the process alive. The clock no longer pauses afterwards. */
  close(): void {
    this.#count(-this.#pending.size);
    this.#finalBlockedMs ??= this.#loop.tick();
  }

  #nowMs(): number {
    const blockedMs = this.#finalBlockedMs;
    return blockedMs === undefined ? this.#loop.nowMs() : this.#real.clock.monotonicMs() - blockedMs;
  }

  #count(timers: number): void {
    if (this.#finalBlockedMs === undefined) this.#loop.pendingTimers += timers;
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
      this.#count(-1);
      fn();
    };
    const timer = timers.set(delayMs, fire);
    this.#pending.set(timer, timer);
    this.#count(1);
    return timer;
  }

  #clear(timer: Timer): void {
    const real = this.#pending.get(timer);
    if (real === undefined) return;
    this.#pending.delete(timer);
    this.#count(-1);
    this.#real.timers.clear(real);
  }
}
