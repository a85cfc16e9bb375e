/**
 * Keeps an application's value as it was at a call that must wait, for a schema or metadata, before it uses the value.
 *
 * It notes the contents of each object at the call, and later replaces only those that have changed. A replacement lacks
 * the private fields of its class, so it stores the results of `toJSON` and of the getters that the serializer reads.
 */

import { isPlainObject } from '../../platform/plain-object.ts';
import { type Mark, markOf, setMark } from '../../platform/record-names.ts';
import { hasFallbackToJson } from '../../platform/text/json-safe.ts';
import { digitsOf, rememberDigits, tagOf } from '../exact-json.ts';
import type { Serializer } from '../serde.ts';

export interface Reader extends Pick<Serializer<never>, 'readsProperty'> {
  /** Set if other code than the serializer, such as a partitioner, may read any public field. */
  readonly readsAllFields?: boolean;
}

/** An instance can refer to a large part of the program, such as its database client. What is further away is not noted. */
const OBJECTS_IN_INSTANCES_MAX = 100_000;
const DEPTH_MAX = 500;

/** Returns a function that returns the value as it is now. Use its result at once, because it may be the original. */
export function held<T>(value: T, reader?: Reader): () => T {
  if (!isObject(value)) return () => value;
  const noted = new Notes(reader).of(value, 0, false);
  return () => new Restorer(reader).of(noted) as T;
}

/**
 * One part of an object: an enumerable or hidden property, the result of `toJSON`, or the contents of a collection or
 * `Date`. An object in a part that is not followed is compared only by identity.
 */
interface Part {
  readonly kind: 'field' | 'hidden' | 'json' | 'contents' | 'mark';
  readonly key: string | symbol;
  readonly value: unknown;
  readonly isFollowed: boolean;
}

/** An object as it was at the call. The values of its parts are primitives, objects that are not followed, or `Noted`. */
class Noted {
  readonly original: object;
  /** True for a result of `toJSON`, whose own `toJSON` is not called. */
  readonly isJson: boolean;
  parts: readonly Part[] = [];

  constructor(original: object, isJson: boolean) {
    this.original = original;
    this.isJson = isJson;
  }
}

class Notes {
  readonly #reader: Reader | undefined;
  readonly #known = new Map<unknown, Noted>();
  #inInstances = 0;

  constructor(reader: Reader | undefined) {
    this.#reader = reader;
  }

  of(value: unknown, depth: number, isInInstance: boolean, isJson = false): unknown {
    const known = this.#known.get(value);
    if (known || !isObject(value) || depth > DEPTH_MAX) return known ?? value;
    if (isInInstance && ++this.#inInstances > OBJECTS_IN_INSTANCES_MAX) return value;
    const noted = new Noted(value, isJson);
    this.#known.set(value, noted);
    const isInside = isInInstance || !isData(value);
    noted.parts = partsOf(value, this.#reader, isJson).map((part) => ({
      ...part,
      value: part.isFollowed
        ? this.of(part.value, depth + 1, isInside, part.kind === 'json')
        : (this.#known.get(part.value) ?? part.value),
    }));
    return noted;
  }
}

class Restorer {
  readonly #reader: Reader | undefined;
  readonly #changed = new Set<Noted>();
  /** The originals that are unchanged, or are being compared, which ends a cycle. */
  readonly #unchanged = new Set<Noted>();
  /** The same, in the order of their comparison. */
  readonly #order: Noted[] = [];
  readonly #copies = new Map<Noted, object>();

  constructor(reader: Reader | undefined) {
    this.#reader = reader;
  }

  of(noted: unknown): unknown {
    if (!(noted instanceof Noted)) return noted;
    return (
      this.#copies.get(noted) ?? (this.#isSame(noted, noted.original) ? noted.original : this.#copyOf(noted))
    );
  }

