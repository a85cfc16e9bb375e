/** Names, finds and reads the backups in an object store. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { decodeSnapshot } from '../../core/cluster/metadata/snapshot.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Random } from '../../core/platform/ports.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { PROTOCOL_VERSION } from '../../core/protocol/protocol-version.ts';
import {
  ArchivedObjectError,
  corruptObject,
  isStoreError,
  type ObjectInfo,
  type ReadableObjectStore,
} from '../../core/storage/object-store/object-store.ts';
import { EMPTY_IMAGE } from '../../node/metadata.ts';
import { BackupError } from './errors.ts';
import { type Checkpoint, decodeCheckpoint, decodeManifest, type Manifest } from './manifest.ts';

/** The prefix of manifests and checkpoints. */
const CATALOG = 'backups/catalog/';
/** The prefix of data objects. The id of the backup that uploaded an object follows it. */
export const DATA = 'backups/data/';

/** The prefix of the second copies of manifests and metadata, without which no record could be restored. */
export const SPARES = 'backups/spares/';

/** Left by a prune that removes the last backup, so that the store is not mistaken for an empty mount point. */
export const EMPTIED = 'backups/emptied';

const BACKUP_ID = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-[0-9a-f]{6}$/;

/** A manifest or a checkpoint in the store. */
export interface CatalogEntry extends ObjectInfo {
  readonly id: string;
  readonly kind: 'manifest' | 'checkpoint';
}

/** Returns the object name of a backup's manifest or checkpoint. */
export const entryName = (id: string, kind: CatalogEntry['kind']): string => `${CATALOG}${id}.${kind}.json`;

/** Returns the object name of the second copy of a backup's manifest or metadata. */
export const spareName = (id: string, kind: 'manifest' | 'metadata'): string => `${SPARES}${id}/${kind}`;

/** Returns the id of the backup that uploaded a data object or a spare, or undefined if no backup did. */
export function ownerOf(name: string): string | undefined {
  const [, , id = ''] = name.split('/');
  return BACKUP_ID.test(id) ? id : undefined;
}

