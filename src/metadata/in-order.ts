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
 * Yields a map's entries in an order that depends only on the keys. Sorting a large map would block the event
 * loop for seconds. A large map is a hash trie that already iterates in an order fixed by the key hashes, so
 * only keys with equal hashes need sorting.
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
