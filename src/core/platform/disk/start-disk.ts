import type { Disk, DiskFile } from '../ports.ts';
import { blockingDisk } from './blocking-disk.ts';
import { nodeDisk } from './node-disk.ts';

/** The size limit of a synchronous read. Larger reads use the thread pool. */
const READ_BYTES_MAX = 2 ** 17;

/** A call that takes longer than this is assumed to have missed the page cache. */
const CACHE_HIT_MS_MAX = 0.5;
/**
 * After a synchronous disk call misses the page cache, this many calls use the thread pool instead. They are
 * likely to miss too, and in the pool they can wait for the disk in parallel.
 */
const ASYNC_CALLS_AFTER_MISS = 200;
let asyncCallsLeft = 0;

/**
 * A variant of `nodeDisk` for startup that lists directories and reads small files synchronously. Dispatching
 * such a call to the thread pool takes several times as long as the call itself, which adds up with thousands
 * of logs. Blocking is harmless before the node listens.
 */
export const nodeStartDisk: Disk = {
  ...nodeDisk,
  readDir: (path) =>
    shouldUseThreadPool() ? nodeDisk.readDir(path) : runSync(() => blockingDisk.readDir(path)),
  open: async (path, options) =>
    options?.create === true || shouldUseThreadPool()
      ? nodeDisk.open(path, options)
      : new StartFile(path, await runSync(() => blockingDisk.open(path))),
};

function shouldUseThreadPool(): boolean {
  asyncCallsLeft = Math.max(0, asyncCallsLeft - 1);
  return asyncCallsLeft > 0;
}

class StartFile implements DiskFile {
  readonly #path: string;
  readonly #file: DiskFile;

  constructor(path: string, file: DiskFile) {
    this.#path = path;
    this.#file = file;
  }

  read(position: number, length: number): Promise<Uint8Array> {
    if (length > READ_BYTES_MAX) return this.#onThreadPool((file) => file.read(position, length));
    return runSync(() => this.#file.read(position, length));
  }

  size(): Promise<number> {
    return runSync(() => this.#file.size());
  }

  write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return this.#onThreadPool((file) => file.write(position, parts));
  }

  writeDurably(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return this.#onThreadPool((file) => file.writeDurably(position, parts));
  }

  sync(): Promise<void> {
    return this.#onThreadPool((file) => file.sync());
  }

  truncate(length: number): Promise<void> {
    return this.#onThreadPool((file) => file.truncate(length));
  }

  close(): Promise<void> {
    return runSync(() => this.#file.close());
  }

  async #onThreadPool<T>(act: (file: DiskFile) => Promise<T>): Promise<T> {
    const file = await nodeDisk.open(this.#path);
    try {
      return await act(file);
    } finally {
      await file.close();
    }
  }
}

/**
 * Runs and times a synchronous disk call. A slow call indicates a page cache miss, so the following calls are
 * sent to the thread pool.
 */
function runSync<T>(call: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = call();
  if (performance.now() - startedMs > CACHE_HIT_MS_MAX) asyncCallsLeft = ASYNC_CALLS_AFTER_MISS;
  return result;
}
