/**
 * Finds the changes between two metadata images. A new image reuses the objects that did not change, so
 * values can be compared by reference.
 */

import { inOrder } from './in-order.ts';
import type { PersistentMap } from './persistent-map.ts';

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
  return {
    changed: valuesOf(after.filter((value, key) => before.get(key) !== value)),
    removed: valuesOf(before.filter((_, key) => !after.has(key))),
  };
}

function valuesOf<K extends string | number, V>(map: PersistentMap<K, V>): V[] {
  return inOrder(map).map(([, value]) => value);
}
