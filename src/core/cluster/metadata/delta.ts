/**
 * Finds the changes between two metadata images. A new image reuses the objects that did not change, so
 * values can be compared by reference.
 */

import { changedKeys, type PersistentMap } from './persistent-map.ts';

export interface Delta<V> {
  /** The values that were added or changed, sorted by their map keys. */
  readonly changed: readonly V[];
  readonly removed: readonly V[];
}

/** Returns the differences between two versions of a map in the metadata image, such as `image.topics`. */
export function deltaOf<K extends string | number, V>(
  before: PersistentMap<K, V>,
  after: PersistentMap<K, V>,
): Delta<V> {
  if (before === after) return { changed: [], removed: [] };
  const keys = changedKeys(before, after).sort((a, b) => (a < b ? -1 : 1));
  return {
    changed: keys.filter((key) => after.has(key)).map((key) => after.get(key) as V),
    removed: keys.filter((key) => !after.has(key)).map((key) => before.get(key) as V),
  };
}
