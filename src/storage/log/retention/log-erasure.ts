/**
 * Decides when the erasure deadline requires a trim or a compaction of a log, and why one is overdue. The trimmer, the
 * cleaner and tiered storage do the work. Does no I/O.
 */

import type { LogState } from '../log-state.ts';
import { type Backlog, closedOffset, observed } from './erasure-backlog.ts';

/** Dates what began to wait since the last call. `deleted` are the offsets below the log start that are still stored. */
export function observeErasure(
  state: LogState,
  deleted: { readonly doneOffset: number; readonly endOffset: number },
  nowWallMs: number,
): void {
  const { config, erasure: before, cleanedOffset, logStartOffset, logEndOffset: endOffset } = state;
  if (!config.erasure) return;
  const { batchMs } = config.erasure;
  const nowMs = Math.floor(nowWallMs);
  const doneOffset = config.isCompacted ? Math.max(cleanedOffset, logStartOffset) : endOffset;
  state.erasure = {
    deleted: observed(before.deleted, deleted, nowMs, batchMs),
    uncompacted: observed(before.uncompacted, { doneOffset, endOffset }, nowMs, batchMs),
    // Only another pass finds the tombstones of a log that was compacted without a deadline.
    horizonMs: config.isCompacted && cleanedOffset > logStartOffset ? (before.horizonMs ?? nowMs) : undefined,
  };
}

/**
 * Returns the offset below which deleted records must leave their files now. They first wait for longer than a segment
 * under `retention.ms` spans, so that a log whose start keeps moving drops whole segments and copies nothing.
 */
export function dueDeletedOffset({ config, erasure }: LogState, nowWallMs: number): number {
  return config.erasure ? closedOffset(erasure.deleted, nowWallMs - 2 * config.erasure.batchMs) : 0;
}

/** Returns whether a compaction that is due needs records of the active segment. */
export function mustRollToErase(state: LogState, nowWallMs: number): boolean {
  const { active, erasure, cleanedOffset } = state;
  if (active.sizeBytes === 0) return false;
  if (active.baseOffset < closedOffset(erasure.uncompacted)) return true;
  // A restart makes the last compacted segment of an idle log the active one.
  return active.baseOffset < cleanedOffset && hasDueTombstones(state, nowWallMs);
}

/** Returns whether the deadline requires a compaction that can reach `endOffset`. */
export function mustCompactToErase(state: LogState, endOffset: number, nowWallMs: number): boolean {
  const { config, erasure, cleanedOffset } = state;
  if (!config.erasure || endOffset < cleanedOffset) return false;
  const oldest = erasure.uncompacted.find((span) => span.endOffset > cleanedOffset);
  if (oldest && oldest.closedMs >= 0 && endOffset >= oldest.endOffset) return true;
  return hasDueTombstones(state, nowWallMs);
}

function hasDueTombstones({ config, erasure, isOnAllReplicas }: LogState, nowWallMs: number): boolean {
  const { horizonMs = -1 } = erasure;
  if (!config.erasure || horizonMs < 0 || config.keepsTombstones || !isOnAllReplicas) return false;
  // The margin lets one pass serve many horizons. A distant one dates from a longer retention, and the pass corrects it.
  const marginMs = config.erasure.batchMs / 2;
  return nowWallMs >= horizonMs + marginMs || horizonMs > nowWallMs + config.deleteRetentionMs + marginMs;
}

/** What can delay an erasure, apart from the log's own state. */
export interface Obstacles {
  readonly hasGaps: boolean;
  readonly hasDeletedObjects: boolean;
  readonly lacksSpace: boolean;
  readonly isHeldForBackup: boolean;
  readonly uncompactedSinceMs: number | undefined;
  readonly uncompactedFromOffset: number;
}

/** Returns the cause and its remedy if something in the log has waited for the whole deadline. */
export function overdueReason(
  state: LogState,
  nowWallMs: number,
  obstacles: () => Obstacles,
): string | undefined {
  const { config, erasure } = state;
  if (!config.erasure) return undefined;
  const { deadlineMs, batchMs, holdMs } = config.erasure;
  const isLate = ([oldest]: Backlog): boolean =>
    oldest !== undefined && nowWallMs - oldest.sinceMs > deadlineMs;
  const { deleted, uncompacted, horizonMs = -1 } = erasure;
  const tombstoneAgeMs =
    nowWallMs - (horizonMs - config.deleteRetentionMs) + batchMs + config.minCompactionLagMs;
  const hasLateTombstones = horizonMs >= 0 && tombstoneAgeMs > deadlineMs;
  if (!isLate(deleted) && !isLate(uncompacted) && !hasLateTombstones) return undefined;

  const found = obstacles();
  if (state.failed) return 'the replica is corrupt; it is rebuilt once the partition has another leader';
  if (found.hasGaps) return 'a corrupt segment is kept; see "odradek topics accept-loss"';
  if (found.lacksSpace) return 'the disk has no room to rewrite a segment; free some space';
  if (isLate(deleted))
    return found.hasDeletedObjects
      ? 'the leader has not replaced an object in tiered storage; see its warnings'
      : 'the first segment has not been rewritten; see earlier warnings, or raise log.cleaner.io.max.bytes.per.second';
  if (found.isHeldForBackup) return 'a running backup holds the topic; let it finish, or stop it';
  if (config.minCompactionLagMs > holdMs) return `min.compaction.lag.ms is too long; lower it to ${holdMs}`;
  if (!isLate(uncompacted)) {
    if (config.keepsTombstones)
      return 'keep.tombstones keeps deleted keys; delete them in every partition, then unset it';
    if (!state.isOnAllReplicas)
      return 'deleted keys stay until all replicas are in sync; start or replace the missing node';
    if (config.deleteRetentionMs > holdMs)
      return `delete.retention.ms keeps deleted keys; lower it to ${holdMs}`;
  }
  const neededOffset = uncompacted[0]?.endOffset ?? state.cleanedOffset;
  if (state.highWatermark < neededOffset) return 'records are not committed; bring the replicas back in sync';
  if (state.lastStableOffset < neededOffset) return 'a transaction is open; commit or abort it';
  if (found.uncompactedFromOffset < neededOffset)
    return 'a standby or a job store has not read the records; see "odradek mirror status"';
  if ((found.uncompactedSinceMs ?? nowWallMs) < nowWallMs - holdMs)
    return `queue.finished.retention.ms is too long; lower it to ${holdMs}`;
  return 'compaction has not finished; see earlier warnings, or raise log.cleaner.io.max.bytes.per.second';
}
