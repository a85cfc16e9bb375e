import { createHash } from 'node:crypto';
import { constants, readSync, writev } from 'node:fs';
import { access, type FileHandle, mkdir, readdir, readFile, rename, stat } from 'node:fs/promises';
import { platform, release, uptime } from 'node:os';
import { dirname } from 'node:path';
import { type Disk, DiskError, type DiskFile } from '../ports.ts';
import { openFilesMax } from '../process/environment.ts';
import { blockingReads } from './blocking-reads.ts';
import { DirectAppends, hasSafeDirectWrites } from './direct-appends.ts';
import { beginCall, endCall, trackCall } from './disk-calls.ts';
import { diskSpace } from './disk-space.ts';
import { DIRECTORY_MODE, FILE_MODE } from './file-modes.ts';
import { closeWithOwner, openFile } from './open-file.ts';
import { removeGradually } from './removal.ts';

const BOOT_ID_PATH = '/proc/sys/kernel/random/boot_id';
/**
 * Whether durable writes use O_DSYNC. The flag replaces two thread pool tasks (write and fdatasync) with one,
 * and under load, scheduling a task costs more than the disk I/O. It is used only on Linux, because on macOS
 * an O_DSYNC write can remain in the drive's volatile cache.
 */
const HAS_DURABLE_WRITES = platform() === 'linux';
const HAS_DIRECT_WRITES = hasSafeDirectWrites(platform(), release());
/**
 * The number of files that may still be opened with O_DIRECT. Each such file needs a second descriptor, which
 * the descriptor budgets for logs and connections do not cover. They may therefore use at most an eighth of
 * the process's descriptor limit.
 */
let directFilesLeft = (openFilesMax() ?? 1024) / 8;

export const nodeDisk: Disk = {
  open: async (path, options) => {
    const isDurable = options?.durable === true && HAS_DURABLE_WRITES;
    const flags = flagsFor(isDurable) | (options?.create === true ? constants.O_CREAT : 0);
    return new NodeFile(path, await diskCall(path, openFile(path, flags, FILE_MODE)), isDurable);
  },
  mkdir: async (path) => {
    await diskCall(path, makeDirectories(path));
  },
  readDir: async (path) => (await diskCall(path, readdir(path))).sort(),
  exists: async (path) => {
    try {
      await diskCall(path, access(path));
      return true;
    } catch (error) {
      if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'ENOTDIR')) return false;
      throw error;
    }
  },
  rename: (from, to) => diskCall(from, rename(from, to)),
  remove: (path) => diskCall(path, removeGradually(path)),
  syncDir: async (path) => {
    if (!canSyncDirectories()) return;
    const directory = await diskCall(path, openFile(path, constants.O_RDONLY | constants.O_DIRECTORY));
    try {
      await diskCall(path, directory.sync());
    } finally {
      await directory.close();
    }
  },
  space: (path) => diskCall(path, diskSpace(path)),
  bootId,
  async directoryId(path) {
    // An inode number can be reused, but not together with its birth time.
    const { dev, ino, birthtimeNs } = await diskCall(path, stat(path, { bigint: true }));
    return `${dev}-${ino}-${birthtimeNs}`;
  },
};

/** On Windows, syncing a directory fails with EPERM, and Node.js offers no alternative. */
export const canSyncDirectories = (): boolean => process.platform !== 'win32';

class NodeFile implements DiskFile {
  readonly #path: string;
  readonly #handle: FileHandle;
  /** Whether `#handle` was opened with O_DSYNC. */
  readonly #isDurable: boolean;
  /**
   * A second handle to the same file, with O_DSYNC if `#handle` lacks it and vice versa. It is opened on
   * demand when a file gets both durable and ordinary writes, and resolves to undefined if opening fails.
   */
  #other: Promise<FileHandle | undefined> | undefined;
  #appends: DirectAppends | undefined;
  /**
   * The file reopened with O_DIRECT. If undefined, `#appends` writes the same padded blocks through the page
   * cache.
   */
  #direct: NodeFile | undefined;

  constructor(path: string, handle: FileHandle, isDurable: boolean) {
    this.#path = path;
    this.#handle = handle;
    this.#isDurable = isDurable;
    closeWithOwner(this, handle);
  }

  async read(position: number, length: number, into?: Uint8Array, mode?: 'cached'): Promise<Uint8Array> {
    // Allocate a dedicated buffer, not a slice of Node's shared Buffer pool. A caller that kept such a slice
    // would keep the whole pool block in memory, and could reach unrelated data through it.
    const buffer = into ?? Buffer.allocUnsafeSlow(length);
    let done = mode === 'cached' ? blockingReads.tryRead(this.#handle.fd, buffer, position) : 0;
    while (done < length) {
      const { bytesRead } = await this.#diskCall(
        this.#handle.read(buffer, done, length - done, position + done),
      );
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return new Uint8Array(buffer.buffer, buffer.byteOffset, done);
  }

  tryRead(position: number, into: Uint8Array): boolean {
    return blockingReads.tryRead(this.#handle.fd, into, position) === into.length;
  }

  readBlocking(position: number, into: Uint8Array): number {
    let done = 0;
    for (let count = -1; count !== 0 && done < into.length; done += count)
      count = readSync(this.#handle.fd, into, done, into.length - done, position + done);
    return done;
  }

  async write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    this.#appends?.invalidate();
    return this.#write((await this.#handleFor(false)) ?? this.#handle, position, parts);
  }

  writeDurably(position: number, parts: readonly Uint8Array[], mode?: 'direct'): Promise<void> {
    if (mode === 'direct' && HAS_DIRECT_WRITES) return this.#append(position, parts);
    this.#appends?.invalidate();
    return this.#isDurable ? this.#write(this.#handle, position, parts) : this.#writeDurably(position, parts);
  }

  async #append(position: number, parts: readonly Uint8Array[]): Promise<void> {
    this.#appends ??= new DirectAppends((await this.#openDirect()) ?? this);
    try {
      await this.#appends.append(position, parts);
    } catch (error) {
      // Some file systems accept O_DIRECT on open but reject the writes (see open(2)). Retry without the
      // flag.
      if (!this.#direct || !(error instanceof DiskError) || error.code !== 'EINVAL') throw error;
      await this.#closeDirect();
      this.#appends = new DirectAppends(this);
      await this.#appends.append(position, parts);
    }
  }

  async #openDirect(): Promise<NodeFile | undefined> {
    if (directFilesLeft < 1) return undefined;
    directFilesLeft -= 1;
    const handle = await reopen(this.#handle, flagsFor(true) | constants.O_DIRECT);
    if (handle) this.#direct = new NodeFile(this.#path, handle, true);
    else directFilesLeft += 1;
    return this.#direct;
  }

  async #closeDirect(): Promise<void> {
    const direct = this.#direct;
    this.#direct = undefined;
    this.#appends = undefined;
    if (direct) directFilesLeft += 1;
    await direct?.close();
  }

  async #writeDurably(position: number, parts: readonly Uint8Array[]): Promise<void> {
    const durable = await this.#handleFor(true);
    await this.#write(durable ?? this.#handle, position, parts);
    if (!durable) await this.sync();
  }

