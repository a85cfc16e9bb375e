/**
 * Decides how long a batch that is not full waits for more records, unless `lingerMs` is set.
 *
 * A request costs the nodes far more than a record. With many concurrent callers, each response releases some of
 * them, and their next records spread over all leaders. Sending those at once would split the load into ever more
 * and smaller requests. A busy producer therefore waits for all of its responses, as in Nagle's algorithm
 * (RFC 896). docs/internals/tuning.md has the measurements.
 */

/** With fewer unacknowledged records, there is too little to combine, and latency matters more. */
const BUSY_RECORDS_MIN = 32;
const BUSY_LINGER_MS_MAX = 20;
/** A leader whose requests are smaller has no share in the load, so its records have nothing to wait for. */
const REQUEST_RECORDS_MIN = 3;

export class AdaptiveLinger {
  /** The approximate number of unacknowledged records. */
  records = 0;
  readonly #lingerMs: number;
  readonly #inFlightByNode: ReadonlyMap<number, number>;
  readonly #latencyMsByNode = new Map<number, number>();
  readonly #lastRequestByNode = new Map<number, { readonly atMs: number; readonly records: number }>();

  constructor(lingerMs: number, inFlightByNode: ReadonlyMap<number, number>) {
    this.#lingerMs = lingerMs;
    this.#inFlightByNode = inFlightByNode;
  }

  get isBusy(): boolean {
    return this.records >= BUSY_RECORDS_MIN;
  }

  onSent(nodeId: number, records: number, nowMs: number): void {
    this.#lastRequestByNode.set(nodeId, { atMs: nowMs, records });
  }

  observe(nodeId: number, latencyMs: number): void {
    this.#latencyMsByNode.set(nodeId, latencyMs);
  }

  /** Returns the linger for a leader's batches. */
  of(nodeId: number, nowMs: number): number {
    const lingerMs = this.#inFlightByNode.has(nodeId) ? this.#lingerMs : 0;
    if (!this.isBusy || (this.#lastRequestByNode.get(nodeId)?.records ?? 0) < REQUEST_RECORDS_MIN)
      return lingerMs;
    const ownMs = this.#latencyMsByNode.get(nodeId) ?? 0;
    // A node that is far slower than this one, or frozen, would not respond in time to be worth the wait.
    const slowMs = ownMs + Math.max(ownMs, BUSY_LINGER_MS_MAX);
    for (const other of this.#inFlightByNode.keys()) {
      const silentMs = nowMs - (this.#lastRequestByNode.get(other)?.atMs ?? nowMs);
      if (Math.max(silentMs, this.#latencyMsByNode.get(other) ?? 0) <= slowMs)
        return Math.max(lingerMs, Math.min(ownMs, BUSY_LINGER_MS_MAX));
    }
    return lingerMs;
  }
}
