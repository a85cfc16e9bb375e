/**
 * Atomically replaces a range of segments with one compacted segment. The new file is written as `.tmp`,
 * which recovery deletes. Renaming it to `<from>-<to>.swap` commits the swap: after a crash from that point
 * on, recovery calls `finish`. The log therefore always has either all the old segments or the complete new
 * one.
 */

import type { Disk } from '../../../platform/ports.ts';
import type { FilePool } from '../files/file-pool.ts';
import { offsetsIn, pathOf } from '../files/log-files.ts';

const SUFFIX = '.swap';

export class SegmentSwap {
  readonly #disk: Disk;
  readonly #pool: FilePool;
  readonly #directory: string;
  readonly #from: number;
  /** The end offset of the last segment that the swap replaces. */
  readonly #to: number;

  constructor(disk: Disk, pool: FilePool, directory: string, from: number, to: number) {
    this.#disk = disk;
    this.#pool = pool;
    this.#directory = directory;
    this.#from = from;
    this.#to = to;
  }

  /** Completes the swaps that a crash interrupted. */
  static async finishAll(disk: Disk, pool: FilePool, directory: string): Promise<void> {
    for (const name of await disk.readDir(directory)) {
      const [, from, to] = /^(\d+)-(\d+)\.swap$/.exec(name) ?? [];
      if (from !== undefined && to !== undefined)
        await new SegmentSwap(disk, pool, directory, Number(from), Number(to)).finish();
    }
  }

  get #path(): string {
    return `${this.#directory}/${this.#from}-${this.#to}${SUFFIX}`;
  }

  /** The temporary path to which the new segment is written. */
  get written(): string {
    return `${this.#path}.tmp`;
  }

  /** Deletes the new segment, unless the swap is already committed. */
  abandon(): Promise<void> {
    return this.#disk.remove(this.written);
  }

  /** Durably commits the swap. Safe to retry after a failure. */
  async commit(): Promise<void> {
    if (await this.#disk.exists(this.written)) await this.#disk.rename(this.written, this.#path);
    await this.#disk.syncDir(this.#directory);
  }

  /**
   * Deletes the replaced segments and renames the new one to `.log`. Safe to retry after a failure. No read
   * may start while this runs.
   */
  async finish(): Promise<void> {
    const names = await this.#disk.readDir(this.#directory);
    const isWithin = (offset: number) => offset > this.#from && offset < this.#to;
    const path = (offset: number, suffix: string) => pathOf(this.#directory, offset, suffix);
    for (const offset of offsetsIn(names, '.snapshot').filter(isWithin))
      await this.#disk.remove(path(offset, '.snapshot'));
    const isRenamed = !(await this.#disk.exists(this.#path));
    const moved = offsetsIn(names, '.log').filter(
      (offset) => isWithin(offset) || (offset === this.#from && !isRenamed),
    );
    const replaced = [this.#from, ...moved];
    // Delete the indexes first, so that an old index is never used with the new segment.
    for (const offset of replaced)
      for (const suffix of ['.index', '.timeindex']) await this.#disk.remove(path(offset, suffix));
    for (const offset of moved) await this.#disk.remove(path(offset, '.log'));
    // The deletions must be durable before the rename, or a crash could leave overlapping segments.
    await this.#disk.syncDir(this.#directory);
    if (!isRenamed) await this.#disk.rename(this.#path, path(this.#from, '.log'));
    await this.#disk.syncDir(this.#directory);
    for (const offset of replaced) this.#pool.forget(path(offset, '.log'));
  }
}
