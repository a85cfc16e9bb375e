/**
 * File locks for the systems that take a lock while opening a file: macOS, the BSDs and Windows. The system releases
 * a lock when the last process with its descriptor closes it or dies. Node.js passes these flags to libuv, but has
 * no names for them.
 */

import { closeSync, constants, openSync } from 'node:fs';
import { constants as systemConstants } from 'node:os';
import { FILE_MODE } from './file-modes.ts';

interface LockFlags {
  readonly exclusive: number;
  /** Conflicts only with `exclusive`. */
  readonly shared: number;
  /** The error of an open that conflicts with a lock. */
  readonly conflict: string;
}

/** O_EXLOCK and O_SHLOCK of <sys/fcntl.h>. Without O_NONBLOCK, the call would wait for the lock. */
const BSD: LockFlags = {
  exclusive: 0x20 | constants.O_NONBLOCK,
  shared: 0x10 | constants.O_NONBLOCK,
  conflict: 'EAGAIN',
};
const FLAGS: Partial<Record<NodeJS.Platform, LockFlags>> = {
  darwin: BSD,
  freebsd: BSD,
  netbsd: BSD,
  openbsd: BSD,
  // UV_FS_O_EXLOCK opens a file with share mode 0, so that any other open is a sharing violation.
  win32: { exclusive: 0x10000000, shared: 0, conflict: 'EBUSY' },
};

/** Creates a file if necessary, and returns a descriptor that holds its lock. */
export function lockFile(path: string): number | 'busy' | 'unsupported' {
  return openLocked(path, 'exclusive', constants.O_RDWR | constants.O_CREAT);
}

/** Returns true if a process holds the lock of `lockFile`. Concurrent checks do not mistake each other for it. */
export function isFileLocked(path: string): boolean {
  try {
    const result = openLocked(path, 'shared', constants.O_RDONLY);
    if (typeof result === 'number') closeSync(result);
    return result === 'busy';
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

function openLocked(path: string, lock: 'exclusive' | 'shared', access: number) {
  const flags = FLAGS[process.platform];
  if (!flags) return 'unsupported';
  try {
    return openSync(path, access | flags[lock], FILE_MODE);
  } catch (error) {
    const { code, errno } = error as NodeJS.ErrnoException;
    if (code === flags.conflict) return 'busy';
    // Some network file systems have no locks. libuv has no name for EOPNOTSUPP, where it differs from ENOTSUP.
    if (code === 'ENOTSUP' || errno === -systemConstants.errno.EOPNOTSUPP) return 'unsupported';
    throw error;
  }
}
