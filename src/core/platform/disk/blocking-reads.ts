/**
 * Small reads on the event loop's own thread. A read from the page cache there costs a fraction of one through
 * the thread pool, and a lookup by key makes two in a row. Node.js cannot ask whether a read would block, so the time
 * that cache misses have blocked is limited instead. Beyond that limit, reads use the pool and overlap.
 */

import { readSync } from 'node:fs';

const READ_BYTES_MAX = 32 * 2 ** 10;
/** A read that takes longer than this has missed the page cache, or the process was preempted. */
const CACHE_HIT_MS_MAX = 0.04;
/** Misses may block for this share of the time, and for `BURST_MS` and one more read in a row. */
const BLOCKED_SHARE = 0.2;
const BURST_MS = 1;
/** A read through the pool occupies the event loop for about this long, so each blocking read earns that time. */
const POOLED_READ_MS = 0.025;
/** A disk that has hung once is tried again after this long. */
const PAUSE_MS_MAX = 10_000;

export interface BlockingReadsHost {
  nowMs(): number;
  read(descriptor: number, buffer: Uint8Array, position: number): number;
  /** The blocks that the process has read from disks. */
  diskBlocks(): number;
}

export class BlockingReads {
  readonly #host: BlockingReadsHost;
  /** A token bucket, as the time from which it has tokens again. */
  #allowedAtMs = Number.NEGATIVE_INFINITY;
  #diskBlocks = 0;
  #wasSlow = false;

  constructor(host: BlockingReadsHost) {
    this.#host = host;
  }

  /** Reads into `buffer` if that is likely to be quick, and returns the bytes read. The caller reads the rest. */
  tryRead(descriptor: number, buffer: Uint8Array, position: number): number {
    const host = this.#host;
    const startMs = host.nowMs();
    if (buffer.length > READ_BYTES_MAX || startMs < this.#allowedAtMs) return 0;
    let bytes = 0;
    try {
      bytes = host.read(descriptor, buffer, position);
    } catch {
      // The caller's own read reports the error.
    }
    const elapsedMs = host.nowMs() - startMs;
    const isSlow = elapsedMs > CACHE_HIT_MS_MAX;
    // Some file systems do not count blocks, but preemption rarely hits two reads in a row.
    if (isSlow && (this.#wasSlow || this.#hasReadDisk())) {
      const fullAtMs = startMs - BURST_MS / BLOCKED_SHARE;
      this.#allowedAtMs =
        Math.max(this.#allowedAtMs, fullAtMs) + Math.min(elapsedMs / BLOCKED_SHARE, elapsedMs + PAUSE_MS_MAX);
    }
    this.#allowedAtMs -= POOLED_READ_MS / BLOCKED_SHARE;
    this.#wasSlow = isSlow;
    return bytes;
  }

  #hasReadDisk(): boolean {
    const before = this.#diskBlocks;
    this.#diskBlocks = this.#host.diskBlocks();
    return this.#diskBlocks > before;
  }
}

export const blockingReads: BlockingReads = new BlockingReads({
  nowMs: () => performance.now(),
  read: (descriptor, buffer, position) => readSync(descriptor, buffer, 0, buffer.length, position),
  diskBlocks: () => process.resourceUsage().fsRead,
});
