/** The running backups, which keep records from being deleted, and the last backup that completed. */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../../../core/cluster/metadata/section.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';

const since = FEATURE_LEVEL.backups;

/** A store that has received none of this many backups gets a full backup next. */
export const KNOWN_IDS_MAX = 1000;
const KNOWN_LOCATIONS_MAX = 32;
/** After this time without a backup, no further one is expected. It allows for a daily backup that is late. */
const BACKUP_INTERVAL_MS_MAX = 48 * 3_600_000;
/** A record that a backup lacks can have an earlier timestamp, because of its producer's clock or an open transaction. */
export const BACKUP_MARGIN_MS = 300_000;

const records = {
  BackupHold: {
    id: 90,
    since,
    fields: struct({
      backupId: string(),
      /** Never repeats, so a backup that finds its hold id knows that the hold was never interrupted. */
      holdId: int64(),
      startedMs: int64(),
    }),
  },
  /** Ends a hold for topics that the backup has copied. */
  ReleaseBackupTopics: { id: 91, since, fields: struct({ holdId: int64(), topicIds: array(uuid()) }) },
  RemoveBackupHold: { id: 92, since, fields: struct({ holdId: int64() }) },
  LastBackup: { id: 93, since, fields: struct({ backupId: string(), timeMs: int64(), sizeBytes: int64() }) },
  /** Occurs only in snapshots. */
  KnownBackups: { id: 94, since, fields: struct({ backupIds: array(string()) }) },
  /** A store in which a backup was completed. */
  BackupLocation: { id: 89, since: FEATURE_LEVEL.backupLocations, fields: struct({ location: string() }) },
};

/** Suspends retention, compaction and DeleteRecords for every topic that it has not released. */
export interface BackupHold extends FieldsOf<typeof records, 'BackupHold'> {
  readonly released: PersistentMap<string, true>;
}

export const backups = section({
  empty: {
    /** The holds of the running backups, keyed by hold id. */
    backupHolds: persistentMap<number, BackupHold>(),
    /** The ids of the latest backups that began, oldest first. */
    knownBackupIds: [] as readonly string[],
    /** The stores of the latest complete backups, oldest first. */
    backupLocations: [] as readonly string[],
    lastBackup: null as FieldsOf<typeof records, 'LastBackup'> | null,
  },
  records,

  apply: {
    KnownBackups: (_, { backupIds }) => ({ knownBackupIds: backupIds }),
    BackupHold: ({ backupHolds, knownBackupIds }, { type, ...hold }) => ({
      knownBackupIds: [...new Set(knownBackupIds).add(hold.backupId)].slice(-KNOWN_IDS_MAX),
      backupHolds: backupHolds.set(hold.holdId, { ...hold, released: persistentMap() }),
    }),
    ReleaseBackupTopics({ backupHolds }, record) {
      const hold = backupHolds.get(record.holdId);
      if (!hold) throw recordConflict(record, undefined);
      const released = record.topicIds.reduce((all, topicId) => all.set(topicId, true), hold.released);
      return { backupHolds: backupHolds.set(hold.holdId, { ...hold, released }) };
    },
    RemoveBackupHold: ({ backupHolds }, { holdId }) => ({ backupHolds: backupHolds.delete(holdId) }),
    LastBackup: (_, { type, ...lastBackup }) => ({ lastBackup }),
    BackupLocation: ({ backupLocations }, { location }) => ({
      backupLocations: [...backupLocations.filter((each) => each !== location), location].slice(
        -KNOWN_LOCATIONS_MAX,
      ),
    }),
  },

  *recordsOf({ backupHolds, knownBackupIds, backupLocations, lastBackup }) {
    for (const [holdId, { released, ...hold }] of inOrder(backupHolds)) {
      yield { type: 'BackupHold', ...hold };
      if (released.size > 0)
        yield { type: 'ReleaseBackupTopics', holdId, topicIds: [...released.keys()].sort() };
    }
    if (knownBackupIds.length > 0) yield { type: 'KnownBackups', backupIds: knownBackupIds };
    for (const location of backupLocations) yield { type: 'BackupLocation', location };
    if (lastBackup) yield { type: 'LastBackup', ...lastBackup };
  },
});

/** True while a running backup needs the topic's records, so that its log start offsets must not advance. */
export function isHeldForBackup(state: typeof backups.empty, topicId: string): boolean {
  for (const { released } of state.backupHolds.values()) if (!released.has(topicId)) return true;
  return false;
}

/** Returns the time from which the next backup will add records, or undefined if the cluster expects no backup. */
export function nextBackupStartMs(
  { lastBackup, backupHolds }: typeof backups.empty,
  nowMs: number,
): number | undefined {
  if (lastBackup && nowMs - lastBackup.timeMs < BACKUP_INTERVAL_MS_MAX) return lastBackup.timeMs;
  const running = Array.from(backupHolds.values(), ({ startedMs }) => startedMs);
  return running.length > 0 ? Math.min(...running) : undefined;
}
