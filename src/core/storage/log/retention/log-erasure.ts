/**
 * Decides when the erasure deadline requires a trim or a compaction of a log, and why one is overdue. The trimmer, the
 * cleaner and tiered storage do the work. Does no I/O.
 */

import { lastOffsetOf, readBatchHeader, splitBatches } from '../../../protocol/records/record-batch.ts';
import type { LogState } from '../log-state.ts';
import { type Backlog, closedOffset, observed, withCompacted, withCopied } from './erasure-backlog.ts';

/** Dates what began to wait since the last call. `deleted` are the offsets below the log start that are still stored. */
export function observeErasure(
  state: LogState,
  deleted: { readonly doneOffset: number; readonly endOffset: number },
  nowWallMs: number,
): void {
  const { config, erasure: before, cleanedOffset, logStartOffset, logEndOffset: endOffset } = state;
  if (!config.erasure) return;
  const { batchMs, rewriteMs } = config.erasure;
  const nowMs = Math.floor(nowWallMs);
  const doneOffset = config.isCompacted ? Math.max(cleanedOffset, logStartOffset) : endOffset;
  // Only another pass finds the tombstones of a log that was compacted without a deadline.
  const horizonMs =
    config.isCompacted && cleanedOffset > logStartOffset ? (before.horizonMs ?? nowMs) : undefined;
  const compacted = {
    doneOffset: Math.max(logStartOffset, state.lastPurge?.firstOffset ?? 0),
    endOffset: cleanedOffset,
  };
  // Tombstones without a date are as old as their horizon allows.
  const sinceMs = Math.floor(
    Math.max(0, (horizonMs ?? 0) - config.deleteRetentionMs - batchMs - config.minCompactionLagMs),
  );
  const dated = before.compacted ?? [{ endOffset: cleanedOffset, sinceMs, closedMs: nowMs }];
  state.erasure = {
    deleted: observed(before.deleted, deleted, nowMs, batchMs),
    uncompacted: observed(before.uncompacted, { doneOffset, endOffset }, nowMs, batchMs, rewriteMs),
    horizonMs,
    compacted:
      (horizonMs ?? -1) < 0 ? [] : withCompacted(dated, before.uncompacted, compacted, nowMs, batchMs),
  };
}

/**
 * Dates the batches that a follower has appended while it catches up. Their timestamps are the only sign of their age,
 * and without a date, each move of a replica would restart the deadline.
 */
export function dateCopiedRecords(state: LogState, records: Uint8Array, nowWallMs: number): void {
  const { erasure, isCompacted } = state.config;
  if (!erasure || !isCompacted) return;
  const nowMs = Math.floor(nowWallMs);
  // The leader has erased whatever is older, so a lower date would only report the copy as overdue.
  const oldestMs = nowMs - Math.max(erasure.groupHoldMs, erasure.rewriteMs);
  let { uncompacted } = state.erasure;
  for (const batch of splitBatches(records)) {
    const header = readBatchHeader(batch);
    const sinceMs = Math.min(Math.max(header.maxTimestamp, oldestMs), nowMs);
    uncompacted = withCopied(uncompacted, lastOffsetOf(header) + 1, sinceMs, erasure.batchMs);
  }
  state.erasure = { ...state.erasure, uncompacted };
}

/**
 * Returns the offset below which deleted records must leave their files now. They first wait for longer than a segment
 * under `retention.ms` spans, so that a log whose start keeps moving drops whole segments and copies nothing.
 */
export function dueDeletedOffset({ config, erasure }: LogState, nowWallMs: number): number {
  return config.erasure ? closedOffset(erasure.deleted, nowWallMs - 2 * config.erasure.batchMs) : 0;
}

/** Returns whether a compaction for the deadline will need records of the active segment. */
export function mustRollToErase({ active, erasure, cleanedOffset }: LogState): boolean {
  if (active.sizeBytes === 0) return false;
  if (active.baseOffset < closedOffset(erasure.uncompacted)) return true;
  // A restart makes the last compacted segment of an idle log the active one.
  return active.baseOffset < cleanedOffset && (erasure.horizonMs ?? -1) >= 0;
}

