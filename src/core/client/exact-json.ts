/**
 * JSON without silent loss. The native functions are several times faster than any others, so they do the work,
 * and a second pass runs only for the values that they would alter.
 */

import { hasOnlyPrivateFields } from '../platform/plain-object.ts';
import { hasFallbackToJson } from '../platform/text/json-safe.ts';

/** The original text of the rounded numbers in an object or array, by field. */
export type Digits = Readonly<Record<string, string>>;

/**
 * Receives the description of something that a conversion loses, and may throw to reject the value. A loss is
 * total if a collection, or the whole value, would become `{}`.
 */
export type OnLoss = (problem: string, isTotal?: boolean) => void;

/** It is created on demand, so that a program without such numbers pays for no lookups. */
let digits: WeakMap<object, Digits> | undefined;

export const digitsOf = (holder: object): Digits | undefined => digits?.get(holder);

export function rememberDigits<T extends object>(holder: T, texts: Digits): T {
  digits ??= new WeakMap();
  digits.set(holder, texts);
  return holder;
}

/** A double holds every number with fewer digits. */
const RUN_MIN = 16;
/** Converting digits to a bigint takes more than linear time. */
const INTEGER = /^-?\d{1,10000}$/;
/** Below 1e-307, a double holds fewer digits, and finally none. */
const TINY = /e-0*[1-9]\d\d/i;
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;
const DEPTH_CHECKED = 100;
const NAME_CHARS_MAX = 100;

export const tagOf = (value: unknown): string => Object.prototype.toString.call(value);

const isDigitOrPoint = (code: number): boolean => (code >= 48 && code <= 57) || code === 46;
const isRounded = (number: string): boolean =>
  (number.length >= RUN_MIN || TINY.test(number)) && `${Number(number)}` !== number;

/** True if a double holds the significant digits of a fraction, as it does if they were printed from one. */
function fitsDouble(number: string): boolean {
  const digitsIn = (text: string): string => /[1-9](\d*[1-9])?/.exec(text.replace(/e.*|\D/gi, ''))?.[0] ?? '';
  const given = digitsIn(number);
  const precisions = [undefined, Math.min(given.length || 1, 100)];
  return precisions.some((precision) => given === digitsIn(Number(number).toPrecision(precision)));
}

/** Looks at every 16th character, which cannot miss a long number. */
function mayBeRounded(text: string): boolean {
  // Searching for a hyphen is much faster than a regular expression. An exponent in a UUID is followed by more of it.
  for (let at = text.indexOf('-'); at >= 0; at = text.indexOf('-', at + 1))
    if ((text.charCodeAt(at - 1) | 32) === 101 && /^-\d{3,}([\s,\]}]|$)/.test(text.slice(at))) return true;
  for (let at = RUN_MIN - 1; at < text.length; at += RUN_MIN) {
    if (!isDigitOrPoint(text.charCodeAt(at))) continue;
    let start = at;
    while (start > 0 && isDigitOrPoint(text.charCodeAt(start - 1))) start--;
    // Most runs are timestamps, which end before this position.
    const probe = start + RUN_MIN - 2;
    if (probe > at && probe < text.length && !isDigitOrPoint(text.charCodeAt(probe))) {
      at = probe;
      continue;
    }
    while (at + 1 < text.length && isDigitOrPoint(text.charCodeAt(at + 1))) at++;
    if (at - start >= RUN_MIN - 2 && text[start - 1] !== '"') {
      const isScaled = text[at + 1] === 'e' || text[at + 1] === 'E';
      if (isScaled || isRounded(text.slice(start, at + 1))) return true;
    }
  }
  return false;
}

/** True if `JSON.parse` would round an integer in a text. */
export const hasLongInteger = (text: string): boolean =>
  mayBeRounded(text) && (text.match(TOKENS) ?? []).some((token) => INTEGER.test(token) && isRounded(token));

/** Returns a prefix that no string of a JSON text starts with. */
function markerFor(text: string): string {
  let marker = '#0#';
  for (let i = 1; text.includes(marker); i++) marker = `#${i}#`;
  return marker;
}

/**
 * An integer that a number would round becomes a bigint. A longer fraction becomes the nearest number, and its
 * object remembers the digits for `stringifyExact`.
 * A fraction that is in no object or array loses its digits.
 */
