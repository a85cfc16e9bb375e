/** Reads whole segments for compaction and scrubbing, in small, throttled steps. */

import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { CorruptSegment, type LogReader } from '../reading/log-reader.ts';
import type { Segment } from './segment.ts';
import type { ScanStart, SegmentScan } from './segment-scan.ts';

/** Bytes processed per step. A step lasts a few milliseconds, and the node serves requests between steps. */
export const STEP_BYTES = 256 * 2 ** 10;

export interface Throttle {
  /** Sleeps long enough to stay within the rate limit after `bytes` were read or written. */
  after(bytes: number): Promise<void>;
}

/**
 * Thrown to cancel a compaction or scrub because its log was truncated, closed or removed, or because the job
 * has to stop.
 */
export class Interrupted extends Error {}
registerTwin('Interrupted', Interrupted);

export class Walk {
  readonly #reader: LogReader;
  readonly #throttle: Throttle;
  readonly isCancelled: () => boolean;

  constructor(reader: LogReader, throttle: Throttle, isCancelled: () => boolean) {
    this.#reader = reader;
    this.#throttle = throttle;
    this.isCancelled = isCancelled;
  }

  /** Throws `Interrupted` if the walk was cancelled or one of `segments` was removed. */
  check(segments: readonly Segment[]): void {
    if (this.isCancelled() || segments.some(({ removed }) => removed)) throw new Interrupted();
  }

  /**
   * Iterates over a segment, yielding after each step. `read` validates the next batches and returns where
   * they end.
   */
  async *steps(
    segment: Segment,
    read: (from: ScanStart) => Promise<SegmentScan>,
    endPosition = segment.sizeBytes,
  ): AsyncGenerator<void> {
    const { baseOffset } = segment;
    let at = { position: 0, offset: baseOffset };
    while (at.position < endPosition) {
      const scan = await this.#reader.within(segment, async () => {
        const scanned = await read({ ...at, endPosition, chunkBytes: STEP_BYTES });
        if (scanned.position === at.position) throw new CorruptSegment(segment, scanned.nextOffset);
        return scanned;
      });
      this.check([segment]);
      if (scan === undefined) throw new Interrupted();
      yield;
      await this.#throttle.after(scan.position - at.position);
      this.check([segment]);
      at = { position: scan.position, offset: scan.nextOffset };
    }
  }
}
