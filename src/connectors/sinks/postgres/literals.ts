/**
 * Converts a value to the text that PostgreSQL reads as a column's type. PostgreSQL rounds numbers and times and truncates blanks
 * without an error, so whatever it would change is rejected here.
 */

import { bytesOfBase64 } from '../../../values/base64.ts';
import { conformScalar, Mismatch, type ScalarType } from '../../../values/conform-scalar.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt, printJson, scalarText } from '../../../values/json.ts';
import { decimalOf, isNumeric, NumberLiteral } from '../../../values/numbers.ts';
import { Interval, TimeValue } from '../../../values/times.ts';
import { Branch, bare, isFields, isList, type Scalar, type Value } from '../../../values/value.ts';
import type { ColumnType } from './column-types.ts';
import { parseArray, parseRange, quotedElement, splitMultirange } from './containers.ts';
import { instantLiteral, timeOfDayLiteral } from './time-literals.ts';

type Bare = Exclude<Value, Branch | null>;
/**
 * Converts a value to a PostgreSQL literal of a column type. If `isDebezium` is true, strings and numbers may
 * be Debezium's encodings of bytes, JSON and times.
 */
type Converter = (value: Bare, type: ColumnType, isDebezium: boolean) => string | Mismatch;

const WRONG_KIND = new Mismatch('');
/**
 * PostgreSQL adds this header size (VARHDRSZ) to the type modifier of numeric and string types, so
 * `varchar(20)` has the modifier 24.
 */
const MODIFIER_OFFSET = 4;
export const NAME_BYTES_MAX = 63;
const NOT_TEXT = /[\0\p{Surrogate}]/u;
const NOT_FINITE = new Map([
  ...['NaN', 'Infinity', '-Infinity'].map((name) => [name, name] as const),
  // Debezium uses the following spellings with `decimal.handling.mode=string`.
  ['NAN', 'NaN'],
  ['POSITIVE_INFINITY', 'Infinity'],
  ['NEGATIVE_INFINITY', '-Infinity'],
]);

/**
 * Converts a value to a literal of the type, or to null for SQL NULL.
 * @throws ValueError if the type cannot hold the value exactly
 */
export function literalOf(given: Value, type: ColumnType, isDebezium: boolean, path: string): string | null {
  const value = bare(given);
  if (value === null) return null;
  if (type.element) return containerLiteral(value, type, type.element, isDebezium, path);
  if (type.attributes) return compositeLiteral(value, type, isDebezium, path);
  if (given instanceof Branch && isJson(type)) return jsonText(given);
  const literal = (CONVERTERS.get(type.kind) ?? otherLiteral)(value, type, isDebezium);
  if (literal instanceof Mismatch) throw typeMismatch(value, type, path, literal.detail);
  return literal;
}

/** Whether PostgreSQL can store this text, as a value or as a name. */
export const isStorable = (text: string): boolean => !NOT_TEXT.test(text);

/**
 * True if this module enforces the type's length or precision. It does not for intervals, bit strings and
 * extension types.
 */
export const checksModifier = ({ kind, element }: ColumnType): boolean =>
  element ? checksModifier(element) : kind !== 'interval' && CONVERTERS.has(kind);

const typeMismatch = (value: Value, { sql }: ColumnType, path: string, detail: string): ValueError =>
  new ValueError(path, `${excerpt(value)} does not fit ${sql}${detail && `: ${detail}`}`);

export const isJson = ({ kind }: ColumnType): boolean => kind === 'json' || kind === 'jsonb';

const hexOf = (bytes: Uint8Array): string =>
  `\\x${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('hex')}`;

/**
 * Serializes a value for a JSON column. Numbers are not quoted, because jsonb keeps every digit. Bytes use
 * PostgreSQL's hex format, so that they can be cast to bytea.
 */
const jsonText = (value: Value): string => printJson(withHexBytes(value), { numbers: 'bare' });

function withHexBytes(value: Value): Value {
  if (value instanceof Uint8Array) return hexOf(value);
  if (value instanceof Branch) return new Branch(value.name, withHexBytes(value.value));
  if (isList(value)) return value.map(withHexBytes);
  return isFields(value) ? new Map(Array.from(value, ([name, each]) => [name, withHexBytes(each)])) : value;
}

