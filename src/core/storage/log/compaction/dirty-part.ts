/** Selects the segments that can be compacted and computes their dirty ratio, without I/O. */

import type { LogConfig } from '../log-config.ts';
import type { Segment } from '../segments/segment.ts';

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
  /** True if only the erasure deadline makes the part due, so that most of it is likely to stay unchanged. */
  readonly isOnlyForErasure?: boolean;
}

/**
 * Returns the segments that can be compacted: they are closed, end at or below `settledOffset` (replicated,
 * with no open transaction), and are older than `min.compaction.lag.ms`. `cleanedOffset` is where the last
 * compaction ended. The records below `agedOffset` are old enough, whatever their timestamps.
 */
export function dirtyPartOf(
  closed: readonly Segment[],
  config: Pick<LogConfig, 'minCompactionLagMs'>,
  cleanedOffset: number,
  settledOffset: number,
  nowWallMs: number,
  agedOffset = 0,
): DirtyPart {
  const youngestMs = nowWallMs - config.minCompactionLagMs;
  const isTooYoung = ({ maxTimestamp = youngestMs, endOffset }: Segment) =>
    config.minCompactionLagMs > 0 && maxTimestamp > youngestMs && endOffset > agedOffset;
  const end = closed.findIndex(
    (segment) =>
      segment.endOffset > settledOffset || (segment.endOffset > cleanedOffset && isTooYoung(segment)),
  );
  const segments = end < 0 ? closed : closed.slice(0, end);
  const { endOffset, dirtyBytes, dirtyRecords } = dirtySizeOf(segments, cleanedOffset);
  const dirtyRatio = dirtyBytes / Math.max(bytesOf(segments), 1);
  return { segments, endOffset, dirtyBytes, dirtyRecords, dirtyRatio };
}

/** Measures the uncompacted part of the first `segments` of a log. */
export function dirtySizeOf(
  segments: readonly Segment[],
  cleanedOffset: number,
): Pick<DirtyPart, 'endOffset' | 'dirtyBytes' | 'dirtyRecords'> {
  const dirtyBytes = bytesOf(segments.filter(({ endOffset }) => endOffset > cleanedOffset));
  const endOffset = segments.at(-1)?.endOffset ?? 0;
  const dirtyRecords = Math.max(0, endOffset - Math.max(cleanedOffset, segments[0]?.baseOffset ?? 0));
  return { endOffset, dirtyBytes, dirtyRecords };
}

/** A smaller log is not worth the syncs of an early compaction, which a node may have a thousand times. */
export const EARLY_BYTES_MIN = 256 * 2 ** 10;
/** The rate at which a log of jobs is rewritten if only few of its records change. */
const JOB_LOG_BYTES_PER_MS = 64;

/** The outcome of a log's last compaction since startup. Before the first, both fields are 0. */
export interface LastCompaction {
  readonly atWallMs: number;
  readonly recordsKept: number;
}

/**
 * Returns whether a delay or status topic may hold enough values of finished jobs to be compacted. Its dirty ratio
 * cannot tell, because a small tombstone ends a large value. So each new record is taken to supersede a kept one, and
 * since values differ in size, a few new records suffice after a time that grows with the log.
 */
export function mayHoldFinishedJobs(
  logBytes: number,
  dirtyRecords: number,
  { atWallMs, recordsKept }: LastCompaction,
  nowWallMs: number,
): boolean {
  if (logBytes < EARLY_BYTES_MIN || dirtyRecords <= 0) return false;
  return 2 * dirtyRecords >= recordsKept || Math.abs(nowWallMs - atWallMs) >= logBytes / JOB_LOG_BYTES_PER_MS;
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

/** Takes the large segments at the start out of a group, so that a few new records do not cause their rewrite. */
export function splitOffLarge(group: readonly Segment[]): (readonly Segment[])[] {
  const [first, ...rest] = group;
  if (!first || rest.length === 0 || first.sizeBytes < Math.max(EARLY_BYTES_MIN, 2 * bytesOf(rest)))
    return [group];
  return [[first], ...splitOffLarge(rest)];
}

export function bytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
