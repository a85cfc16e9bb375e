import { UsageError } from '../run.ts';

/** A range of offsets or indexes. `from` is inclusive and `to` is exclusive. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export const EVERY_OFFSET: OffsetRange = { from: 0, to: Number.POSITIVE_INFINITY };

/** Parses `10:20` (offsets 10 to 19), `10:`, `:20` or a single offset. @throws UsageError */
export function parseOffsetRange(text: string): OffsetRange {
  const [, from, colon, to] = /^(\d*)(:?)(\d*)$/.exec(text) ?? [];
  if (from !== undefined && (from || to)) {
    const start = Number(from || 0);
    const range = { from: start, to: to ? Number(to) : colon ? EVERY_OFFSET.to : start + 1 };
    if (range.from < range.to) return range;
  }
  throw new UsageError(
    `--offset must be START:END (END is exclusive), START:, :END or a single offset, not "${text}"`,
  );
}

export function overlaps({ from, to }: OffsetRange, first: number, last: number): boolean {
  return last >= from && first < to;
}
