/**
 * Gives a disk on Windows the POSIX behavior that the storage code relies on: an open file stays usable when it or its
 * directory is renamed, or when it is removed, and its name is free at once. Windows rejects the renaming of a
 * directory with open files, and may reserve the name of a deleted file until that file is closed.
 *
 * Files are therefore closed before they move, and reopened on their next use. An open file that is removed moves to
 * a hidden name, and is deleted when it is closed.
 */

import {
  type Disk,
  DiskError,
  type DiskFile,
  type DiskSpace,
  type OpenOptions,
  type Timers,
} from '../ports.ts';
import { backoffMs, sleep } from '../time/retry.ts';

const HIDDEN = /\.\d+\.removed$/;
/** The errors of a change to a file that is open, for example in a virus scanner. */
const IN_USE: ReadonlySet<string> = new Set(['EPERM', 'EACCES', 'EBUSY']);
const ATTEMPTS_MAX = 20;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 1000;

interface OpenFile {
  path: string;
  readonly durable: boolean;
  /** Undefined from a move until the next use. */
  handle: Promise<DiskFile> | undefined;
}

/** Every file of a directory must be opened through the same instance. */
export class WindowsDisk implements Disk {
  readonly #disk: Disk;
  readonly #timers: Timers;
  readonly #files = new Set<OpenFile>();
  readonly #turns = new Turns();
  #hiddenCount = 0;

  constructor(disk: Disk, timers: Timers) {
    this.#disk = disk;
    this.#timers = timers;
  }

  open(path: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#turns.together(async () => {
      const first = await this.#disk.open(path, options);
      const handle = Promise.resolve(first);
      const file: OpenFile = { path: normal(path), durable: options?.durable === true, handle };
      this.#files.add(file);
      return {
        read: (...args) => this.#use(file, (opened) => opened.read(...args)),
        // A file that was closed for a move cannot be reopened without waiting.
        readBlocking: (...args) => (file.handle === handle && first.readBlocking?.(...args)) || 0,
        write: (...args) => this.#use(file, (opened) => opened.write(...args)),
        writeDurably: (...args) => this.#use(file, (opened) => opened.writeDurably(...args)),
        sync: () => this.#use(file, (opened) => opened.sync()),
        truncate: (length) => this.#use(file, (opened) => opened.truncate(length)),
        size: () => this.#use(file, (opened) => opened.size()),
        close: () => this.#close(file),
      };
    });
  }

  /** A file that is replaced must be closed soon, because hiding it first would make the rename non-atomic. */
  rename(from: string, to: string): Promise<void> {
    return this.#change(() => this.#move(normal(from), normal(to)));
  }

  /** The open files in a removed directory can only be closed afterwards. */
  remove(path: string): Promise<void> {
    return this.#change(async () => {
      const files = this.#filesAt(normal(path));
      if (files[0]?.path === normal(path))
        return this.#move(normal(path), `${normal(path)}.${++this.#hiddenCount}.removed`);
      await Promise.all(files.map(release));
      await this.#disk.remove(path);
      for (const file of files) this.#files.delete(file);
    });
  }

  /** Also deletes the hidden files that are no longer open, such as those of a process that crashed. */
  readDir(path: string): Promise<string[]> {
    return this.#turns.together(async () => {
      const names = await this.#disk.readDir(path);
      for (const name of names) await this.#deleteIfUnused(`${normal(path)}/${name}`);
      return names.filter((name) => !HIDDEN.test(name));
    });
  }

  mkdir(path: string): Promise<void> {
    return this.#turns.together(() => this.#disk.mkdir(path));
  }

  exists(path: string): Promise<boolean> {
    return this.#turns.together(() => this.#disk.exists(path));
  }

  syncDir(path: string): Promise<void> {
    return this.#turns.together(() => this.#disk.syncDir(path));
  }

  space(path: string): Promise<DiskSpace> {
    return this.#disk.space(path);
  }

  bootId(): Promise<string> {
    return this.#disk.bootId();
  }

  async directoryId(path: string): Promise<string | undefined> {
    return this.#disk.directoryId?.(path);
  }

  #use<T>(file: OpenFile, act: (opened: DiskFile) => Promise<T>): Promise<T> {
    return this.#turns.after(() => {
      if (!this.#files.has(file))
        throw new DiskError('ENOENT', file.path, `${file.path} is closed, or its directory was removed`);
      file.handle ??= this.#disk.open(file.path, { durable: file.durable }).catch((error: unknown) => {
        file.handle = undefined;
        throw error;
      });
      return file.handle;
    }, act);
  }

  #close(file: OpenFile): Promise<void> {
    return this.#turns.together(async () => {
      // The file counts as open until it is closed, so that a concurrent listing does not delete it.
      await release(file).finally(() => this.#files.delete(file));
      await this.#deleteIfUnused(file.path);
    });
  }

  async #deleteIfUnused(path: string): Promise<void> {
    if (!HIDDEN.test(path) || this.#filesAt(path).length > 0) return;
    // After a failure, the next listing of the directory tries again.
    await this.#disk.remove(path).catch(() => {});
  }

  async #move(from: string, to: string): Promise<void> {
    if (from !== to && this.#filesAt(to).some(({ path }) => path === to))
      throw new DiskError('EBUSY', to, `${to} cannot be replaced while it is open`);
    const files = this.#filesAt(from);
    await Promise.all(files.map(release));
    await this.#disk.rename(from, to);
    for (const file of files) file.path = to + file.path.slice(from.length);
  }

  #filesAt(root: string): OpenFile[] {
    return [...this.#files].filter(({ path }) => path === root || path.startsWith(`${root}/`));
  }

  /** Other calls run between the attempts, so that a reader of the file can finish. */
  async #change(act: () => Promise<void>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#turns.alone(act);
      } catch (error) {
        if (attempt === ATTEMPTS_MAX || !(error instanceof DiskError && IN_USE.has(error.code))) throw error;
      }
      await sleep(this.#timers, backoffMs(attempt, RETRY_MS_MIN, RETRY_MS_MAX));
    }
  }
}

const normal = (path: string): string => path.replace(/[\\/]+/g, (run, at) => (at === 0 ? run : '/'));

async function release(file: OpenFile): Promise<void> {
  const { handle } = file;
  file.handle = undefined;
  await (await handle)?.close();
}

/** A readers-writer lock that serves its callers in order. */
class Turns {
  readonly #running = new Set<Promise<unknown>>();
  /** Resolves when the next caller may start. */
  #gate: Promise<unknown> = Promise.resolve();

  together<T>(act: () => Promise<T>): Promise<T> {
    return this.#track(this.#gate.then(act));
  }

  /** Like `together`, but later callers wait for `prepare`, so that none of them overtakes `act`. */
  after<P, T>(prepare: () => Promise<P>, act: (prepared: P) => Promise<T>): Promise<T> {
    const prepared = this.#gate.then(prepare);
    this.#gate = prepared.catch(() => {});
    return this.#track(prepared.then(act));
  }

  #track<T>(result: Promise<T>): Promise<T> {
    const forget = () => this.#running.delete(result);
    this.#running.add(result);
    result.then(forget, forget);
    return result;
  }

  alone<T>(act: () => Promise<T>): Promise<T> {
    const result = Promise.allSettled([this.#gate, ...this.#running]).then(act);
    this.#gate = result.catch(() => {});
    return result;
  }
}
