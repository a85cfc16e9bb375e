/** Filters short excursions of the wall clock out of the job time, because a delivered job cannot be taken back. */

import type { Clock } from '../ports.ts';
import { jobTimeMs } from './job-time.ts';

/** A smaller difference between the wall clock and the monotonic clock is followed at once. */
const STEP_MS_MIN = 5_000;
/** A step counts once the wall clock has kept it for this long. */
const CONFIRMATION_MS = 10_000;

export class SteadyJobClock {
  readonly #clock: Clock;
  /** The accepted difference between the wall clock and the monotonic clock. */
  #offsetMs = 0;
  #step: { readonly offsetMs: number; readonly sinceMs: number } | undefined;

  /** The clock must be read regularly, because a step counts from the first reading that sees it. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.reset();
  }

  /** The size of a step of the wall clock that is not confirmed yet, or 0. */
  get unconfirmedMs(): number {
    const monotonicMs = this.#clock.monotonicMs();
    const offsetMs = this.#clock.wallMs() - monotonicMs;
    if (Math.abs(offsetMs - this.#offsetMs) >= STEP_MS_MIN) {
      if (!this.#step || Math.abs(offsetMs - this.#step.offsetMs) >= STEP_MS_MIN)
        this.#step = { offsetMs, sinceMs: monotonicMs };
      if (monotonicMs - this.#step.sinceMs < CONFIRMATION_MS) return offsetMs - this.#offsetMs;
    }
    this.#step = undefined;
    this.#offsetMs = offsetMs;
    return 0;
  }

  /** Accepts the wall clock as it is. */
  reset(): void {
    this.#offsetMs = this.#clock.wallMs() - this.#clock.monotonicMs();
  }

  /** Returns the job time without an unconfirmed step. */
  nowMs(): number {
    return jobTimeMs(this.#clock) - this.unconfirmedMs;
  }
}
