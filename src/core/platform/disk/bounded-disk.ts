import { CallLimiter } from '../call-limiter.ts';
import type { Disk, DiskFile } from '../ports.ts';

/**
 * Wraps a disk so that at most `callsMax` calls are in flight. Node.js runs file operations in FIFO order on
 * a small thread pool. Without a limit, a metadata write could queue behind thousands of partition writes,
 * and the Raft leader would be presumed dead.
 */
export function boundedDisk(disk: Disk, callsMax: number): Disk {
  const calls = new CallLimiter(callsMax);
  return {
    open: async (path, options) => new BoundedFile(await calls.run(() => disk.open(path, options)), calls),
    mkdir: (path) => calls.run(() => disk.mkdir(path)),
    readDir: (path) => calls.run(() => disk.readDir(path)),
    exists: (path) => calls.run(() => disk.exists(path)),
    rename: (from, to) => calls.run(() => disk.rename(from, to)),
    remove: (path) => calls.run(() => disk.remove(path)),
    syncDir: (path) => calls.run(() => disk.syncDir(path)),
    space: (path) => disk.space(path),
    bootId: () => disk.bootId(),
    directoryId: async (path) => disk.directoryId?.(path),
  };
}

class BoundedFile implements DiskFile {
  readonly #file: DiskFile;
  readonly #calls: CallLimiter;

  constructor(file: DiskFile, calls: CallLimiter) {
    this.#file = file;
    this.#calls = calls;
  }

  read(position: number, length: number, into?: Uint8Array, mode?: 'cached'): Promise<Uint8Array> {
    return this.#calls.run(() => this.#file.read(position, length, into, mode));
  }

  tryRead(position: number, into: Uint8Array): boolean {
    return this.#file.tryRead?.(position, into) === true;
  }

  write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return this.#calls.run(() => this.#file.write(position, parts));
  }

  writeDurably(position: number, parts: readonly Uint8Array[], mode?: 'direct'): Promise<void> {
    return this.#calls.run(() => this.#file.writeDurably(position, parts, mode));
  }

  sync(): Promise<void> {
    return this.#calls.run(() => this.#file.sync());
  }

  truncate(length: number): Promise<void> {
    return this.#calls.run(() => this.#file.truncate(length));
  }

  size(): Promise<number> {
    return this.#calls.run(() => this.#file.size());
  }

  close(): Promise<void> {
    return this.#calls.run(() => this.#file.close());
  }
}
