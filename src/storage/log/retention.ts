/**
 * Selects the segments that retention deletes: whole segments below the high watermark, oldest first. Does no
 * I/O.
 */

import type { Gap } from '../../protocol/corrupt-records.ts';
import type { LogConfig } from './log-config.ts';
import type { Segment } from './segment.ts';

/**
 * Returns whether a segment's max timestamp can be used for retention. A timestamp in the far future (such as
 * microseconds instead of milliseconds) would retain this segment and all later ones forever.
 */
export function isPlausible(
  maxTimestamp: number,
  { timestampAfterMaxMs }: Pick<LogConfig, 'timestampAfterMaxMs'>,
  nowWallMs: number,
): boolean {
  return maxTimestamp >= 0 && maxTimestamp - nowWallMs <= timestampAfterMaxMs;
}

/** Returns the segments that retention deletes. The active segment can expire by age, but never by size. */
export function expiredSegments(
  segments: readonly Segment[],
  config: LogConfig,
  highWatermark: number,
  nowWallMs: number,
  gaps: readonly Gap[],
): Segment[] {
  const removable = segments.filter((segment) => segment.endOffset <= highWatermark && segment.sizeBytes > 0);
  let excessBytes =
    config.retentionBytes < 0
      ? 0
      : segments.reduce((sum, segment) => sum + segment.sizeBytes, 0) - config.retentionBytes;
  const expired: Segment[] = [];
  for (const segment of removable) {
    // The timestamps of corrupt records are unknown, so a gap without any record ages with the records after it.
    const dated = isOnlyGap(segment, gaps)
      ? segments.find(
          (later) => later.baseOffset > segment.baseOffset && later.sizeBytes > 0 && !isOnlyGap(later, gaps),
        )
      : segment;
    const ageMs = dated ? nowWallMs - writtenMs(dated, config, nowWallMs) : Number.NEGATIVE_INFINITY;
    const isOld = config.retentionMs >= 0 && ageMs > config.retentionMs;
    const isExcess = excessBytes >= segment.sizeBytes && segment !== segments.at(-1);
    if (!isOld && !isExcess) break;
    expired.push(segment);
    excessBytes -= segment.sizeBytes;
  }
  return expired;
}

/** The empty batches of a gap have the timestamp 0. */
function isOnlyGap({ maxTimestamp, baseOffset, endOffset }: Segment, gaps: readonly Gap[]): boolean {
  return maxTimestamp === 0 && gaps.some((gap) => gap.baseOffset < endOffset && gap.endOffset > baseOffset);
}

/**
 * Returns the time from which retention measures a segment's age: its max timestamp if plausible, otherwise
 * the time of the last append. A segment whose max timestamp is not loaded does not expire.
 */
function writtenMs({ maxTimestamp, appendedWallMs }: Segment, config: LogConfig, nowWallMs: number): number {
  if (maxTimestamp === undefined) return Number.POSITIVE_INFINITY;
  return isPlausible(maxTimestamp, config, nowWallMs) ? maxTimestamp : appendedWallMs;
}
