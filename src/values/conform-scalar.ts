/** Converts a scalar to a declared type exactly, or says why that is impossible. */

import { bytesOfBase64 } from './base64.ts';
import {
  type Decimal,
  decimalOf,
  floatOf,
  integerOf,
  isNumberText,
  isNumeric,
  NumberLiteral,
  type Numeric,
  numberOfText,
  shortestFloat32,
} from './numbers.ts';
import { Interval, NANOS_PER, type TimeKind, type TimeUnit, TimeValue } from './times.ts';
import { type DecimalType, type IntegerType, listed, type Type } from './type.ts';
import type { Scalar, Value } from './value.ts';

export type ScalarType = Exclude<Type, { readonly kind: 'array' | 'map' | 'record' | 'union' }>;

/** The result of a conversion in which a scalar does not fit its declared type. */
export class Mismatch {
  /** The cause or the remedy. Empty if the value and the type explain the mismatch. */
  readonly detail: string;

  constructor(detail: string) {
    this.detail = detail;
  }
}

const WRONG_KIND = new Mismatch('');
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const NOT_FINITE = ['NaN', 'Infinity', '-Infinity'];

/**
 * Converts a scalar to a declared type without loss, or returns a `Mismatch`.
 * @param isText true if the value comes from a format in which everything is a string, such as CSV
 */
export function conformScalar(value: Value, type: ScalarType, isText: boolean): Value | Mismatch {
  switch (type.kind) {
    case 'any':
      return value;
    case 'null':
      return value === null ? null : WRONG_KIND;
    case 'boolean':
      if (isText && typeof value === 'string' && /^(true|false)$/i.test(value)) return value.length === 4;
      return typeof value === 'boolean' ? value : new Mismatch('expected true or false');
    case 'string':
      if (value instanceof TimeValue || value instanceof Interval) return String(value);
      if (typeof value !== 'string') return WRONG_KIND;
      return /\p{Surrogate}/u.test(value) ? new Mismatch('UTF-8 cannot encode a lone surrogate') : value;
    case 'uuid':
      return typeof value === 'string' && UUID.test(value) ? value : WRONG_KIND;
    case 'enum':
      if (typeof value === 'string' && type.symbols.includes(value)) return value;
      return new Mismatch(`the symbols are ${listed(type.symbols)}`);
    case 'bytes':
      return toBytes(value, type.size);
    case 'interval':
      if (value instanceof Interval) return value;
      return (typeof value === 'string' && Interval.parse(value)) || new Mismatch('write it as P1M2DT3.004S');
    case 'date':
      return toTime(value, 'date', 'days', isText);
    case 'time':
    case 'timestamp':
    case 'local-timestamp':
      return toTime(value, type.kind, type.unit, isText);
    default:
      return toNumber(value, type, isText);
  }
}

function toBytes(value: Value, size: number | undefined): Uint8Array | Mismatch {
  const bytes = typeof value === 'string' ? bytesOfBase64(value) : value;
  if (!(bytes instanceof Uint8Array)) return new Mismatch('write bytes in base64');
  return size === undefined || bytes.length === size ? bytes : new Mismatch(`it has ${bytes.length} bytes`);
}

function toNumber(given: Value, type: ScalarType, isText: boolean): Scalar | Mismatch {
  let value = given;
  if (typeof value === 'string') {
    if (type.kind === 'float' && NOT_FINITE.includes(value)) return Number(value);
    // `printJson` quotes decimals and 64-bit integers, so they are accepted as strings.
    const isQuotable = type.kind === 'decimal' || (type.kind === 'integer' && type.bits === 64);
    if (!isNumberText(value)) return new Mismatch(whyNoNumber(value));
    if (!isText && !isQuotable) return new Mismatch('write the number without quotes');
    value = numberOfText(value);
  }
  if (!isNumeric(value)) return WRONG_KIND;
  if (type.kind === 'integer') return toInteger(value, type);
  if (type.kind === 'decimal') return toDecimal(value, type);
  if (type.kind !== 'float') return toJsonNumber(value);
  const nearest = () => (type.bits === 32 ? shortestFloat32(Number(String(value))) : Number(String(value)));
  return floatOf(value, type.bits) ?? new Mismatch(`it would be rounded to ${nearest()}`);
}

