/** Where committed state is kept. Keys and values are text, and a changelog holds the same text as UTF-8. */

import { StateLimitError } from '../errors.ts';

/** The committed contents of one partition of a store. */
export interface StoreBackend {
  get(key: string): string | undefined;
  /** Sets a key, or deletes it if `value` is undefined. The next `get` sees the change. */
  put(key: string, value: string | undefined): void;
  /** Iterates over all keys in any order. */
  keys(): Iterable<string>;
  /** Returns the first `limit` entries with `from <= key < to`, in key order. */
  range(from: string, to: string | undefined, limit: number): [key: string, value: string][];
}

/** The approximate cost of a map entry and two string headers. */
const ENTRY_BYTES = 80;

/** The memory that the stores of one instance share. Sizes are estimates. */
export class MemoryBudget {
  usedBytes = 0;
  readonly #bytesMax: number;
  readonly #byStore = new Map<string, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Adds to the usage of a store. A negative amount releases memory. */
  charge(store: string, bytes: number): void {
    this.usedBytes += bytes;
    this.#byStore.set(store, (this.#byStore.get(store) ?? 0) + bytes);
  }

  largest(): [store: string, bytes: number] {
    return [...this.#byStore].reduce((a, b) => (b[1] > a[1] ? b : a));
  }

  /** @throws StateLimitError if the stores exceed the limit */
  check(): void {
    if (this.usedBytes <= this.#bytesMax) return;
    const [name, bytes] = this.largest();
    throw new StateLimitError(
      `the state needs about ${this.usedBytes} bytes of memory, and stateBytesMax is ${this.#bytesMax}. ` +
        `The largest store is "${name}" with ${bytes} bytes. Raise stateBytesMax, start more instances, ` +
        'shorten windows and grace periods, or use storage: onDisk(), which leaves only global tables and indexes in memory',
    );
  }
}

/** Keeps state as encoded text, which is compact and lets a restore skip decoding. */
export class MemoryBackend implements StoreBackend {
  readonly #rows = new Map<string, string>();
  readonly #name: string;
  readonly #budget: MemoryBudget;
  #bytes = 0;

  constructor(name: string, budget: MemoryBudget) {
    this.#name = name;
    this.#budget = budget;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(key: string): string | undefined {
    return this.#rows.get(key);
  }

  put(key: string, value: string | undefined): void {
    const growth = bytesOf(key, value) - bytesOf(key, this.#rows.get(key));
    if (value === undefined) this.#rows.delete(key);
    else this.#rows.set(key, value);
    if (growth === 0) return;
    this.#bytes += growth;
    this.#budget.charge(this.#name, growth);
  }

  keys(): Iterable<string> {
    return this.#rows.keys();
  }

  /** Scans all keys, because keeping them sorted would slow down every write. */
  range(from: string, to: string | undefined, limit: number): [string, string][] {
    const found: string[] = [];
    let below = to;
    for (const key of this.#rows.keys()) {
      if (key < from || (below !== undefined && key >= below)) continue;
      if (found.push(key) > 2 * limit) below = found.sort().splice(limit)[0];
    }
    return found
      .sort()
      .slice(0, limit)
      .map((key) => [key, this.#rows.get(key) as string]);
  }

  /** Removes all entries and returns their memory to the budget. */
  clear(): void {
    this.#rows.clear();
    this.#budget.charge(this.#name, -this.#bytes);
    this.#bytes = 0;
  }
}

const bytesOf = (key: string, value: string | undefined): number =>
  value === undefined ? 0 : ENTRY_BYTES + key.length + value.length;