function plainText(value: Bare): string | Mismatch {
  if (typeof value === 'string')
    return isStorable(value) ? value : new Mismatch('text cannot hold \\u0000 or a lone surrogate');
  if (value instanceof Uint8Array) return hexOf(value);
  return isFields(value) || isList(value) ? jsonText(value) : scalarText(value);
}

const textLiteral: Converter = (value, { kind, modifier }) => {
  const text = plainText(value);
  if (text instanceof Mismatch) return text;
  if (kind === 'name' || kind === 'char') {
    const bytesMax = kind === 'name' ? NAME_BYTES_MAX : 1;
    return Buffer.byteLength(text) > bytesMax ? new Mismatch(`the limit is ${bytesMax} bytes`) : text;
  }
  const lengthMax = modifier - MODIFIER_OFFSET;
  const fits = modifier < 0 || text.length <= lengthMax || [...text].length <= lengthMax;
  return fits ? text : new Mismatch(`the limit is ${lengthMax} characters`);
};

/**
 * The fallback for column types without their own converter. It passes the value as text, which PostgreSQL
 * validates.
 */
const otherLiteral: Converter = plainText;

function numberLiteral(value: Bare, type: ScalarType, isDebezium: boolean): string | Mismatch {
  // In a numeric column, a time is stored as a number in its own unit, such as milliseconds.
  const number = conformScalar(value instanceof TimeValue ? value.count : value, type, true);
  if (!(number instanceof Mismatch)) return scalarText(number as Scalar);
  return isDebezium && typeof value === 'string' ? DEBEZIUM_DECIMAL : number;
}

const DEBEZIUM_DECIMAL = new Mismatch(
  "Debezium's base64 has no scale; give the connector decimal.handling.mode=string or value.converter.schemas.enable=true",
);

function integerLiteral(bits: 16 | 32 | 64): Converter {
  const type: ScalarType = { kind: 'integer', bits };
  const end = 2 ** Math.min(bits - 1, 53);
  return (value, _, isDebezium) =>
    typeof value === 'number' && Number.isInteger(value) && Math.abs(value) < end
      ? String(value)
      : numberLiteral(value, type, isDebezium);
}

const notFinite = (value: Bare): string | undefined =>
  typeof value === 'string' || (typeof value === 'number' && !Number.isFinite(value))
    ? NOT_FINITE.get(String(value))
    : undefined;

function floatLiteral(bits: 32 | 64): Converter {
  const type: ScalarType = { kind: 'float', bits };
  return (value, _, isDebezium) => notFinite(value) ?? numberLiteral(value, type, isDebezium);
}

const numericLiteral: Converter = (value, { kind, modifier }, isDebezium) => {
  const special = notFinite(value);
  if (special) return special;
  // The low 11 bits of a `numeric` type modifier hold the scale as a signed integer.
  const scale = kind === 'money' ? 2 : (((modifier - MODIFIER_OFFSET) & 0x7ff) ^ 0x400) - 0x400;
  const hasScale = kind === 'money' || modifier >= 0;
  // Reject a decimal that Debezium encoded as base64, which could be mistaken for a number if it is all
  // digits. This column has decimal places, and Debezium's plain decimal strings always include them, so a
  // string without a decimal point must be base64.
  if (isDebezium && hasScale && scale > 0 && typeof value === 'string' && /^(\w{4})+$/.test(value))
    return DEBEZIUM_DECIMAL;
  // PostgreSQL stores more digits than `Decimal` parses.
  if (!hasScale && typeof value === 'string' && /^-?[1-9]\d*(\.\d+)?$|^-?0\.\d+$/.test(value)) return value;
  const text = isNumeric(value) ? String(value) : numberLiteral(value, { kind: 'decimal' }, isDebezium);
  if (text instanceof Mismatch || !hasScale) return text;
  const scaled = decimalOf(new NumberLiteral(text))?.withScale(scale);
  if (!scaled) return new Mismatch(`it would be rounded to the scale ${scale}`);
  const precision = (modifier - MODIFIER_OFFSET) >> 16;
  return modifier >= 0 && scaled.precision > precision ? new Mismatch(`the precision is ${precision}`) : text;
};

const booleanLiteral: Converter = (value) => {
  if (typeof value === 'boolean' || value === 0 || value === 1) return String(value);
  return typeof value === 'string' ? plainText(value) : WRONG_KIND;
};

