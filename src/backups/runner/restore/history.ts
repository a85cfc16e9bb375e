/** Chooses the backups from which a restore reads. */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { isStoreError, type ReadableObjectStore } from '../../../core/storage/object-store/object-store.ts';
import { isUnreadable, listBackupIds, newestBackups, readImage, readManifest } from '../catalog.ts';
import { BackupError } from '../errors.ts';
import type { Manifest } from '../manifest.ts';
import type { RestoreOptions } from './options.ts';

/** A complete backup with its metadata. */
export interface Backup {
  readonly manifest: Manifest;
  readonly image: MetadataImage;
}

/** The backups on both sides of the point in time. */
export interface History {
  readonly backup: Backup;
  /** Undefined if the backup is restored whole, because it is not later than the requested time. */
  readonly untilMs: number | undefined;
  /**
   * The last backup before `untilMs`. The cluster keeps no history of offsets, so this is the latest state in which
   * the consumers are known not to be ahead of their results.
   */
  readonly earlier: Backup | undefined;
}

/** Reads the requested backup. The default is the first one after the point in time, or else the newest. */
export async function readHistory(store: ReadableObjectStore, options: RestoreOptions): Promise<History> {
  const history = await chooseBackups(store, options);
  const { manifest } = history.backup;
  const deleted = options.topics?.find(
    (name) => !hasTopic(manifest, name) && !manifest.excludedTopics?.includes(name),
  );
  if (deleted === undefined) return history;
  for await (const older of backupsBefore(store, history.backup))
    if (hasTopic(older, deleted))
      throw new BackupError(
        'NOT_FOUND',
        `the backup ${manifest.id} has no topic "${deleted}", because it was deleted; restore it from the last backup that has it with --id ${older.id}`,
      );
  return history;
}

const hasTopic = ({ topics }: Manifest, name: string): boolean => topics.some((each) => each.name === name);

async function chooseBackups(
  store: ReadableObjectStore,
  { backupId, untilMs, topics = [] }: RestoreOptions,
): Promise<History> {
  const withImage = async (manifest: Manifest) => ({ manifest, image: await readImage(store, manifest) });
  let backup = await withImage(await readManifest(store, backupId ?? (await newestBackupId(store))));
  if (untilMs === undefined || untilMs >= backup.manifest.timeMs)
    return { backup, untilMs: undefined, earlier: undefined };
  for await (const manifest of backupsBefore(store, backup)) {
    try {
      if (manifest.timeMs <= untilMs) return { backup, untilMs, earlier: await withImage(manifest) };
      if (backupId === undefined && topics.every((name) => hasTopic(manifest, name)))
        backup = await withImage(manifest);
    } catch (error) {
      ignoreUnusable(error);
    }
  }
  return { backup, untilMs, earlier: undefined };
}

/** Yields the readable manifests that precede a backup, newest first. */
async function* backupsBefore(
  store: ReadableObjectStore,
  { manifest, image }: Backup,
): AsyncGenerator<Manifest> {
  // Only the backups that the cluster remembers belong to its history, and not to that of a copy.
  const known = new Set(image.knownBackupIds);
  const ids = (await listBackupIds(store)).filter((id) => id < manifest.id && known.has(id));
  for (const id of ids.reverse()) {
    const older = await readManifest(store, id).catch(ignoreUnusable);
    if (older) yield older;
  }
}

/** Rethrows an error unless it says that a backup is gone or unreadable. */
function ignoreUnusable(error: unknown): undefined {
  const isGone =
    isStoreError(error, 'not-found') || (error instanceof BackupError && error.code === 'NOT_FOUND');
  if (!isGone && !isUnreadable(error)) throw error;
  return undefined;
}

async function newestBackupId(store: ReadableObjectStore): Promise<string> {
  const { byCluster, unreadable } = await newestBackups(store);
  if (byCluster.size > 1) {
    const choices = Array.from(byCluster, ([clusterId, id]) => `${id} (cluster ${clusterId})`);
    throw new BackupError(
      'CONFLICT',
      `${store.location} has backups of several clusters; choose one with --id. The newest are ${choices.join(', ')}`,
    );
  }
  // An unreadable manifest prevents the restore only if it is the newest.
  const id = [...byCluster.values(), ...unreadable].sort().at(-1);
  const [readable] = byCluster.values();
  if (readable !== undefined && readable !== id)
    throw new BackupError(
      'CORRUPT',
      `the manifest of the newest backup, ${id}, is corrupt or archived; restore the last readable backup with --id ${readable}`,
    );
  if (id !== undefined) return id;
  throw new BackupError(
    'NOT_FOUND',
    `${store.location} has no complete backup; use the location that "odradek backup create" was given`,
  );
}
