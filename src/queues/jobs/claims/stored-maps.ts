/** Maps whose entries are records of the status topic, under the key `odradek.claims.MAP:KEY`. */

import type * as z from 'zod';
import { parseJson } from '../job-format.ts';
import type { LoadSteps } from '../load-steps.ts';
import { heapBytesOf } from '../memory-budget.ts';

export const STORED_KEY_PREFIX = 'odradek.claims.';
/** About the heap of an entry without its texts. */
const ENTRY_BYTES = 150;

/** What the maps of one queue share. */
export class StoredMaps {
  /** The estimated memory of the queue's claimable jobs, with everything that belongs to them. */
  bytes = 0;
  /** About the bytes that the current request has written or read. */
  cost = 0;
  /** The texts to write by key. Null deletes a key. */
  readonly changed = new Map<string, string | null>();
  /** The newest text of each key, by map, while the log is being loaded. */
  readonly #loaded = new Map<string, Map<string, string>>();

  write(key: string, text: string | null): void {
    // The order of the records is that of log lines and events after a failover.
    this.changed.delete(key);
    this.changed.set(key, text);
    this.cost += key.length + (text?.length ?? 0);
  }

  load(key: string, text: string | null): void {
    const end = key.indexOf(':') + 1;
    const entries = this.#loaded.get(key.slice(0, end)) ?? new Map<string, string>();
    this.#loaded.set(key.slice(0, end), entries);
    entries.delete(key.slice(end));
    if (text !== null) entries.set(key.slice(end), text);
  }

  /** Returns and forgets the loaded texts of the keys with a prefix, in the order of their last writes. */
  takeLoaded(prefix: string): ReadonlyMap<string, string> {
    const entries = this.#loaded.get(prefix) ?? new Map<string, string>();
    this.#loaded.delete(prefix);
    return entries;
  }
}

/** Its entries are in the order of their last changes. A value that is modified must be set again. */
export class StoredMap<Value> {
  readonly #maps: StoredMaps;
  readonly #prefix: string;
  readonly #schema: z.ZodType<Value>;
  readonly #entries = new Map<string, { readonly value: Value; readonly bytes: number }>();

  constructor(maps: StoredMaps, name: string, schema: z.ZodType<Value>) {
    this.#maps = maps;
    this.#prefix = `${STORED_KEY_PREFIX}${name}:`;
    this.#schema = schema;
  }

  /** Takes the entries that were loaded. Any producer can write to the topic, so invalid ones are skipped. */
  *load(): LoadSteps {
    for (const [key, text] of this.#maps.takeLoaded(this.#prefix)) {
      const { success, data } = this.#schema.safeParse(parseJson(text));
      if (success) this.remember(key, data, heapBytesOf(text));
      yield text.length;
    }
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  *entries(): Generator<[string, Value]> {
    for (const [key, { value }] of this.#entries) yield [key, value];
  }

  set(key: string, value: Value): void {
    const text = JSON.stringify(value);
    this.remember(key, value, heapBytesOf(text));
    this.#maps.write(this.#prefix + key, text);
  }

  /** Like `set`, but only in memory. */
  remember(key: string, value: Value, textBytes: number): void {
    const bytes = ENTRY_BYTES + key.length + textBytes;
    this.#forget(key);
    this.#entries.set(key, { value, bytes });
    this.#maps.bytes += bytes;
  }

  delete(key: string): boolean {
    const existed = this.#forget(key);
    if (existed) this.#maps.write(this.#prefix + key, null);
    return existed;
  }

  #forget(key: string): boolean {
    this.#maps.bytes -= this.#entries.get(key)?.bytes ?? 0;
    return this.#entries.delete(key);
  }
}
