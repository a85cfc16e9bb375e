import { hash } from 'immutable';
import type { PersistentMap } from './persistent-map.ts';

/**
 * The size of the largest map that `inStableOrder` sorts. Sorting this many entries takes about a
 * millisecond.
 */
const SORTED_AT_ONCE_MAX = 1024;

const byKey = <K extends string | number>([a]: [K, unknown], [b]: [K, unknown]): number => (a < b ? -1 : 1);

/** Returns the entries of a hash map sorted by key. */
export function inOrder<K extends string | number, V>(map: PersistentMap<K, V>): [K, V][] {
  return [...map.entries()].sort(byKey);
}

/**
 * Yields a map's entries in an order that depends only on the keys, not on insertion order. Small maps are
 * sorted by key. Sorting a large map would block the event loop for seconds, so it is yielded in its own
 * iteration order, which the keys' hashes determine. Only keys with equal hashes are then sorted.
 */
export function* inStableOrder<V>(map: PersistentMap<string, V>): Generator<[string, V]> {
  if (map.size <= SORTED_AT_ONCE_MAX) return yield* inOrder(map);
  let colliding: [string, V][] = [];
  let collidingHash = 0;
  for (const entry of map) {
    const entryHash = hash(entry[0]);
    if (entryHash !== collidingHash) {
      yield* colliding.sort(byKey);
      colliding = [];
      collidingHash = entryHash;
    }
    colliding.push(entry);
  }
  yield* colliding.sort(byKey);
}
