/** Bounded caches of what is loaded from a schema registry. */

import { LruMap } from '../../core/platform/lru-map.ts';
import type { SchemaId } from './wire-format.ts';

/**
 * The maximum size of a cache, in characters of schema text. A consumer loads every schema whose id appears
 * in a record, so without a limit producers could exhaust its memory.
 */
const CACHE_SIZE_MAX = 32_000_000;
const ENTRY_SIZE_MIN = 2_000;

/**
 * A loading cache that evicts its oldest entries. Concurrent loads of a key are shared, and failures are not
 * cached. It is emptied when `generation` changes.
 */
export class Cache<K, V> {
  readonly #load: (key: K) => Promise<V>;
  readonly #sizeOf: (value: V) => number;
  readonly #generation: () => number;
  #valuesGeneration = 0;
  #values = new LruMap<K, V>(CACHE_SIZE_MAX);
  readonly #loading = new Map<K, Promise<void>>();
  /** The last entry used. Consecutive records usually share a schema, so this saves a map lookup. */
  #latest: { readonly key: K; readonly value: V } | undefined;

  constructor(
    load: (key: K) => Promise<V>,
    sizeOf: (value: V) => number = () => 0,
    generation: () => number = () => 0,
  ) {
    this.#generation = generation;
    this.#load = load;
    this.#sizeOf = (value) => Math.max(ENTRY_SIZE_MIN, sizeOf(value));
  }

  has(key: K): boolean {
    this.#dropOutdated();
    return this.#latest?.key === key || this.#values.has(key);
  }

  /**
   * Loads the value of a key into the cache. Returns undefined instead of a promise if it is already cached,
   * so that the caller need not wait.
   */
  load(key: K): Promise<void> | undefined {
    if (this.has(key)) return undefined;
    let loading = this.#loading.get(key);
    if (!loading) {
      loading = this.#store(key).finally(() => this.#loading.delete(key));
      this.#loading.set(key, loading);
    }
    return loading;
  }

  get(key: K): V {
    if (this.#latest?.key === key) return this.#latest.value;
    // This runs for each record, so it does not reorder the entries.
    const value = this.#values.peek(key);
    if (value === undefined)
      throw new Error('the schema is not loaded: call prepare first, as producers and consumers do');
    this.#latest = { key, value };
    return value;
  }

  /** Like `get`, but never returns a value of an earlier generation. A reader may still need one for an earlier record. */
  current(key: K): V {
    this.#dropOutdated();
    return this.get(key);
  }

  async #store(key: K): Promise<void> {
    const generation = this.#generation();
    const value = await this.#load(key);
    if (generation !== this.#generation()) return this.#store(key);
    this.#dropOutdated();
    this.#values.set(key, value, this.#sizeOf(value));
  }

  #dropOutdated(): void {
    const generation = this.#generation();
    if (generation === this.#valuesGeneration) return;
    this.#valuesGeneration = generation;
    this.#values = new LruMap(CACHE_SIZE_MAX);
    this.#latest = undefined;
  }
}

/**
 * A cache keyed by schema id and subject. Ids are unique only within a schema context, and the subject
 * determines the context.
 */
export class SchemaCache<V> {
  readonly #cache: Cache<string, V>;
  #id: SchemaId | undefined;
  #subject = '';
  #key = '';

  constructor(
    load: (id: SchemaId, subject: string) => Promise<V>,
    sizeOf?: (value: V) => number,
    generation?: () => number,
  ) {
    this.#cache = new Cache((key) => load(...(JSON.parse(key) as [SchemaId, string])), sizeOf, generation);
  }

  /**
   * Loads the value for a schema into the cache. Returns undefined instead of a promise if it is already
   * cached, so that the caller need not wait.
   */
  load(id: SchemaId, subject: string): Promise<void> | undefined {
    return this.#cache.load(this.#keyOf(id, subject));
  }

  get(id: SchemaId, subject: string): V {
    return this.#cache.get(this.#keyOf(id, subject));
  }

  #keyOf(id: SchemaId, subject: string): string {
    if (id !== this.#id || subject !== this.#subject) {
      this.#id = id;
      this.#subject = subject;
      this.#key = JSON.stringify([id, subject]);
    }
    return this.#key;
  }
}
