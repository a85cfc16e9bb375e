/** Computes a log's entry in the offsets checkpoint, which determines where recovery starts. Does no I/O. */

import { agreeBelow, type EpochStart } from '../leader-epochs.ts';
import type { LogState } from '../log-state.ts';
import type { OffsetsCheckpoint } from './checkpoint-format.ts';

/** Returns a log's checkpoint entry, or `undefined` while the log is being reset. */
export function checkpointOf(name: string, state: LogState): OffsetsCheckpoint | undefined {
  const { durableOffset, syncedOffset, highWatermark, logStartOffset, flush, cleanedOffset } = state;
  const { truncation, failed, validOffset } = state;
  if (truncation?.kind === 'reset') return undefined;
  // Recovery may truncate invalid bytes at or above the recovery point as an interrupted write. Keep the
  // recovery point of a corrupt log above the corruption, so that the log is still reported as corrupt after
  // a restart.
  const isCorrupt = failed !== undefined && truncation === undefined;
  // A salvage must know how far the log had come, or it would reuse offsets.
  const missed = isCorrupt ? state.missed : undefined;
  // Recovery fsyncs only the segments that end above the recovery point. If the process is killed between a truncation
  // and its fsync, the truncated segment must be one of them, or a later power loss would bring its records back.
  // Until the next checkpoint, recovery then treats the last record like any record of the last few seconds.
  const validPoint = truncation
    ? Math.min(durableOffset, Math.max(state.logEndOffset - 1, 0))
    : durableOffset;
  return {
    name,
    recoveryPoint: isCorrupt
      ? Math.max(durableOffset, validOffset + 1, missed?.recoveryPoint ?? 0)
      : validPoint,
    highWatermark: Math.max(highWatermark, missed?.highWatermark ?? 0),
    logStartOffset,
    // After a switch from `flush=os` to `sync`, keep recording `os` until the earlier writes are fsynced. A
    // power loss can leave holes in them, and recovery uses this field to tell such holes from corruption.
    flush: durableOffset < syncedOffset ? 'os' : flush,
    cleanedOffset,
    erasure: state.erasure,
  };
}

/**
 * Returns the leader epochs if the epoch file must be updated before the next offsets checkpoint. Crash
 * recovery rebuilds epochs from the batches that it scans, starting with the segment at the recovery point,
 * so the file needs only older epochs. A log with one segment needs no epoch file unless its first records
 * were deleted.
 */
export function epochsDue(state: LogState): readonly EpochStart[] | undefined {
  const { truncation, failed, segments, durableOffset, logStartOffset, epochsOnDisk } = state;
  if (truncation?.kind === 'reset') return undefined;
  const scanned = segments.findLast(({ baseOffset }) => baseOffset < durableOffset) ?? segments[0];
  const entries = truncation?.epochs ?? state.epochs.entries;
  const isValid = failed === undefined;
  const counts = isValid ? Math.max(scanned?.baseOffset ?? 0, logStartOffset) : Number.POSITIVE_INFINITY;
  const isOnDisk = agreeBelow(counts, entries, epochsOnDisk);
  return isOnDisk ? undefined : [...entries];
}
