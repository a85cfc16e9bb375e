/**
 * Converts between the forms of a key. Application code sees the *key* itself, which can have any type. Operators see
 * one of two strings, and a key that is a string is both of them:
 *
 * - A *token* preserves a key exactly. Streams carry tokens.
 * - An *ID* is the same for equal keys: 42, 42n and '42' are equal, and so are objects with equal fields in any
 *   order. Stores, tables and the keys of repartition topics hold IDs. Every ID is also a valid token.
 *
 * A *shape* is what an ID omits, such as the order of fields. `KeyTypes` learns it from the keys that enter a
 * stateful operator, to turn the IDs of its results back into keys.
 */

import { isNodeBytes, nodeBytesOf } from '../../core/platform/node-bytes.ts';
import { avroBranch, rememberBranch } from '../../core/platform/record-names.ts';
import { decodeState, defaultsOf, encodeState, isRecord } from './codec.ts';

/** A key that `keyBy` converts to a string. Null and undefined mean that there is no key. */
export type ScalarKey = string | number | bigint | boolean | null | undefined;

/** A key: a scalar, or bytes, an object or an array that a state store can hold. */
export type Key =
  | ScalarKey
  | Readonly<Record<string, unknown>>
  | (object & {
      /** A promise is not a key. */
      readonly then?: never;
    });

/** Starts a key that is encoded like state. Unicode reserves this character and the next for internal use. */
const MARK = '\uFDD0';
const MARK_CODE = 0xfdd0;
/** The IDs in this range belong to the rows that operators keep beside those of a table. */
export const INTERNAL_IDS = { from: '\uFDD1', to: '\uFDD2' } as const;
/** The row in which a store remembers the types of its keys. Encoded state never starts with this word. */
export const SHAPE_ID = `${MARK}shape`;

/** The ID and the token of the group whose key is null. Application code sees null. */
export const NULL_ID = `${MARK}null`;
/** The key of that group in a topic, where compaction requires one. PostgreSQL's COPY writes null like this. */
export const NULL_TEXT = '\\N';

const LONE_SURROGATE = /\p{Surrogate}/u;

/** False if the token is a string key as it is. */
export const isEncoded = (token: string): boolean => token.charCodeAt(0) === MARK_CODE;

/** UTF-8 cannot represent half a character, so such text would change in a topic. */
export function wellFormed(what: string, text: string): string {
  if (!LONE_SURROGATE.test(text)) return text;
  throw new TypeError(`the ${what} contains a lone surrogate; call toWellFormed() on it`);
}

/** Converts a key to its token. A string that starts with a reserved character is encoded too. */
export function tokenOf(key: unknown): string | null {
  if (key === null || key === undefined) return null;
  return typeof key === 'string' ? tokenOfWellFormed(wellFormed('key', key)) : MARK + encodeState(key);
}

/** Like `tokenOf`, for text that cannot have a lone surrogate because it was decoded from UTF-8. */
export const tokenOfWellFormed = (key: string): string =>
  (key.charCodeAt(0) & ~1) === MARK_CODE ? MARK + encodeState(key) : key;

/** Like `tokenOf`, but a scalar becomes a string. */
export const textTokenOf = (key: unknown): string | null => (isScalar(key) ? `${key}` : tokenOf(key));

/** Converts a token back to its key. For an ID, it returns the canonical key. */
export function keyFrom(token: string | null): unknown {
  return token !== null && isEncoded(token) ? decodeState(token.slice(1)) : token;
}

/** Converts a key to its ID. */
export const idOf = (key: unknown): string | null =>
  textTokenOf(typeof key === 'object' ? canonical(key, 0) : key);

export const idOfToken = (token: string): string =>
  isEncoded(token) ? (idOf(keyFrom(token)) ?? NULL_ID) : token;

/** Returns an ID as readable text, for the keys of windows. */
export function textOfId(id: string): string {
  if (!isEncoded(id)) return id;
  return id.startsWith(NULL_ID) ? NULL_TEXT + id.slice(NULL_ID.length) : id.slice(1);
}

const isScalar = (key: unknown): key is number | bigint | boolean =>
  typeof key === 'number' || typeof key === 'bigint' || typeof key === 'boolean';

type Fields = Record<string, unknown>;

const hasFields = (key: unknown): key is Fields =>
  typeof key === 'object' && key !== null && (isRecord(key) || defaultsOf(key) !== undefined);

const isSafe = (integer: bigint): boolean => Number.isSafeInteger(Number(integer));

/** Builds an object that belongs to the same branch of an Avro union as `original`. */
function withBranchOf(original: object, entries: [string, unknown][]): Fields {
  const branch = avroBranch(original);
  return branch ? rememberBranch(Object.fromEntries(entries), branch) : Object.fromEntries(entries);
}

/** Leaves what is nested more deeply to `encodeState`, which rejects a cycle. */
const DEPTH_MAX = 32;