const byteaLiteral: Converter = (value, _, isDebezium) => {
  if (value instanceof Uint8Array) return hexOf(value);
  if (typeof value !== 'string' || /\p{Surrogate}/u.test(value)) return WRONG_KIND;
  if (/^\\x(?:[0-9a-f]{2})*$/i.test(value)) return value;
  const bytes = isDebezium ? bytesOfBase64(value) : Buffer.from(value);
  return bytes ? hexOf(bytes) : new Mismatch('expected base64');
};

const jsonLiteral: Converter = (value, _, isDebezium) =>
  isDebezium && typeof value === 'string' ? plainText(value) : jsonText(value);

const intervalLiteral: Converter = (value, _, isDebezium) => {
  if (value instanceof Interval) return `${value.months} months ${value.days} days ${value.millis} ms`;
  const remedy = isDebezium ? 'give the connector interval.handling.mode=string' : 'write it as P1M2DT3.5S';
  if (typeof value !== 'string') return new Mismatch(remedy);
  return /\.\d{6}0*[1-9]/.test(value) ? new Mismatch('it is finer than a microsecond') : plainText(value);
};

const CONVERTERS: ReadonlyMap<string, Converter> = new Map(
  Object.entries({
    bool: booleanLiteral,
    int2: integerLiteral(16),
    int4: integerLiteral(32),
    int8: integerLiteral(64),
    float4: floatLiteral(32),
    float8: floatLiteral(64),
    numeric: numericLiteral,
    money: numericLiteral,
    text: textLiteral,
    varchar: textLiteral,
    bpchar: textLiteral,
    name: textLiteral,
    char: textLiteral,
    bytea: byteaLiteral,
    json: jsonLiteral,
    jsonb: jsonLiteral,
    date: instantLiteral,
    timestamp: instantLiteral,
    timestamptz: instantLiteral,
    time: timeOfDayLiteral,
    timetz: timeOfDayLiteral,
    interval: intervalLiteral,
  }),
);

function containerLiteral(
  value: Bare,
  type: ColumnType,
  element: ColumnType,
  isDebezium: boolean,
  path: string,
): string {
  const quoted = (each: Value, at: string, ofNull: string): string => {
    const literal = literalOf(each, element, isDebezium, at);
    return literal === null ? ofNull : quotedElement(literal);
  };
  if (type.kind === 'range') {
    if (value === 'empty') return value;
    const range = typeof value === 'string' && parseRange(value);
    if (!range) throw typeMismatch(value, type, path, 'write it as "[lower,upper)"');
    return `${range.opening}${range.bounds.map((bound) => quoted(bound, path, '')).join()}${range.closing}`;
  }
  const isArray = type.kind === 'array';
  const items = typeof value !== 'string' ? value : isArray ? parseArray(value) : splitMultirange(value);
  if (!isList(items)) throw typeMismatch(value, type, path, 'expected a list');
  const literals = items.map((item, index) => {
    const at = `${path}[${index}]`;
    if (!isArray) return literalOf(item, element, isDebezium, at) ?? 'NULL';
    // Debezium writes JSON as a string, so a list is always a dimension.
    if (isList(item) && (isDebezium || !isJson(element)) && !element.element)
      return literalOf(item, type, isDebezium, at);
    // In an array literal, JSON elements are already JSON text and must not be encoded again.
    const isJsonText = typeof value === 'string' && typeof item === 'string' && isJson(element);
    return isJsonText ? quotedElement(item) : quoted(item, at, 'NULL');
  });
  // `box` is the only built-in type with another delimiter.
  return `{${literals.join(element.kind === 'box' ? ';' : ',')}}`;
}

function compositeLiteral(value: Bare, type: ColumnType, isDebezium: boolean, path: string): string {
  if (!isFields(value)) throw typeMismatch(value, type, path, 'expected an object');
  for (const [name, each] of value)
    if (each !== null && !type.attributes?.has(name))
      throw typeMismatch(value, type, path, `it has no ${name}`);
  const literals = Array.from(type.attributes ?? [], ([name, attribute]) => {
    const literal = literalOf(value.get(name) ?? null, attribute, isDebezium, `${path}.${name}`);
    return literal === null ? '' : quotedElement(literal);
  });
  return `(${literals.join()})`;
}