function whyNoNumber(text: string): string {
  if (/^[+-]?\d[\d.,' \u00a0\u202f]*$/.test(text) && /[,' \u00a0\u202f]|\..*\./.test(text.trim()))
    return 'a decimal comma or a thousands separator is ambiguous; write numbers as 1234.56';
  return /^-?0\d+$/.test(text) ? 'its leading zeros would be lost' : '';
}

function toJsonNumber(value: Numeric): Scalar | Mismatch {
  if (typeof value === 'number')
    return Number.isFinite(value) ? value : new Mismatch('JSON has no such number');
  return value instanceof NumberLiteral ? value : numberOfText(String(value));
}

function toInteger(value: Numeric, { bits, isUnsigned }: IntegerType): Scalar | Mismatch {
  const integer = integerOf(value);
  if (integer === undefined) return new Mismatch('it is not a whole number');
  if (bits === undefined) return toJsonNumber(value);
  // The range check is exact even for 64-bit integers: both bounds fit a double without rounding, and
  // JavaScript compares a double with a bigint exactly.
  const end = 2 ** (isUnsigned ? bits : bits - 1);
  const start = isUnsigned ? 0 : -end;
  if (integer >= start && integer < end) return integer;
  return new Mismatch(`the range is ${BigInt(start)} to ${BigInt(end) - 1n}`);
}

function toDecimal(value: Numeric, { precision, scale }: DecimalType): Decimal | Mismatch {
  const exact = decimalOf(value);
  if (!exact) return WRONG_KIND;
  const scaled = exact.withScale(scale ?? exact.scale);
  if (!scaled) return new Mismatch(`it has more than ${scale} decimal places`);
  return precision && scaled.precision > precision ? new Mismatch('it has too many digits') : scaled;
}

const EXAMPLES: Readonly<Record<TimeKind, string>> = {
  date: '2024-12-31',
  time: '23:59:59.5',
  timestamp: '2024-12-31T23:59:59Z',
  'local-timestamp': '2024-12-31T23:59:59',
};

/** Converts ISO 8601 text, or a number in the unit of the type, to a time. */
function toTime(
  value: Value,
  kind: TimeKind,
  unit: TimeUnit | 'days',
  isText: boolean,
): TimeValue | Mismatch {
  const time = timeOf(value, kind, unit, isText);
  if (!time) {
    const isAmbiguous = typeof value === 'string' && /^\d\d?[./-]\d\d?[./-]\d\d/.test(value);
    const cause = isAmbiguous ? 'the order of day and month is ambiguous; ' : '';
    return new Mismatch(`${cause}write it as ${EXAMPLES[kind]}`);
  }
  if (time.kind !== kind) {
    const cause =
      kind === 'timestamp' && time.kind !== 'time' ? 'it has no time zone' : `it is a ${time.kind}`;
    return new Mismatch(`${cause}; write it as ${EXAMPLES[kind]}`);
  }
  const converted = time.inUnit(unit);
  if (!converted) return new Mismatch('its last digits would be lost');
  const { count, nanos } = converted;
  const isInRange =
    kind === 'time'
      ? nanos >= 0n && nanos < NANOS_PER.days
      : BigInt.asIntN(kind === 'date' ? 32 : 64, count) === count;
  return isInRange ? converted : new Mismatch('it is out of range');
}

/** Matches compact dates such as `20241231` and `20241231235959`, which must not be read as epoch times. */
const COMPACT_DATE = /^(19|20)\d\d[01]\d[0-3]\d(\d{6})?$/;

function timeOf(
  value: Value,
  kind: TimeKind,
  unit: TimeUnit | 'days',
  isText: boolean,
): TimeValue | undefined {
  if (value instanceof TimeValue) return value;
  if (typeof value === 'string') {
    if (!/^-?[1-9]\d{0,18}$|^0$/.test(value)) return TimeValue.parse(value);
    // Decide whether a string of digits is a time since the Unix epoch. In JSON it is only beyond 2^53,
    // because smaller values are written as numbers. In CSV it is only for timestamps, because a numeric date
    // may come from a spreadsheet, which counts days from 1900 instead of 1970.
    const isCount = isText ? kind.endsWith('timestamp') : !Number.isSafeInteger(Number(value));
    return isCount && !COMPACT_DATE.test(value) ? new TimeValue(kind, BigInt(value), unit) : undefined;
  }
  const count = isNumeric(value) ? integerOf(value) : undefined;
  return count === undefined ? undefined : new TimeValue(kind, BigInt(count), unit);
}
