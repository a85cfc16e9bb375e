/**
 * Decides when an instance commits before its interval is over. A change passes one transaction for each repartition,
 * so an instance with nothing more to do should not wait. A token bucket keeps a steady trickle of records from
 * turning into a transaction each.
 */

/** Enough for one change to pass a deep topology, including the commits that only carry watermarks. */
const BURST = 16;

export class EarlyCommits {
  readonly #intervalMs: number;
  /** The time at which the bucket is full again. */
  #fullAtMs = Number.NEGATIVE_INFINITY;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Returns true if a commit may happen now, and counts it. On average, that is once per interval at most. */
  take(nowMs: number): boolean {
    const fullAtMs = Math.max(this.#fullAtMs, nowMs) + this.#intervalMs;
    if (fullAtMs > nowMs + BURST * this.#intervalMs) return false;
    this.#fullAtMs = fullAtMs;
    return true;
  }
}
