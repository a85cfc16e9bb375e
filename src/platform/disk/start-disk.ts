import type { Disk, DiskFile } from '../ports.ts';
import { blockingDisk } from './blocking-disk.ts';
import { nodeDisk } from './node-disk.ts';

/** Larger reads use the thread pool. */
const READ_BYTES_MAX = 2 ** 17;

/** A call that takes longer than this is assumed to have missed the page cache. */
const COPIED_MS_MAX = 0.5;
/**
 * The number of calls sent to the thread pool after a cache miss, so that they wait for the disk in parallel.
 */
const ELSEWHERE = 200;
let elsewhereLeft = 0;

/**
 * A variant of `nodeDisk` for startup that lists directories and reads small files synchronously. Dispatching
 * such a call to the thread pool takes several times as long as the call itself, which adds up with thousands
 * of logs. Blocking is harmless before the node listens.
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

/** Runs a synchronous call, and switches to the thread pool if it missed the page cache. */
function atOnce<T>(call: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = call();
  if (performance.now() - startedMs > COPIED_MS_MAX) elsewhereLeft = ELSEWHERE;
  return result;
}
