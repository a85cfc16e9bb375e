/**
 * Sets of text with one store entry for each member, so that a set may be larger than a record or than memory. They
 * need only lookups by key: no index in memory, no scan at start, and no range query, which is linear in memory.
 *
 * The aggregate that owns a set keeps its *head*. Heads and entries are never changed in place.
 */

import { assert } from '../../platform/assert.ts';
import { INTERNAL_IDS } from './keys.ts';
import type { Row, Store } from './store.ts';

/** Queries skip these rows. The second character separates them from the old versions of a table's rows. */
const PREFIX = `${INTERNAL_IDS.from}{`;
const SEQUENCE = 'sequence';
const GARBAGE = 'garbage';

/** The entries of all sets of one store. The key of a member is the number of its set, a colon, and its text. */
export class Entries {
  readonly #store: Store;
  #undo: [key: string, row: Row | null][] | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  get<T>(key: string): T | undefined {
    return this.#store.get(PREFIX + key)?.[1] as T | undefined;
  }

  /** Returns an entry that a head or another entry refers to. */
  require<T>(key: string): T {
    return this.#store.require(PREFIX + key)[1] as T;
  }

  /** Undefined deletes the entry. */
  set(key: string, value: unknown): void {
    const id = PREFIX + key;
    this.#undo?.push([id, this.#store.get(id)]);
    this.#store.set(id, value === undefined ? null : [0, value]);
  }

  /** Returns a number that no other set has. */
  newSet(): number {
    const set = this.get<number>(SEQUENCE) ?? 0;
    this.set(SEQUENCE, set + 1);
    return set;
  }

  /** Undoes the changes of an action if it throws, because its caller then keeps the old heads. */
  atomically<T>(action: () => T): T {
    if (this.#undo) return action();
    const undo: [string, Row | null][] = [];
    this.#undo = undo;
    try {
      return action();
    } catch (error) {
      for (const [id, row] of undo.reverse()) this.#store.set(id, row);
      throw error;
    } finally {
      this.#undo = undefined;
    }
  }
}

/** The next member on each level of a skip list. A level that is missing has ended. */
type Links = readonly string[];
type SortedEntry = readonly [copies: number, links: Links];

/** A sorted multiset, as a skip list (Pugh, 1990). A change reads O(log n) entries, and writes about two. */
export type SortedSet = readonly [set: number, insertions: number, links: Links];

/** One member in four reaches the next level. The level does not depend on the text, which an end user may choose. */
function heightOf(insertion: number): number {
  let hash = Math.imul(insertion + 1, 0x9e3779b1);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return 1 + (Math.clz32(Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)) >> 1);
}

/** On each level, makes the last member before `text` point to `targetOf(level, old target)`. Returns the head's links. */
function relink(
  entries: Entries,
  [set, , head]: SortedSet,
  text: string,
  height: number,
  targetOf: (level: number, old: string | undefined) => string | undefined,
): Links {
  let newHead = head;
  let key: string | undefined;
  let [copies, links]: SortedEntry = [0, head];
  for (let level = Math.max(head.length, height) - 1; level >= 0; level--) {
    while (level < links.length && links[level] < text) {
      key = `${set}:${links[level]}`;
      [copies, links] = entries.require<SortedEntry>(key);
    }
    const target = targetOf(level, links.at(level));
    if (target === links.at(level)) continue;
    // A level that ends here has no higher level that continues.
    links = target === undefined ? links.slice(0, level) : Object.assign([...links], { [level]: target });
    if (key === undefined) newHead = links;
    else entries.set(key, [copies, links]);
  }
  return newHead;
}

export function addSorted(entries: Entries, head: SortedSet | null, text: string): SortedSet {
  const sorted = head ?? [entries.newSet(), 0, []];
  const [set, insertions] = sorted;
  const key = `${set}:${text}`;
  const entry = entries.get<SortedEntry>(key);
  if (entry) {
    entries.set(key, [entry[0] + 1, entry[1]]);
    return sorted;
  }
  const own: string[] = [];
  const height = heightOf(insertions);
  const links = relink(entries, sorted, text, height, (level, old) => {
    if (level >= height) return old;
    if (old !== undefined) own[level] = old;
    return text;
  });
  entries.set(key, [1, own]);
  return [set, insertions + 1, links];
}

