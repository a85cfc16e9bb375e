/** Recognizes objects whose contents are not their properties, which a serializer would write as an empty value. */

import { hasOnlyPrivateFields } from '../core/platform/plain-object.ts';
import { Decimal } from './numbers.ts';
import { Interval, TimeValue } from './times.ts';

/**
 * Returns why an object cannot be written as a record or map, or undefined if it can. The caller handles a `Map`.
 * @param fields The fields of the record. An object such as an `Error` or a `URL` may have some of them.
 */
export function whyOpaque(
  value: object,
  fields: readonly { readonly name: string }[] = [],
): string | undefined {
  if (typeof (value as PromiseLike<unknown>).then === 'function') return 'it is a promise; await it first';
  if (value.constructor === Object && !(Symbol.toStringTag in value)) return undefined;
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const isScalar = value instanceof Decimal || value instanceof TimeValue || value instanceof Interval;
  const isIterable = Symbol.iterator in value || Symbol.asyncIterator in value;
  const hasProperties = Object.keys(value).length > 0 && !ArrayBuffer.isView(value) && tag !== 'String';
  const isRecord =
    !isIterable &&
    ((tag === 'Object' && !hasOnlyPrivateFields(value)) || fields.some(({ name }) => name in value));
  if (!isScalar && (hasProperties || isRecord)) return undefined;
  const kind = tag === 'Object' ? (value.constructor?.name ?? tag) : tag;
  return `the contents of this ${kind} are not properties; convert it to a plain object first`;
}

/** Returns why the keys of a `Map` cannot be written as text, or undefined if they can. */
export function whyOpaqueKeys(map: ReadonlyMap<unknown, unknown>): string | undefined {
  const texts = new Set<string>();
  for (const key of map.keys()) {
    const text = String(key);
    if (key === null || key === undefined || (typeof key !== 'string' && text.startsWith('[object ')))
      return `a key of this Map would become the text "${text}"; use strings as keys`;
    if (texts.has(text)) return `two keys of this Map would become the text "${text}"`;
    texts.add(text);
  }
  return undefined;
}
