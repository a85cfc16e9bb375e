/**
 * Finds the offset at which two logs diverge (KIP-101, KIP-279, KIP-595). A fetcher sends its log end offset
 * and last epoch, and the leader responds with the point of divergence. The fetcher truncates and fetches
 * again until the logs match. The high watermark is not used, because a follower's may be below records that
 * were already acknowledged.
 */

import type { EpochEnd, LogView, Rewind } from './types.ts';

type EpochLog = Pick<LogView, 'localLogStartOffset' | 'latestEpoch' | 'endOffsetForEpoch' | 'epochAt'>;

/**
 * Runs on the leader. Returns undefined if the fetcher's log, which ends at `fetchOffset` in
 * `lastFetchedEpoch`, is a prefix of this log. Otherwise returns this log's largest epoch at or below the
 * fetcher's, with its end offset.
 */
export function findDivergence(
  log: EpochLog,
  fetchOffset: number,
  lastFetchedEpoch: number,
): EpochEnd | undefined {
  if (lastFetchedEpoch < 0) return undefined;
  const known = endOfEpoch(log, lastFetchedEpoch);
  const agrees = known.epoch === lastFetchedEpoch && known.endOffset >= fetchOffset;
  return agrees ? undefined : known;
}

/**
 * Runs on the leader, for a follower that has not diverged. Returns true if the follower must discard its log
 * and restart at the leader's local log start, for one of three reasons:
 *
 * - It needs records that the leader has deleted or moved to tiered storage.
 * - Its log ends exactly at the leader's log start, in a different epoch. As a future leader it would report
 *   producer state that never existed.
 * - It restarted its log earlier without a producer snapshot, and so lacks the state of earlier producers.
 */
export function mustStartOver(log: EpochLog, fetchOffset: number, lastFetchedEpoch: number): boolean {
  const { localLogStartOffset: logStartOffset } = log;
  if (fetchOffset < logStartOffset) return true;
  const mayDiffer = fetchOffset === logStartOffset || lastFetchedEpoch < 0;
  return mayDiffer && log.epochAt(fetchOffset - 1) !== lastFetchedEpoch;
}

/**
 * Returns the offset to which a follower truncates after the leader reports a diverging epoch: the end of
 * that epoch in the leader's log or its own, whichever is lower. Several truncations may be needed before the
 * logs match. A result below the log start means that the logs have no record in common.
 */
export function truncationOffset(log: EpochLog, leaderEnd: EpochEnd): number {
  return Math.min(endOfEpoch(log, leaderEnd.epoch).endOffset, leaderEnd.endOffset);
}

/**
 * Returns the offset at which the leader epochs up to `epoch` end in the log, or the log start offset if the
 * log has no such epoch.
 */
export function endOfEpoch(log: EpochLog, epoch: number): EpochEnd {
  const known = log.endOffsetForEpoch(Math.min(epoch, log.latestEpoch));
  return known.epoch >= 0 ? known : { epoch, endOffset: log.localLogStartOffset };
}

/**
 * Returns the lowest rewind that the log has not applied. A replica applies its rewinds before it assumes any role, so
 * a log with a record of the rewind's epoch has no void ones. A log without epochs has no records.
 */
export function dueRewind(
  { latestEpoch, logEndOffset }: Pick<LogView, 'latestEpoch' | 'logEndOffset'>,
  rewinds: readonly Rewind[] | undefined,
): Rewind | undefined {
  if (latestEpoch < 0) return undefined;
  return rewinds?.find(({ offset, leaderEpoch }) => latestEpoch < leaderEpoch && logEndOffset > offset);
}
