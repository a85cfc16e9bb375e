import {
  closeSync,
  constants,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readSync,
  writeSync,
} from 'node:fs';
import type { Disk, DiskFile } from '../ports.ts';
import { FILE_MODE } from './file-modes.ts';
import { diskCall, nodeDisk } from './node-disk.ts';

/**
 * A variant of `nodeDisk` that uses synchronous file I/O. It blocks the calling thread but leaves libuv's
 * thread pool free for the fsyncs of produce requests.
 */
export const blockingDisk: Disk = {
  ...nodeDisk,
  readDir: (path) => runSync(path, () => readdirSync(path).sort()),
  open: async (path, options) => {
    const flags = constants.O_RDWR | (options?.create === true ? constants.O_CREAT : 0);
    return new BlockingFile(path, await runSync(path, () => openSync(path, flags, FILE_MODE)));
  },
};

class BlockingFile implements DiskFile {
  readonly #path: string;
  readonly #descriptor: number;

  constructor(path: string, descriptor: number) {
    this.#path = path;
    this.#descriptor = descriptor;
  }

  read(position: number, length: number): Promise<Uint8Array> {
    return runSync(this.#path, () => {
      const bytes = new Uint8Array(length);
      let done = 0;
      for (let count = -1; done < length && count !== 0; done += count)
        count = readSync(this.#descriptor, bytes, done, length - done, position + done);
      return bytes.subarray(0, done);
    });
  }

  write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    return runSync(this.#path, () => {
      let at = position;
      for (const part of parts)
        for (let done = 0; done < part.length;) {
          const count = writeSync(this.#descriptor, part, done, part.length - done, at);
          done += count;
          at += count;
        }
    });
  }

  async writeDurably(position: number, parts: readonly Uint8Array[]): Promise<void> {
    await this.write(position, parts);
    await this.sync();
  }

  sync(): Promise<void> {
    return runSync(this.#path, () => fdatasyncSync(this.#descriptor));
  }

  truncate(length: number): Promise<void> {
    return runSync(this.#path, () => ftruncateSync(this.#descriptor, length));
  }

  size(): Promise<number> {
    return runSync(this.#path, () => fstatSync(this.#descriptor).size);
  }

  close(): Promise<void> {
    return runSync(this.#path, () => closeSync(this.#descriptor));
  }
}

/** Runs a synchronous operation and wraps its result or `DiskError` in a promise. */
function runSync<T>(path: string, act: () => T): Promise<T> {
  return diskCall(path, (async () => act())());
}
