/** Helpers for writing files safely and for classifying disk errors. */

import { type Disk, DiskError, type DiskFile } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';

const NO_ROOM: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE']);

/**
 * Replaces a file atomically and durably. A crash leaves either the complete old file or the complete new
 * one.
 */
export async function writeAtomically(
  disk: Disk,
  directory: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  await writeReplacing(disk, `${directory}/${name}.tmp`, bytes, { sync: true });
  await disk.rename(`${directory}/${name}.tmp`, `${directory}/${name}`);
  await disk.syncDir(directory);
}

/** Overwrites a file in place. A crash may leave it torn or missing, so its contents need a checksum. */
export async function writeReplacing(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  { sync }: { sync: boolean },
): Promise<void> {
  const file = await disk.open(path, { create: true });
  try {
    await file.truncate(0);
    await file.write(0, [bytes]);
    if (sync) await file.sync();
  } finally {
    await file.close();
  }
}

/** The contents of a file; `undefined` if there is none. */
export function readIfExists(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  return ifExists(disk, path, async (file) => file.read(0, await file.size()));
}

/** Opens a file for the duration of `use`. Returns `undefined` if there is none. */
export async function ifExists<T>(
  disk: Disk,
  path: string,
  use: (file: DiskFile) => Promise<T>,
): Promise<T | undefined> {
  try {
    const file = await disk.open(path);
    try {
      return await use(file);
    } finally {
      await file.close();
    }
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Like `readIfExists`, but returns empty contents on an I/O error, so that the caller's checksum test fails. */
export async function readChecked(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  try {
    return await readIfExists(disk, path);
  } catch (error) {
    if (isUnreadable(error)) return new Uint8Array(0);
    throw error;
  }
}

/** True for a read that failed because the disk has lost the data. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof DiskError && error.code === 'EIO';
}

/** Creates a directory and its missing parents, and fsyncs the new directory entries. */
export async function makeDirectory(disk: Disk, path: string): Promise<void> {
  const slash = path.lastIndexOf('/');
  const parent = slash > 0 ? path.slice(0, slash) : slash === 0 ? '/' : '.';
  if (await disk.exists(path)) return;
  if (parent !== path) await makeDirectory(disk, parent);
  await disk.mkdir(path);
  await disk.syncDir(parent);
}

/** True if disk space or file descriptors are exhausted. Existing data is intact, and a retry may succeed. */
export function isDiskFull(error: unknown): error is DiskError {
  return error instanceof DiskError && NO_ROOM.has(error.code);
}

/** Ignores a full disk and rethrows any other error. */
export function unlessFull(error: unknown): void {
  if (!isDiskFull(error)) throw error;
}

/**
 * A failed fsync. The kernel marks the unwritten pages as clean and never writes them (fsync errors, ATC'20),
 * so the next fsync would succeed without them. This is therefore an I/O error even if the cause was a full
 * disk.
 */
export class FailedSync extends DiskError {
  constructor(cause: DiskError) {
    super('EIO', cause.path, `fsync failed: ${cause.message}`, { cause });
  }
}
registerTwin('FailedSync', FailedSync);

/** Makes a file durable. @throws FailedSync */
export async function syncFile(file: DiskFile): Promise<void> {
  try {
    await file.sync();
  } catch (error) {
    throw error instanceof DiskError ? new FailedSync(error) : error;
  }
}

/** Appends to a file durably. @throws FailedSync, unless only the write can have failed */
export async function writeSynced(
  file: DiskFile,
  position: number,
  parts: readonly Uint8Array[],
  mode?: 'direct',
): Promise<void> {
  try {
    await file.writeDurably(position, parts, mode);
  } catch (error) {
    // `writeDurably` both writes and fsyncs, so work out which step failed. A disk-full error with a file
    // shorter than expected is a failed write. Any other disk error is treated as a failed fsync.
    const endPosition = parts.reduce((end, part) => end + part.length, position);
    const isShort = isDiskFull(error) && (await file.size()) < endPosition;
    throw error instanceof DiskError && !isShort ? new FailedSync(error) : error;
  }
}

/**
 * Runs `act` on all items, at most `countMax` at a time. With thousands of logs, running them serially is too
 * slow and running them all at once opens too many files. Waits for every running action, even if one fails.
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  countMax: number,
  act: (item: T) => Promise<void>,
): Promise<void> {
  const left = items.values();
  const actOnNext = async (): Promise<void> => {
    for (const item of left) await act(item);
  };
  const outcomes = await Promise.allSettled(Array.from({ length: countMax }, actOnNext));
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
}

/** Serializes the runs of an action. All calls made during one run share the next run. */
export class Coalesced {
  readonly #act: () => Promise<void>;
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;

  constructor(act: () => Promise<void>) {
    this.#act = act;
  }

  /**
   * Runs the action and resolves when it has finished. If a run is already in progress, it may miss the
   * caller's latest changes, so the caller waits for the next run.
   */
  run(): Promise<void> {
    // Between two runs nothing is running, but the next one is already promised.
    if (this.#next !== undefined) return this.#next;
    if (this.#running === undefined) return this.#start();
    this.#next = this.#running.then(
      () => this.#start(),
      () => this.#start(),
    );
    return this.#next;
  }

  get isRunning(): boolean {
    return (this.#next ?? this.#running) !== undefined;
  }

  /** Resolves when the runs that were requested so far have finished. Their errors go to their own callers. */
  async idle(): Promise<void> {
    await (this.#next ?? this.#running)?.catch(() => {});
  }

  #start(): Promise<void> {
    this.#next = undefined;
    const running = this.#act();
    // These handlers run before those of the callers. `finally` would cost four promises instead of one.
    const ended = () => {
      if (this.#running === running) this.#running = undefined;
    };
    running.then(ended, ended);
    this.#running = running;
    return running;
  }
}
