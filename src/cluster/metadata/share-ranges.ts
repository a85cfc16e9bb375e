/**
 * The durable delivery state of a share partition: a start offset, and sorted, disjoint ranges above it. An
 * offset in no range has never failed and is not finished. Equal neighbors are merged, so the number of ranges
 * depends on the number of unfinished records and not on the distance between them.
 */

import type { shareRange } from '../../protocol/messages/write-share-state.ts';
import { countOffsets, type OffsetGaps } from '../../protocol/offset-gaps.ts';
import type { Infer } from '../../protocol/schema.ts';

/** The durable states of a record, numbered as in Kafka. A leased record is stored as available. */
export const RANGE_STATE = {
  available: 0,
  /** Acknowledged or archived. Storing both alike lets their ranges merge. */
  finished: 2,
  /** Waiting to be written to the dead-letter topic (KIP-1191). */
  archiving: 3,
} as const;

/** An inclusive range of offsets. */
export interface OffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** Consecutive records with the same durable delivery state. */
export type ShareRange = Readonly<Infer<typeof shareRange>>;

/** The progress of a share group in one partition. */
export interface ShareProgress {
  /** The oldest unfinished offset, or -1 until the leader has applied `share.auto.offset.reset`. */
  readonly startOffset: number;
  readonly ranges: readonly ShareRange[];
}

/** Returns a range of finished records. */
export function finishedRange({ firstOffset, lastOffset }: OffsetRange): ShareRange {
  return {
    firstOffset,
    lastOffset,
    state: RANGE_STATE.finished,
    deliveryCount: 0,
    retryAtMs: 0,
    error: null,
    holder: null,
    isPostponed: false,
  };
}

/** True if the ranges are non-empty, non-negative, sorted and disjoint. */
export function areAscending(ranges: readonly OffsetRange[]): boolean {
  return ranges.every(
    ({ firstOffset, lastOffset }, i) =>
      firstOffset > (ranges[i - 1]?.lastOffset ?? -1) && lastOffset >= firstOffset,
  );
}

/** Returns those of the sorted, disjoint `ranges` that overlap the given range. */
export function overlapping<Range extends OffsetRange>(
  ranges: readonly Range[],
  { firstOffset, lastOffset }: OffsetRange,
): Range[] {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as Range).lastOffset < firstOffset) low = middle + 1;
    else high = middle;
  }
  while (high < ranges.length && (ranges[high] as Range).firstOffset <= lastOffset) high++;
  return ranges.slice(low, high);
}

/** True if the record at `offset` will never be delivered again. */
export function isFinished({ startOffset, ranges }: ShareProgress, offset: number): boolean {
  if (offset < startOffset) return true;
  return overlapping(ranges, { firstOffset: offset, lastOffset: offset })[0]?.state === RANGE_STATE.finished;
}

/** Counts the unfinished offsets of a log that spans `logStartOffset` up to, but excluding, `endOffset`. */
export function lagOf(
  { startOffset, ranges }: ShareProgress,
  logStartOffset: number,
  endOffset: number,
  gaps?: OffsetGaps,
): number {
  const from = Math.max(startOffset, logStartOffset);
  let lag = countOffsets(gaps, from, endOffset);
  for (const { state, firstOffset, lastOffset } of within(ranges, from, endOffset))
    if (state === RANGE_STATE.finished) lag -= countOffsets(gaps, firstOffset, lastOffset + 1);
  return lag;
}

/** Returns the parts of the ranges from the offset `from` up to, but excluding, `to`. */
export function within<Range extends OffsetRange>(
  ranges: readonly Range[],
  from: number,
  to = Number.POSITIVE_INFINITY,
): Range[] {
  if (to <= from) return [];
  return overlapping(ranges, { firstOffset: from, lastOffset: to - 1 }).map((range) =>
    resized(range, Math.max(from, range.firstOffset), Math.min(to - 1, range.lastOffset)),
  );
}

/**
 * Overlays changes on the stored progress. Finished records stay finished, so repeating a change is harmless.
 * The start offset then advances to the oldest unfinished record.
 */
export function advance(stored: ShareProgress, changes: ShareProgress): ShareProgress {
  const startOffset = Math.max(stored.startOffset, changes.startOffset);
  const ranges: ShareRange[] = [];
  const storedRanges = new RangeCursor(stored.ranges);
  const changedRanges = new RangeCursor(changes.ranges);
  for (let offset = startOffset; offset < Number.POSITIVE_INFINITY; ) {
    const before = storedRanges.seek(offset);
    const change = changedRanges.seek(offset);
    const end = Math.min(storedRanges.boundary, changedRanges.boundary);
    const range = before?.state === RANGE_STATE.finished ? before : (change ?? before);
    if (range) append(ranges, resized(range, offset, end - 1));
    offset = end;
  }
  const [first] = ranges;
  if (first?.state !== RANGE_STATE.finished || first.firstOffset > startOffset)
    return { startOffset, ranges };
  return { startOffset: first.lastOffset + 1, ranges: ranges.slice(1) };
}

/** Looks up ascending offsets in sorted ranges. */
class RangeCursor {
  /** The next offset for which `seek` has a different result. */
  boundary = 0;
  readonly #ranges: readonly ShareRange[];
  #index = 0;

  constructor(ranges: readonly ShareRange[]) {
    this.#ranges = ranges;
  }

  /** Returns the range that contains the offset, if any. */
  seek(offset: number): ShareRange | undefined {
    let range = this.#ranges[this.#index];
    while (range && range.lastOffset < offset) range = this.#ranges[++this.#index];
    if (range && range.firstOffset <= offset) {
      this.boundary = range.lastOffset + 1;
      return range;
    }
    this.boundary = range?.firstOffset ?? Number.POSITIVE_INFINITY;
    return undefined;
  }
}

function append(ranges: ShareRange[], range: ShareRange): void {
  const isUntouched = range.deliveryCount === 0 && range.retryAtMs === 0 && !range.holder;
  if (range.state === RANGE_STATE.available && isUntouched) return;
  const last = ranges.at(-1);
  if (last?.lastOffset === range.firstOffset - 1 && haveSameState(last, range))
    ranges[ranges.length - 1] = resized(last, last.firstOffset, range.lastOffset);
  else ranges.push(range);
}

function haveSameState(a: ShareRange, b: ShareRange): boolean {
  if (a.state !== b.state) return false;
  if (a.state === RANGE_STATE.finished) return true;
  if (a.holder !== b.holder || a.isPostponed !== b.isPostponed) return false;
  return a.deliveryCount === b.deliveryCount && a.retryAtMs === b.retryAtMs && a.error === b.error;
}

function resized<Range extends OffsetRange>(range: Range, firstOffset: number, lastOffset: number): Range {
  const isSame = range.firstOffset === firstOffset && range.lastOffset === lastOffset;
  return isSame ? range : { ...range, firstOffset, lastOffset };
}
