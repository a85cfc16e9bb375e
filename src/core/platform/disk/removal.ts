/**
 * Deletes files without stalling other I/O. Freeing many megabytes at once delays small writes, so a large
 * file is unlinked immediately and then truncated in small steps. If the process exits meanwhile, the kernel
 * frees the rest, so a restart never sees a partial file.
 */

import { type FileHandle, lstat, open, readdir, rm } from 'node:fs/promises';
import { openFilesMax } from '../process/environment.ts';
import { setTimeout } from '../time/timers.ts';
import { hasCallStartedBy, trackCall } from './disk-calls.ts';
import { diskSpace } from './disk-space.ts';

const STEP_BYTES = 2 ** 20;
const STEP_DELAY_MS = 2;
/**
 * The maximum number of unlinked files queued for gradual truncation, since each holds a descriptor. Files
 * beyond this limit are freed in one step.
 */
const WAITING_MAX = (openFilesMax() ?? 1024) / 4;
/**
 * Disk space is low when it is below both this many bytes and this share of the volume. Deleted files are
 * then freed at once instead of gradually, because partitions may already be rejecting writes for lack of
 * space.
 */
const LOW_SPACE = { bytes: 2 ** 32, share: 1 / 16 };

let waiting = 0;
let lastFreed = Promise.resolve();

/** Removes a file or a directory tree. The space of large files is reclaimed over the following seconds. */
export async function removeGradually(path: string): Promise<void> {
  // On Windows, an open file would keep its name and its directory in use.
  const files = process.platform === 'win32' ? [] : await openLargeFiles(path);
  try {
    await rm(path, { recursive: true, force: true });
  } finally {
    for (const [name, file] of files) lastFreed = lastFreed.then(() => free(name, file));
  }
}

async function openLargeFiles(path: string): Promise<[string, FileHandle][]> {
  const found = await lstat(path).catch(() => undefined);
  if (found?.isDirectory()) {
    const names = await readdir(path).catch(() => []);
    const files: [string, FileHandle][] = [];
    for (const name of names) files.push(...(await openLargeFiles(`${path}/${name}`)));
    return files;
  }
  if (!found?.isFile() || found.size <= STEP_BYTES || waiting >= WAITING_MAX) return [];
  const file = await open(path, 'r+').catch(() => undefined);
  if (file === undefined) return [];
  waiting += 1;
  return [[path, file]];
}

/** Truncates an unlinked file in steps and closes it. Never fails, since closing frees any remaining space. */
async function free(path: string, file: FileHandle): Promise<void> {
  try {
    await shrink(path, file);
  } catch {
    // Ignored: a failing disk is detected by the next log write.
  } finally {
    waiting -= 1;
    await trackCall(path, file.close()).catch(() => {});
  }
}

async function shrink(path: string, file: FileHandle): Promise<void> {
  const { size, nlink } = await file.stat();
  // Do not truncate a file that still has a name: the removal failed, or a backup holds a hard link to it.
  if (nlink > 0) return;
  const removedMs = performance.now();
  for (let left = size - STEP_BYTES; left > 0;) {
    await new Promise((resolve) => setTimeout(resolve, STEP_DELAY_MS).unref());
    // A read that started before the file was unlinked may still be running. Wait for it, since truncating
    // now could remove the data that it is reading.
    if (hasCallStartedBy(path, removedMs)) continue;
    if (await trackCall(path, isLowOnSpace(file))) return;
    await trackCall(path, file.truncate(left));
    left -= STEP_BYTES;
  }
}

async function isLowOnSpace({ fd }: FileHandle): Promise<boolean> {
  // The file is unlinked, so only `/proc` has a path to it. Without `/proc`, assume that there is enough
  // space.
  const space = await diskSpace(`/proc/${process.pid}/fd/${fd}`).catch(() => undefined);
  if (space === undefined) return false;
  return space.usableBytes < Math.min(LOW_SPACE.bytes, space.totalBytes * LOW_SPACE.share);
}
