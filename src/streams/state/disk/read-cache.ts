/** Bounds what the runs of an instance keep in memory. It evicts by the CLOCK algorithm, so a hit only sets a flag. */

export interface Cached<T> {
  value: T | undefined;
  bytes: number;
  isUsed: boolean;
}

const ENTRY_BYTES = 200;

export class ReadCache {
  readonly #bytesMax: number;
  #bytes = 0;
  /** The two halves of a queue. The oldest entry is the last of `#leaving`. */
  #leaving: Cached<unknown>[] = [];
  readonly #entering: Cached<unknown>[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get<T>(entry: Cached<T>): T | undefined {
    entry.isUsed = true;
    return entry.value;
  }

  set<T>(entry: Cached<T>, value: T, bytes: number): T {
    while (this.#bytes > this.#bytesMax) this.#visitOldest();
    entry.value = value;
    entry.bytes = bytes + ENTRY_BYTES;
    entry.isUsed = false;
    this.#bytes += entry.bytes;
    this.#entering.push(entry);
    return value;
  }

  #visitOldest(): void {
    if (this.#leaving.length === 0) this.#leaving = this.#entering.splice(0).reverse();
    const entry = this.#leaving.pop() as Cached<unknown>;
    if (entry.isUsed) this.#entering.push(entry);
    else {
      entry.value = undefined;
      this.#bytes -= entry.bytes;
    }
    entry.isUsed = false;
  }
}

/** A lookup needs a filter of each run and at most one block, so blocks must not evict filters. */
export type ReadCaches = Readonly<Record<'filters' | 'blocks', ReadCache>>;
