/**
 * Throttles compaction I/O. Background work adds latency to produce requests, so the cleaner runs well below
 * its rate limit as long as it keeps up with new writes.
 */

import type { Timers } from '../../../platform/ports.ts';
import { sleep } from '../../../platform/time/retry.ts';
import type { PartitionLog } from '../partition-log.ts';
import { bytesOf, type DirtyPart } from './dirty-part.ts';

/** While the cleaner keeps up with new writes, its rate limit is divided by this factor. */
const SLOWDOWN_FACTOR = 8;

export interface CleanerThrottleOptions {
  readonly timers: Timers;
  readonly bytesPerSecondMax: () => number;
  readonly logs: () => Iterable<PartitionLog>;
}

export class CleanerThrottle {
  readonly #options: CleanerThrottleOptions;
  /**
   * The number of uncompacted records in the log being compacted. `#workBytes` is an upper bound on the bytes
   * that must be read and written to compact them.
   */
  #dirtyRecords = 0;
  #workBytes = 0;
  #doneBytes = 0;
  /**
   * The sum of the end offsets of all compacted logs when the current compaction started. The growth of that
   * sum is the number of records appended since then.
   */
  #recordsBefore = 0;

  constructor(options: CleanerThrottleOptions) {
    this.#options = options;
  }

  begin({ segments, dirtyBytes, dirtyRecords }: DirtyPart): void {
    this.#dirtyRecords = dirtyRecords;
    this.#workBytes = dirtyBytes + 2 * bytesOf(segments);
    this.#doneBytes = 0;
    this.#recordsBefore = this.#records();
  }

  /** Sleeps long enough to stay within the rate limit after `bytes` were read or written. */
  after(bytes: number): Promise<void> {
    const { timers, bytesPerSecondMax } = this.#options;
    this.#doneBytes += bytes;
    const delayMs = (bytes / bytesPerSecondMax()) * 1000 * (this.#isBehind() ? 1 : SLOWDOWN_FACTOR);
    return sleep(timers, delayMs);
  }

  /** Returns whether more records were appended to compacted logs than were cleaned since `begin`. */
  #isBehind(): boolean {
    const cleaned = (this.#dirtyRecords * this.#doneBytes) / this.#workBytes;
    return this.#records() - this.#recordsBefore > cleaned;
  }

  #records(): number {
    let sum = 0;
    for (const { config, logEndOffset } of this.#options.logs()) if (config.isCompacted) sum += logEndOffset;
    return sum;
  }
}
