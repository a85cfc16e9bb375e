/** Converts between the value model and plain JavaScript objects. */

import { hasFallbackToJson } from '../core/platform/text/json-safe.ts';
import { ValueError } from './errors.ts';
import { Decimal, NumberLiteral } from './numbers.ts';
import { whyOpaque, whyOpaqueKeys } from './opaque.ts';
import { DEPTH_MAX, isFields, isList, type Value } from './value.ts';

/**
 * True if the native JSON functions, which are several times faster than ours, handle the value exactly.
 * Numbers beyond 2^53 are excluded, because `JSON.parse` may have rounded them.
 */
export function isOrdinary(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null)
    return typeof value !== 'bigint' && typeof value !== 'function';
  if (depth > DEPTH_MAX) return false;
  if (Array.isArray(value)) return value.every((item) => isOrdinary(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const key in value) if (!isOrdinary(value[key as keyof object], depth + 1)) return false;
  return true;
}

/**
 * Converts a JavaScript value to a `Value` by the rules of `JSON.stringify`, except that bigints and decimals
 * keep their digits, a `Map` becomes an object and a `Set` a list. Returns undefined for a value that JSON
 * omits.
 * @param isStrict rejects a `Buffer`, which would be read back as `{ type, data }`
 * @throws ValueError for what `JSON.stringify` turns into null or `{}`, such as NaN, an invalid date or a promise
 */
export function fromPlain(given: unknown, isStrict = false, path = '', depth = 0): Value | undefined {
  if (typeof given === 'string' || typeof given === 'bigint' || given instanceof Decimal) return given;
  if (depth > DEPTH_MAX)
    throw new ValueError('', `the value is circular or nested deeper than ${DEPTH_MAX} levels`);
  if (isStrict && ArrayBuffer.isView(given))
    throw new ValueError(path, 'JSON has no bytes; convert them to base64');
  const { toJSON } = (given ?? {}) as { readonly toJSON?: unknown };
  const value: unknown =
    typeof toJSON === 'function' && !hasFallbackToJson(given) ? toJSON.call(given) : unboxed(given);
  if (typeof value === 'number' && !Number.isFinite(value))
    throw new ValueError(path, `JSON has no number ${value}`);
  if (given instanceof Date && value === null) throw new ValueError(path, 'the date is invalid');
  // Adding zero turns -0 into 0.
  if (typeof value === 'number') return value + 0;
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  if (typeof value !== 'object') return undefined;
  if (Array.isArray(value) || value instanceof Set)
    return Array.from(
      value,
      (item, index) => fromPlain(item, isStrict, `${path}[${index}]`, depth + 1) ?? null,
    );
  const problem = value instanceof Map ? whyOpaqueKeys(value) : whyOpaque(value);
  if (problem) throw new ValueError(path, problem);
  const fields = new Map<string, Value>();
  for (const [key, each] of value instanceof Map ? value : Object.entries(value)) {
    const field = fromPlain(each, isStrict, `${path}${path && '.'}${key}`, depth + 1);
    if (field !== undefined) fields.set(String(key), field);
  }
  return fields;
}

const unboxed = (value: unknown): unknown =>
  value instanceof String || value instanceof Number || value instanceof Boolean ? value.valueOf() : value;

/**
 * Converts parsed JSON to plain objects, like `JSON.parse`. `convert` handles numbers whose text a double
 * does not reproduce.
 */
export function toPlain(value: Value, convert: (literal: NumberLiteral) => unknown): unknown {
  if (value instanceof NumberLiteral) return convert(value);
  if (isList(value)) return value.map((item) => toPlain(item, convert));
  return isFields(value)
    ? Object.fromEntries([...value].map(([key, each]) => [key, toPlain(each, convert)]))
    : value;
}
