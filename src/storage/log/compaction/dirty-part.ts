/** Selects the segments that can be compacted and computes their dirty ratio, without I/O. */

import type { LogConfig } from '../log-config.ts';
import type { Segment } from '../segment.ts';

/** Kafka's tools require offsets relative to a segment's base offset to fit in 31 bits. */
const RELATIVE_MAX = 0x7fff_ffff;

export interface DirtyPart {
  /** The closed segments that can be compacted, from the start of the log. */
  readonly segments: readonly Segment[];
  /** The end offset of the last of `segments`. */
  readonly endOffset: number;
  /** Total size of the segments that contain uncompacted records. */
  readonly dirtyBytes: number;
  /** The number of records that have not been compacted yet. */
  readonly dirtyRecords: number;
  /** The fraction of bytes that is dirty, from 0 to 1. */
  readonly dirtyRatio: number;
}

/**
 * Returns the segments that can be compacted: they are closed, end at or below `settledOffset` (replicated,
 * with no open transaction), and are older than `min.compaction.lag.ms`. `cleanedOffset` is where the last
 * compaction ended.
 */
export function dirtyPartOf(
  closed: readonly Segment[],
  config: Pick<LogConfig, 'minCompactionLagMs'>,
  cleanedOffset: number,
  settledOffset: number,
  nowWallMs: number,
): DirtyPart {
  const youngestMs = nowWallMs - config.minCompactionLagMs;
  const isTooYoung = ({ maxTimestamp = youngestMs }: Segment) =>
    config.minCompactionLagMs > 0 && maxTimestamp > youngestMs;
  const end = closed.findIndex(
    (segment) =>
      segment.endOffset > settledOffset || (segment.endOffset > cleanedOffset && isTooYoung(segment)),
  );
  const segments = end < 0 ? closed : closed.slice(0, end);
  const dirtyBytes = bytesOf(segments.filter(({ endOffset }) => endOffset > cleanedOffset));
  const endOffset = segments.at(-1)?.endOffset ?? 0;
  const dirtyRecords = Math.max(0, endOffset - Math.max(cleanedOffset, segments[0]?.baseOffset ?? 0));
  const dirtyRatio = dirtyBytes / Math.max(bytesOf(segments), 1);
  return { segments, endOffset, dirtyBytes, dirtyRecords, dirtyRatio };
}

/** Groups adjacent segments that fit into one, so that compaction does not leave many small segments. */
export function groupsOf(segments: readonly Segment[], segmentBytes: number): Segment[][] {
  const groups: Segment[][] = [];
  for (const segment of segments) {
    const group = groups.at(-1);
    const [first] = group ?? [];
    const fits =
      first !== undefined &&
      group !== undefined &&
      bytesOf(group) + segment.sizeBytes <= segmentBytes &&
      segment.endOffset - first.baseOffset <= RELATIVE_MAX;
    if (fits) group.push(segment);
    else groups.push([segment]);
  }
  return groups;
}

export function bytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
