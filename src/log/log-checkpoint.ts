/** Computes a log's entry in the offsets checkpoint, which determines where recovery starts. Does no I/O. */

import type { OffsetsCheckpoint } from './checkpoint-format.ts';
import { agreeBelow, type EpochStart } from './leader-epochs.ts';
import type { LogState } from './log-state.ts';

/** Returns a log's checkpoint entry, or `undefined` while the log is being reset. */
export function checkpointOf(name: string, state: LogState): OffsetsCheckpoint | undefined {
  const { durableOffset, syncedOffset, highWatermark, logStartOffset, flush, cleanedOffset } = state;
  const { truncation, failed, validOffset } = state;
  if (truncation?.kind === 'reset') return undefined;
  // Keep the recovery point of a corrupt log above the corruption, so that recovery cannot mistake it for a
  // torn tail.
  const isCorrupt = failed !== undefined && truncation === undefined;
  return {
    name,
    recoveryPoint: isCorrupt ? Math.max(durableOffset, validOffset + 1) : durableOffset,
    highWatermark,
    logStartOffset,
    // Records written with `flush=os` may be lost until they are fsynced, so the checkpoint says `os` until
    // then.
    flush: durableOffset < syncedOffset ? 'os' : flush,
    cleanedOffset,
  };
}

/**
 * Returns the leader epochs if they must be written before the next checkpoint. Crash recovery scans from the
 * first segment that ends at or after the recovery point and reads newer epochs from the batches. A log with
 * a single segment therefore needs no epoch file, unless its first records were deleted.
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
