/**
 * Removes files without a pause for others: a disk that frees many megabytes at once keeps small writes waiting meanwhile. So
 * a large file loses its name at once and its bytes in small steps. Whatever ends the process, the system frees the rest, and
 * no start finds half a file.
 */

import { type FileHandle, lstat, open, readdir, rm } from 'node:fs/promises';
import { openFilesMax } from '../process/environment.ts';
import { setTimeout } from '../time/real-timers.ts';
import { isUnderWaySince, underWay } from './disk-calls.ts';
import { diskSpace } from './disk-space.ts';

const STEP_BYTES = 2 ** 20;
const REST_MS = 2;
/** Files that wait for their turn are open. If more of them wait, the rest is freed at once. */
const WAITING_MAX = (openFilesMax() ?? 1024) / 4;
/** A volume with less room gets it back at once: the logs may take no more records there. */
const SCARCE = { bytes: 2 ** 32, share: 1 / 16 };

let waiting = 0;
let lastFreed = Promise.resolve();

/** Removes a file, or a folder with all in it. The bytes of large files are free some seconds later. */
export async function removeGently(path: string): Promise<void> {
  const files = await openLargeFiles(path);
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

/** Never fails: what cannot be freed in steps is freed by the system once the file is closed. */
async function free(path: string, file: FileHandle): Promise<void> {
  try {
    await shrink(path, file);
  } catch {
    // A disk that fails also fails the next write that counts.
  } finally {
    waiting -= 1;
    await underWay(path, file.close()).catch(() => {});
  }
}

async function shrink(path: string, file: FileHandle): Promise<void> {
  const { size, nlink } = await file.stat();
  // The removal failed, or a backup has the file under another name.
  if (nlink > 0) return;
  const removedMs = performance.now();
  for (let left = size - STEP_BYTES; left > 0; ) {
    await new Promise((resolve) => setTimeout(resolve, REST_MS).unref());
    // Reads that had begun go on to their end.
    if (isUnderWaySince(path, removedMs)) continue;
    if (await underWay(path, isScarce(file))) return;
    await underWay(path, file.truncate(left));
    left -= STEP_BYTES;
  }
}

async function isScarce({ fd }: FileHandle): Promise<boolean> {
  // The file has no other name any more. Where the system does not know this one, the file is freed in steps to its end.
  const space = await diskSpace(`/proc/${process.pid}/fd/${fd}`).catch(() => undefined);
  if (space === undefined) return false;
  return space.usableBytes < Math.min(SCARCE.bytes, space.totalBytes * SCARCE.share);
}
