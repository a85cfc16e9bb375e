/**
 * Removes old backups, and then the objects that no backup refers to. It needs no lock: a running backup
 * writes a checkpoint before it uploads or relies on any object.
 */

import { assert } from '../../core/platform/assert.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { isStoreError, type ObjectStore } from '../../core/storage/object-store/object-store.ts';
import {
  type CatalogEntry,
  DATA,
  EMPTIED,
  isUnreadable,
  listCatalog,
  listData,
  listReadable,
  ownerOf,
  readEntry,
  SPARES,
  spareName,
  wasEmptied,
} from './catalog.ts';
import { BackupError } from './errors.ts';
import { type Checkpoint, type Manifest, objectsOf } from './manifest.ts';
import { Retention } from './retention.ts';

const HOUR_MS = 3_600_000;
/** A running backup rewrites its checkpoint every few seconds. One that is silent this long has lost its hold. */
const RUNNING_MS = HOUR_MS;
/** The time for which an interrupted backup is kept, so that the next one can resume it. */
const RESUMABLE_MS = 7 * 24 * HOUR_MS;
const UPLOAD_MS_MAX = 24 * HOUR_MS;
const LISTINGS_MAX = 5;
const CONCURRENCY = 16;

/** Selects the backups to remove. Without `keepLast` and `keepMs`, only `ids` and abandoned backups are removed. */
interface PruneOptions {
  readonly nowMs: number;
  /** Keeps this many complete backups of each cluster. The newest one is always kept. */
  readonly keepLast?: number | undefined;
  /** Also keeps the complete backups that are younger than this. */
  readonly keepMs?: number | undefined;
  /** Removes these backups, regardless of the other options. */
  readonly ids?: readonly string[] | undefined;
  readonly isDryRun?: boolean | undefined;
}

/** What a prune removed, or would remove. */
interface Pruned {
  readonly removed: readonly string[];
  readonly kept: readonly string[];
  readonly deletedObjects: number;
  readonly deletedBytes: number;
  /** Explains the backups that did not count, and those that were kept beyond the policy. */
  readonly warnings: readonly string[];
}

/** Prunes the backups in a store. It can be interrupted and repeated. @throws BackupError, ObjectStoreError */
export async function pruneBackups(store: ObjectStore, options: PruneOptions): Promise<Pruned> {
  const { nowMs, ids = [], isDryRun = false } = options;
  const catalog = await listCatalog(store);
  // Data without any manifest may be an incomplete copy of a store, whose records must not be deleted.
  if (catalog.length === 0 && !(await wasEmptied(store)))
    throw new BackupError(
      'NOT_FOUND',
      `${store.location} has no backups; check the location, and that it is mounted`,
    );
  const unknown = ids.find((id) => !catalog.some((entry) => entry.id === id));
  if (unknown !== undefined)
    throw new BackupError(
      'NOT_FOUND',
      `${store.location} has no backup "${unknown}"; "odradek backup list" shows all backups`,
    );
  const retention = new Retention(store, await listReadable(store), options);
  const expired = await expiredIn(store, catalog, options, retention);
  const newest = catalog.findLast(({ kind, id }) => kind === 'manifest' && !ids.includes(id));
  assert(!newest || !expired.includes(newest), 'retention keeps the newest complete backup', newest);
  if (!isDryRun && expired.length > 0 && expired.length === catalog.length)
    await store.put(EMPTIED, new Uint8Array(1)).catch((error: unknown) => {
      // A policy that requires an encryption header only makes the next backup need `--new-location`.
      if (!isStoreError(error, 'denied')) throw error;
    });
  const kept = new Set(catalog.filter((entry) => !expired.includes(entry)).map(({ id }) => id));
  // Manifests are deleted before their objects, so that every listed backup can be restored.
  for (const { id, name } of isDryRun ? [] : expired) {
    if (!kept.has(id)) await store.delete(spareName(id, 'manifest'));
    await store.delete(name);
  }
  // Objects are listed before their references, so that the checkpoint of a new object's backup is seen.
  const sizes = await listData(store);
  const spares: string[] = [];
  for await (const { name } of store.list(SPARES)) spares.push(name);
  const isNeeded = await references(store, new Set(isDryRun ? expired.map(({ name }) => name) : []));
  const unneeded = [...sizes].filter(([name]) => !isNeeded(name));
  if (!isDryRun) {
    await forEachConcurrently(unneeded, CONCURRENCY, ([name]) => store.delete(name));
    await forEachConcurrently(
      spares.filter((name) => !isNeeded(name)),
      CONCURRENCY,
      (name) => store.delete(name),
    );
    await store.abortUploads(DATA, nowMs - UPLOAD_MS_MAX);
  }
  return {
    removed: [...new Set(catalog.map(({ id }) => id))].filter((id) => !kept.has(id)),
    kept: [...kept],
    deletedObjects: unneeded.length,
    deletedBytes: unneeded.reduce((sum, [, bytes]) => sum + bytes, 0),
    warnings: retention.warnings,
  };
}

