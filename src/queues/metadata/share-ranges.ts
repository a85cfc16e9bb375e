/**
 * The durable delivery state of a share partition: a start offset, and sorted, disjoint ranges above it. An
 * offset in no range has never failed and is not finished. Equal neighbors are merged, so the number of ranges
 * depends on the number of unfinished records and not on the distance between them.
 */

import { countOffsets, type OffsetGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import type { Infer } from '../../core/protocol/schema.ts';
import type { shareRange } from '../protocol/messages/write-share-state.ts';
import { bitsOf, bitsWithin, blockOf, countBits, forEachRun, hasBit } from './packed-ranges.ts';

/** This many finished ranges in one block are packed. */
const PACKED_RANGES_MIN = 4;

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
    finishedBits: null,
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
  const [range] = overlapping(ranges, { firstOffset: offset, lastOffset: offset });
  return range !== undefined && (range.state === RANGE_STATE.finished || hasBit(range, offset));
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
  const subtract = (firstOffset: number, lastOffset: number, isRunFinished: boolean) => {
    if (isRunFinished) lag -= countOffsets(gaps, firstOffset, lastOffset + 1);
  };
  for (const range of within(ranges, from, endOffset))
    if (!range.finishedBits)
      subtract(range.firstOffset, range.lastOffset, range.state === RANGE_STATE.finished);
    else if (
      countOffsets(gaps, range.firstOffset, range.lastOffset + 1) >
      range.lastOffset - range.firstOffset
    )
      lag -= countBits(range);
    else forEachRun(range, subtract);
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
 * The start offset then advances to the oldest unfinished record. `packs` requires the feature level `keyFairness`.
 */
export function advance(stored: ShareProgress, changes: ShareProgress, packs = false): ShareProgress {
  const startOffset = Math.max(stored.startOffset, changes.startOffset);
  const ranges: ShareRange[] = [];
  const storedRanges = new RangeCursor(stored.ranges);
  const changedRanges = new RangeCursor(changes.ranges);
  for (let offset = startOffset; offset < Number.POSITIVE_INFINITY;) {
    const before = storedRanges.seek(offset);
    const change = changedRanges.seek(offset);
    const end = Math.min(storedRanges.boundary, changedRanges.boundary);
    const range = before?.state === RANGE_STATE.finished ? before : (change ?? before);
    if (before?.finishedBits && change && change.state !== RANGE_STATE.finished)
      forEachRun(resized(before, offset, end - 1), (firstOffset, lastOffset, isRunFinished) =>
        append(
          ranges,
          isRunFinished
            ? finishedRange({ firstOffset, lastOffset })
            : resized(change, firstOffset, lastOffset),
        ),
      );
    else if (range) append(ranges, resized(range, offset, end - 1));
    offset = end;
  }
  const isPacked = packs || stored.ranges.some(({ finishedBits }) => finishedBits);
  return withoutFinishedStart(startOffset, isPacked ? packed(ranges) : ranges);
}

function withoutFinishedStart(fromOffset: number, ranges: ShareRange[]): ShareProgress {
  let startOffset = fromOffset;
  for (const range of ranges) {
    if (range.firstOffset > startOffset) break;
    if (range.state === RANGE_STATE.finished) startOffset = range.lastOffset + 1;
    else while (startOffset <= range.lastOffset && hasBit(range, startOffset)) startOffset++;
  }
  return { startOffset, ranges: startOffset === fromOffset ? ranges : within(ranges, startOffset) };
}

/** Joins the finished and packed ranges that follow each other in a block. */
function packed(ranges: readonly ShareRange[]): ShareRange[] {
  const result: ShareRange[] = [];
  const fits = (range: ShareRange | undefined, block: number) =>
    (range?.finishedBits || range?.state === RANGE_STATE.finished) && blockOf(range.lastOffset) === block;
  for (let from = 0, to = 0; from < ranges.length; from = to) {
    const { firstOffset } = ranges[from] as ShareRange;
    let hasBits = false;
    for (; fits(ranges[to], blockOf(firstOffset)); to++) hasBits ||= Boolean(ranges[to]?.finishedBits);
    to = Math.max(to, from + 1);
    if (to - from < (hasBits ? 2 : PACKED_RANGES_MIN)) {
      for (let at = from; at < to; at++) append(result, ranges[at] as ShareRange);
      continue;
    }
    const span = finishedRange({ firstOffset, lastOffset: (ranges[to - 1] as ShareRange).lastOffset });
    const finishedBits = bitsOf(ranges.slice(from, to), span);
    append(result, finishedBits ? { ...span, state: RANGE_STATE.available, finishedBits } : span);
  }
  return result;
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
  if (range.state === RANGE_STATE.available && isUntouched && !range.finishedBits) return;
  const last = ranges.at(-1);
  if (last?.lastOffset === range.firstOffset - 1 && haveSameState(last, range))
    ranges[ranges.length - 1] = resized(last, last.firstOffset, range.lastOffset);
  else ranges.push(range);
}

function haveSameState(a: ShareRange, b: ShareRange): boolean {
  if (a.state !== b.state || a.finishedBits || b.finishedBits) return false;
  if (a.state === RANGE_STATE.finished) return true;
  if (a.holder !== b.holder || a.isPostponed !== b.isPostponed) return false;
  return a.deliveryCount === b.deliveryCount && a.retryAtMs === b.retryAtMs && a.error === b.error;
}

function resized<Range extends OffsetRange & Pick<ShareRange, 'finishedBits'>>(
  range: Range,
  firstOffset: number,
  lastOffset: number,
): Range {
  const isSame = range.firstOffset === firstOffset && range.lastOffset === lastOffset;
  if (isSame) return range;
  if (!range.finishedBits) return { ...range, firstOffset, lastOffset };
  return { ...range, firstOffset, lastOffset, finishedBits: bitsWithin(range, firstOffset, lastOffset) };
}
