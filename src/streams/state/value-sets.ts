/**
 * Sets of text with one store entry for each member, so that a set may be larger than a record or than memory. They
 * need only lookups by key: no index in memory, no scan at start, and no range query, which is linear in memory.
 *
 * The aggregate that owns a set keeps its *head*. Heads and entries are never changed in place.
 */

import { assert } from '../../core/platform/assert.ts';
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

  /** Returns the first keys with `from <= key < to`. In memory, that takes time in proportion to the store. */
  keysIn(from: string, to: string, limit: number): string[] {
    return this.#store.keysIn(PREFIX + from, PREFIX + to, limit).map((key) => key.slice(PREFIX.length));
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
