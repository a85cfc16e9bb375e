import type { Disk, DiskFile } from '../ports.ts';
import { blockingDisk } from './blocking-disk.ts';
import { nodeDisk } from './node-disk.ts';

/** Larger reads go to another thread, as all others do later. */
const READ_BYTES_MAX = 2 ** 17;

/** A call that takes longer has waited for the disk, since the system had no copy in memory. */
const COPIED_MS_MAX = 0.5;
/** After such a call, so many go to other threads, where several wait for the disk at a time. */
const ELSEWHERE = 200;
let elsewhereLeft = 0;

/**
 * The same disk for the start of a node: it lists folders and reads small files on this thread. To hand such a call
 * over to another thread takes several times as long as the call, which counts with thousands of logs, and nobody
 * waits for this thread before the node listens.
 */
export const nodeStartDisk: Disk = {
  ...nodeDisk,
  readDir: (path) => (isElsewhere() ? nodeDisk.readDir(path) : atOnce(() => blockingDisk.readDir(path))),
  open: async (path, options) =>
    options?.create === true || isElsewhere()
      ? nodeDisk.open(path, options)
      : new StartFile(path, await atOnce(() => blockingDisk.open(path))),
};

function isElsewhere(): boolean {
  elsewhereLeft = Math.max(0, elsewhereLeft - 1);
  return elsewhereLeft > 0;
}

class StartFile implements DiskFile {
  readonly #path: string;
  readonly #file: DiskFile;

  constructor(path: string, file: DiskFile) {
    this.#path = path;
    this.#file = file;
  }

  read(position: number, length: number): Promise<Uint8Array> {
    if (length > READ_BYTES_MAX) return this.#later((file) => file.read(position, length));
    return atOnce(() => this.#file.read(position, length));
  }

  size(): Promise<number> {
    return atOnce(() => this.#file.size());
  }

  write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return this.#later((file) => file.write(position, parts));
  }

  writeDurably(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return this.#later((file) => file.writeDurably(position, parts));
  }

  sync(): Promise<void> {
    return this.#later((file) => file.sync());
  }

  truncate(length: number): Promise<void> {
    return this.#later((file) => file.truncate(length));
  }

  close(): Promise<void> {
    return atOnce(() => this.#file.close());
  }

  async #later<T>(act: (file: DiskFile) => Promise<T>): Promise<T> {
    const file = await nodeDisk.open(this.#path);
    try {
      return await act(file);
    } finally {
      await file.close();
    }
  }
}

/** Notes whether a call on this thread had to wait for the disk. */
function atOnce<T>(call: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = call();
  if (performance.now() - startedMs > COPIED_MS_MAX) elsewhereLeft = ELSEWHERE;
  return result;
}
