/** The options of a restore. */

/** The parts of a backup that can be restored without any records. */
export const RESTORE_PARTS = ['users', 'acls', 'quotas', 'configs', 'offsets'] as const;
export type RestorePart = (typeof RESTORE_PARTS)[number];

/** What to restore. */
export interface RestoreOptions {
  /** Default: the first complete backup after `untilMs`, or else the newest. */
  readonly backupId?: string | undefined;
  /** Default: the whole cluster. */
  readonly topics?: readonly string[] | undefined;
  /** Restores a single topic as a copy with this name, without its groups. */
  readonly newName?: string | undefined;
  /** Restores the state at this time. */
  readonly untilMs?: number | undefined;
  /** With `untilMs`, also rewinds the consumers whose results are all restored. */
  readonly rewind?: boolean | undefined;
  /** Restores these parts and no records. */
  readonly only?: readonly RestorePart[] | undefined;
  /** With `only`, restores the offsets of only these groups. */
  readonly groups?: readonly string[] | undefined;
  /** Allows the restore to replace topics of the same names or, with `only`, committed offsets. */
  readonly overwrite?: boolean | undefined;
  /** Runs the restore even if its plan has `losses`. */
  readonly acceptLoss?: boolean | undefined;
  /** Leaves gaps where objects are corrupt or missing, instead of failing. */
  readonly allowGaps?: boolean | undefined;
  /** Reads all records for the plan, and so finds every corrupt one. */
  readonly isThorough?: boolean | undefined;
  /** Restores delay topics with their schedules paused. */
  readonly pauseSchedules?: boolean | undefined;
  /** Skips offsets in the job topics of queues, so that no new job gets the id of a lost one. */
  readonly uniqueJobIds?: boolean | undefined;
  /** Default: that of each topic, but at most the number of brokers. */
  readonly replicationFactor?: number | undefined;
  /** Topic configs that replace those of the backup. A key of the form `TOPIC:KEY` applies to one topic. */
  readonly configs?: Readonly<Record<string, string>> | undefined;
}
