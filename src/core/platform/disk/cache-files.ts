/** A directory of files that can be rebuilt. Reads and writes block, and nothing is synced, so readers must verify what they get. */

import { randomInt } from 'node:crypto';
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { DiskError } from '../ports.ts';
import { lockDirectory } from './directory-lock.ts';
import { diskSpace } from './disk-space.ts';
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
  freeBytes(): Promise<number>;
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
    const files = filesIn(new OwnDirectory(path, release));
    try {
      // An existing directory may be read-only.
      files.replace('probe', Uint8Array.of(0));
      files.remove('probe');
    } catch (error) {
      files.release();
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

/** The lock keeps the directory open, so no other directory can get its inode. */
function inodeOf(path: string): bigint | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino;
}

/**
 * The directory that only this process uses. People delete caches at any time. The lock goes with the directory, and the
 * next process may take its name, so this one moves to a random number, which the search for a free one never reaches.
 */
class OwnDirectory {
  #path: string;
  #inode: bigint | undefined;
  #unlock: () => void;
  #hasMoved = false;

  constructor(path: string, unlock: () => void) {
    this.#path = path;
    this.#inode = inodeOf(path);
    this.#unlock = unlock;
  }

  path(): string {
    if (this.#inode === undefined || inodeOf(this.#path) !== this.#inode) this.#move();
    return this.#path;
  }

  release(): void {
    this.#unlock();
    // No later process would open it.
    if (this.#hasMoved) rmSync(this.#path, { recursive: true, force: true });
  }

  #move(): void {
    const path = join(dirname(this.#path), `odradek-state-${randomInt(2 ** 32, 2 ** 47)}`);
    create(path);
    this.#unlock();
    this.#path = path;
    this.#inode = inodeOf(path);
    this.#hasMoved = true;
    // This lock only keeps `removeAbandoned` away, so writes need not wait for it.
    const locking = lockIfFree(path).catch(() => undefined);
    this.#unlock = () => void locking.then((unlock) => unlock?.());
  }
}

function filesIn(directory: OwnDirectory): CacheFiles {
  const pathOf = (name: string): string => join(directory.path(), name);
  return {
    get path() {
      return directory.path();
    },
    release: () => directory.release(),
    list: () => readdirSync(directory.path()).filter((name) => !name.startsWith('.')),
    readAll: (name) => readFileSync(pathOf(name)),
    remove: (name) => rmSync(pathOf(name), { force: true }),
    freeBytes: async () => (await diskSpace(directory.path())).usableBytes,
    replace(name, bytes) {
      const path = pathOf(name);
      writeFileSync(`${path}.new`, bytes, { mode: FILE_MODE });
      renameSync(`${path}.new`, path);
    },
    open(name, mode) {
      const descriptor = openSync(pathOf(name), mode === 'create' ? 'w+' : 'r', FILE_MODE);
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
