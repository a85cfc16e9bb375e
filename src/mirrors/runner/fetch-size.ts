/** Sizes the fetches from one broker by the bandwidth and the latency that they have met. Pure: no I/O. */

const MIB = 1024 * 1024;
/** A fetch starts small, and is then sized to take `FETCH_MS`. On a slow link, a larger one would time out. */
const BYTES_MIN = 128 * 1024;
const BYTES_MAX = 16 * MIB;
const FETCH_MS = 4_000;
/** The limits for a nearby broker. Larger fetches would only use more memory. */
const NEAR_BYTES = 4 * MIB;
export const NEAR_PARTITION_BYTES = MIB;
/** One fetch is in flight, so the limits grow with the latency: by the nearby ones for each multiple of this. */
const NEAR_MS = 20;
const SCALE_MAX = 8;

export class FetchSize {
  #fittingBytes = BYTES_MIN;
  /**
   * The fastest fetch that returned records, which includes the round trip and any read from tiered storage. An
   * average would grow with the size of the fetches, and so feed itself.
   */
  #latencyMs: number | undefined;

  get bytesMax(): number {
    return Math.min(this.#fittingBytes, NEAR_BYTES * this.#scale);
  }

  get partitionBytesMax(): number {
    return NEAR_PARTITION_BYTES * this.#scale;
  }

  /** Learns from a fetch. One that failed has 0 bytes. */
  note(bytes: number, elapsedMs: number): void {
    if (elapsedMs > FETCH_MS || bytes > Math.min(this.bytesMax, this.partitionBytesMax) / 4)
      this.#fittingBytes = Math.max(
        BYTES_MIN,
        Math.min((bytes * FETCH_MS) / Math.max(1, elapsedMs), BYTES_MAX),
      );
    if (bytes > 0) this.#latencyMs = Math.min(this.#latencyMs ?? elapsedMs, elapsedMs);
  }

  get #scale(): number {
    return Math.max(1, Math.min(Math.floor((this.#latencyMs ?? 0) / NEAR_MS), SCALE_MAX));
  }
}
