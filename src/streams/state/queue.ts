/** A first-in, first-out queue in a store. It needs no index, so with lmdb its length costs no memory. */

import type { Store } from './store.ts';

export class StoredQueue<V> {
  readonly #store: Store;
  readonly #prefix: string;
  #first: number;
  #end: number;

  /** @param prefix Separates the queue from the other rows of the store. It must not end with a digit. */
  constructor(store: Store, prefix: string) {
    this.#store = store;
    this.#prefix = prefix;
    [this.#first, this.#end] = (store.get(prefix)?.[1] as [number, number] | undefined) ?? [0, 0];
  }

  get length(): number {
    return this.#end - this.#first;
  }

  get head(): V | undefined {
    return this.length === 0 ? undefined : (this.#store.require(this.#prefix + this.#first)[1] as V);
  }

  push(value: V): void {
    this.#store.set(this.#prefix + this.#end++, [0, value]);
    this.#saveBounds();
  }

  /** Removes and returns the head, which must exist. */
  shift(): V {
    const key = this.#prefix + this.#first++;
    const value = this.#store.require(key)[1] as V;
    this.#store.set(key, null);
    if (this.length === 0) [this.#first, this.#end] = [0, 0];
    this.#saveBounds();
    return value;
  }

  #saveBounds(): void {
    this.#store.set(this.#prefix, this.length === 0 ? null : [0, [this.#first, this.#end]]);
  }
}