/** Returns an id that sorts after `newestId`, even if the clock has gone back. */
export function newBackupId(wallMs: number, random: Random, newestId = ''): string {
  const newestMs = Date.parse(newestId.replace(BACKUP_ID, '$1-$2-$3:$4:$5')) || 0;
  const time = new Date(Math.max(wallMs, newestMs + 1)).toISOString().replace(/[-:]/g, '');
  return `${time}-${Array.from(random.bytes(3), (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

/**
 * Lists the manifests and checkpoints, oldest first. A spare manifest is written after its backup's checkpoint and
 * deleted before its manifest. One that has neither stands for a lost manifest, which is listed too.
 */
export async function listCatalog(store: ReadableObjectStore): Promise<CatalogEntry[]> {
  const spares = new Map<string, ObjectInfo>();
  for await (const object of store.list(SPARES)) {
    const id = ownerOf(object.name);
    if (id !== undefined && object.name === spareName(id, 'manifest')) spares.set(id, object);
  }
  const entries: CatalogEntry[] = [];
  for await (const object of store.list(CATALOG)) {
    const [, id = '', kind] = /^(.*)\.(\w+)\.json$/.exec(object.name.slice(CATALOG.length)) ?? [];
    if (BACKUP_ID.test(id) && (kind === 'manifest' || kind === 'checkpoint'))
      entries.push({ ...object, id, kind });
  }
  for (const { id } of entries) spares.delete(id);
  for (const [id, spare] of spares)
    entries.push({ ...spare, name: entryName(id, 'manifest'), id, kind: 'manifest' });
  return entries.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Lists the ids of the complete backups, oldest first. */
export async function listBackupIds(store: ReadableObjectStore): Promise<string[]> {
  return (await listCatalog(store)).filter(({ kind }) => kind === 'manifest').map(({ id }) => id);
}

/** Finds the newest complete backup of each cluster, and the backups whose cluster is unknown. */
export async function newestBackups(
  store: ReadableObjectStore,
): Promise<{ readonly byCluster: ReadonlyMap<string, string>; readonly unreadable: readonly string[] }> {
  const byCluster = new Map<string, string>();
  const unreadable: string[] = [];
  for (const id of await listBackupIds(store)) {
    try {
      const manifest = await readEntry(store, { id, kind: 'manifest' });
      if (manifest) byCluster.set(manifest.clusterId, id);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      unreadable.push(id);
    }
  }
  return { byCluster, unreadable };
}

/** Returns the size of every data object, keyed by name. */
export async function listData(store: ReadableObjectStore): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for await (const { name, sizeBytes } of store.list(DATA)) sizes.set(name, sizeBytes);
  return sizes;
}

/** True if no backup has ever written to the store, or if it is not mounted. */
export async function isUnused(store: ReadableObjectStore): Promise<boolean> {
  for await (const _ of store.list('backups/')) return false;
  return true;
}

/** True if a prune has ever removed the last backup of the store. */
export async function wasEmptied(store: ReadableObjectStore): Promise<boolean> {
  for await (const { name } of store.list('backups/')) if (name === EMPTIED) return true;
  return false;
}

/** Returns a test for the data objects that exist with the expected size, and are not archived. */
export async function listReadable(
  store: ReadableObjectStore,
): Promise<(object: Pick<ObjectInfo, 'name' | 'sizeBytes'>) => boolean> {
  const sizes = new Map<string, number>();
  for await (const { name, sizeBytes, isArchived } of store.list(DATA))
    if (!isArchived) sizes.set(name, sizeBytes);
  return ({ name, sizeBytes }) => sizes.get(name) === sizeBytes;
}

/** Reads a manifest or a checkpoint. Returns undefined if it does not exist. */
export async function readEntry(
  store: ReadableObjectStore,
  { id, kind }: Pick<CatalogEntry, 'id' | 'kind'>,
): Promise<Manifest | Checkpoint | undefined> {
  try {
    return await readDocument(store, entryName(id, kind), { id, kind });
  } catch (error) {
    const isMissing = isStoreError(error, 'not-found');
    if (!isMissing && (kind !== 'manifest' || !isUnreadable(error))) throw error;
    if (kind !== 'manifest') return undefined;
    const spare = readDocument(store, spareName(id, kind), { id, kind });
    if (!isMissing) return orSpare(error, spare);
    return spare.catch((cause: unknown) =>
      isStoreError(cause, 'not-found') ? undefined : Promise.reject(cause),
    );
  }
}

/** Reads one copy of a manifest or a checkpoint. */
export async function readDocument(
  store: ReadableObjectStore,
  name: string,
  { id, kind }: Pick<CatalogEntry, 'id' | 'kind'>,
): Promise<Manifest | Checkpoint> {
  const backup = (kind === 'manifest' ? decodeManifest : decodeCheckpoint)(name, await store.get(name));
  if (backup.id !== id) throw corruptObject(name, 'it belongs to another backup');
  return backup;
}

/** Returns the spare, or throws the error of the first copy if the spare is lost too. */
function orSpare<T>(first: unknown, spare: Promise<T>): Promise<T> {
  return spare.catch((error: unknown) => {
    throw isUnreadable(error) || isStoreError(error, 'not-found') ? first : error;
  });
}

/** True for the error of an object that exists, but is corrupt, archived or was written by a newer release. */
export function isUnreadable(error: unknown): error is Error {
  return (
    isStoreError(error, 'corrupt') ||
    error instanceof ArchivedObjectError ||
    (error instanceof BackupError && error.code === 'UNSUPPORTED')
  );
}

/** Reads the manifest of a complete backup. @throws BackupError, ObjectStoreError */
export async function readManifest(store: ReadableObjectStore, id: string): Promise<Manifest> {
  const found = BACKUP_ID.test(id) ? await readEntry(store, { id, kind: 'manifest' }) : undefined;
  if (found && 'metadata' in found) return found;
  throw new BackupError(
    'NOT_FOUND',
    `${store.location} has no complete backup "${id}"; "odradek backup list" shows all backups`,
  );
}

/** Reads the cluster metadata of a backup. @throws BackupError, ObjectStoreError */
export async function readImage(store: ReadableObjectStore, manifest: Manifest): Promise<MetadataImage> {
  try {
    return await readImageFrom(store, manifest.metadata.name, manifest);
  } catch (error) {
    if (!manifest.hasSpares || !(isStoreError(error, 'corrupt') || isStoreError(error, 'not-found')))
      throw error;
    return orSpare(error, readImageFrom(store, spareName(manifest.id, 'metadata'), manifest));
  }
}

/** Reads one copy of the cluster metadata. */
export async function readImageFrom(
  store: ReadableObjectStore,
  name: string,
  { id, featureLevel, metadata }: Manifest,
): Promise<MetadataImage> {
  if (featureLevel > PROTOCOL_VERSION)
    throw new BackupError(
      'UNSUPPORTED',
      `the backup ${id} has feature level ${featureLevel}, and this release supports ${PROTOCOL_VERSION}; upgrade Odradek`,
    );
  const bytes = await store.get(name);
  if (bytes.length !== metadata.sizeBytes || crc32c(bytes) !== metadata.checksum)
    throw corruptObject(name, 'its checksum does not match');
  try {
    return decodeSnapshot(bytes, metadata.index, EMPTY_IMAGE);
  } catch (error) {
    throw corruptObject(name, asError(error).message);
  }
}
