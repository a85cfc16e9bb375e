/**
 * Decides from when a stored date counts. A wrong clock may have written it: a date in the future would postpone an
 * expiry for as long as the clock was ahead, and one in the past would cause it early. Such a date counts from the
 * moment when this process first saw it. The stored value stays, because the present time may be the wrong one.
 */

import type { Clock } from '../ports.ts';
import { isTimeAgreed } from './agreed-time.ts';

/** The clocks of healthy nodes differ by less than this. */
export const CLOCK_TOLERANCE_MS = 60_000;
/** An earlier time comes from a machine whose clock was never set. */
export const PLAUSIBLE_MS_MIN = Date.UTC(2020, 0);

/** Returns the time from which a date counts. `owner` is the object that holds the date, and identifies it. */
export type DateOf = (owner: object, dateMs: number) => number;

/** Trusts every date. */
export const asStored: DateOf = (_, dateMs) => dateMs;

export class StoredDates {
  readonly #clock: Clock;
  /** The doubtful dates, each with the monotonic time at which it was first seen. */
  readonly #seen = new WeakMap<object, { readonly dateMs: number; readonly atMs: number }>();
  /** The range of the dates in `#seen`. A check of a million other dates needs no lookup. */
  #seenFromMs = Number.POSITIVE_INFINITY;
  #seenToMs = Number.NEGATIVE_INFINITY;
  /** The wall clock minus the monotonic clock before the time was agreed, until `at` has judged that guess. */
  #guessedOffsetMs: number | undefined;
  /** Dates up to this one may have been taken from a guess that was behind. */
  #guessedUntilMs = Number.NEGATIVE_INFINITY;

  /** Create it before the first date is taken from `clock`. */
  constructor(clock: Clock) {
    this.#clock = clock;
    if (!isTimeAgreed(clock)) this.#guessedOffsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** Returns the judge of dates for one check. `nowMs` must be an agreed time. */
  at(nowMs: number): DateOf {
    const monotonicMs = this.#clock.monotonicMs();
    if (this.#guessedOffsetMs !== undefined) {
      const guessMs = monotonicMs + this.#guessedOffsetMs;
      if (nowMs - guessMs > CLOCK_TOLERANCE_MS) this.#guessedUntilMs = guessMs;
      this.#guessedOffsetMs = undefined;
    }
    const doubtfulUntilMs = Math.max(
      this.#guessedUntilMs,
      nowMs < PLAUSIBLE_MS_MIN ? Number.NEGATIVE_INFINITY : PLAUSIBLE_MS_MIN,
    );
    return (owner, dateMs) => {
      const isEarly = dateMs <= doubtfulUntilMs;
      let seen = dateMs >= this.#seenFromMs && dateMs <= this.#seenToMs ? this.#seen.get(owner) : undefined;
      if (seen?.dateMs !== dateMs) {
        if (!isEarly && dateMs <= nowMs) return dateMs;
        seen = { dateMs, atMs: monotonicMs };
        this.#seen.set(owner, seen);
        this.#seenFromMs = Math.min(this.#seenFromMs, dateMs);
        this.#seenToMs = Math.max(this.#seenToMs, dateMs);
      }
      const seenMs = nowMs - (monotonicMs - seen.atMs);
      return isEarly ? seenMs : Math.min(dateMs, seenMs);
    };
  }
}
