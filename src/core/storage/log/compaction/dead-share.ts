/**
 * Decides when a log of state, such as a changelog, is compacted: once half of it may be dead, whatever the size of
 * its segments. Does no I/O.
 */

import { EARLY_BYTES_MIN } from './dirty-part.ts';

/** The size of a record until the first compaction since startup has counted them. */
const ASSUMED_RECORD_BYTES = 256;
/** A compaction is wasted if both the new bytes and the freed ones are below this share of the log. */
const WORTHWHILE_SHARE = 0.25;

export interface LogSizes {
  readonly cleanBytes: number;
  readonly dirtyBytes: number;
  readonly dirtyRecords: number;
}

export class DeadShare {
  #recordsKept: number | undefined;
  /** Doubles with each wasted compaction, so that a small, busy key cannot keep a large log rewriting. */
  #backoff = 1;

  mayBeHigh({ cleanBytes, dirtyBytes, dirtyRecords }: LogSizes, dirtyRatioMin: number): boolean {
    if (dirtyBytes >= EARLY_BYTES_MIN && dirtyBytes > dirtyRatioMin * (cleanBytes + dirtyBytes)) return true;
    // A small tombstone can end a large value, so records are counted too.
    const records = this.#recordsKept ?? cleanBytes / ASSUMED_RECORD_BYTES;
    return cleanBytes >= EARLY_BYTES_MIN && 2 * dirtyRecords > Math.max(records, 1) * this.#backoff;
  }

  onCompacted(
    dirtyBytes: number,
    done: Readonly<Record<'bytesRead' | 'bytesKept' | 'recordsKept', number>>,
  ): void {
    const isWasted =
      Math.max(dirtyBytes, done.bytesRead - done.bytesKept) < WORTHWHILE_SHARE * done.bytesRead;
    this.#backoff = isWasted ? 2 * this.#backoff : 1;
    this.#recordsKept = done.recordsKept;
  }
}
