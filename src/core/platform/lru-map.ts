/**
 * A map that evicts its least recently used entries when their total weight exceeds a limit. The weight of an
 * entry is 1 by default, which limits the number of entries.
 */
export class LruMap<K, V> {
  readonly #weightMax: number;
  readonly #onEvict: ((key: K, value: V) => void) | undefined;
  /** The least recently used entry comes first. */
  readonly #entries = new Map<K, { readonly value: V; readonly weight: number }>();
  /** Invariant: the sum of the entries' weights. It exceeds `#weightMax` only if there is a single entry. */
  #weight = 0;

  /** @param onEvict is called for each evicted entry, but not for one that is deleted or replaced */
  constructor(weightMax: number, onEvict?: (key: K, value: V) => void) {
    this.#weightMax = weightMax;
    this.#onEvict = onEvict;
  }

  /** The total weight of the entries. */
  get weight(): number {
    return this.#weight;
  }

  has(key: K): boolean {
    return this.#entries.has(key);
  }

  /** Returns a value, and marks it as the most recently used. */
  get(key: K): V | undefined {
    const entry = this.#entries.get(key);
    if (!entry) return undefined;
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    return entry.value;
  }

  /** Returns a value without marking it as used. */
  peek(key: K): V | undefined {
    return this.#entries.get(key)?.value;
  }

  /** Adds or replaces an entry. This may evict other entries, but never the new one, whatever its weight. */
  set(key: K, value: V, weight = 1): void {
    this.delete(key);
    this.evictTo(this.#weightMax - weight);
    this.#entries.set(key, { value, weight });
    this.#weight += weight;
  }

  delete(key: K): void {
    this.#weight -= this.#entries.get(key)?.weight ?? 0;
    this.#entries.delete(key);
  }

  /** Evicts the least recently used entries until the total weight is at most `weight`. */
  evictTo(weight: number): void {
    if (this.#weight <= weight) return;
    for (const [key, { value }] of this.#entries) {
      this.delete(key);
      this.#onEvict?.(key, value);
      if (this.#weight <= weight) return;
    }
  }
}
