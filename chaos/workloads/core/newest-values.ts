/** The latest value of a key, or null if it is deleted. */
export interface Expected {
  readonly value: string | null;
  /** Counts the writes of the key. */
  readonly version: number;
}

/** Tracks the latest value of each key for a single writer. The writer picks keys from numbered slots. */
export class NewestValues {
  readonly #newest = new Map<string, Expected>();
  /** The number of writes in flight, by key. */
  readonly #pending = new Map<string, number>();
  /** The number of keys that each slot has retired. */
  readonly #names = new Map<number, number>();
  readonly #givenUp = new Set<string>();

  get pending(): string[] {
    return [...this.#pending.keys()];
  }

  /** Retires the slot's current key, so that its latest value is never overwritten. */
  leave(slot: number): void {
    this.#names.set(slot, (this.#names.get(slot) ?? 0) + 1);
  }

  /** Returns the slot's current key. */
  keyOf(slot: number): string {
    const name = `${slot}.${this.#names.get(slot) ?? 0}`;
    if (!this.#givenUp.has(name)) return name;
    this.leave(slot);
    return this.keyOf(slot);
  }

  begin(key: string, value: string | null): void {
    this.#newest.set(key, { value, version: (this.#newest.get(key)?.version ?? 0) + 1 });
    this.#pending.set(key, (this.#pending.get(key) ?? 0) + 1);
  }

  end(key: string): void {
    const left = (this.#pending.get(key) ?? 1) - 1;
    if (left > 0) this.#pending.set(key, left);
    else this.#pending.delete(key);
  }

  /** Retires a key after a write with an unknown outcome, which could still take effect. */
  giveUp(key: string): void {
    this.end(key);
    this.#givenUp.add(key);
  }

  /** Returns the latest values of all keys without a pending or uncertain write. */
  settled(): ReadonlyMap<string, Expected> {
    return new Map([...this.#newest].filter(([key]) => !this.#pending.has(key) && !this.#givenUp.has(key)));
  }

  /** Returns true if the key has not been written since `version`. */
  isStill(key: string, version: number): boolean {
    return this.#newest.get(key)?.version === version;
  }
}