/** Returns the one form that equal keys share: sorted fields, plain bytes, no -0, and numbers for small bigints. */
function canonical(key: unknown, depth: number): unknown {
  if (typeof key === 'bigint') return isSafe(key) ? Number(key) : key;
  if (key === 0) return 0;
  if (key instanceof Uint8Array) return new Uint8Array(key.buffer, key.byteOffset, key.length);
  if (depth > DEPTH_MAX) return key;
  if (Array.isArray(key)) return key.map((item) => canonical(item, depth + 1));
  if (!hasFields(key)) return key;
  const names = Object.keys(key).filter((name) => name !== '$typeName' && key[name] !== undefined);
  return withBranchOf(
    key,
    names.sort().map((name) => [name, canonical(key[name], depth + 1)]),
  );
}

/** What an ID omits: the types of scalars, the order of fields, and the type name of a Protobuf message. */
type Shape =
  | null
  | 'number'
  | 'bigint'
  | 'boolean'
  | 'buffer'
  | { readonly fields: readonly (readonly [string, Shape])[]; readonly typeName?: unknown };

/** Returns the shape of a key. `known` is that of earlier keys, and fills in what this key does not show. */
function shapeOf(key: unknown, known: Shape): Shape {
  if (key === null || key === undefined) return known;
  // Avro and JSON return a bigint only where a number would not do, which says nothing about smaller keys.
  if (typeof key === 'bigint') return isSafe(key) || known === 'bigint' ? 'bigint' : 'number';
  if (isScalar(key)) return typeof key as Shape;
  if (isNodeBytes(key)) return 'buffer';
  if (!hasFields(key) && !Array.isArray(key)) return null;
  const before = new Map(typeof known === 'object' ? known?.fields : []);
  return {
    fields: Object.entries(key).map(([name, field]) => [name, shapeOf(field, before.get(name) ?? null)]),
    ...('$typeName' in key && { typeName: key.$typeName }),
  };
}

/** Parses an ID as the scalar type of a shape. An ID that is no such scalar stays a string. */
function parseScalar(id: string, shape: Shape): unknown {
  if (shape === 'boolean') return id === 'true' || id === 'false' ? id === 'true' : id;
  if (shape !== 'number' && shape !== 'bigint') return id;
  if (/^(0|-?[1-9]\d*)$/.test(id)) return shape === 'number' && isSafe(BigInt(id)) ? Number(id) : BigInt(id);
  return `${Number(id)}` === id ? Number(id) : id;
}

/** Reverses `canonical`: it gives a key the types and the field order of a shape. */
function applyShape(key: unknown, shape: Shape): unknown {
  if (shape === 'bigint' && Number.isInteger(key)) return BigInt(key as number);
  if (shape === 'buffer' && key instanceof Uint8Array) return nodeBytesOf(key);
  if (shape === null || typeof shape !== 'object') return key;
  if (Array.isArray(key)) return key.map((item, i) => applyShape(item, shape.fields[i]?.[1] ?? null));
  if (!hasFields(key)) return key;
  const inShape = shape.fields.flatMap(([name, field]): [string, unknown][] => {
    if (name === '$typeName') return [[name, shape.typeName]];
    return Object.hasOwn(key, name) ? [[name, applyShape(key[name], field)]] : [];
  });
  // Fields that the shape does not know come last, unchanged.
  const others = Object.entries(key).filter(([name]) => !inShape.some(([known]) => known === name));
  return withBranchOf(key, [...inShape, ...others]);
}

/**
 * Converts the keys of one stateful operator to IDs and back. A result gets the key of the current record if their
 * IDs are equal, and otherwise a key with the types and field order of recent keys.
 */
export class KeyTypes {
  #shape: Shape = null;
  #lastId: string | undefined;
  #lastToken = '';

  /** The state that must survive a restart, or null if all keys are strings. */
  get shape(): unknown {
    return this.#shape;
  }

  /** Continues from a stored shape, unless a key has already shown one. */
  loadShape(shape: unknown): void {
    this.#shape ??= shape as Shape;
  }

  /** Returns the ID of a record's key, and learns the shape of that key. */
  learnId(token: string): string {
    if (!isEncoded(token)) {
      // A string that the shape would turn into a number or boolean shows that the shape is outdated.
      if (this.#shape !== null && parseScalar(token, this.#shape) !== token) this.#shape = null;
      this.#lastId = undefined;
      return token;
    }
    if (token === this.#lastToken && this.#lastId !== undefined) return this.#lastId;
    const key = keyFrom(token);
    this.#shape = shapeOf(key, this.#shape);
    this.#lastToken = token;
    this.#lastId = idOf(key) ?? NULL_ID;
    return this.#lastId;
  }

  /** Returns the token for a result that has this ID. */
  restoreToken(id: string | null): string | null {
    if (id === this.#lastId) return this.#lastToken;
    return id === null || this.#shape === null ? id : (tokenOf(this.restoreKey(id)) ?? NULL_ID);
  }

  /** Returns the key that application code sees for this ID. */
  restoreKey(id: string | null): unknown {
    if (id === this.#lastId) return keyFrom(this.#lastToken);
    if (id === null) return null;
    return isEncoded(id) ? applyShape(keyFrom(id), this.#shape) : parseScalar(id, this.#shape);
  }
}
