/** Keeps the runs of one log: small ones in memory, and the others in files of the partition directory. */

import { asError } from '../../../platform/as-error.ts';
import { type Disk, DiskError, type DiskFile, type Logger } from '../../../platform/ports.ts';
import type { FilePool } from '../files/file-pool.ts';
import type { FreeSpace } from '../files/free-space.ts';
import { pathOf } from '../files/log-files.ts';
import { decodeFooter, FOOTER_BYTES, type Footer, type KeyMemory, KeyRun } from './run.ts';
import type { RunSink } from './run-writer.ts';

/** The name of a run's file: its first offset, and a number that no other file in the directory has. */
const RUN_FILE = /^\d{20}-(\d{1,15})\.keys$/;

/** A run in memory is lost at a restart. These bound its size, and the part of the log that is then indexed again. */
const MEMORY_RUN_BYTES_MAX = 64 * 2 ** 10;
const MEMORY_RUN_LOG_BYTES_MAX = 4 * 2 ** 20;
/** The memory of the objects around a run's bytes. */
const RUN_OVERHEAD_BYTES = 2048;

export interface RunStoreOptions {
  readonly disk: Disk;
  readonly pool: FilePool;
  readonly freeSpace: Pick<FreeSpace, 'isLow'>;
  readonly logger: Logger;
}

export class RunStore {
  readonly #options: RunStoreOptions;
  readonly #memory: KeyMemory;
  readonly #directory: string;
  #lastNumber = 0;
  #removals: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(options: RunStoreOptions, memory: KeyMemory, directory: string) {
    this.#options = options;
    this.#memory = memory;
    this.#directory = directory;
  }

  /** Returns the runs in the directory, and deletes the files without a valid footer. Call it before `create`. */
  async load(): Promise<{ readonly runs: KeyRun[]; readonly invalid: number }> {
    const runs: KeyRun[] = [];
    let invalid = 0;
    for (const name of await this.#options.disk.readDir(this.#directory)) {
      const [, number] = RUN_FILE.exec(name) ?? [];
      if (number === undefined) continue;
      this.#lastNumber = Math.max(this.#lastNumber, Number(number));
      const path = `${this.#directory}/${name}`;
      const footer = await this.#options.pool.use(path, {}, readFooter).catch((error: unknown) => {
        if (error instanceof DiskError && error.code === 'EIO') return undefined;
        throw error;
      });
      if (footer) runs.push(this.#inFile(path, footer));
      else {
        invalid++;
        this.#remove(path);
      }
    }
    return { runs, invalid };
  }

  /** Stores the run that `write` writes to the sink. If it throws, nothing remains. */
  async create(
    fromOffset: number,
    mayStayInMemory: boolean,
    write: (sink: RunSink) => Promise<KeyRun>,
  ): Promise<KeyRun> {
    const { pool, freeSpace } = this.#options;
    let path: string | undefined;
    let position = 0;
    const append = async (parts: readonly Uint8Array[]): Promise<string> => {
      // The remaining space is reserved for the metadata log.
      if (freeSpace.isLow) throw new DiskError('ENOSPC', this.#directory, 'the disk is almost full');
      path ??= pathOf(this.#directory, fromOffset, `-${++this.#lastNumber}.keys`);
      // The file is not synced: its checksums show what a crash has lost.
      await pool.use(path, { create: true }, (file) => file.write(position, parts));
      position += lengthOf(parts);
      return path;
    };
    try {
      return await write({
        write: async (parts) => void (await append(parts)),
        finish: async (parts, footer) =>
          (path === undefined && mayStayInMemory && this.#inMemory(parts, footer)) ||
          this.#inFile(await append(parts), footer),
      });
    } catch (error) {
      if (path !== undefined) this.#remove(path);
      throw error;
    }
  }

  /** Resolves when the files of all released runs are deleted. */
  removed(): Promise<void> {
    return this.#removals;
  }

  /** From now on, releasing a run frees only its memory. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#removals;
  }

  #inMemory(parts: readonly Uint8Array[], footer: Footer): KeyRun | undefined {
    const memory = this.#memory;
    const length = lengthOf(parts);
    const logBytes = footer.lastBatch.position + footer.lastBatch.sizeBytes - footer.fromPosition;
    const costBytes = length + RUN_OVERHEAD_BYTES;
    if (
      length > MEMORY_RUN_BYTES_MAX ||
      logBytes > MEMORY_RUN_LOG_BYTES_MAX ||
      costBytes > memory.freeRunBytes
    )
      return undefined;
    const bytes = new Uint8Array(length);
    let at = 0;
    for (const part of parts) {
      bytes.set(part, at);
      at += part.length;
    }
    memory.freeRunBytes -= costBytes;
    return new KeyRun(footer, {
      cache: undefined,
      read: (position, count) => bytes.subarray(position, position + count),
      release: () => {
        memory.freeRunBytes += costBytes;
      },
    });
  }

  #inFile(path: string, footer: Footer): KeyRun {
    const { pool } = this.#options;
    return new KeyRun(footer, {
      cache: this.#memory.cache,
      read: (position, length, into = new Uint8Array(length)) =>
        pool.tryRead(path, position, into)
          ? into
          : pool.use(path, {}, (file) => file.read(position, length, into, 'cached')),
      release: () => this.#remove(path),
    });
  }

  #remove(path: string): void {
    const { disk, pool, logger } = this.#options;
    if (this.#isClosed) return;
    this.#removals = this.#removals
      .then(() => disk.remove(path))
      // The next startup finds the file and tries again.
      .catch((error) =>
        logger.warn({ path, reason: asError(error).message }, 'Could not delete a key index file'),
      )
      .then(() => pool.forget(path));
  }
}

/** Returns undefined unless the file ends with a valid footer that matches its size. */
async function readFooter(file: DiskFile): Promise<Footer | undefined> {
  const position = (await file.size()) - FOOTER_BYTES;
  const footer = position < 0 ? undefined : decodeFooter(await file.read(position, FOOTER_BYTES));
  return footer && footer.rootPosition + footer.rootBytes === position ? footer : undefined;
}

const lengthOf = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0);
