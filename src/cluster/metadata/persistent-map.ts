import { Map as ImmutableMap } from 'immutable';

/**
 * An immutable map with structural sharing. This is the subset of `immutable`'s `Map` that the project uses,
 * because type-checking against the library's full types takes longer than checking the rest of the program.
 */
export interface PersistentMap<K, V> extends Iterable<[K, V]> {
  readonly size: number;
  get(key: K): V | undefined;
  has(key: K): boolean;
  set(key: K, value: V): PersistentMap<K, V>;
  delete(key: K): PersistentMap<K, V>;
  filter(keeps: (value: V, key: K) => boolean): PersistentMap<K, V>;
  map<W>(change: (value: V, key: K) => W): PersistentMap<K, W>;
  find(fits: (value: V, key: K) => boolean): V | undefined;
  every(fits: (value: V, key: K) => boolean): boolean;
  keys(): IterableIterator<K>;
  values(): IterableIterator<V>;
  entries(): IterableIterator<[K, V]>;
  /** Deeply converts the map to plain objects and arrays. */
  toJS(): unknown;
  /** Applies many changes to one temporary mutable copy, which is cheaper than making a new map for each. */
  withMutations(change: (next: PersistentMap<K, V>) => void): PersistentMap<K, V>;
}

export const persistentMap = ImmutableMap as unknown as <K, V>(
  entries?: Iterable<readonly [K, V]>,
) => PersistentMap<K, V>;
