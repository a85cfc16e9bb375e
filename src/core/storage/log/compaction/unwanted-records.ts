/**
 * Erases single records from a log that is not compacted, such as removed jobs and purged dead letters. A higher layer
 * sets a request, this class finds the segments that still need a rewrite, and the log cleaner rewrites them.
 *
 * Each replica erases independently. Every batch keeps its offsets and its producer, so replicas and record counts
 * still agree.
 */

import type { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import type { LogState } from '../log-state.ts';
import type { Segment } from '../segments/segment.ts';

/** The records to erase. The set only grows from one request to the next. */
interface RecordSet {
  has(record: RecordCursor): boolean;
  /**
   * Returns a change counter for a range of offsets. It is 0 if the set has no record there, and grows whenever the set
   * gains one there. It need not be the number of records.
   */
  versionIn(fromOffset: number, endOffset: number): number;
}

export interface ErasureRequest {
  readonly records: RecordSet;
  /** Records below this offset cause no rewrite, because they are about to be deleted anyway. */
  readonly fromOffset: number;
  /** Records from this offset on are never erased. */
  readonly endOffset: number;
  /** Returns false once the request is outdated, which also cancels a rewrite in progress. */
  isCurrent(): boolean;
}

export class UnwantedRecords {
  readonly #state: LogState;
  /**
   * The version of the record set with which each segment was last erased. A segment needs another rewrite once its
   * version differs. This is not stored, so the segments are examined again after a restart.
   */
  readonly #erasedVersions = new WeakMap<Segment, number>();
  #request: ErasureRequest | undefined;

  constructor(state: LogState) {
    this.#state = state;
  }

  /** Changes with each truncation of the log, after which the offsets of a request may name other records. */
  get generation(): number {
    return this.#state.generation;
  }

  /** The request for the cleaner's next run. Undefined if it is outdated, or if the log is compacted or tiered. */
  get request(): ErasureRequest | undefined {
    const { config } = this.#state;
    return this.#request?.isCurrent() && !config.isCompacted && !config.tiering ? this.#request : undefined;
  }

  set request(request: ErasureRequest | undefined) {
    this.#request = request;
  }

  /** Returns the segments that may still contain records of a request. */
  segmentsOf(request: ErasureRequest | undefined): Segment[] {
    if (!request) return [];
    const fromOffset = Math.max(request.fromOffset, this.#state.logStartOffset);
    return this.#state.segments.filter(
      (segment) =>
        versionOf(segment, request, fromOffset) > 0 &&
        this.#erasedVersions.get(segment) !== versionOf(segment, request),
    );
  }

  /** True if the cleaner has checked a segment for any request since the log was opened. */
  wasExamined(segment: Segment): boolean {
    return this.#erasedVersions.has(segment);
  }

  /** Notes that a segment no longer has records of a request. It takes an offset, because a rewrite replaces the segment. */
  onErased(baseOffset: number, request: ErasureRequest): void {
    const segment = this.#state.segments.find((each) => each.baseOffset === baseOffset);
    if (segment) this.#erasedVersions.set(segment, versionOf(segment, request));
  }
}

function versionOf(segment: Segment, { records, endOffset }: ErasureRequest, fromOffset = 0): number {
  const [from, to] = [Math.max(fromOffset, segment.baseOffset), Math.min(endOffset, segment.endOffset)];
  return from < to ? records.versionIn(from, to) : 0;
}
