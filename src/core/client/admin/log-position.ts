/** Resolves the start and end positions that the CLI and the console accept. */

import { shifted } from '../../protocol/recovery/offset-gaps.ts';
import type { AdminRequests } from './requests.ts';
import type { ListedOffset } from './types.ts';

/**
 * A position to resolve in each partition: the start or end of the log, an offset, the last N records, or the
 * first record at or after a timestamp.
 */
export type LogPosition =
  | 'earliest'
  | 'latest'
  | { readonly offset: number }
  | { readonly last: number }
  | { readonly timestamp: number };

/** The start and end offsets of the partitions to read, both in the same order. */
export interface LogEnds {
  readonly starts: readonly ListedOffset[];
  readonly ends: readonly ListedOffset[];
}

/**
 * Resolves a position to an offset for each partition number, clamped to the partition's start and end
 * offsets.
 */
export async function offsetsOf(
  admin: Pick<AdminRequests, 'listOffsets'>,
  position: LogPosition,
  { starts, ends }: LogEnds,
): Promise<Map<number, number>> {
  const isTime = typeof position === 'object' && 'timestamp' in position;
  const listed = isTime ? await admin.listOffsets(starts, position) : [];
  return new Map(
    starts.map(({ partition, offset: start }, i) => {
      const end = ends[i]?.offset ?? start;
      if (position === 'earliest') return [partition, start];
      if (position === 'latest') return [partition, end];
      if ('last' in position)
        return [partition, Math.max(start, shifted(ends[i]?.gaps, end, -position.last))];
      const found = 'offset' in position ? position.offset : (listed[i]?.offset ?? -1);
      // After a timestamp lookup, a negative offset means that no record is at or after that timestamp.
      return [partition, found < 0 ? end : Math.min(Math.max(found, start), end)];
    }),
  );
}