  #isSame(noted: unknown, now: unknown, depth = 0): boolean {
    if (!(noted instanceof Noted) || !isObject(now)) return Object.is(noted, now);
    // A getter may return new data each time. Another instance may differ in what cannot be seen.
    if (now !== noted.original)
      return (
        depth < DEPTH_MAX &&
        Object.getPrototypeOf(now) === Object.getPrototypeOf(noted.original) &&
        (isData(now) || now instanceof Date) &&
        this.#hasSameParts(noted, now, depth + 1)
      );
    if (this.#changed.has(noted) || this.#unchanged.has(noted)) return this.#unchanged.has(noted);
    const start = this.#order.length;
    this.#order.push(noted);
    this.#unchanged.add(noted);
    if (this.#hasSameParts(noted, now, depth)) return true;
    // Those that were compared meanwhile may refer to this object, and have assumed that it is unchanged.
    for (const each of this.#order.splice(start)) this.#unchanged.delete(each);
    this.#changed.add(noted);
    return false;
  }

  #hasSameParts(noted: Noted, now: object, depth: number): boolean {
    const parts = partsOf(now, this.#reader, noted.isJson);
    return (
      parts.length === noted.parts.length &&
      noted.parts.every(({ kind, key, value }, i) => {
        const part = parts[i] as Part;
        if (kind !== part.kind || key !== part.key) return false;
        if (kind !== 'contents' || !isTypedArray(value)) return this.#isSame(value, part.value, depth);
        return (
          value.length === (now as Uint8Array).length && value.every((item, at) => item === now[at as never])
        );
      })
    );
  }

  #copyOf(noted: Noted): object {
    const { original, parts } = noted;
    const contents = parts.find(({ kind }) => kind === 'contents')?.value;
    const copy = emptyCopyOf(original, contents);
    this.#copies.set(noted, copy);
    for (const { kind, key, value: given } of parts) {
      const value = this.of(given);
      if (kind === 'mark') setMark(copy, value as Mark);
      else if (kind !== 'contents') {
        const property = { value: kind === 'json' ? () => value : value, enumerable: kind === 'field' };
        Object.defineProperty(copy, key, { ...property, configurable: true, writable: true });
      } else if (copy instanceof Map) for (const [name, item] of value as typeof copy) copy.set(name, item);
      else if (copy instanceof Set) for (const item of value as typeof copy) copy.add(item);
    }
    const digits = digitsOf(original);
    return Object.setPrototypeOf(
      digits ? rememberDigits(copy, digits) : copy,
      Object.getPrototypeOf(original),
    );
  }
}

function emptyCopyOf(original: object, contents: unknown): object {
  if (isTypedArray(contents)) return contents;
  if (Array.isArray(original)) return new Array(contents);
  if (contents instanceof Noted) return kindOf(original) === 'Map' ? new Map() : new Set();
  return typeof contents === 'number' ? new Date(contents) : {};
}

function partsOf(value: object, reader: Reader | undefined, isJson: boolean): Part[] {
  const parts: Part[] = [];
  const add = (kind: Part['kind'], part: unknown, isFollowed = true, key: Part['key'] = 'toJSON'): void => {
    parts.push({ kind, key, value: part, isFollowed });
  };
  const mark = markOf(value);
  if (mark) add('mark', mark, false);
  const kind = kindOf(value);
  // The `slice` of a Buffer does not copy.
  if (isTypedArray(value)) add('contents', Uint8Array.prototype.slice.call(value), false);
  else if (kind === 'Date') add('contents', (value as Date).getTime());
  if (isTypedArray(value) || kind === 'Date') return parts;
  const isArray = Array.isArray(value);
  if (isArray) add('contents', value.length);
  else if (kind === 'Map' || kind === 'Set') add('contents', [...(value as Set<unknown>)]);
  const { toJSON } = value as { readonly toJSON?: () => unknown };
  const hasJson = !isJson && typeof toJSON === 'function' && !hasFallbackToJson(value);
  // What throws here does so again when the serializer reads it, and that error is reported.
  if (hasJson) attempt(() => add('json', toJSON.call(value)));
  const isInstance = !isPlainObject(value) && !isArray;
  const isRead = (key: Part['key']): boolean | undefined =>
    typeof key === 'string' ? reader?.readsProperty?.(key) : undefined;
  const names = new Set<Part['key']>(Object.keys(value));
  // An instance with none of the schema's fields may be written as a map.
  const isWhole = !isInstance || reader?.readsAllFields || (!hasJson && ![...names].some(isRead));
  const isFollowed = (key: Part['key']): boolean => (isWhole && names.has(key)) || (isRead(key) ?? !hasJson);
  for (const key of names)
    if (key !== 'toJSON' || !hasJson) add('field', value[key as never], isFollowed(key), key);
  const hidden = new Set<Part['key']>();
  for (
    let owner = value;
    !isArray && owner && owner !== Object.prototype;
    owner = Object.getPrototypeOf(owner)
  )
    for (const key of Reflect.ownKeys(owner)) {
      if (names.has(key) || hidden.has(key) || key === 'toJSON') continue;
      if (!(Object.getOwnPropertyDescriptor(owner, key)?.get ? isRead(key) : owner === value)) continue;
      hidden.add(key);
      attempt(() => {
        const part: unknown = value[key as never];
        // A getter such as `inverse` creates another instance of its class each time, without end.
        const isEndless =
          isObject(part) && part.constructor === value.constructor && part !== value[key as never];
        add('hidden', part, !isEndless && isFollowed(key), key);
      });
    }
  return parts;
}

function attempt(read: () => void): void {
  try {
    read();
  } catch {}
}

const kindOf = (value: object): string => tagOf(value).slice('[object '.length, -1);
const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;
const isTypedArray = (value: unknown): value is Uint8Array => ArrayBuffer.isView(value) && 'length' in value;
const isData = (value: object): boolean =>
  (isPlainObject(value) || Array.isArray(value)) && !('toJSON' in value);
