/**
 * By default, a token bucket holds at most the tokens that accumulate in this many milliseconds. A client that has been
 * idle can spend them at once, and so briefly exceed its rate.
 */
export const BURST_MS = 1000;

/**
 * A token bucket rate limiter. The balance may become negative, since the cost of an operation is known only
 * afterwards. The caller must then wait until the debt is repaid.
 */
export class TokenBucket {
  readonly #burstMs: number;
  #tokens = Number.POSITIVE_INFINITY;
  #atMs = 0;

  /** The bucket starts full. */
  constructor(burstMs = BURST_MS) {
    this.#burstMs = burstMs;
  }

  /** Discards the balance, so that only the time after `nowMs` earns tokens. */
  empty(nowMs: number): void {
    this.#tokens = 0;
    this.#atMs = nowMs;
  }

  /**
   * Consumes `amount` tokens and returns the milliseconds to wait before the next operation. The rate may
   * differ between calls.
   */
  take(amount: number, ratePerSec: number, nowMs: number): number {
    const most = (ratePerSec * this.#burstMs) / 1000;
    const flowed = (Math.max(0, nowMs - this.#atMs) * ratePerSec) / 1000;
    this.#tokens = Math.min(most, this.#tokens + flowed) - amount;
    this.#atMs = nowMs;
    return this.#tokens >= 0 ? 0 : (-this.#tokens * 1000) / ratePerSec;
  }

  /** Consumes one token and returns true, or returns false if no token is available. */
  tryTake(ratePerSec: number, nowMs: number): boolean {
    this.take(0, ratePerSec, nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  /** Returns the milliseconds until the bucket holds this fraction of its burst. */
  msUntilFilled(fraction: number, ratePerSec: number, nowMs: number): number {
    this.take(0, ratePerSec, nowMs);
    return Math.max(0, fraction * this.#burstMs - (this.#tokens * 1000) / ratePerSec);
  }

  /** The time of the last call to `take` or `tryTake`. */
  get usedAtMs(): number {
    return this.#atMs;
  }
}
