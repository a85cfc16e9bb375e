/**
 * Moves removed partitions to `.trash` and deletes them after a delay, so that an operator can undo a
 * mistake.
 */

import type { Disk, Timer, Timers } from '../../../platform/ports.ts';
import { isDiskFull } from './file-helpers.ts';

export class Trash {
  readonly #disk: Disk;
  readonly #timers: Timers;
  readonly #dir: string;
  readonly #trashDir: string;
  readonly #delayMs: number;
  readonly #onError: (error: unknown) => void;
  /** The paths that are waiting for deletion, by timer. */
  readonly #pending = new Map<Timer, string>();
  /** The size of the records in each of those directories, by path, as far as it is known. */
  readonly #sizes = new Map<string, number>();
  #isLowOnSpace = false;
  #count = 0;

  constructor(disk: Disk, timers: Timers, dir: string, delayMs: number, onError: (error: unknown) => void) {
    this.#disk = disk;
    this.#timers = timers;
    this.#dir = dir;
    this.#trashDir = `${dir}/.trash`;
    this.#delayMs = delayMs;
    this.#onError = onError;
  }

  /**
   * Deletes whatever earlier runs left in the trash, without the usual delay. On a full disk the node might
   * exit again before the delay ends, and the space would never be freed.
   */
  async resume(): Promise<void> {
    for (const name of await this.#disk.readDir(this.#trashDir))
      this.#deleteLater(`${this.#trashDir}/${name}`, 0);
  }

  /** Durably moves a partition directory to the trash. Does nothing if the directory is missing. */
  async take(directory: string, sizeBytes = 0): Promise<void> {
    if (!(await this.#disk.exists(directory))) return;
    const path = await this.#freeName(directory.slice(directory.lastIndexOf('/') + 1));
    await this.#disk.rename(directory, path);
    this.#sizes.set(path, sizeBytes);
    await this.#disk.syncDir(this.#trashDir);
    await this.#disk.syncDir(this.#dir);
    this.#deleteLater(path, this.#isLowOnSpace ? 0 : this.#delayMs);
  }

  /** The space that the pending deletions will free. */
  get sizeBytes(): number {
    return [...this.#sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Records whether disk space is low. While it is, the trash is emptied without the usual delay. */
  setLowOnSpace(isLowOnSpace: boolean): void {
    this.#isLowOnSpace = isLowOnSpace;
    const paths = [...this.#pending.values()];
    if (!isLowOnSpace) return;
    this.close();
    for (const path of paths) this.#deleteLater(path, 0);
  }

  close(): void {
    for (const timer of this.#pending.keys()) this.#timers.clear(timer);
    this.#pending.clear();
  }

  async #freeName(name: string): Promise<string> {
    for (;;) {
      this.#count += 1;
      const path = `${this.#trashDir}/${name}.${this.#count}`;
      if (!(await this.#disk.exists(path))) return path;
    }
  }

  #deleteLater(path: string, delayMs = this.#delayMs): void {
    const timer = this.#timers.set(delayMs, () => {
      this.#pending.delete(timer);
      this.#disk.remove(path).then(
        () => this.#sizes.delete(path),
        (error) => {
          if (isDiskFull(error)) this.#deleteLater(path);
          else this.#onError(error);
        },
      );
    });
    this.#pending.set(timer, path);
  }
}
