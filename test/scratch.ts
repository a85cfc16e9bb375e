/** Temporary directories for many files whose durability does not matter, such as a database or installed packages. */
import { mkdtempSync, readFileSync, statfsSync } from 'node:fs';
import { freemem, tmpdir } from 'node:os';
import { join } from 'node:path';

const SHARED_MEMORY = '/dev/shm';
/** The largest directory has about 1 GiB, and several tests run at the same time. */
const FREE_BYTES_MIN = 6 * 2 ** 30;

function isSharedMemoryUsable(): boolean {
  // Benchmarks use the same servers, and must measure a disk.
  if (process.platform !== 'linux' || !process.env.VITEST) return false;
  const mounts = readFileSync('/proc/mounts', 'utf8').split('\n');
  const mount = mounts.findLast((line) => line.includes(` ${SHARED_MEMORY} tmpfs rw`));
  if (mount === undefined || mount.includes('noexec')) return false;
  const { bavail, bsize } = statfsSync(SHARED_MEMORY);
  return Math.min(bavail * bsize, freemem()) >= FREE_BYTES_MIN;
}

/** Decided once, so that the directories of one process can have hard links to each other. */
const hasSharedMemory = isSharedMemoryUsable();

/** Creates a directory, in memory if the machine has plenty. The caller removes it. */
export const scratchDirectory = (prefix: string): string =>
  mkdtempSync(join(hasSharedMemory ? SHARED_MEMORY : tmpdir(), prefix));
