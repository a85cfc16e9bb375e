/**
 * Converts records to JSON and back. Bytes that are UTF-8 become text; others become base64 or hex, so that
 * nothing is lost or guessed.
 */

import type { RecordData } from '../core/protocol/records/record-decoder.ts';
import type { SchemaId } from '../schemas/serdes/wire-format.ts';
import { parseJson, printJson } from '../values/json.ts';
import { floatOf, NumberLiteral } from '../values/numbers.ts';
import { isFields, isList, type Value } from '../values/value.ts';
import { UsageError } from './run.ts';

/** The formats in which the bytes of keys and values can be shown. */
export const BYTES_FORMATS = ['text', 'json', 'hex', 'base64'] as const;
export type BytesFormat = (typeof BYTES_FORMATS)[number];

/** The schema that a key or value was decoded with. */
export interface SchemaName {
  readonly id: SchemaId;
  /** The full name of a Protobuf message. */
  readonly message?: string;
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Decodes UTF-8; returns undefined for other bytes. */
export function utf8Text(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Shows bytes as text or, with `json`, as the JSON value that the text holds. Bytes that are not UTF-8 become
 * `{"base64": ...}`. With `hex` and `base64`, all bytes become `{"hex": ...}` and `{"base64": ...}`.
 */
export function bytesAsJson(bytes: Uint8Array | null, format: BytesFormat = 'text'): Value {
  if (bytes === null) return null;
  const text = format === 'hex' || format === 'base64' ? undefined : utf8Text(bytes);
  const json = format === 'json' ? jsonIn(bytes) : undefined;
  if (json !== undefined) return quotingLongNumbers(json);
  if (text !== undefined) return text;
  const digits = format === 'hex' ? 'hex' : 'base64';
  return new Map([[digits, asBuffer(bytes).toString(digits)]]);
}

export const headersAsJson = (headers: RecordData['headers']): Value =>
  headers.map(
    ({ key, value }) =>
      new Map([
        ['key', key],
        ['value', bytesAsJson(value)],
      ]),
  );

/**
 * Formats a record's key, value and headers as members of the JSON object that `consume` and `log dump`
 * print.
 */
export function contentMembers(
  { key, value, headers }: Pick<RecordData, 'key' | 'value' | 'headers'>,
  formats?: { readonly key: BytesFormat; readonly value: BytesFormat },
): string {
  const [keyJson, valueJson] = [bytesAsJson(key, formats?.key), bytesAsJson(value, formats?.value)];
  return `"key":${printJson(keyJson)},"value":${printJson(valueJson)},"headers":${printJson(headersAsJson(headers))}`;
}

/** Returns true if a JSON value represents bytes: null, a string, `{"base64": ...}` or `{"hex": ...}`. */
export const isBytesJson = (value: Value): boolean =>
  value === null ||
  typeof value === 'string' ||
  (isFields(value) && value.size === 1 && (value.has('base64') || value.has('hex')));

/**
 * Decodes a string, null, `{"base64": ...}` or `{"hex": ...}` to bytes.
 * @throws Error naming `what`
 */
export function bytesFromJson(value: Value, what: string): Uint8Array | null {
  if (value === null) return null;
  if (typeof value === 'string') return utf8Bytes(value, what);
  if (isFields(value) && value.size === 1) {
    const [base64, hex] = [value.get('base64'), value.get('hex')];
    if (typeof base64 === 'string' && isBase64(base64)) return Buffer.from(base64, 'base64');
    if (typeof hex === 'string' && /^([0-9a-f]{2})*$/i.test(hex)) return Buffer.from(hex, 'hex');
  }
  throw new Error(`${what} must be a string, null, {"base64": "..."} or {"hex": "..."}`);
}

/** Encodes UTF-8. Throws on a lone surrogate, which `Buffer.from` would replace with U+FFFD. */
export function utf8Bytes(text: string, what: string): Uint8Array {
  if (/\p{Surrogate}/u.test(text)) throw new Error(`${what} has a lone surrogate, which UTF-8 cannot encode`);
  return Buffer.from(text);
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns a yargs `coerce` function for an option that selects a `BytesFormat`. */
export function bytesFormat(name: string): (value: unknown) => BytesFormat {
  return (value) => {
    const found = BYTES_FORMATS.find((format) => format === value);
    if (found) return found;
    throw new UsageError(`${name} must be one of ${BYTES_FORMATS.join(', ')}, not "${String(value)}"`);
  };
}

/** Parses bytes as JSON, or returns undefined if they are not valid JSON. */
export function jsonIn(bytes: Uint8Array): Value | undefined {
  try {
    return parseJson(utf8.decode(bytes));
  } catch {
    return undefined;
  }
}

/** Converts long numbers to strings, because tools that parse JSON numbers as doubles would round them. */
function quotingLongNumbers(value: Value): Value {
  if (isFields(value)) return new Map(Array.from(value, ([name, each]) => [name, quotingLongNumbers(each)]));
  if (isList(value)) return value.map(quotingLongNumbers);
  if (!(value instanceof NumberLiteral)) return value;
  return value.text.replace(/\D/g, '').length > 15 || floatOf(value, 64) === undefined ? value.text : value;
}

function isBase64(text: string): boolean {
  return /^[A-Za-z0-9+/]*={0,2}$/.test(text) && text.length % 4 === 0;
}
