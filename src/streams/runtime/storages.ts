/** The values of the option `storage`, and its default. */

import {
  defaultStateDirectory,
  openCacheFiles,
  removeAbandoned,
} from '../../core/platform/disk/cache-files.ts';
import { LmdbTables } from '../../core/platform/disk/lmdb-tables.ts';
import { nodeMemory } from '../../core/platform/process/memory.ts';
import { DiskTables } from '../state/disk/tables.ts';
import { ABANDONED_MS, bufferedStorage, type Tables } from './buffered-store.ts';
import type { Context } from './context.ts';
import { reasonOf, StreamsError } from './failures.ts';
import { checkOption } from './options.ts';
import type { OpenStorage, StateStorage } from './storage.ts';

/** The options of `onDisk()`. */
export interface OnDiskOptions {
  /**
   * A directory on a local disk (Kafka: `state.dir`). Applications and their instances may share it. The default is
   * `$STATE_DIRECTORY`, or else `odradek/streams` in the user's cache directory.
   */
  readonly directory?: string | undefined;
}

/** The options of `lmdb()`. */
export interface LmdbOptions {
  /** A directory on a local disk (Kafka: `state.dir`). Applications and their instances may share it. */
  readonly directory: string;
}

/** Returns how much of the heap the process can really use. */
export function usableHeapBytes(): number {
  const { heapBytes, memoryBytes } = nodeMemory();
  return Math.min(heapBytes, memoryBytes / 2);
}

/** The size of an instance's block cache, and also of its write buffers. */
const cacheBytes = (): number => Math.min(usableHeapBytes() / 10, 67_108_864);

function storageOf(
  directory: string,
  open: (applicationId: string, wallMs: number) => Promise<Tables>,
): StateStorage {
  return {
    async open(applicationId, wallMs) {
      try {
        return bufferedStorage(await open(applicationId, wallMs), wallMs, cacheBytes());
      } catch (cause) {
        throw new StreamsError(
          'STORAGE_FAILED',
          `the state in ${directory} cannot be opened: ${reasonOf(cause)}`,
          { cause },
        );
      }
    },
  };
}

const checkDirectory = (name: string, directory: unknown): void =>
  checkOption(
    typeof directory === 'string' && directory !== '',
    `${name} needs a directory, as in ${name}({ directory: 'state' })`,
  );

/**
 * Keeps state in compressed files, for the option `storage`. State may then exceed memory, and a restarted instance
 * reads only the end of its changelogs. It is the default with an edition.
 */
export function onDisk(options: OnDiskOptions = {}): StateStorage {
  const isValid =
    typeof options === 'object' && options && Object.keys(options).every((name) => name === 'directory');
  const directory = isValid ? (options.directory ?? defaultStateDirectory()) : '';
  checkDirectory('onDisk', directory);
  return storageOf(directory, async (applicationId, wallMs) => {
    await removeAbandoned(directory, wallMs - ABANDONED_MS);
    return new DiskTables(await openCacheFiles(directory, applicationId), cacheBytes());
  });
}

/** Keeps state in the heap, up to `stateBytesMax`, for the option `storage`. Each start reads all changelogs. */
export function inMemory(): StateStorage {
  return { open: async () => undefined };
}

/** Like `onDisk`, but keeps state uncompressed in LMDB. Requires `npm install lmdb`. */
export function lmdb(options: LmdbOptions): StateStorage {
  const directory = options?.directory;
  checkDirectory('lmdb', directory);
  return storageOf(directory, (applicationId) => LmdbTables.open(directory, applicationId));
}

/** Returns undefined if the state stays in memory. */
export async function openStorage({
  cluster: { runtime },
  settings,
  telemetry,
  topology,
}: Context): Promise<OpenStorage | undefined> {
  const open = async (storage: StateStorage) => {
    const opened = await storage.open(settings.applicationId, runtime.clock.wallMs());
    const usage = opened?.usage?.();
    if (usage) telemetry.info({ directory: usage.directory, bytes: usage.bytes }, 'The state is on disk');
    for (const problem of opened?.problems ?? [])
      telemetry.warn(
        { directory: usage?.directory, reason: reasonOf(problem) },
        'The files of a store are unusable, so it is restored from its changelog',
      );
    return opened;
  };
  if (settings.storage) return open(settings.storage);
  const hasState = topology.subtopologies.some(({ stores }) => stores.length > 0);
  if (!settings.prefersDisk || !hasState) return undefined;
  try {
    const directory = (runtime.stateDirectory ?? defaultStateDirectory)();
    return directory === undefined ? undefined : await open(onDisk({ directory }));
  } catch (error) {
    telemetry.warn(
      { reason: reasonOf(error) },
      'The state stays in memory, because its directory is not writable. Set STATE_DIRECTORY, or the option storage',
    );
    return undefined;
  }
}
