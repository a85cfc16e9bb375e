/** A directory of files that can be rebuilt. All calls block, and nothing is synced, so readers must verify what they get. */

import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { DiskError } from '../ports.ts';
import { lockDirectory } from './directory-lock.ts';
import { FILE_MODE } from './file-modes.ts';

export interface CacheFile {
  /** Bytes beyond the end of the file are 0. */
  read(position: number, length: number): Uint8Array;
  append(bytes: Uint8Array): void;
  close(): void;
}

export interface CacheFiles {
  readonly path: string;
  list(): string[];
  open(name: string, mode: 'read' | 'create'): CacheFile;
  readAll(name: string): Uint8Array;
  /** If the process dies, the file has either its old or its new content. */
  replace(name: string, bytes: Uint8Array): void;
  remove(name: string): void;
  freeBytes(): number;
  /** Lets another process use the directory. */
  release(): void;
}

const SLOT = /^odradek-state-\d+$/;

/** The variable is systemd's, and may be a list. The temporary directory would be shared among users, and often in memory. */
export function defaultStateDirectory(): string {
  const { STATE_DIRECTORY, XDG_CACHE_HOME, LOCALAPPDATA } = process.env;
  return (
    STATE_DIRECTORY?.split(delimiter)[0] ||
    join(XDG_CACHE_HOME || LOCALAPPDATA || join(homedir(), '.cache'), 'odradek', 'streams')
  );
}

/** Locks the first numbered directory of `owner` that is not in use, so that processes can share a configuration. */
export async function openCacheFiles(directory: string, owner: string): Promise<CacheFiles> {
  for (let slot = 0; ; slot++) {
    const path = resolve(directory, owner, `odradek-state-${slot}`);
    create(path);
    const release = await lockIfFree(path);
    if (!release) continue;
    const files = filesIn(path, release);
    try {
      // An existing directory may be read-only.
      files.replace('probe', Uint8Array.of(0));
      files.remove('probe');
    } catch (error) {
      release();
      throw error;
    }
    return files;
  }
}

/** Deletes the numbered directories of all owners that are not in use, and have not changed since `beforeMs`. */
export async function removeAbandoned(directory: string, beforeMs: number): Promise<void> {
  for (const owner of namesIn(directory))
    for (const slot of namesIn(join(directory, owner)).filter((name) => SLOT.test(name))) {
      const path = join(directory, owner, slot);
      let release: (() => void) | undefined;
      try {
        if (statSync(path).mtimeMs < beforeMs) release = await lockIfFree(path);
        if (release) rmSync(path, { recursive: true });
      } catch {
        // It belongs to another user, or another process has just removed it.
      }
      release?.();
    }
}

function namesIn(path: string): string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}

const create = (path: string): unknown => mkdirSync(path, { recursive: true, mode: 0o700 });

const lockIfFree = (path: string): Promise<(() => void) | undefined> =>
  lockDirectory(path).catch((error: unknown) => {
    if (error instanceof DiskError && error.code === 'EBUSY') return undefined;
    throw error;
  });

/** Writes create the directory again, because people delete caches at any time. */
function filesIn(path: string, release: () => void): CacheFiles {
  return {
    path,
    release,
    list: () => readdirSync(path).filter((name) => !name.startsWith('.')),
    readAll: (name) => readFileSync(join(path, name)),
    remove: (name) => rmSync(join(path, name), { force: true }),
    freeBytes() {
      create(path);
      const { bavail, bsize } = statfsSync(path);
      return bavail * bsize;
    },
    replace(name, bytes) {
      create(path);
      writeFileSync(join(path, `${name}.new`), bytes, { mode: FILE_MODE });
      renameSync(join(path, `${name}.new`), join(path, name));
    },
    open(name, mode) {
      if (mode === 'create') create(path);
      const descriptor = openSync(join(path, name), mode === 'create' ? 'w+' : 'r', FILE_MODE);
      return {
        read(position, length) {
          const bytes = Buffer.allocUnsafeSlow(length);
          return bytes.fill(0, readSync(descriptor, bytes, 0, length, position));
        },
        append: (bytes) => writeFileSync(descriptor, bytes),
        close: () => closeSync(descriptor),
      };
    },
  };
}
