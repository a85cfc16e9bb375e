/**
 * A forced promotion or a restore skips the offsets that the lost cluster may have issued, so that an offset never
 * names two records. These functions count offsets without such gaps. Pure: no I/O.
 */

/** Skipped offsets, from `baseOffset` up to, but excluding, `endOffset`. */
export interface OffsetGap {
  /** The first skipped offset. */
  readonly baseOffset: number;
  /** The offset at which the records continue. */
  readonly endOffset: number;
}

/** The gaps of a partition, in ascending order and disjoint. */
export type OffsetGaps = readonly OffsetGap[] | null | undefined;

interface Origin {
  readonly endOffsets: readonly number[];
  readonly resumeOffsets?: readonly number[] | undefined;
}

/** Round offsets show an operator which records came after a failover. */
const STEP = 1e9;
/** The sustained write rate of one partition that a gap allows for. */
const OFFSETS_PER_MS = 100;
/** Every 2^32 offsets require a segment. */
const GAP_MAX = 100 * STEP;

/** Returns the offset at which a log continues whose original may have been written for another `lostMs`. */
export const resumeOffsetAfter = (endOffset: number, lostMs: number): number =>
  Math.ceil((endOffset + Math.min(STEP + Math.max(0, lostMs) * OFFSETS_PER_MS, GAP_MAX)) / STEP) * STEP;

/** True for an offset at which a log can continue or start after a gap. */
export const isResumeOffset = (offset: number): boolean => offset > 0 && offset % STEP === 0;

/** Returns the gaps that the origins of a topic have left in one partition. */
export function gapsOf(origins: readonly Origin[], partition: number): OffsetGap[] {
  const gaps: OffsetGap[] = [];
  const all = origins
    .map(({ endOffsets, resumeOffsets }) => ({
      baseOffset: endOffsets[partition] ?? 0,
      endOffset: resumeOffsets?.[partition] ?? 0,
    }))
    .filter(({ baseOffset, endOffset }) => baseOffset < endOffset)
    .sort((a, b) => a.baseOffset - b.baseOffset);
  for (const gap of all) {
    const last = gaps.at(-1);
    if (!last || last.endOffset < gap.baseOffset) gaps.push(gap);
    else gaps[gaps.length - 1] = { ...last, endOffset: Math.max(last.endOffset, gap.endOffset) };
  }
  return gaps;
}

/** Counts the offsets from `from` up to, but excluding, `to` that were not skipped. */
export function countOffsets(gaps: OffsetGaps, from: number, to: number): number {
  let count = Math.max(0, to - from);
  for (const { baseOffset, endOffset } of gaps ?? [])
    count -= Math.max(0, Math.min(to, endOffset) - Math.max(from, baseOffset));
  return count;
}

/** Moves an offset forward or back `by` offsets that were not skipped. The result can be negative. */
export function shifted(gaps: OffsetGaps, from: number, by: number): number {
  let offset = countOffsets(gaps, 0, from) + by;
  for (const { baseOffset, endOffset } of gaps ?? [])
    if (offset >= baseOffset) offset += endOffset - baseOffset;
  return offset;
}

/** Moves an offset that is inside a gap to the end of that gap. */
export const pastGaps = (gaps: OffsetGaps, offset: number): number =>
  gaps?.find(({ baseOffset, endOffset }) => baseOffset <= offset && offset < endOffset)?.endOffset ?? offset;

/** The most offsets that one request may restore or skip, because every 2^31 offsets require a segment. */
export const RESTORE_OFFSETS_MAX = 2 ** 32;
