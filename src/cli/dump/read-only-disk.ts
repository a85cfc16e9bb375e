import { type FileHandle, open, readdir } from 'node:fs/promises';
import { nodeDisk } from '../../core/platform/disk/node-disk.ts';
import { closeWithOwner } from '../../core/platform/disk/open-file.ts';
import { type Disk, DiskError, type DiskFile } from '../../core/platform/ports.ts';

/**
 * A read-only disk, on which write operations throw. It makes dumps safe on a running node, and lets them
 * work without write permission.
 */
export const readOnlyDisk: Disk = {
  open: async (path) => new ReadOnlyFile(path, await attempt(path, open(path, 'r'))),
  readDir: async (path) => (await attempt(path, readdir(path))).sort(),
  exists: async (path) => {
    try {
      await (await attempt(path, open(path, 'r'))).close();
      return true;
    } catch (error) {
      if (isMissing(error)) return false;
      throw error;
    }
  },
  mkdir: rejectWrite,
  rename: rejectWrite,
  remove: rejectWrite,
  syncDir: rejectWrite,
  space: (path) => nodeDisk.space(path),
  bootId: () => nodeDisk.bootId(),
};

/** True if a file or directory does not exist, for example because a running node deleted it. */
export function isMissing(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'ENOTDIR');
}

class ReadOnlyFile implements DiskFile {
  readonly #path: string;
  readonly #handle: FileHandle;

  constructor(path: string, handle: FileHandle) {
    this.#path = path;
    this.#handle = handle;
    closeWithOwner(this, handle);
  }

  async read(position: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    let done = 0;
    while (done < length) {
      const read = this.#handle.read(bytes, done, length - done, position + done);
      const { bytesRead } = await attempt(this.#path, read);
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return bytes.subarray(0, done);
  }

  async size(): Promise<number> {
    return (await attempt(this.#path, this.#handle.stat())).size;
  }

  close(): Promise<void> {
    return attempt(this.#path, this.#handle.close());
  }

  write = () => rejectWrite(this.#path);
  writeDurably = () => rejectWrite(this.#path);
  sync = () => rejectWrite(this.#path);
  truncate = () => rejectWrite(this.#path);
}

async function rejectWrite(path: string): Promise<never> {
  throw new Error(`cannot write ${path}: dumps are read-only`);
}

async function attempt<T>(path: string, operation: Promise<T>): Promise<T> {
  try {
    return await operation;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new DiskError(code ?? 'EIO', path, message, { cause: error });
  }
}
