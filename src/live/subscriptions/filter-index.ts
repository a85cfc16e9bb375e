/** Finds the filters that match a record key, at a cost that does not depend on the number of filters. */

import { nodeDigests } from '../../core/platform/crypto/digests.ts';
import { latin1Reader } from '../../core/platform/node-bytes.ts';
import { PrefixTree } from '../../core/platform/text/prefix-tree.ts';

/** Exact keys and key prefixes, as returned by `keyText`. */
export interface KeyFilter {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
}

/** The readers that have the same filter, and therefore share their deliveries. */
export interface FilterGroup<Reader = unknown> extends KeyFilter {
  readonly id: string;
  readonly readers: Set<Reader>;
}

/** The groups of one key or prefix. Most have one or a few, and a set would double or triple their memory. */
export type Linked<Reader> = FilterGroup<Reader> | FilterGroup<Reader>[] | Set<FilterGroup<Reader>>;

const ARRAY_GROUPS_MAX = 4;

export const groupsIn = <Reader>(linked: Linked<Reader>): Iterable<FilterGroup<Reader>> =>
  linked instanceof Set || Array.isArray(linked) ? linked : [linked];

/** Returns a string with one character per byte, so that binary keys are compared exactly. */
export const keyText = (key: Uint8Array): string => latin1Reader(key)(0, key.length);

export function keyBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index);
  return bytes;
}

export const isEmptyFilter = ({ keys, prefixes }: KeyFilter): boolean => keys.length + prefixes.length === 0;

/** Returns a short text that is equal only for filters with the same keys and prefixes. */
export function filterId({ keys, prefixes }: KeyFilter): string {
  const texts = [...keys.toSorted(), ...prefixes.toSorted()];
  const text = `${keys.length} ${texts.map(({ length }) => length)} ${texts.join('')}`;
  return keyText(nodeDigests.hash('sha256', keyBytes(text)));
}

export class FilterIndex<Reader> {
  readonly #groups = new Map<string, FilterGroup<Reader>>();
  readonly #byKey = new Map<string, Linked<Reader>>();
  readonly #byPrefix = new PrefixTree<Linked<Reader>>();

  /** Returns the group of a filter. The caller adds its reader to it. */
  groupOf(filter: KeyFilter): FilterGroup<Reader> {
    const id = filterId(filter);
    const known = this.#groups.get(id);
    if (known) return known;
    const group = { id, keys: filter.keys, prefixes: filter.prefixes, readers: new Set<Reader>() };
    this.#groups.set(id, group);
    for (const key of group.keys) this.#byKey.set(key, link(this.#byKey.get(key), group));
    for (const prefix of group.prefixes) this.#byPrefix.update(prefix, (linked) => link(linked, group));
    return group;
  }

  /** Removes a reader, and its group with the last one. */
  remove(group: FilterGroup<Reader>, reader: Reader): void {
    if (!group.readers.delete(reader) || group.readers.size > 0) return;
    this.#groups.delete(group.id);
    for (const key of group.keys) {
      const rest = unlink(this.#byKey.get(key), group);
      if (rest) this.#byKey.set(key, rest);
      else this.#byKey.delete(key);
    }
    for (const prefix of group.prefixes) this.#byPrefix.update(prefix, (linked) => unlink(linked, group));
  }

  /** Visits the groups of each key and prefix that matches. Until the index changes, they are the same object. */
  match(key: string, visit: (linked: Linked<Reader>) => void): void {
    const exact = this.#byKey.get(key);
    if (exact) visit(exact);
    this.#byPrefix.match(key, visit);
  }
}

function link<Reader>(linked: Linked<Reader> | undefined, group: FilterGroup<Reader>): Linked<Reader> {
  if (linked === undefined) return group;
  return linked instanceof Set ? linked.add(group) : compact(new Set(groupsIn(linked)).add(group));
}

function unlink<Reader>(
  linked: Linked<Reader> | undefined,
  group: FilterGroup<Reader>,
): Linked<Reader> | undefined {
  if (linked === undefined || linked === group) return undefined;
  const groups = linked instanceof Set ? linked : new Set(groupsIn(linked));
  groups.delete(group);
  return compact(groups);
}

/** Returns the smallest form of at least one group. */
function compact<Reader>(groups: Set<FilterGroup<Reader>>): Linked<Reader> {
  if (groups.size > ARRAY_GROUPS_MAX) return groups;
  const few = Array.from(groups);
  return few.length === 1 ? few[0] : few;
}
