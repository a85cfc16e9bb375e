/** The metadata of one log segment. Its data is in the segment file and in the tail cache. */

import { assert } from '../../../platform/assert.ts';
import { CLOCK_TOLERANCE_MS } from '../../../platform/time/stored-dates.ts';
import { noTransactions, type SegmentTransactions } from '../producers/transactions.ts';
import { type IndexedBatch, SegmentIndex } from './segment-index.ts';

/** Relative offsets and positions in an index are 32 bits wide. */
const RELATIVE_MAX = 0xffffffff;

export class Segment {
  readonly baseOffset: number;
  endOffset: number;
  /** The segment's size, including batches that are not written yet. */
  sizeBytes = 0;
  /** The wall-clock time at which the first batch was appended; for rolling by time. */
  createdWallMs: number;
  /** True while `createdWallMs` is only the time at which the node started. See `LogReader.loadCreationTime`. */
  isAgeUnknown = false;
  /**
   * The wall-clock time of the last append, or the time at which an existing segment was loaded. Retention
   * uses it instead of the record timestamps if those are missing or too far in the future.
   */
  appendedWallMs: number;
  /**
   * The segment's offset and time index. It is always loaded for a non-empty active segment, and on demand
   * for a closed segment.
   */
  index: SegmentIndex | undefined;
  /**
   * The largest record timestamp in the segment. For a closed segment it may be `undefined` until the index
   * is loaded.
   */
  maxTimestamp: number | undefined = -1;
  /**
   * The segment's aborted and open transactions. They are always loaded for the active segment, and on demand
   * for a closed segment.
   */
  transactions: SegmentTransactions | undefined = noTransactions();
  /** True once the file exists and its directory entry is durable. */
  created = false;
  /** True once a write to the segment file has begun, so that the file may exist on disk. */
  mayExist = false;
  /** True after a failed fsync. Unsynced data must be written again before another fsync can be trusted. */
  mustRewrite = false;
  /** True once the segment was removed from the log. In-flight reads must look up their segment again. */
  removed = false;
  /** The time at which the segment was created or last scrubbed, or 0 if unknown. */
  checkedWallMs: number;
  /** The number of bytes at the start of the segment that a segment checkpoint is known to cover. */
  checkpointedBytes = 0;
  /** Incremented by each truncation of this segment, so that in-flight reads can detect stale data. */
  generation = 0;
  /** The smallest size to which the segment was truncated since its key index last looked. */
  truncatedToBytes: number | undefined;

  constructor(baseOffset: number, createdWallMs: number, index?: SegmentIndex) {
    this.baseOffset = baseOffset;
    this.endOffset = baseOffset;
    this.createdWallMs = createdWallMs;
    this.appendedWallMs = createdWallMs;
    this.checkedWallMs = createdWallMs;
    this.index = index;
  }

  /** Creates a segment for a file that exists already. Its index is loaded when needed. */
  static ofFile(baseOffset: number, endOffset: number, sizeBytes: number, nowWallMs: number): Segment {
    const segment = new Segment(baseOffset, nowWallMs);
    segment.endOffset = endOffset;
    segment.sizeBytes = sizeBytes;
    segment.maxTimestamp = undefined;
    segment.transactions = undefined;
    segment.created = true;
    segment.mayExist = true;
    segment.checkedWallMs = 0;
    return segment;
  }

  /** Returns whether the segment must be rolled before appending `batch`. An empty segment accepts any batch. */
  mustRoll(batch: IndexedBatch, nowWallMs: number, segmentBytes: number, segmentMs: number): boolean {
    if (this.sizeBytes === 0) return false;
    const sizeBytes = this.sizeBytes + batch.sizeBytes;
    return (
      sizeBytes > segmentBytes ||
      sizeBytes > RELATIVE_MAX ||
      batch.lastOffset - this.baseOffset > RELATIVE_MAX ||
      this.isOlderThan(segmentMs, nowWallMs)
    );
  }

  /** A segment that a wrong clock has dated far in the future counts as old, because an early roll loses nothing. */
  isOlderThan(ageMs: number, nowWallMs: number): boolean {
    const sinceMs = nowWallMs - this.createdWallMs;
    return sinceMs > ageMs || -sinceMs > ageMs + CLOCK_TOLERANCE_MS;
  }

  /** Adds a batch to the end of the segment; returns its position. */
  add(batch: IndexedBatch, nowWallMs: number, indexIntervalBytes: number): number {
    const position = this.sizeBytes;
    if (position === 0) {
      this.createdWallMs = nowWallMs;
      this.isAgeUnknown = false;
      this.index = new SegmentIndex(this.baseOffset, indexIntervalBytes);
    }
    assert(this.index, 'the index of the active segment is loaded');
    this.index.add(batch);
    this.appendedWallMs = nowWallMs;
    this.sizeBytes = position + batch.sizeBytes;
    this.endOffset = batch.lastOffset + 1;
    this.maxTimestamp = this.index.maxTimestamp;
    return position;
  }

  /** Removes the batch at `offset` and `position`, and all later batches. */
  truncate(offset: number, position: number): void {
    this.generation += 1;
    this.truncatedToBytes = Math.min(position, this.truncatedToBytes ?? position);
    this.index?.truncate(offset, position);
    this.endOffset = offset;
    this.sizeBytes = position;
    this.maxTimestamp = this.index?.maxTimestamp;
  }
}

/** The last segment that begins at or before `offset`. */
export function segmentFor(segments: readonly Segment[], offset: number): Segment | undefined {
  let low = 0;
  let high = segments.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((segments[middle]?.baseOffset ?? 0) <= offset) low = middle + 1;
    else high = middle;
  }
  return segments[low - 1];
}
