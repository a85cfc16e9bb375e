/** Detects the format of keys, values and headers, and decodes them for display. */
import {
  decodeTimestampToTimeSpec,
  EXT_TIMESTAMP,
  ExtensionCodec,
  decode as readMessagePack,
} from '@msgpack/msgpack';
import type { Decoded as BySchema } from '../../schemas/serdes/typed.ts';
import { parseJson, printJson } from '../../values/json.ts';
import { NANOS_PER, TimeValue } from '../../values/times.ts';
import type { Value } from '../../values/value.ts';

/** The display formats for keys and values. `auto` detects the format from the bytes. */
export const FORMATS = ['auto', 'json', 'text', 'msgpack', 'hex'] as const;
export type Format = (typeof FORMATS)[number];

export interface Decoded {
  /** The detected format, or `null` or `empty` if there are no bytes. */
  readonly format: Exclude<Format, 'auto'> | 'schema' | 'null' | 'empty';
  readonly text: string;
  /** The parsed value, set if the bytes were decoded as JSON, as MessagePack or with a schema. */
  readonly value?: Value;
  readonly schema?: BySchema;
  /** The reason why decoding with a schema failed, if a schema was expected. */
  readonly problem?: string;
}

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });
/** Control characters other than tabs and line breaks indicate binary data. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern is meant to match them
const CONTROL = /[\0-\x08\x0b\x0c\x0e-\x1f]/;
const HEX_ROW_BYTES = 16;

export const ofSchema = (schema: BySchema): Decoded => ({
  format: 'schema',
  text: printJson(schema.value),
  value: schema.value,
  schema,
});

export function decode(bytes: Uint8Array | null, as: Format = 'auto'): Decoded {
  if (bytes === null) return { format: 'null', text: 'null' };
  if (bytes.length === 0) return { format: 'empty', text: '' };
  if (as === 'hex') return { format: 'hex', text: hexOf(bytes) };
  if (as === 'text') return { format: 'text', text: lenient.decode(bytes) };
  const text = as === 'msgpack' ? undefined : textOf(bytes);
  if (text !== undefined) return jsonOf(text) ?? { format: 'text', text };
  return messagePackOf(bytes, as) ?? { format: 'hex', text: hexOf(bytes) };
}

/** Decodes UTF-8 text, or returns undefined for binary data. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    const text = strict.decode(bytes);
    return CONTROL.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Detects only JSON objects and arrays. Scalars such as `12` and `true` are shown as text. */
function jsonOf(text: string): Decoded | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    return { format: 'json', text, value: parseJson(text) };
  } catch {
    return undefined;
  }
}

/**
 * Decodes MessagePack. Arbitrary binary data often parses as a MessagePack scalar, so to avoid false matches,
 * auto-detection accepts only a map or array that spans all the bytes.
 */
function messagePackOf(bytes: Uint8Array, as: Format): Decoded | undefined {
  const [first = 0] = bytes;
  const isMapOrList = (first >= 0x80 && first < 0xa0) || (first >= 0xdc && first <= 0xdf);
  if (as !== 'msgpack' && !isMapOrList) return undefined;
  try {
    const value = valueOfObject(readMessagePack(bytes, { useBigInt64: true, extensionCodec }));
    return { format: 'msgpack', text: printJson(value), value };
  } catch {
    return undefined;
  }
}

/**
 * Decodes MessagePack timestamps at full precision. By default, the library returns a `Date`, which drops
 * nanoseconds.
 */
const extensionCodec = new ExtensionCodec();
extensionCodec.register({
  type: EXT_TIMESTAMP,
  encode: () => null,
  decode(data) {
    const { sec, nsec } = decodeTimestampToTimeSpec(data);
    return new TimeValue('timestamp', BigInt(sec) * NANOS_PER.seconds + BigInt(nsec), 'nanos');
  },
});

function valueOfObject(object: unknown): Value {
  if (
    typeof object !== 'object' ||
    object === null ||
    object instanceof Uint8Array ||
    object instanceof TimeValue
  )
    return object as Value;
  if (Array.isArray(object)) return object.map(valueOfObject);
  return new Map(Object.entries(object).map(([name, each]) => [name, valueOfObject(each)]));
}

export const hexOf = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

/** Formats bytes as rows of offset, hex and characters, like `hexdump -C`. */
export function hexRows(bytes: Uint8Array): string {
  const rows: string[] = [];
  for (let at = 0; at < bytes.length; at += HEX_ROW_BYTES) {
    const row = bytes.subarray(at, at + HEX_ROW_BYTES);
    const hex = Array.from(row, (byte) => byte.toString(16).padStart(2, '0'));
    const halves = `${hex.slice(0, 8).join(' ')}  ${hex.slice(8).join(' ')}`.padEnd(49);
    const characters = Array.from(row, (byte) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.',
    );
    rows.push(`${at.toString(16).padStart(8, '0')}  ${halves} ${characters.join('')}`);
  }
  return rows.join('\n');
}