export function parseExact(text: string, onLoss?: OnLoss): unknown {
  const parsed: unknown = JSON.parse(text);
  if (!mayBeRounded(text)) return parsed;
  const whole = text.trim();
  if (typeof parsed === 'number' && !INTEGER.test(whole) && !fitsDouble(whole))
    onLoss?.('a number cannot hold all digits of this fraction; read it with the serde string');
  // The text may spell a string with escapes, which printing it again resolves.
  const marker = markerFor(JSON.stringify(parsed));
  const marked = text.replace(TOKENS, (token) =>
    token[0] !== '"' && isRounded(token) ? `"${marker}${token}"` : token,
  );
  const found = new Map<object, Record<string, string>>();
  const value: unknown = JSON.parse(marked, function (this: object, name, field: unknown) {
    if (typeof field !== 'string' || !field.startsWith(marker)) return field;
    const number = field.slice(marker.length);
    if (INTEGER.test(number)) return BigInt(number);
    const texts = found.get(this) ?? Object.create(null);
    texts[name] = number;
    found.set(this, texts);
    return Number(number);
  });
  for (const [holder, texts] of found) rememberDigits(holder, texts);
  return value;
}

/** True if `JSON.stringify` loses nothing. False means that the value needs a closer look. */
function isOrdinary(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value !== 'bigint';
  if (value === null) return true;
  if (depth > DEPTH_CHECKED || digits?.has(value)) return false;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) if (!isOrdinary(value[i], depth + 1)) return false;
    return true;
  }
  if (value.constructor !== Object) return value instanceof Date && !Number.isNaN(value.getTime());
  let isEmpty = true;
  for (const name in value) {
    isEmpty = false;
    const field = value[name as keyof object];
    if (typeof field !== 'string' && !isOrdinary(field, depth + 1)) return false;
  }
  // In a browser without iterator helpers, the constructor of an iterator is Object.
  return !isEmpty || !(Symbol.toStringTag in value);
}

/** Returns why JSON cannot hold a value. `given` is the value before `toJSON`. */
function problemOf(given: unknown, value: unknown): string | undefined {
  if (typeof value === 'number' && !Number.isFinite(value))
    return `${value} would be serialized as null; convert it to null or a string`;
  if (given instanceof Date && value === null) return 'the Date is invalid';
  if (ArrayBuffer.isView(given) && Object(value).type === 'Buffer')
    return 'a Buffer would be read back as { type, data }; convert it to base64, or use the serde for bytes';
  if (typeof value !== 'object' || value === null) return undefined;
  const tag = tagOf(value);
  if (ArrayBuffer.isView(value))
    return `${tag} has no JSON form; convert it to base64 or an array, or use the serde for bytes`;
  if (hasOnlyPrivateFields(value))
    return 'an instance with only private fields would be serialized as {}; add toJSON';
  return tag !== '[object Object]' && Object.keys(value).length === 0 && JSON.stringify(value) === '{}'
    ? `${tag} would be serialized as {}; convert it to a plain object or an array`
    : undefined;
}

/**
 * Like `JSON.stringify`, but writes a bigint as a number with all its digits, and reports each value that JSON
 * loses, such as a `Set` or NaN, at any depth.
 * @throws TypeError if the value has no JSON form at all
 */
export function stringifyExact(value: unknown, onLoss?: OnLoss): string {
  let hasLongNumbers = false;
  const print = (marker: string): string => {
    // An element is reported under the name of its array, which says more than an index.
    const arrayNames = new Map<unknown, string>();
    return JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
      const given = this[key];
      const field = hasFallbackToJson(given) ? given : converted;
      const text = typeof field === 'number' ? digits?.get(this)?.[key] : undefined;
      if (typeof field === 'bigint' || (typeof text === 'string' && Number(text) === field)) {
        hasLongNumbers = true;
        return marker + (text ?? field);
      }
      // The pass with a marker is the second, so its losses are already reported.
      if (marker || !onLoss) return field;
      const name = arrayNames.get(this) ?? key;
      if (Array.isArray(field)) arrayNames.set(field, name);
      const problem = problemOf(given, field);
      if (problem)
        onLoss(
          name ? `the field ${JSON.stringify(name.slice(0, NAME_CHARS_MAX))}: ${problem}` : problem,
          / (Set|Map)]/.test(tagOf(field)) ||
            (given === value && tagOf(value) !== '[object Object]' && JSON.stringify(field) === '{}'),
        );
      return field;
    });
  };
  const text = isOrdinary(value, 0) ? JSON.stringify(value) : print('');
  // Despite its declared type, JSON.stringify returns undefined for a function or for undefined.
  if (typeof text !== 'string') throw new TypeError(`a ${typeof value} has no JSON form`);
  if (!hasLongNumbers) return text;
  const marker = markerFor(text);
  return print(marker).replace(new RegExp(`"${marker}([^"]*)"`, 'g'), '$1');
}
