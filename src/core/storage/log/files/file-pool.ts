/**
 * Shares open files by path and closes the least recently used, so that partitions do not each hold a
 * descriptor.
 */

import type { Disk, DiskFile, OpenOptions } from '../../../platform/ports.ts';

interface PooledFile {
  readonly file: Promise<DiskFile>;
  opened: DiskFile | undefined;
  users: number;
  forgotten: boolean;
  /**
   * True while the file is being opened without `create`. That open fails if the file is missing, so a caller
   * that wants to create the file must not share it.
   */
  mayBeMissing: boolean;
}

export class FilePool {
  readonly #disk: Disk;
  readonly #openFilesMax: number;
  /** Open files, least recently used first. */
  readonly #files = new Map<string, PooledFile>();
  /** Called when a file could not be closed. */
  readonly #onError: (error: unknown) => void;

  constructor(disk: Disk, openFilesMax: number, onError: (error: unknown) => void) {
    this.#disk = disk;
    this.#openFilesMax = openFilesMax;
    this.#onError = onError;
  }

  /** Opens `path` unless it is open, and keeps it open until `act` is done. */
  async use<T>(path: string, options: OpenOptions, act: (file: DiskFile) => Promise<T>): Promise<T> {
    const known = this.#files.get(path);
    if (options.create && known?.mayBeMissing) this.#forget(path, known);
    const pooled = this.#files.get(path) ?? this.#open(path, options);
    this.#files.delete(path);
    this.#files.set(path, pooled);
    pooled.users += 1;
    try {
      return await act(await pooled.file);
    } finally {
      pooled.users -= 1;
      if (pooled.forgotten) this.#closeIdle(pooled);
      else if (this.#files.size > this.#openFilesMax) this.#evict();
    }
  }

  /** Like `DiskFile.tryRead`. It fails unless the file is open. */
  tryRead(path: string, position: number, into: Uint8Array): boolean {
    const pooled = this.#files.get(path);
    if (!pooled?.opened?.tryRead?.(position, into)) return false;
    // The order matters only to a pool that is about to close files.
    if (2 * this.#files.size > this.#openFilesMax) {
      this.#files.delete(path);
      this.#files.set(path, pooled);
    }
    return true;
  }

  /** Removes a file from the pool. It is closed when its last user finishes. */
  forget(path: string): void {
    const known = this.#files.get(path);
    if (known) this.#forget(path, known);
  }

  /** Removes all files of a directory from the pool. */
  forgetDirectory(directory: string): void {
    for (const [path, pooled] of this.#files) {
      if (path.startsWith(`${directory}/`)) this.#forget(path, pooled);
    }
  }

  /** Closes all files. None may be in use. */
  async close(): Promise<void> {
    const files = [...this.#files.values()];
    this.#files.clear();
    const neverOpened = () => {}; // The caller of `use` received the error.
    await Promise.all(files.map(({ file }) => file.then((opened) => opened.close(), neverOpened)));
  }

  #open(path: string, options: OpenOptions): PooledFile {
    const file = this.#disk.open(path, options);
    const pooled: PooledFile = {
      file,
      opened: undefined,
      users: 0,
      forgotten: false,
      mayBeMissing: !options.create,
    };
    const opened = (handle: DiskFile) => {
      pooled.opened = handle;
      pooled.mayBeMissing = false;
    };
    file.then(opened, () => {
      if (this.#files.get(path) === pooled) this.#files.delete(path);
    });
    return pooled;
  }

  #evict(): void {
    for (const [path, pooled] of this.#files) {
      if (this.#files.size <= this.#openFilesMax) return;
      if (pooled.users === 0) this.#forget(path, pooled);
    }
  }

  #forget(path: string, pooled: PooledFile): void {
    this.#files.delete(path);
    pooled.forgotten = true;
    this.#closeIdle(pooled);
  }

  #closeIdle(pooled: PooledFile): void {
    if (pooled.users > 0) return;
    pooled.file.then(
      (file) => file.close().catch(this.#onError),
      () => {}, // The open failed, and the caller of `use` received the error.
    );
  }
}
