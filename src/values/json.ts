/** Parses and prints values as JSON. The output of `printJson` round-trips through `parseJson` and `conform`. */

import { type JsonDialect, parseLossless } from '../core/platform/text/json-parser.ts';
import { base64Of } from './base64.ts';
import { ValueError } from './errors.ts';
import { compactInteger, Decimal, NumberLiteral, numberOfText } from './numbers.ts';
import { TimeValue } from './times.ts';
import { Branch, DEPTH_MAX, isFields, isList, type Scalar, type Value } from './value.ts';

const VALUES: JsonDialect<number | NumberLiteral> = {
  depthMax: DEPTH_MAX,
  numberOf: numberOfText,
  onDuplicate(name, earlier, later) {
    if (printJson(earlier) !== printJson(later))
      throw new ValueError('', `the key ${excerpt(name)} occurs twice with different values`);
  },
  tooDeep: () => new ValueError('', `the JSON is nested deeper than ${DEPTH_MAX} levels`),
  unexpected(text, at) {
    const found = at < text.length ? excerpt(text.slice(at, at + 20)) : 'end';
    return new ValueError('', `invalid JSON: unexpected ${found} at position ${at}`);
  },
};

/**
 * Reads JSON (RFC 8259). Numbers keep every digit, and keys keep their order.
 * @throws ValueError for invalid JSON, and for a key that occurs twice with different values
 */
export function parseJson(text: string): Value {
  return parseLossless(text, VALUES);
}

export interface PrintOptions {
  /**
   * The format of dates and times: ISO 8601 by default, or `epoch` for the underlying number, such as
   * milliseconds since 1970.
   */
  readonly times?: 'iso' | 'epoch';
  /** Decimals and bigints are strings by default, because many readers round JSON numbers. `bare` prints numbers. */
  readonly numbers?: 'quoted' | 'bare';
}

/** Prints a value on one line. Bytes are base64. NaN and the infinities are strings, as in Protobuf's JSON mapping. */
export function printJson(value: Value, options: PrintOptions = {}): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'number' && Number.isFinite(value)) return numberText(value);
  if (value === null || typeof value === 'boolean' || value instanceof NumberLiteral) return String(value);
  if (isFields(value)) {
    let text = '';
    for (const [name, each] of value)
      text += `${text && ','}${JSON.stringify(name)}:${printJson(each, options)}`;
    return `{${text}}`;
  }
  if (isList(value)) return `[${value.map((each) => printJson(each, options)).join()}]`;
  if (value instanceof Branch) return `{${JSON.stringify(value.name)}:${printJson(value.value, options)}}`;
  if (value instanceof TimeValue && options.times === 'epoch')
    return printJson(compactInteger(value.count), options);
  const isBare = options.numbers === 'bare' && (typeof value === 'bigint' || value instanceof Decimal);
  return isBare ? String(value) : `"${scalarText(value)}"`;
}

/** The text of a scalar without quotes, for a cell of a table. */
export function scalarText(value: Scalar): string {
  if (value instanceof Uint8Array) return base64Of(value);
  return typeof value === 'number' ? numberText(value) : String(value);
}

const numberText = (value: number): string => (Object.is(value, -0) ? '-0.0' : String(value));

const EXCERPT_LENGTH_MAX = 80;

/** Returns a value's JSON, truncated for use in an error message. */
export function excerpt(value: Value): string {
  const text = printJson(value, { numbers: 'bare' });
  return text.length > EXCERPT_LENGTH_MAX ? `${text.slice(0, EXCERPT_LENGTH_MAX)}...` : text;
}
