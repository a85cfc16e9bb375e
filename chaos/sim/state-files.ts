/** The state directory of a streams instance, in memory. It outlives the processes of its machine. */

import type { CacheFiles } from '../../src/core/platform/disk/cache-files.ts';
import { bufferedStorage } from '../../src/streams/runtime/buffered-store.ts';
import type { StateStorage } from '../../src/streams/runtime/storage.ts';
import { DiskTables } from '../../src/streams/state/disk/tables.ts';

/** So small that a few rows already need several blocks, runs and evictions. */
const SIZES = { cache: 4_096, block: 64, buffers: 2_048 };

export class StateFiles implements CacheFiles {
  readonly path = 'state';
  readonly contents = new Map<string, Buffer>();
  readonly counts = { read: 0, written: 0, open: 0 };
  /** Runs before each change, and may throw. */
  beforeChange = (): void => {};
  freeBytes = async (): Promise<number> => Number.POSITIVE_INFINITY;

  /** Returns a value for the option `storage`. */
  storage({ cache, block, buffers } = SIZES): StateStorage {
    return {
      open: async (_, wallMs) => bufferedStorage(new DiskTables(this, cache, block), wallMs, buffers),
    };
  }

  /** Returns the files as they are now, out of the reach of a process that has died. */
  copy(): StateFiles {
    const files = new StateFiles();
    for (const [name, bytes] of this.contents) files.replace(name, bytes);
    return files;
  }

  /** Does what a power failure can do to a file that was not synced. `choose(n)` returns an integer below `n`. */
  losePower(choose: (count: number) => number): void {
    if (this.contents.size === 0) return;
    const name = this.list()[choose(this.contents.size)] as string;
    if (choose(3) === 0) this.contents.delete(name);
    else this.readAll(name).subarray(0, 16).fill(0);
  }

  list(): string[] {
    return [...this.contents.keys()];
  }

  open(name: string, mode: 'read' | 'create'): ReturnType<CacheFiles['open']> {
    if (mode === 'create') this.replace(name, new Uint8Array());
    this.readAll(name);
    this.counts.open++;
    return {
      read: (position, length) => {
        this.counts.read += length;
        return Buffer.concat([this.readAll(name).subarray(position, position + length)], length);
      },
      append: (bytes) => {
        this.counts.written += bytes.length;
        this.replace(name, Buffer.concat([this.readAll(name), bytes]));
      },
      close: () => this.counts.open--,
    };
  }

  readAll(name: string): Buffer {
    const bytes = this.contents.get(name);
    if (!bytes) throw new Error(`${name} does not exist`);
    return bytes;
  }

  replace(name: string, bytes: Uint8Array): void {
    this.beforeChange();
    this.contents.set(name, Buffer.from(bytes));
  }

  remove(name: string): void {
    this.beforeChange();
    this.contents.delete(name);
  }

  release(): void {}
}
