/** Keeps `JSON.stringify` from throwing on a result that contains an application's own values. */

/** A registered symbol, so that another copy of the package recognizes the method too. */
const IS_FALLBACK = Symbol.for('odradek.fallbackToJson');

interface MaybeConvertible {
  readonly toJSON?: (() => unknown) & { readonly [IS_FALLBACK]?: true };
}

/** True if `jsonSafe` has added the value's `toJSON`. Serializers that can write a bigint must ignore that method. */
export const hasFallbackToJson = (value: unknown): boolean =>
  (value as MaybeConvertible | null | undefined)?.toJSON?.[IS_FALLBACK] === true;

/** Digits go into a string, because most readers of JSON would round a number. */
function printable(given: unknown, ancestors: readonly object[]): unknown {
  const { toJSON } = (given ?? {}) as MaybeConvertible;
  const value = typeof toJSON === 'function' && !hasFallbackToJson(given) ? toJSON.call(given) : given;
  if (typeof value === 'bigint') return `${value}`;
  if (typeof value !== 'object' || value === null) return value;
  if (ancestors.includes(value)) return '[Circular]';
  const path = [...ancestors, value];
  if (Array.isArray(value)) return value.map((item) => printable(item, path));
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, printable(field, path)]));
}

function fallbackToJson(this: object): unknown {
  return printable(this, []);
}

/** True if an object contains a bigint, or reaches another object twice, as a cycle does. */
function mayThrow(root: object): boolean {
  const seen = new Set([root]);
  for (const each of seen) {
    if (each instanceof BigInt64Array || each instanceof BigUint64Array) return true;
    if (ArrayBuffer.isView(each)) continue;
    for (const field of Object.values(each)) {
      if (typeof field === 'bigint') return true;
      if (typeof field !== 'object' || field === null) continue;
      if (seen.has(field)) return true;
      seen.add(field);
    }
  }
  return false;
}

/**
 * Adds a `toJSON` to a result that needs one, and to its fields, so that a copy such as `{ ...result }` prints too.
 * The method is not enumerable, so comparisons and `structuredClone` ignore it.
 */
export function jsonSafe<T extends object>(result: T): T {
  if (!mayThrow(result)) return result;
  const value = Object.assign(fallbackToJson, { [IS_FALLBACK]: true });
  for (const each of [result, ...Object.values(result)])
    if (typeof each === 'object' && Object.isExtensible(each) && !('toJSON' in each) && mayThrow(each))
      Object.defineProperty(each, 'toJSON', { value, writable: true, configurable: true });
  return result;
}
