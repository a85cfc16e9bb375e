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

/** A node of the hash trie inside `immutable`'s `Map`, which has no public way to compare two versions. */
interface TrieNode<K> {
  /** If set, `nodes` has only the occupied branches. */
  readonly bitmap?: number;
  readonly nodes?: readonly (TrieNode<K> | undefined)[];
  readonly entries?: readonly (readonly [K, unknown])[];
  readonly entry?: readonly [K, unknown];
}

/**
 * Returns the keys that were added, removed or given another value, in no particular order. It skips the subtrees that
 * both versions share, so its cost depends on the number of changes and not on the size of the map.
 */
export function changedKeys<K, V>(before: PersistentMap<K, V>, after: PersistentMap<K, V>): K[] {
  const candidates = new Set<K>();
  let isUnderstood = true;
  const rootOf = (map: PersistentMap<K, V>) => {
    const root = (map as { _root?: TrieNode<K> })._root;
    isUnderstood &&= root !== undefined || map.size === 0;
    return root;
  };
  const collect = (node: TrieNode<K> | undefined): void => {
    if (node?.nodes) node.nodes.forEach(collect);
    else if (node?.entries) for (const [key] of node.entries) candidates.add(key);
    else if (node?.entry) candidates.add(node.entry[0]);
    else if (node) isUnderstood = false;
  };
  const compare = (a: TrieNode<K> | undefined, b: TrieNode<K> | undefined): void => {
    if (a === b) return;
    if (a?.nodes && b?.nodes && a.bitmap === b.bitmap)
      for (let at = 0; at < Math.max(a.nodes.length, b.nodes.length); at++) compare(a.nodes[at], b.nodes[at]);
    else [a, b].forEach(collect);
  };
  compare(rootOf(before), rootOf(after));
  // A release of the library with another layout must cost time, not correctness.
  const keys = isUnderstood ? candidates : new Set([...before.keys(), ...after.keys()]);
  return [...keys].filter((key) => before.get(key) !== after.get(key));
}
