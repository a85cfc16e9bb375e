/** Lists and verifies backups. Both need only read access to the store, and no cluster. */

import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { readFooter, verifySegmentObject } from '../../core/storage/log/segment-object/reader.ts';
import {
  ArchivedObjectError,
  corruptObject,
  isStoreError,
  type ObjectStoreError,
  type ReadableObjectStore,
} from '../../core/storage/object-store/object-store.ts';
import {
  type CatalogEntry,
  entryName,
  isUnreadable,
  listCatalog,
  ownerOf,
  readDocument,
  readEntry,
  readImageFrom,
  readManifest,
  spareName,
} from './catalog.ts';
import { BackupError } from './errors.ts';
import {
  type BackupGap,
  bytesOf,
  type Checkpoint,
  gapsOf,
  type Manifest,
  objectsOf,
  segmentsOf,
} from './manifest.ts';

const CONCURRENCY = 4;

/** A backup whose manifest or checkpoint can be read. */
export interface BackupSummary {
  readonly id: string;
  /** An incomplete backup is running or was interrupted, and cannot be restored. */
  readonly state: 'complete' | 'incomplete';
  readonly clusterId: string;
  readonly timeMs: number;
  readonly topics: number;
  /** The size of all its objects. */
  readonly sizeBytes: number;
  /** The size of the objects that it does not share with earlier backups. */
  readonly addedBytes: number;
  readonly gaps: readonly BackupGap[];
  readonly excludedTopics: readonly string[];
}

/** A backup whose manifest or checkpoint is corrupt, archived or was written by a newer release. */
interface UnreadableBackup {
  readonly id: string;
  readonly state: 'unreadable';
  readonly problem: string;
}

/** Summarizes a manifest or a checkpoint. */
export function summaryOf(backup: Manifest | Checkpoint): BackupSummary {
  const { id, clusterId, timeMs, topics, excludedTopics = [] } = backup;
  const objects = objectsOf(backup);
  return {
    id,
    state: 'metadata' in backup ? 'complete' : 'incomplete',
    clusterId,
    timeMs,
    topics: topics.length,
    sizeBytes: bytesOf(objects),
    addedBytes: bytesOf(objects.filter(({ name }) => ownerOf(name) === id)),
    gaps: gapsOf(backup),
    excludedTopics,
  };
}

/** Lists all backups, oldest first. */
export async function listBackups(store: ReadableObjectStore): Promise<(BackupSummary | UnreadableBackup)[]> {
  // A manifest sorts after the checkpoint of the same backup, and so replaces it.
  const entries = new Map<string, CatalogEntry>((await listCatalog(store)).map((entry) => [entry.id, entry]));
  const listed: (BackupSummary | UnreadableBackup)[] = [];
  await forEachConcurrently([...entries.values()], CONCURRENCY, async (entry) => {
    try {
      const backup = await readEntry(store, entry);
      if (backup) listed.push(summaryOf(backup));
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      listed.push({ id: entry.id, state: 'unreadable', problem: error.message });
    }
  });
  return listed.sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** True for the error of an object that is missing, corrupt or archived, as opposed to a failure of the store. */
export const isLost = (error: unknown): error is ObjectStoreError =>
  isStoreError(error, 'corrupt') || isStoreError(error, 'not-found') || error instanceof ArchivedObjectError;

/** An object that is missing, corrupt or archived. */
interface BackupProblem {
  readonly object: string;
  /** The partition that the object belongs to, such as `orders-0`, or `metadata` or `manifest`. */
  readonly contents: string;
  readonly message: string;
}

/** The result of verifying one backup. */
export interface Verification {
  readonly id: string;
  readonly objects: number;
  readonly sizeBytes: number;
  readonly problems: readonly BackupProblem[];
  /** The records that were already corrupt when the backup was created. */
  readonly gaps: readonly BackupGap[];
}

interface VerifyOptions {
  /** Reads only the footer of each segment, which finds missing, truncated and replaced objects. */
  readonly isQuick?: boolean | undefined;
  /** The names of the objects that were found valid. Passing one set to several calls reads shared objects once. */
  readonly valid?: Set<string> | undefined;
  onProgress?(checkedBytes: number, totalBytes: number): void;
}

/** Checks every object of a complete backup. It throws if the store is unavailable, which says nothing about the backup. */
export async function verifyBackup(
  store: ReadableObjectStore,
  id: string,
  { isQuick = false, valid = new Set(), onProgress }: VerifyOptions = {},
): Promise<Verification> {
  const problems: BackupProblem[] = [];
  const check = <T>(contents: string, read: Promise<T>): Promise<T | undefined> =>
    read.catch((error: unknown) => {
      if (!isLost(error)) throw error;
      problems.push({ object: error.objectName, contents, message: error.message });
      return undefined;
    });
  const manifest = await check('manifest', readManifest(store, id));
  if (!manifest) return { id, objects: 0, sizeBytes: 0, problems, gaps: [] };
  await check('metadata', readImageFrom(store, manifest.metadata.name, manifest));
  if (manifest.hasSpares) {
    await check('metadata', readImageFrom(store, spareName(id, 'metadata'), manifest));
    for (const name of [entryName(id, 'manifest'), spareName(id, 'manifest')]) {
      const copy = readDocument(store, name, { id, kind: 'manifest' }).catch((error: unknown) => {
        // The other copy has a known version, so an unknown one is a corrupt byte.
        throw error instanceof BackupError ? corruptObject(name, 'its version is invalid') : error;
      });
      await check('manifest', copy);
    }
  }
  const segments = manifest.topics.flatMap(({ name, partitions }) =>
    partitions.flatMap((each) =>
      each.segments.map((segment) => ({ segment, contents: `${name}-${each.partition}` })),
    ),
  );
  const read = isQuick ? readFooter : verifySegmentObject;
  const totalBytes = bytesOf(segmentsOf(manifest));
  let checkedBytes = 0;
  await forEachConcurrently(segments, CONCURRENCY, async ({ segment, contents }) => {
    if (!valid.has(segment.name) && (await check(contents, read(store, segment)))) valid.add(segment.name);
    checkedBytes += segment.sizeBytes;
    onProgress?.(checkedBytes, totalBytes);
  });
  const objects = objectsOf(manifest);
  return { id, objects: objects.length, sizeBytes: bytesOf(objects), problems, gaps: gapsOf(manifest) };
}
