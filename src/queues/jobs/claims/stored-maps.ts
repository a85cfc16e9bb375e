/** Maps in the store whose entries are records of the status topic, under the key `odradek.claims.MAP:KEY`. */

import type * as z from 'zod';
import { KEY_TEXT_CHARS_MAX, type Key } from '../../trees/keys.ts';
import { packRow, unpackRow } from '../../trees/row-codec.ts';
import type { Tree } from '../../trees/tree.ts';
import type { Trees } from '../../trees/tree-store.ts';
import { parseJson } from '../job-format.ts';

export const STORED_KEY_PREFIX = 'odradek.claims.';
/** Its tombstone alone would let one request delete too many entries. */
const REMOVAL_COST = 300;

/** What the maps of one queue share. */
export class StoredMaps {
  readonly trees: Trees;
  /** About the bytes that the current request has written or read. */
  cost = 0;
  /** The texts to write by key. Null deletes a key. */
  readonly changed = new Map<string, string | null>();
  readonly byPrefix = new Map<string, Pick<StoredMap<unknown>, 'load'>>();

  constructor(trees: Trees) {
    this.trees = trees;
  }

  write(key: string, text: string | null): void {
    // Other replicas order the children of a job by their records.
    this.changed.delete(key);
    this.changed.set(key, text);
    this.cost += key.length + (text?.length ?? 0);
  }

  /** Applies a record of the log. */
  load(key: string, text: string | null): void {
    const end = key.indexOf(':') + 1;
    this.byPrefix.get(key.slice(0, end))?.load(key.slice(end), text);
  }
}

interface Ordering<Value> {
  /** Returns what an entry is sorted by before its key, or undefined if its key is invalid. */
  orderOf(key: string, value: Value, text: string): Key | undefined;
  /** Called when an entry enters or leaves the map. */
  onChange?(order: Key, sign: 1 | -1): void;
}

/** A value that is modified must be set again. */
export class StoredMap<Value> {
  /** The *place* of an entry is its key in this tree: its order, and then its own key. Only this class changes it. */
  readonly places: Tree;
  readonly #maps: StoredMaps;
  readonly #prefix: string;
  readonly #schema: z.ZodType<Value>;
  readonly #ordering: Ordering<Value> | undefined;
  readonly #orders: Tree;

  constructor(maps: StoredMaps, name: string, schema: z.ZodType<Value>, ordering?: Ordering<Value>) {
    this.places = maps.trees.tree(`map.${name}`);
    this.#orders = maps.trees.tree(`map.${name}.orders`);
    this.#maps = maps;
    this.#prefix = `${STORED_KEY_PREFIX}${name}:`;
    this.#schema = schema;
    this.#ordering = ordering;
    maps.byPrefix.set(this.#prefix, this);
  }

  get size(): number {
    return this.places.size;
  }

  /** Applies a record. Any producer can write to the topic, so an invalid one only deletes its key. */
  load(key: string, text: string | null): void {
    const parsed = text === null ? undefined : this.#schema.safeParse(parseJson(text));
    if (parsed?.success) this.remember(key, parsed.data, text as string);
    else this.#forget(key);
  }

  get(key: string): Value | undefined {
    const order = this.orderOf(key);
    return order && this.valueAt([...order, key]);
  }

  /** Returns undefined if the map is ordered and lacks the key. */
  orderOf(key: string): Key | undefined {
    if (this.size === 0) return undefined;
    if (!this.#ordering) return [];
    const bytes = this.#orders.view([key]);
    return bytes && unpackRow<Key>(bytes);
  }

  placeAt(index: number): Key | undefined {
    return this.places.at(index, 'keys')?.key;
  }

  valueAt(place: Key): Value | undefined {
    const row = this.places.get(place);
    return row && JSON.parse(row.slice(row.indexOf('\n') + 1));
  }

  keyAt(place: Key): string {
    const key = place.at(-1) as string;
    if (key.length < KEY_TEXT_CHARS_MAX) return key;
    const row = this.places.get(place) as string;
    return JSON.parse(row.slice(0, row.indexOf('\n')));
  }

  /** Yields the keys from one order on, and before another. The map may change meanwhile. */
  *keys(from?: Key, before?: Key): Generator<string> {
    for (const { key } of this.places.walk(from, before, 'keys')) yield this.keyAt(key);
  }

  /** Counts the keys of an ordered map that sort before this text. */
  rankOf(key: string): number {
    return this.#orders.rank([key]);
  }

  /** Returns the keys of an ordered map between two results of `rankOf`. */
  sortedKeys(start: number, end: number): string[] {
    return this.#orders
      .slice(start, end, 'keys')
      .map(({ key }) => this.keyAt([...(this.orderOf(key[0] as string) as Key), ...key]));
  }

  *entries(): Generator<[string, Value]> {
    for (const key of this.keys()) yield [key, this.get(key) as Value];
  }

  set(key: string, value: Value, text = JSON.stringify(value)): void {
    this.remember(key, value, text);
    this.#maps.write(this.#prefix + key, text);
  }

  /** Like `set`, but without a record. */
  remember(key: string, value: Value, text = JSON.stringify(value)): void {
    const ordering = this.#ordering;
    const order = ordering ? ordering.orderOf(key, value, text) : [];
    if (!order) return;
    if (ordering) {
      this.#leavePlace(key);
      this.#orders.set([key], packRow(order));
      ordering.onChange?.(order, 1);
    }
    // A place has only the start of a long key.
    this.places.set(
      [...order, key],
      `${key.length < KEY_TEXT_CHARS_MAX ? '' : JSON.stringify(key)}\n${text}`,
    );
  }

  delete(key: string): boolean {
    const existed = this.#forget(key);
    if (existed) this.#maps.write(this.#prefix + key, null);
    return existed;
  }

  #forget(key: string): boolean {
    const existed = this.#leavePlace(key);
    this.#orders.delete([key]);
    return existed;
  }

  #leavePlace(key: string): boolean {
    const order = this.orderOf(key);
    if (!order || !this.places.delete([...order, key])) return false;
    this.#ordering?.onChange?.(order, -1);
    this.#maps.cost += REMOVAL_COST;
    return true;
  }
}
