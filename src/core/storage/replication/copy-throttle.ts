import { assert } from '../../platform/assert.ts';

/**
 * The maximum number of reassigned partitions that this broker copies concurrently. With a limit, some moves
 * finish early and delete their old replicas, which frees disk space for the later moves.
 */
export const COPIES_MAX = 10;
/**
 * The reassignment throttle saves up unused quota for at most this many milliseconds. Without that credit,
 * the time spent waiting for each fetch response would be lost, and copies would run below the configured
 * rate.
 */
const QUIET_MS_MAX = 500;

/**
 * Throttles the partitions being reassigned to this broker, by byte rate and by concurrency. A fetch response
 * is always accepted in full, and the next fetch is delayed until the rate is met again.
 */
export class CopyThrottle {
  /**
   * Returns the rate limit in bytes per second, or Infinity. It is read on every use, so a new limit also
   * changes the wait for bytes that were already copied.
   */
  readonly #bytesPerSecMax: () => number;
  #debtBytes = 0;
  #debtMs = 0;
  /** The partitions that are being copied. Invariant: there are at most `COPIES_MAX`. */
  readonly #begun = new Set<object>();

  constructor(bytesPerSecMax: () => number) {
    this.#bytesPerSecMax = bytesPerSecMax;
  }

  /**
   * Returns how many milliseconds the next fetch of a reassigned partition must wait to stay within the rate
   * limit, or 0.
   */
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

  /**
   * Returns whether a partition may be copied now: either its copy is already running, or fewer than
   * `COPIES_MAX` copies are.
   */
  hasSlot(partition: object): boolean {
    return this.#begun.has(partition) || this.#begun.size < COPIES_MAX;
  }

  begin(partition: object): void {
    this.#begun.add(partition);
    assert(this.#begun.size <= COPIES_MAX, 'a copy begins only in a free slot');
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
