/** Finds the filters that match a record key, at a cost that does not depend on the number of filters. */

import { latin1Reader } from '../platform/node-bytes.ts';

/** Exact keys and key prefixes, as returned by `keyText`. */
export interface KeyFilter {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
}

/** The readers that have the same filter, and therefore share their deliveries. */
export interface FilterGroup<Reader = unknown> extends KeyFilter {
  readonly readers: Set<Reader>;
}

/** Returns a string with one character per byte, so that binary keys are compared exactly. */
export const keyText = (key: Uint8Array): string => latin1Reader(key)(0, key.length);

/** Returns a text that is equal for filters with the same keys and prefixes. */
export const filterId = ({ keys, prefixes }: KeyFilter): string =>
  JSON.stringify([keys.toSorted(), prefixes.toSorted()]);

export class KeyIndex<Reader> {
  readonly #groups = new Map<string, FilterGroup<Reader>>();
  readonly #byKey = new Map<string, Set<FilterGroup<Reader>>>();
  /** The prefixes by their length. A key requires one lookup per length. */
  readonly #byPrefix = new Map<number, Map<string, Set<FilterGroup<Reader>>>>();

  /** Returns the group of a filter. The caller adds its reader to it. */
  groupOf(filter: KeyFilter): FilterGroup<Reader> {
    const id = filterId(filter);
    const known = this.#groups.get(id);
    if (known) return known;
    const group = { keys: filter.keys, prefixes: filter.prefixes, readers: new Set<Reader>() };
    this.#groups.set(id, group);
    for (const key of group.keys) link(this.#byKey, key, group);
    for (const prefix of group.prefixes) {
      const ofLength = this.#byPrefix.get(prefix.length) ?? new Map();
      this.#byPrefix.set(prefix.length, ofLength);
      link(ofLength, prefix, group);
    }
    return group;
  }

  /** Removes a reader, and its group with the last one. */
  remove(group: FilterGroup<Reader>, reader: Reader): void {
    if (!group.readers.delete(reader) || group.readers.size > 0) return;
    this.#groups.delete(filterId(group));
    for (const key of group.keys) unlink(this.#byKey, key, group);
    for (const prefix of group.prefixes) {
      const ofLength = this.#byPrefix.get(prefix.length);
      if (ofLength) unlink(ofLength, prefix, group);
      if (ofLength?.size === 0) this.#byPrefix.delete(prefix.length);
    }
  }

  /** Visits the groups of each key and prefix that matches. A key or prefix always has the same set. */
  match(key: string, visit: (groups: ReadonlySet<FilterGroup<Reader>>) => void): void {
    const exact = this.#byKey.get(key);
    if (exact) visit(exact);
    for (const [length, prefixes] of this.#byPrefix) {
      const groups = length <= key.length && prefixes.get(key.slice(0, length));
      if (groups) visit(groups);
    }
  }
}

function link<Group>(groups: Map<string, Set<Group>>, text: string, group: Group): void {
  groups.set(text, (groups.get(text) ?? new Set<Group>()).add(group));
}

function unlink<Group>(groups: Map<string, Set<Group>>, text: string, group: Group): void {
  const linked = groups.get(text);
  if (linked?.delete(group) && linked.size === 0) groups.delete(text);
}