async function expiredIn(
  store: ObjectStore,
  catalog: readonly CatalogEntry[],
  options: PruneOptions,
  retention: Retention,
): Promise<CatalogEntry[]> {
  const { nowMs, ids = [] } = options;
  const complete = new Set(catalog.filter(({ kind }) => kind === 'manifest').map(({ id }) => id));
  const clusterIds = new Set<string>();
  const isExpired = async (entry: CatalogEntry): Promise<boolean> => {
    const isNamed = ids.includes(entry.id);
    const idleMs = nowMs - entry.modifiedMs;
    if (entry.kind === 'manifest' ? isNamed : complete.has(entry.id) || (isNamed && idleMs >= RUNNING_MS))
      return true;
    const backup = await readOrExplain(store, entry);
    if (!backup) return false;
    if ('isStopped' in backup) {
      if (backup.isStopped || idleMs >= RUNNING_MS)
        return isNamed || clusterIds.has(backup.clusterId) || idleMs > RESUMABLE_MS;
      if (!isNamed) return false;
      throw new BackupError(
        'CONFLICT',
        `the backup ${entry.id} may still be running; stop it with Ctrl-C, or try again in an hour`,
      );
    }
    clusterIds.add(backup.clusterId);
    return (await retention.decideNext(backup)) === 'remove';
  };
  const expired: CatalogEntry[] = [];
  for (const entry of catalog.toReversed()) if (await isExpired(entry)) expired.push(entry);
  return expired.reverse();
}

/** Returns a test for the data objects that must stay, without counting the `ignored` catalog entries. */
async function references(
  store: ObjectStore,
  ignored: ReadonlySet<string>,
): Promise<(name: string) => boolean> {
  const read = new Set(ignored);
  const names = new Set<string>();
  const running = new Set<string>();
  // References move from a checkpoint to a manifest, and from one backup to the next. A single listing can miss
  // both ends of a move, so listings repeat until one after the first has nothing new.
  for (let listing = 0; listing < LISTINGS_MAX; listing++) {
    const added = (await listCatalog(store)).filter(({ name }) => !read.has(name));
    if (listing > 0 && added.length === 0)
      return (name) => {
        const owner = ownerOf(name);
        return owner === undefined || running.has(owner) || names.has(name);
      };
    for (const entry of added) {
      read.add(entry.name);
      if (entry.kind === 'checkpoint') running.add(entry.id);
      for (const kind of ['manifest', 'metadata'] as const) names.add(spareName(entry.id, kind));
      const backup = await readOrExplain(store, entry);
      for (const { name } of backup ? objectsOf(backup) : []) names.add(name);
    }
  }
  throw new BackupError('CONFLICT', 'new backups kept appearing, so no data was deleted; prune again later');
}

async function readOrExplain(
  store: ObjectStore,
  entry: CatalogEntry,
): Promise<Manifest | Checkpoint | undefined> {
  try {
    return await readEntry(store, entry);
  } catch (cause) {
    if (!isUnreadable(cause)) throw cause;
    const advice = `No data was deleted, because that backup may need it; to give it up, prune with --id ${entry.id}`;
    throw new BackupError('CONFLICT', `${cause.message}. ${advice}`, { cause });
  }
}
