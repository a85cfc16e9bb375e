import { freemem, totalmem } from 'node:os';
import { type Disk, DiskError, type DiskFile, type DiskSpace, type OpenOptions } from '../ports.ts';
import { FileTree } from './file-tree.ts';
import { GrowableBytes } from './growable-bytes.ts';

/**
 * A disk in memory, for clusters that are thrown away. Like a real disk, it tells bytes and names that were
 * synced from those that were not. All of them survive the end of a process, but `powerLoss` takes back what
 * was not synced.
 */
export class MemoryDisk implements Disk {
  readonly #tree = new FileTree(() => new MemoryFile());
  #boots = 1;

  async open(path: string, { create = false }: OpenOptions = {}): Promise<DiskFile> {
    return new OpenFile(path, this.#tree.openFile(path, create));
  }

  async mkdir(path: string): Promise<void> {
    this.#tree.mkdir(path);
  }

  async readDir(path: string): Promise<string[]> {
    return this.#tree.names(path);
  }

  async exists(path: string): Promise<boolean> {
    return this.#tree.find(path) !== undefined;
  }

  async rename(from: string, to: string): Promise<void> {
    this.#tree.rename(from, to);
  }

  async remove(path: string): Promise<void> {
    this.#tree.remove(path);
  }

  async syncDir(path: string): Promise<void> {
    this.#tree.syncFolder(path);
  }

  async space(): Promise<DiskSpace> {
    return { totalBytes: totalmem(), usableBytes: freemem() };
  }

  async bootId(): Promise<string> {
    return `memory-${this.#boots}`;
  }

  /** Takes back what was not synced, and begins another boot. Open files must not be used any more. */
  powerLoss(): void {
    this.#boots += 1;
    for (const file of this.#tree.powerLoss(() => false)) file.powerLoss();
  }
}

class OpenFile implements DiskFile {
  readonly #path: string;
  #file: MemoryFile | undefined;

  constructor(path: string, file: MemoryFile) {
    this.#path = path;
    this.#file = file;
  }

  async read(position: number, length: number): Promise<Uint8Array> {
    return this.#open().read(position, length);
  }

  async write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    this.#open().write(position, parts);
  }

  async writeDurably(position: number, parts: readonly Uint8Array[]): Promise<void> {
    await this.write(position, parts);
    await this.sync();
  }

  async sync(): Promise<void> {
    this.#open().sync();
  }

  async truncate(length: number): Promise<void> {
    this.#open().truncate(length);
  }

  async size(): Promise<number> {
    return this.#open().length;
  }

  async close(): Promise<void> {
    this.#open();
    this.#file = undefined;
  }

  #open(): MemoryFile {
    if (this.#file === undefined)
      throw new DiskError('EBADF', this.#path, `the file is closed: ${this.#path}`);
    return this.#file;
  }
}

/** All it takes to undo a change since the last sync: the length before it, and the bytes that it covered. */
interface Undo {
  readonly length: number;
  readonly position: number;
  readonly covered: Uint8Array;
}

/**
 * The bytes of one file of a `MemoryDisk`. A power loss takes back what was not synced. Appends, by far the
 * most frequent change, cover no bytes, so none are copied for them.
 */
export class MemoryFile {
  readonly kind = 'file';
  readonly #bytes = new GrowableBytes();
  #unsynced: Undo[] = [];

  get length(): number {
    return this.#bytes.length;
  }

  read(position: number, length: number): Uint8Array {
    return this.#bytes.read(position, length);
  }

  write(position: number, parts: readonly Uint8Array[]): void {
    const end = parts.reduce((sum, part) => sum + part.length, position);
    if (end === position) return;
    this.#remember(position, end);
    let at = position;
    for (const part of parts) {
      this.#bytes.write(at, part);
      at += part.length;
    }
  }

  truncate(length: number): void {
    this.#remember(length, this.length);
    this.#bytes.truncate(length);
  }

  sync(): void {
    this.#unsynced = [];
  }

  /** Returns to the state of the last sync. */
  powerLoss(): void {
    for (const { length, position, covered } of this.#unsynced.reverse()) {
      this.#bytes.truncate(length);
      this.#bytes.write(position, covered);
    }
    this.#unsynced = [];
  }

  #remember(from: number, to: number): void {
    const last = this.#unsynced.at(-1);
    // A run of appends is undone by one cut.
    if (from >= this.length && last !== undefined && last.covered.length === 0) return;
    this.#unsynced.push({ length: this.length, position: from, covered: this.read(from, to - from) });
  }
}
