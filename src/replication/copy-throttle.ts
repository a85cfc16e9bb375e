/**
 * The maximum number of reassigned partitions that this broker copies concurrently. Each completed move frees
 * disk space before later moves need it.
 */
export const COPIES_MAX = 10;
/**
 * Unused quota accumulates for up to this long. It compensates for fetch latency, which would otherwise keep
 * copies below the configured rate.
 */
const QUIET_MS_MAX = 500;

/**
 * Throttles the partitions being reassigned to this broker, by byte rate and by concurrency. A fetch response
 * is always accepted in full, and the next fetch is delayed until the rate is met again.
 */
export class CopyThrottle {
  /**
   * The rate limit, or Infinity. It may change at any time, and a change also applies to bytes already
   * copied.
   */
  readonly #bytesPerSecMax: () => number;
  #debtBytes = 0;
  #debtMs = 0;
  readonly #begun = new Set<object>();

  constructor(bytesPerSecMax: () => number) {
    this.#bytesPerSecMax = bytesPerSecMax;
  }

  /** Returns how long the next fetch must wait, or 0. */
  waitMs(nowMs: number): number {
    const owedBytes = this.#owedBytes(nowMs);
    return owedBytes <= 0 ? 0 : (owedBytes / this.#bytesPerSecMax()) * 1000;
  }

  copied(bytes: number, nowMs: number): void {
    this.#debtBytes = this.#owedBytes(nowMs) + bytes;
    this.#debtMs = nowMs;
  }

  /** The number of partitions that are being copied. */
  get count(): number {
    return this.#begun.size;
  }

  /** Returns whether the copy of a partition has begun, or may begin. */
  hasSlot(partition: object): boolean {
    return this.#begun.has(partition) || this.#begun.size < COPIES_MAX;
  }

  begin(partition: object): void {
    this.#begun.add(partition);
  }

  end(partition: object): void {
    this.#begun.delete(partition);
  }

  /** Returns the bytes copied in excess of the rate. A negative value is unused quota. */
  #owedBytes(nowMs: number): number {
    const rate = this.#bytesPerSecMax();
    if (rate === Number.POSITIVE_INFINITY) return 0;
    const owedBytes = this.#debtBytes - ((nowMs - this.#debtMs) / 1000) * rate;
    return Math.max((-QUIET_MS_MAX / 1000) * rate, owedBytes);
  }
}
