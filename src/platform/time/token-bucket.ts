/** The bucket holds as much as flows in within this time, so a quiet client may go beyond its rate for a moment. */
export const BURST_MS = 1000;

/**
 * Limits the rate of something: tokens flow in at the rate, and each use takes some out. A use may take more than there
 * are, since its size is known only afterwards; the debt then has to flow in before the next one.
 */
export class TokenBucket {
  #tokens = Number.POSITIVE_INFINITY;
  #atMs = 0;

  /** Takes `amount` out, at a rate a second that may change; returns how long to wait before the next use. */
  take(amount: number, ratePerSec: number, nowMs: number): number {
    const most = (ratePerSec * BURST_MS) / 1000;
    const flowed = (Math.max(0, nowMs - this.#atMs) * ratePerSec) / 1000;
    this.#tokens = Math.min(most, this.#tokens + flowed) - amount;
    this.#atMs = nowMs;
    return this.#tokens >= 0 ? 0 : (-this.#tokens * 1000) / ratePerSec;
  }

  /** Takes one token if there is one. */
  tryTake(ratePerSec: number, nowMs: number): boolean {
    this.take(0, ratePerSec, nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  /** The time of the last use. */
  get usedAtMs(): number {
    return this.#atMs;
  }
}