  #handleFor(isDurable: boolean): FileHandle | Promise<FileHandle | undefined> {
    if (isDurable === this.#isDurable) return this.#handle;
    this.#other ??= reopen(this.#handle, flagsFor(isDurable)).then((other) => {
      if (other) closeWithOwner(this, other);
      return other;
    });
    return this.#other;
  }

  /**
   * Writes all parts at `position`, retrying short writes. It uses Node's callback API because the promise
   * API doubles the CPU time of a small write, and that write is the main cost of appending a record.
   */
  #write(handle: FileHandle, position: number, all: readonly Uint8Array[]): Promise<void> {
    const parts = all.filter((part) => part.length > 0);
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    if (bytes === 0) return Promise.resolve();
    return new Promise((resolve, reject) => {
      writev(handle.fd, parts, position, (error, written) => {
        endCall(call);
        if (error) reject(diskError(this.#path, error));
        else if (written === bytes) resolve();
        else if (written > 0) resolve(this.#write(handle, position + written, skipBytes(parts, written)));
        else reject(new DiskError('EIO', this.#path, `nothing could be written to ${this.#path}`));
      });
      const call = beginCall(this.#path);
    });
  }

  sync(): Promise<void> {
    return this.#diskCall(this.#handle.datasync());
  }

  async truncate(length: number): Promise<void> {
    await this.#closeDirect();
    return this.#diskCall(this.#handle.truncate(length));
  }

  async size(): Promise<number> {
    return (await this.#diskCall(this.#handle.stat())).size;
  }

  async close(): Promise<void> {
    await this.#diskCall(this.#handle.close());
    const other = await this.#other;
    if (other) await this.#diskCall(other.close());
    await this.#closeDirect();
  }

  #diskCall<T>(operation: Promise<T>): Promise<T> {
    return diskCall(this.#path, operation);
  }
}

/**
 * Reopens a file through its descriptor, since its path may now refer to another file. Returns undefined if
 * the descriptor limit is reached or the file system does not support a flag.
 */
async function reopen({ fd }: FileHandle, flags: number): Promise<FileHandle | undefined> {
  if (!HAS_DURABLE_WRITES) return undefined;
  return openFile(`/proc/self/fd/${fd}`, flags).catch(() => undefined);
}

const flagsFor = (isDurable: boolean): number => constants.O_RDWR | (isDurable ? constants.O_DSYNC : 0);

/** The parts that are left to write after a short write. */
function skipBytes(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let skip = bytes;
  const left: Uint8Array[] = [];
  for (const part of parts) {
    if (skip < part.length) left.push(part.subarray(skip));
    skip = Math.max(0, skip - part.length);
  }
  return left;
}

/**
 * Creates a directory and its parents. Avoids Node's `recursive` option, which loops forever on file systems
 * that cannot create directories, such as `/proc`.
 */
async function makeDirectories(path: string): Promise<void> {
  try {
    await mkdir(path, DIRECTORY_MODE);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' && dirname(path) !== path && !(await isDirectory(dirname(path)))) {
      await makeDirectories(dirname(path));
      await makeDirectories(path);
    } else if (!(await isDirectory(path))) throw error;
  }
}

const isDirectory = (path: string): Promise<boolean> =>
  stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  );

/** Waits for an operation, and turns its error into a `DiskError`. */
export async function diskCall<T>(path: string, operation: Promise<T>): Promise<T> {
  try {
    return await trackCall(path, operation);
  } catch (error) {
    throw diskError(path, error as NodeJS.ErrnoException);
  }
}

function diskError(path: string, error: NodeJS.ErrnoException): DiskError {
  const { code, message } = error;
  return new DiskError(code ?? 'EIO', path, message, { cause: error });
}

/**
 * Returns an id that changes when the machine reboots. Linux provides one. Elsewhere it is derived from the
 * boot time, so a clock adjustment can look like a reboot, which causes an unnecessary log recovery but no
 * data loss.
 */
async function bootId(): Promise<string> {
  try {
    return (await readFile(BOOT_ID_PATH, 'utf8')).trim();
  } catch {
    const bootMinute = Math.round((Date.now() / 1000 - uptime()) / 60);
    return createHash('sha256').update(String(bootMinute)).digest('hex').slice(0, 32);
  }
}
