/** Shows the bytes of keys, values and headers as what they most likely are. */
import {
  decodeTimestampToTimeSpec,
  EXT_TIMESTAMP,
  ExtensionCodec,
  decode as readMessagePack,
} from '@msgpack/msgpack';
import type { Decoded as BySchema } from '../../schema/typed.ts';
import { parseJson, printJson } from '../../values/json.ts';
import { NANOS_PER, TimeValue } from '../../values/times.ts';
import type { Value } from '../../values/value.ts';

/** `auto` finds the format by itself. */
export const FORMATS = ['auto', 'json', 'text', 'msgpack', 'hex'] as const;
export type Format = (typeof FORMATS)[number];

export interface Decoded {
  /** The format that fits the bytes; `null` and `empty` where there are none. */
  readonly format: Exclude<Format, 'auto'> | 'schema' | 'null' | 'empty';
  readonly text: string;
  /** Set for JSON, MessagePack and schemas. */
  readonly value?: Value;
  readonly schema?: BySchema;
  /** Why the bytes are not shown by their schema, although they should have one. */
  readonly problem?: string;
}

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });
/** Text has none of the control characters, but for tabs and line breaks. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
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

/** Text, or undefined for bytes that are none. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    const text = strict.decode(bytes);
    return CONTROL.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Only objects and lists count: `12` and `true` are as well text. */
function jsonOf(text: string): Decoded | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    return { format: 'json', text, value: parseJson(text) };
  } catch {
    return undefined;
  }
}

/** Any byte begins some value of MessagePack, so unless asked for it, only maps and lists that end where the bytes do count. */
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

/** The library's own timestamps are `Date`s, which drop nanoseconds. */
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

/** Rows of offset, hex and characters, as `hexdump -C` writes them. */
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
