/**
 * Keeps an application's value as it was at a call that must wait, for a schema or metadata, before it uses the value.
 *
 * A copy of a class instance lacks its private fields, so its methods may fail. The original is therefore used if it
 * has not changed, and the copy stores the results of `toJSON` and of the getters that the serializer may read.
 */

import { copyTypeName, recordName } from '../../platform/record-names.ts';
import { digitsOf, rememberDigits, tagOf } from '../exact-json.ts';
import type { Serializer } from '../serde.ts';

type Reader = Pick<Serializer<never>, 'readsProperty'>;

/** An instance can refer to a large part of the program, such as its database client. Further ones are not copied. */
const INSTANCES_MAX = 100_000;

/** Returns a function that returns the value as it is now. */
export function held<T>(value: T, reader?: Reader): () => T {
  if (typeof value !== 'object' || value === null) return () => value;
  const first = new Snapshot(value, reader);
  return () => (first.instances > 0 && first.equals(new Snapshot(value, reader)) ? value : (first.copy as T));
}

class Snapshot {
  readonly copy: unknown;
  instances = 0;
  readonly #reader: Reader | undefined;
  /** Everything that was read, in order. */
  readonly #trace: unknown[] = [];
  readonly #copies = new Map<object, object>();

  constructor(value: object, reader: Reader | undefined) {
    this.#reader = reader;
    this.copy = this.#copyOf(value);
    // The loop also visits the entries that it adds, so neither cycles nor depth overflow the stack.
    for (const [original, copy] of this.#copies) this.#fill(original, copy);
  }

  equals(other: Snapshot): boolean {
    const same = (a: unknown, b: unknown): boolean =>
      Object.is(a, b) || (isTypedArray(a) && isTypedArray(b) && sameItems(a, b));
    const sameItems = (a: readonly unknown[] | Uint8Array, b: ArrayLike<unknown>): boolean =>
      a.length === b.length && a.every((item, i) => same(item, b[i]));
    return sameItems(this.#trace, other.#trace);
  }

  #copyOf(value: unknown): unknown {
    const copy = typeof value === 'object' && value !== null ? this.#emptyCopyOf(value) : undefined;
    this.#trace.push(copy ? this.#copies.size : value);
    return copy ?? value;
  }

  /** Returns undefined for an object whose state is out of reach, such as a promise. */
  #emptyCopyOf(value: object): object | undefined {
    let copy = this.#copies.get(value);
    if (copy) return copy;
    if (isTypedArray(value)) {
      // The `slice` of a Buffer does not copy.
      copy = Uint8Array.prototype.slice.call(value);
      this.#trace.push(copy);
      return copy;
    }
    if (!isPlain(value) && ++this.instances > INSTANCES_MAX) return undefined;
    const tag = tagOf(value).slice('[object '.length, -1);
    if (Array.isArray(value)) copy = new Array(value.length);
    else if (tag === 'Date') copy = new Date(value as Date);
    else if (tag === 'Map') copy = new Map();
    else if (tag === 'Set') copy = new Set();
    else if (tag === 'Object' || 'toJSON' in value) copy = {};
    if (copy) this.#copies.set(value, copy);
    return copy;
  }

  #fill(original: object, copy: object): void {
    this.#trace.push(recordName(original), copy instanceof Date && copy.getTime());
    if (copy instanceof Map)
      for (const [key, item] of original as typeof copy) copy.set(this.#copyOf(key), this.#copyOf(item));
    if (copy instanceof Set) for (const item of original as typeof copy) copy.add(this.#copyOf(item));
    for (const key of Object.keys(original)) this.#define(copy, key, original[key as never], true);
    const digits = digitsOf(original);
    if (digits) rememberDigits(copy, digits);
    copyTypeName(original, copy);
    if (!(copy instanceof Date) && (!isPlain(original) || 'toJSON' in original))
      this.#fillHidden(original, copy);
    // This comes last, so that no setter of the class runs.
    Object.setPrototypeOf(copy, Object.getPrototypeOf(original));
  }

  /** Stores the properties that are not enumerable, and the results of getters and of `toJSON`. */
  #fillHidden(original: object, copy: object): void {
    for (let owner = original; owner && owner !== Object.prototype; owner = Object.getPrototypeOf(owner)) {
      for (const key of Reflect.ownKeys(owner)) {
        const { get } = Object.getOwnPropertyDescriptor(owner, key) as PropertyDescriptor;
        const isRead = get
          ? typeof key === 'string' && this.#reader?.readsProperty?.(key)
          : owner === original;
        if (isRead && !Object.hasOwn(copy, key)) attempt(() => this.#defineHidden(original, copy, key));
      }
    }
    attempt(() => {
      const { toJSON } = original as { readonly toJSON?: () => unknown };
      if (typeof toJSON !== 'function') return;
      const json = this.#copyOf(toJSON.call(original));
      Object.defineProperty(copy, 'toJSON', { value: () => json });
    });
  }

  #defineHidden(original: object, copy: object, key: string | symbol): void {
    const value: unknown = original[key as never];
    // A getter such as `inverse` creates another instance of its class each time, without end.
    const isEndless = Object(value).constructor === original.constructor && value !== original[key as never];
    if (!isEndless) this.#define(copy, key, value, false);
  }

  #define(copy: object, key: string | symbol, given: unknown, enumerable: boolean): void {
    this.#trace.push(key);
    const value = this.#copyOf(given);
    if (enumerable && key !== '__proto__') (copy as Record<typeof key, unknown>)[key] = value;
    else Object.defineProperty(copy, key, { value, enumerable, configurable: true });
  }
}

/** A getter or `toJSON` that throws does so again when the serializer calls it, and that error is reported. */
function attempt(read: () => void): void {
  try {
    read();
  } catch {}
}

const isTypedArray = (value: unknown): value is Uint8Array => ArrayBuffer.isView(value) && 'length' in value;

const isPlain = (value: object): boolean =>
  [Object.prototype, Array.prototype, Date.prototype, null].includes(Object.getPrototypeOf(value));
