/**
 * Slows all clients down before their buffers are full. Each connection has its own limits, but those add up with the
 * number of connections, and `BufferBudget` can only close them. Requests of other nodes are exempt.
 */

/** A smaller response or write is not counted, and a response may always have this size. */
export const LARGE_BYTES = 64 * 1024;
/**
 * The part of the budget that the large responses divide. A response keeps its size when others follow, so 1,000 that
 * start together need 7.5 times that part (the harmonic number), which still fits the default.
 */
const RESPONSES_SHARE = 1 / 8;
const WRITES_SHARE = 1 / 2;

export class ClientLoad {
  /** The number of large responses that are being read from the log, or are not sent yet. */
  responses = 0;
  /** The size of the Produce requests that have no response yet. */
  writeBytes = 0;
  readonly #bytesMax: number;
  readonly #paused = new Set<() => void>();

  /** `bytesMax` is `limits.connectionBuffersBytesMax`. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The size that one more response may have. */
  get responseBytesMax(): number {
    return Math.max(LARGE_BYTES, Math.floor((RESPONSES_SHARE * this.#bytesMax) / (this.responses + 1)));
  }

  /**
   * Returns whether a connection whose writes have `ownBytes` may start another one. If not, `retry` is called once
   * there is room, unless it is withdrawn.
   */
  admitWrite(ownBytes: number, retry: () => void): boolean {
    if (ownBytes < LARGE_BYTES || this.#hasRoom) return true;
    this.#paused.add(retry);
    return false;
  }

  withdraw(retry: () => void): void {
    this.#paused.delete(retry);
  }

  /** Resumes paused connections in order, as far as there is room. Call it after a write has completed. */
  resume(): void {
    if (this.#paused.size === 0) return;
    for (const retry of this.#paused) {
      if (!this.#hasRoom) return;
      this.#paused.delete(retry);
      retry();
    }
  }

  get #hasRoom(): boolean {
    return this.writeBytes < WRITES_SHARE * this.#bytesMax;
  }
}
