/** A least-recently-used cache that also limits the loads that fill it. */

import { assert } from '../../../platform/assert.ts';
import { LruMap } from '../../../platform/lru-map.ts';

/** A value that can be loaded. A key must always stand for the same value. */
export interface Loadable<Value> {
  readonly key: string;
  /** The memory to reserve before the load starts. */
  readonly bytes: number;
  load(): Promise<Value>;
  /** The memory of the loaded value, if `bytes` is only an estimate. */
  bytesOf?(value: Value): number;
}

/** The share of the cache for values that nobody has requested yet, so that they cannot displace the rest. */
const PREFETCH_SHARE = 1 / 4;

/**
 * Loaded and loading values together stay within `bytesMax`, and only loaded values are evicted. A value that
 * is larger than the cache is loaded alone. Failures are not cached.
 */
export class ReadCache {
  readonly #bytesMax: number;
  readonly #loadsMax: number;
  readonly #loaded: LruMap<string, unknown>;
  /** The loads that are waiting or running. Invariant: its size is `#waiting.length + #running`. */
  readonly #pending = new Map<string, Promise<unknown>>();
  readonly #waiting: { readonly bytes: number; start(): void }[] = [];
  /** The sizes of the prefetched values that have not been requested. */
  readonly #unrequested = new Map<string, number>();
  /** Invariant: the sum of `#unrequested`, and at most `PREFETCH_SHARE` of the cache. */
  #unrequestedBytes = 0;
  /** The memory of the running loads. Invariant: at most `#bytesMax`, unless a single load runs. */
  #reservedBytes = 0;
  /** Invariant: at most `#loadsMax`, and at least 1 while loads are waiting. */
  #running = 0;

  constructor(bytesMax: number, loadsMax: number) {
    this.#bytesMax = bytesMax;
    this.#loadsMax = loadsMax;
    this.#loaded = new LruMap(bytesMax, (key) => this.#clearUnrequested(key));
  }

  /** The memory in use, including reservations. */
  get bytes(): number {
    return this.#loaded.weight + this.#reservedBytes;
  }

  /** The number of loads that have not started. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Returns whether a value is loaded or on its way. */
  has(key: string): boolean {
    return this.#loaded.has(key) || this.#pending.has(key);
  }

  /** Returns the value. Concurrent callers share one load, and loads start in the order of the calls. */
  get<Value>(item: Loadable<Value>): Promise<Value> {
    const { key } = item;
    this.#clearUnrequested(key);
    if (this.#loaded.has(key)) return Promise.resolve(this.#loaded.get(key) as Value);
    return (this.#pending.get(key) as Promise<Value> | undefined) ?? this.#enqueue(item);
  }

  /** Returns the value if it is loaded. Otherwise starts loading it, unless that could delay a `get`. */
  prefetch<Value>(item: Loadable<Value>): Value | undefined {
    const { key, bytes } = item;
    if (this.has(key)) return this.#loaded.peek(key) as Value | undefined;
    if (this.waiting > 0 || this.#running + 1 >= this.#loadsMax || !this.#canStart(bytes)) return undefined;
    if (this.#unrequestedBytes + bytes > this.#bytesMax * PREFETCH_SHARE) return undefined;
    this.#unrequested.set(key, bytes);
    this.#unrequestedBytes += bytes;
    this.#enqueue(item).catch(() => {});
    return undefined;
  }

  /** Removes a loaded value. */
  evict(key: string): void {
    this.#loaded.delete(key);
    this.#clearUnrequested(key);
  }

  #clearUnrequested(key: string): void {
    this.#unrequestedBytes -= this.#unrequested.get(key) ?? 0;
    this.#unrequested.delete(key);
  }

  #enqueue<Value>(item: Loadable<Value>): Promise<Value> {
    assert(!this.has(item.key), 'a value is loaded once');
    const turn = new Promise<void>((start) => this.#waiting.push({ bytes: item.bytes, start }));
    const result = turn.then(() => this.#load(item));
    this.#pending.set(item.key, result);
    this.#startWaiting();
    return result;
  }

  async #load<Value>(item: Loadable<Value>): Promise<Value> {
    try {
      const value = await item.load();
      this.#loaded.set(item.key, value, item.bytesOf?.(value) ?? item.bytes);
      return value;
    } catch (error) {
      this.#clearUnrequested(item.key);
      throw error;
    } finally {
      this.#pending.delete(item.key);
      this.#reservedBytes -= item.bytes;
      this.#running--;
      this.#startWaiting();
    }
  }

  #canStart(bytes: number): boolean {
    if (this.#running === 0) return true;
    return this.#running < this.#loadsMax && this.#reservedBytes + bytes <= this.#bytesMax;
  }

  #startWaiting(): void {
    for (let next = this.#waiting[0]; next && this.#canStart(next.bytes); next = this.#waiting[0]) {
      this.#waiting.shift();
      this.#reservedBytes += next.bytes;
      this.#running++;
      next.start();
    }
    this.#loaded.evictTo(this.#bytesMax - this.#reservedBytes);
    assert(this.#pending.size === this.waiting + this.#running, 'each pending load is waiting or running');
    assert(this.#running > 0 || this.waiting === 0, 'a load waits only for a running one');
    assert(
      this.#running <= 1 || (this.#running <= this.#loadsMax && this.#reservedBytes <= this.#bytesMax),
      'concurrent loads stay within their limits',
    );
  }
}