/**
 * Returns whether the deadline requires a compaction of new records that can reach `endOffset`. One pass serves all the
 * changes of `rewriteMs`. It waits until it can reach them all, unless that would make the oldest one late.
 */
export function mustCompactToErase(state: LogState, endOffset: number, nowWallMs: number): boolean {
  const { config, erasure, cleanedOffset } = state;
  if (!config.erasure) return false;
  const { rewriteMs, backupHoldMs, batchMs } = config.erasure;
  const spans = erasure.uncompacted.filter((span) => span.endOffset > cleanedOffset);
  const [oldest] = spans;
  if (!oldest || nowWallMs - oldest.sinceMs < rewriteMs) return false;
  const isLate = nowWallMs - oldest.sinceMs >= batchMs + backupHoldMs;
  const last = isLate
    ? oldest
    : (spans.findLast(({ sinceMs }) => sinceMs < oldest.sinceMs + rewriteMs) ?? oldest);
  return last.closedMs >= 0 && endOffset >= last.endOffset;
}

/** Returns whether the deadline requires another pass over the compacted records, to remove tombstones. */
export function mustPurgeToErase(state: LogState, nowWallMs: number): boolean {
  const { config, erasure, isOnAllReplicas, lastPurge } = state;
  const { horizonMs = -1 } = erasure;
  if (!config.erasure || horizonMs < 0 || config.keepsTombstones || !isOnAllReplicas) return false;
  // The margin lets one pass serve many horizons. A distant one dates from a longer retention, and the pass corrects it.
  const marginMs = config.erasure.batchMs / 2;
  if (nowWallMs < horizonMs) return horizonMs > nowWallMs + config.deleteRetentionMs + marginMs;
  const { atMs = 0, heldFromOffset = 0, firstOffset = 0 } = lastPurge ?? {};
  const lateOffset = lateOffsetOf(state, nowWallMs);
  if (lateOffset > firstOffset && (horizonMs > atMs || lateOffset > heldFromOffset)) return true;
  // A group that catches up slowly releases tombstones all the time.
  const hasWaited = nowWallMs >= horizonMs + marginMs && Math.abs(nowWallMs - atMs) >= marginMs;
  return hasWaited && heldFromOffsetOf(state, nowWallMs) > firstOffset;
}

/** Returns the offset from which expired tombstones stay, because a group has not read them and the deadline allows it. */
export function heldFromOffsetOf(state: LogState, nowWallMs: number): number {
  return state.config.erasure?.groupHoldMs && state.erasure.compacted
    ? Math.max(state.unreadOffset, lateOffsetOf(state, nowWallMs))
    : Number.POSITIVE_INFINITY;
}

/** Returns the offset below which tombstones cannot wait for any group. */
function lateOffsetOf({ config, erasure }: LogState, nowWallMs: number): number {
  const holdMs = config.erasure?.groupHoldMs;
  if (!holdMs) return 0;
  const late = [...(erasure.compacted ?? []), ...erasure.uncompacted].filter(
    ({ sinceMs }) => nowWallMs - sinceMs >= holdMs,
  );
  return Math.max(0, ...late.map(({ endOffset }) => endOffset));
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
  const { deadlineMs, holdMs, backupHoldMs } = config.erasure;
  const isLate = ([oldest]: Backlog): boolean =>
    oldest !== undefined && nowWallMs - oldest.sinceMs > deadlineMs;
  const { deleted, uncompacted, compacted = [] } = erasure;
  if (!isLate(deleted) && !isLate(uncompacted) && !isLate(compacted)) return undefined;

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
  if ((found.uncompactedSinceMs ?? nowWallMs) < nowWallMs - backupHoldMs)
    return `queue.finished.retention.ms is too long; lower it to ${holdMs}`;
  return 'compaction has not finished; see earlier warnings, or raise log.cleaner.io.max.bytes.per.second';
}
