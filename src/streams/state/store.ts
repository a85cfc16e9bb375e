/** The uncommitted changes of a store, held as decoded values above its backend. */

import { assert } from '../../core/platform/assert.ts';
import type { StoreBackend } from './backend.ts';
import { decodeState, encodeState } from './codec.ts';

/** A stored value and its event time. A row is never changed in place. */
export type Row<V = unknown> = readonly [timestamp: number, value: V];

/** The number of decoded rows up to which reads are cached. */
const CACHED_ROWS_MAX = 10_000;

export class Store<V = unknown> {
  readonly name: string;
  readonly #backend: StoreBackend;
  readonly #abort: (error: unknown) => never;
  /** The changes since the last flush. Null marks a deletion. */
  #dirty = new Map<string, Row<V> | null>();
  /** The changes of the last flush, which the backend may not have yet, and recently read rows. */
  #recent = new Map<string, Row<V> | null>();
  #flushed: [key: string, text: string | undefined][] = [];

  /** @param abort Stops the task. No error policy may skip a record because a store is unreadable. */
  constructor(name: string, backend: StoreBackend, abort: (error: unknown) => never) {
    this.name = name;
    this.#backend = backend;
    this.#abort = abort;
  }

  get dirtyKeys(): number {
    return this.#dirty.size;
  }

  committedKeys(): Iterable<string> {
    return this.#backend.keys();
  }

  get(key: string): Row<V> | null {
    const changed = this.#dirty.get(key);
    if (changed !== undefined) return changed;
    const recent = this.#recent.get(key);
    if (recent !== undefined) return recent;
    const row = this.getCommitted(key);
    if (row !== null && this.#recent.size < CACHED_ROWS_MAX) this.#recent.set(key, row);
    return row;
  }

  /** Decodes a row from the backend. */
  getCommitted(key: string): Row<V> | null {
    try {
      const text = this.#backend.get(key);
      return text === undefined ? null : (decodeState(text) as Row<V>);
    } catch (error) {
      return this.#abort(error);
    }
  }

  /** Returns the first `limit` keys with `from <= key < to` in order, including the uncommitted changes. */
  keysIn(from: string, to: string, limit: number): string[] {
    const changes = new Map<string, boolean>();
    for (const layer of [this.#flushed, this.#dirty])
      for (const [key, row] of layer) if (key >= from && key < to) changes.set(key, Boolean(row));
    const keys = [...changes.keys()].filter((key) => changes.get(key));
    try {
      for (const [key] of this.#backend.range(from, to, limit + changes.size - keys.length))
        if (!changes.has(key)) keys.push(key);
    } catch (error) {
      return this.#abort(error);
    }
    return keys.sort().slice(0, limit);
  }

  /** Returns a row that an index refers to. */
  require(key: string): Row<V> {
    return (
      this.get(key) ?? this.#abort(new Error(`the store "${this.name}" lacks a row that its index lists`))
    );
  }

  set(key: string, row: Row<V> | null): void {
    this.#dirty.set(key, row);
  }

  /** Encodes each changed key once. */
  flush(write: (key: string, text: string | undefined) => void): void {
    assert(this.#flushed.length === 0, 'a store commits between two flushes', { store: this.name });
    for (const [key, row] of this.#dirty) {
      // A key that came and went between two commits needs no tombstone.
      if (row === null && this.#backend.get(key) === undefined) continue;
      const text = row === null ? undefined : encodeState(row);
      this.#flushed.push([key, text]);
      write(key, text);
    }
    this.#recent = this.#dirty;
    this.#dirty = new Map();
  }

  committed(): void {
    for (const [key, text] of this.#flushed) this.#backend.put(key, text);
    this.#flushed = [];
    if (this.#recent.size > CACHED_ROWS_MAX) this.#recent.clear();
  }
}
