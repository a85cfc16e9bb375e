/**
 * Measures the longest time for which a partition had pending records but acknowledged none. Partitions are
 * measured separately, since healthy ones would hide those that wait for a new leader.
 */
export class Unavailability {
  readonly #partitions = new Map<number, { waiting: number; sinceMs: number }>();
  #longestMs = 0;

  get longestMs(): number {
    return this.#longestMs;
  }

  sent(partition: number, records: number, nowMs: number): void {
    const state = this.#partitions.get(partition);
    if (!state) this.#partitions.set(partition, { waiting: records, sinceMs: nowMs });
    else {
      if (state.waiting === 0) state.sinceMs = nowMs;
      state.waiting += records;
    }
  }

  acknowledged(partition: number, records: number, nowMs: number): void {
    const state = this.#partitions.get(partition);
    if (!state) return;
    this.#longestMs = Math.max(this.#longestMs, nowMs - state.sinceMs);
    state.sinceMs = nowMs;
    state.waiting -= records;
  }

  /** The longest time for which any partition has been waiting until now. */
  waitingMs(nowMs: number): number {
    const waits = [...this.#partitions.values()].filter(({ waiting }) => waiting > 0);
    return Math.max(0, ...waits.map(({ sinceMs }) => nowMs - sinceMs));
  }
}
