/**
 * Tracks which segments of a log without compaction have single records that a higher layer wants erased. Each
 * replica erases by itself. Every batch keeps its offsets and its producer, so replicas and record counts still agree.
 */

import type { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import type { LogState } from '../log-state.ts';
import type { Segment } from '../segments/segment.ts';

/** A set of records that only grows from one request to the next. */
interface RecordSet {
  has(record: RecordCursor): boolean;
  /** Returns 0 if a range of offsets has none of the records. The number grows with their count. */
  weigh(fromOffset: number, endOffset: number): number;
}

export interface ErasureRequest {
  readonly records: RecordSet;
  /** Records below this offset cause no rewrite, because they are about to be deleted anyway. */
  readonly fromOffset: number;
  /** Records from this offset on stay. */
  readonly endOffset: number;
  /** False cancels the request. */
  isCurrent(): boolean;
}

export class UnwantedRecords {
  readonly #state: LogState;
  /** The weight of what was erased in each segment. After a restart, the segments are examined again. */
  readonly #weights = new WeakMap<Segment, number>();
  #request: ErasureRequest | undefined;

  constructor(state: LogState) {
    this.#state = state;
  }

  /** Changes with each truncation of the log. */
  get generation(): number {
    return this.#state.generation;
  }

  /** What the cleaner's next run erases. */
  get request(): ErasureRequest | undefined {
    const { config } = this.#state;
    return this.#request?.isCurrent() && !config.isCompacted && !config.tiering ? this.#request : undefined;
  }

  set request(request: ErasureRequest | undefined) {
    this.#request = request;
  }

  /** Returns the segments that still have records of a request. */
  segmentsOf(request: ErasureRequest | undefined): Segment[] {
    if (!request) return [];
    const fromOffset = Math.max(request.fromOffset, this.#state.logStartOffset);
    return this.#state.segments.filter(
      (segment) =>
        weightIn(segment, request, fromOffset) > 0 &&
        this.#weights.get(segment) !== weightIn(segment, request),
    );
  }

  wasExamined(segment: Segment): boolean {
    return this.#weights.has(segment);
  }

  /** Notes that the segment at an offset, which may be a new one, has no record of a request. */
  onErased(baseOffset: number, request: ErasureRequest): void {
    const segment = this.#state.segments.find((each) => each.baseOffset === baseOffset);
    if (segment) this.#weights.set(segment, weightIn(segment, request));
  }
}

function weightIn(segment: Segment, { records, endOffset }: ErasureRequest, fromOffset = 0): number {
  const [from, to] = [Math.max(fromOffset, segment.baseOffset), Math.min(endOffset, segment.endOffset)];
  return from < to ? records.weigh(from, to) : 0;
}
