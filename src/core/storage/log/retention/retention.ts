/**
 * The rules of retention: which whole segments below the high watermark it deletes, oldest first, and how it keeps
 * a segment from outgrowing `retention.bytes`. Does no I/O.
 */

import { asStored, type DateOf } from '../../../platform/time/stored-dates.ts';
import type { Gap } from '../../../protocol/errors/corrupt-records.ts';
import type { LogConfig } from '../log-config.ts';
import type { Segment } from '../segments/segment.ts';

/** The share of `retention.bytes` by which a partition may exceed it. */
const EXCESS_SHARE_MAX = 0.25;
/** A busy partition would otherwise create thousands of files between two retention checks. */
const ROLLED_BYTES_MIN = 16 * 2 ** 20;
/** Fewer bytes are not worth the fsyncs of a trim. */
const TRIMMED_BYTES_MIN = 64 * 2 ** 10;

/**
 * Returns the size at which segments roll. A tiered log is exempt, because every roll starts an upload: see
 * `LogTiers.rollIfPastLocalRetention`.
 */
export function segmentBytesOf({ segmentBytes, retentionBytes, tiering }: LogConfig): number {
  if (retentionBytes < 0 || tiering) return segmentBytes;
  return Math.min(segmentBytes, Math.max(ROLLED_BYTES_MIN, retentionBytes * EXCESS_SHARE_MAX));
}

/** Returns the number of bytes above `retention.bytes`, which is negative for a smaller log. */
export function excessBytesOf(segments: readonly Segment[], { retentionBytes }: LogConfig): number {
  if (retentionBytes < 0) return 0;
  return segments.reduce((sum, segment) => sum + segment.sizeBytes, 0) - retentionBytes;
}

/**
 * Returns whether freeing the first bytes of a segment justifies copying the rest. A trim copies at most as much as
 * it frees, unless the disk is full. A segment that rolled at its share of `retention.bytes` is never trimmed.
 */
export function isWorthTrimming(
  { sizeBytes }: Pick<Segment, 'sizeBytes'>,
  freedBytes: number,
  { retentionBytes }: LogConfig,
  isDiskFull: boolean,
): boolean {
  if (freedBytes <= Math.max(TRIMMED_BYTES_MIN, retentionBytes * EXCESS_SHARE_MAX)) return false;
  return isDiskFull || freedBytes >= sizeBytes - freedBytes;
}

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
  dateOf = asStored,
): Segment[] {
  const removable = segments.filter((segment) => segment.endOffset <= highWatermark && segment.sizeBytes > 0);
  let excessBytes = excessBytesOf(segments, config);
  const expired: Segment[] = [];
  for (const segment of removable) {
    // The timestamps of corrupt records are unknown, so a gap without any record ages with the records after it.
    const dated = isOnlyGap(segment, gaps)
      ? segments.find(
          (later) => later.baseOffset > segment.baseOffset && later.sizeBytes > 0 && !isOnlyGap(later, gaps),
        )
      : segment;
    const ageMs = dated ? nowWallMs - writtenMs(dated, config, nowWallMs, dateOf) : Number.NEGATIVE_INFINITY;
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
function writtenMs(segment: Segment, config: LogConfig, nowWallMs: number, dateOf: DateOf): number {
  const { maxTimestamp, appendedWallMs } = segment;
  if (maxTimestamp === undefined) return Number.POSITIVE_INFINITY;
  return isPlausible(maxTimestamp, config, nowWallMs) ? maxTimestamp : dateOf(segment, appendedWallMs);
}