/** Removes one copy of a member. Returns null if the set is then empty. */
export function removeSorted(entries: Entries, sorted: SortedSet, text: string): SortedSet | null {
  const [set, insertions] = sorted;
  const key = `${set}:${text}`;
  const [copies, own] = entries.require<SortedEntry>(key);
  entries.set(key, copies > 1 ? [copies - 1, own] : undefined);
  if (copies > 1) return sorted;
  const links = relink(entries, sorted, text, 0, (level, old) => (old === text ? own.at(level) : old));
  return links.length === 0 ? null : [set, insertions, links];
}

/** Returns the first `limit` members, each as often as it was added. */
export function firstSorted(entries: Entries, sorted: SortedSet | null, limit: number): string[] {
  const found: string[] = [];
  let text = sorted?.[2].at(0);
  while (text !== undefined && found.length < limit) {
    const [copies, links] = entries.require<SortedEntry>(`${sorted?.[0]}:${text}`);
    for (let i = 0; i < copies && found.length < limit; i++) found.push(text);
    text = links.at(0);
  }
  return found;
}

/** A multiset without an order. Each entry is a number of copies. */
export type CountedSet = readonly [set: number, size: number];

/** Adds or removes one copy of a member. Returns null if the set is then empty. */
export function changeCounted(
  entries: Entries,
  head: CountedSet | null,
  text: string,
  change: 1 | -1,
): CountedSet | null {
  const counted = head ?? [entries.newSet(), 0];
  const key = `${counted[0]}:${text}`;
  const before = entries.get<number>(key) ?? 0;
  const after = before + change;
  assert(after >= 0, 'only a member is removed from a set');
  entries.set(key, after || undefined);
  if (before > 0 && after > 0) return counted;
  return counted[1] + change === 0 ? null : [counted[0], counted[1] + change];
}

/** A set that only grows. Each entry names the member that was added before it, so that all can be deleted. */
export type GrowingSet = readonly [set: number, size: number, last: string | null];

export function addGrowing(entries: Entries, head: GrowingSet | null, text: string): GrowingSet {
  const growing = head ?? [entries.newSet(), 0, null];
  const [set, size, last] = growing;
  if (entries.get(`${set}:${text}`) !== undefined) return growing;
  entries.set(`${set}:${text}`, last);
  return [set, size + 1, text];
}

/** Deletes a member, and returns the one before it. */
function takeGrowing(entries: Entries, set: number, text: string): string | null {
  const previous = entries.require<string | null>(`${set}:${text}`);
  entries.set(`${set}:${text}`, undefined);
  return previous;
}

/** Moves the smaller set into the larger one, so that a member moves O(log n) times. */
export function mergeGrowing(entries: Entries, a: GrowingSet, b: GrowingSet): GrowingSet {
  const [small, large] = a[1] < b[1] ? [a, b] : [b, a];
  let merged = large;
  for (let text = small[2]; text !== null; text = takeGrowing(entries, small[0], text))
    merged = addGrowing(entries, merged, text);
  return merged;
}

/** The top of a stack of discarded sets. The entry `garbage:SET` holds the stack below a set. */
type Garbage = readonly [set: number, last: string];

/** Leaves a set to `sweep`, because its members may be too many for one transaction. */
export function discardGrowing(entries: Entries, [set, , last]: GrowingSet): void {
  entries.set(`${GARBAGE}:${set}`, entries.get(GARBAGE));
  entries.set(GARBAGE, [set, last]);
}

export const hasGarbage = (entries: Entries): boolean => entries.get(GARBAGE) !== undefined;

/** Deletes one member of a discarded set. */
export function sweep(entries: Entries): void {
  const [set, last] = entries.require<Garbage>(GARBAGE);
  const previous = takeGrowing(entries, set, last);
  entries.set(GARBAGE, previous === null ? entries.get(`${GARBAGE}:${set}`) : [set, previous]);
  if (previous === null) entries.set(`${GARBAGE}:${set}`, undefined);
}
