/** Divides the erasure deadline between the layers that a deletion passes, and describes what has missed it. */

export interface ErasureSchedule {
  /** After this time, deleted or replaced data must be in no file. */
  readonly deadlineMs: number;
  /** The time in which a layer above the log writes its tombstones or advances the log start. */
  readonly upperLayerMs: number;
  /** The time in which a deletion reaches the log of a standby. */
  readonly standbyMs: number;
  /** The time for which a log collects changes, so that one rewrite erases them all. */
  readonly batchMs: number;
  /** The longest time for which a default, such as that of `delete.retention.ms`, keeps data. */
  readonly holdMs: number;
  /** The interval at which a layer looks for work. */
  readonly checkMs: number;
}

/** The times of one compacted log, which depend on the configs of its topic. */
export interface CompactionSchedule {
  /** The time for which a log collects changes before the deadline causes a compaction. */
  readonly rewriteMs: number;
  /** The longest time for which a record stays uncompacted for the next backup. */
  readonly backupHoldMs: number;
  /** The age up to which an expired tombstone stays for a group that has not read it, or 0 if it does not. */
  readonly groupHoldMs: number;
}

/** Something that may still hold deleted data after the deadline. Both texts are logged, so they name no user data. */
export interface OverdueErasure {
  /** For example, `partition orders-3`. */
  readonly what: string;
  /** The cause and its remedy. */
  readonly reason: string;
}

/** The erasure deadline of a node, for its components. */
export interface Erasure extends ErasureSchedule {
  /** Adds to the node's report. `overdue` is called at every check, and returns what is overdue at that time. */
  watch(overdue: (nowWallMs: number) => Iterable<OverdueErasure>): void;
  /** Returns the result of the last check. */
  overdue(): readonly OverdueErasure[];
}

const CHECKS_PER_DEADLINE = 64;
const CHECK_MS_MAX = 15_000;

/**
 * A log below an upper layer has five eighths of the deadline. Its longest path is a tombstone's: one batch, a hold for
 * the next backup, a hold for consumers, half a batch, and a check before each. With seven days, a hold exceeds a day,
 * so that daily backups and Kafka's default for tombstones are unaffected.
 */
export function erasureScheduleOf(deadlineMs: number): ErasureSchedule {
  const part = (divisor: number): number => Math.floor(deadlineMs / divisor);
  return {
    deadlineMs,
    upperLayerMs: part(4),
    standbyMs: part(8),
    batchMs: part(8),
    holdMs: part(6),
    checkMs: Math.min(part(CHECKS_PER_DEADLINE), CHECK_MS_MAX),
  };
}

/**
 * A log to which clients write their tombstones themselves also has the time of the upper layer. It spends that time on
 * fewer rewrites, a late backup and lagging groups. With seven days and default configs, a log is compacted after 84
 * hours, at the latest after 116, and a tombstone is gone after 140.
 */
export function compactionScheduleOf(
  { deadlineMs, standbyMs, batchMs, holdMs, checkMs }: ErasureSchedule,
  config: { readonly deleteRetentionMs: number; readonly minCompactionLagMs: number },
): CompactionSchedule {
  // The checks and the rewrites need time too.
  const purgedByMs = deadlineMs - standbyMs - Math.max(Math.floor(deadlineMs / 24), 5 * checkMs);
  const compactedByMs = purgedByMs - config.deleteRetentionMs;
  const collectedByMs = compactedByMs - Math.max(holdMs, config.minCompactionLagMs);
  return {
    rewriteMs: Math.max(batchMs, Math.min(collectedByMs, Math.floor(deadlineMs / 2))),
    backupHoldMs: Math.max(holdMs, compactedByMs - batchMs),
    groupHoldMs: purgedByMs,
  };
}

/** Returns the time after which a node reports an obstacle that may be older than its own start. */
export const graceMsOf = ({ checkMs }: ErasureSchedule): number => 16 * checkMs;

/** Shortens the interval of a periodic job on which the deadline depends, if it is too long for that deadline. */
export function intervalWithin(erasure: ErasureSchedule | undefined, intervalMs: number): number {
  return erasure ? Math.min(intervalMs, Math.floor(erasure.deadlineMs / CHECKS_PER_DEADLINE)) : intervalMs;
}
