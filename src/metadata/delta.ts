/** Finds the changes between two images. Unchanged parts are shared, so comparing references is enough. */

import { inOrder } from './in-order.ts';
import type { PersistentMap } from './persistent-map.ts';

export interface Delta<V> {
  /** New and changed values, by ascending key. */
  readonly changed: readonly V[];
  readonly removed: readonly V[];
}

/** Compares two versions of the same image map. */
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
