import { freemem, totalmem } from 'node:os';
import { type Disk, DiskError, type DiskFile, type DiskSpace, type OpenOptions } from '../ports.ts';
import { FileTree } from './file-tree.ts';
import { GrowableBytes } from './growable-bytes.ts';

/**
 * An in-memory disk for temporary clusters. Like a real disk, it distinguishes synced from unsynced changes.
 * Both survive a node crash, but `powerLoss` discards the unsynced ones.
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
    this.#tree.syncDirectory(path);
  }

  async space(): Promise<DiskSpace> {
    return { totalBytes: totalmem(), usableBytes: freemem() };
  }

  async bootId(): Promise<string> {
    return `memory-${this.#boots}`;
  }

  /** Discards unsynced changes and changes the boot id. Open files must not be used afterwards. */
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

  readBlocking(position: number, into: Uint8Array): number {
    const bytes = this.#open().read(position, into.length);
    into.set(bytes);
    return bytes.length;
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

/** The undo record of an unsynced change: the previous file length and the overwritten bytes. */
interface Undo {
  readonly length: number;
  readonly position: number;
  readonly overwritten: Uint8Array;
}

/**
 * A file of a `MemoryDisk`, with an undo log for rolling back unsynced changes. Appends, the most frequent
 * change, overwrite nothing and so need no copy.
 */
class MemoryFile {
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
    this.#recordUndo(position, end);
    let at = position;
    for (const part of parts) {
      this.#bytes.write(at, part);
      at += part.length;
    }
  }

  truncate(length: number): void {
    this.#recordUndo(length, this.length);
    this.#bytes.truncate(length);
  }

  sync(): void {
    this.#unsynced = [];
  }

  /** Returns to the state of the last sync. */
  powerLoss(): void {
    for (const { length, position, overwritten } of this.#unsynced.reverse()) {
      this.#bytes.truncate(length);
      this.#bytes.write(position, overwritten);
    }
    this.#unsynced = [];
  }

  #recordUndo(from: number, to: number): void {
    const last = this.#unsynced.at(-1);
    // Consecutive appends share one undo record, since a single truncation reverts them all.
    if (from >= this.length && last !== undefined && last.overwritten.length === 0) return;
    this.#unsynced.push({ length: this.length, position: from, overwritten: this.read(from, to - from) });
  }
}
