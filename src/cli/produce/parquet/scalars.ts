/**
 * Converts Parquet's physical values to `Scalar` values according to their logical type. The hyparquet
 * library's own conversions are not used because they lose precision.
 */

import type { LogicalType, SchemaElement } from 'hyparquet';
import { parseFloat16 } from 'hyparquet/src/convert.js';
import { compactInteger, Decimal, DIGITS_MAX, shortestFloat32 } from '../../../values/numbers.ts';
import { Interval, NANOS_PER, type TimeUnit, TimeValue } from '../../../values/times.ts';
import type { Scalar } from '../../../values/value.ts';
import { asBuffer, utf8Text } from '../../record-json.ts';

export type Physical = boolean | number | bigint | Uint8Array;

const UNITS: Readonly<Record<string, TimeUnit>> = { MILLIS: 'millis', MICROS: 'micros', NANOS: 'nanos' };
const JULIAN_DAY_OF_1970 = 2_440_588n;

/**
 * Returns the logical type of a Parquet column. Older writers set only the legacy `converted_type`, which is
 * mapped as in LogicalTypes.md of parquet-format.
 */
function logicalTypeOf(element: SchemaElement): LogicalType | undefined {
  const { logical_type: logical, converted_type: converted, precision = 0, scale = 0 } = element;
  if (logical?.type !== undefined || converted === undefined) return logical;
  const [name, detail] = converted.split('_');
  if (name === 'DECIMAL') return { type: name, precision, scale };
  if (name === 'INT' || name === 'UINT')
    return { type: 'INTEGER', bitWidth: Number(detail), isSigned: name === 'INT' };
  if (name === 'TIME' || name === 'TIMESTAMP')
    return { type: name, isAdjustedToUTC: true, unit: detail === 'MILLIS' ? detail : 'MICROS' };
  if (name === 'DATE' || name === 'INTERVAL') return { type: name };
  return name === 'UTF8' || name === 'ENUM' || name === 'JSON' ? { type: 'STRING' } : undefined;
}

/**
 * Returns a converter that throws on invalid values. BSON, geometries, variant parts and unknown logical
 * types remain bytes.
 */
export function scalarConverter(element: SchemaElement): (value: Physical) => Scalar {
  const logical = logicalTypeOf(element);
  switch (logical?.type) {
    case 'STRING':
    case 'ENUM':
    case 'JSON':
      return (value) => utf8Text(bytesOf(value)) ?? invalid('a string is not UTF-8');
    case 'UUID':
      return (value) =>
        bytesOf(value, 16)
          .toString('hex')
          .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    case 'FLOAT16':
      return (value) => parseFloat16(bytesOf(value, 2)) ?? null;
    case 'INTERVAL':
      return (value) => {
        const bytes = bytesOf(value, 12);
        return new Interval(bytes.readUInt32LE(0), bytes.readUInt32LE(4), bytes.readUInt32LE(8));
      };
    case 'DECIMAL': {
      const { scale } = logical;
      if (!(scale >= 0 && scale <= DIGITS_MAX)) return () => invalid(`a decimal has a scale of ${scale}`);
      return (value) =>
        value instanceof Uint8Array ? Decimal.fromBytes(value, scale) : new Decimal(countOf(value), scale);
    }
    case 'DATE':
      return (value) => new TimeValue('date', countOf(value), 'days');
    case 'TIME':
      return (value) => withinDay(new TimeValue('time', countOf(value), UNITS[logical.unit] ?? 'nanos'));
    case 'TIMESTAMP': {
      const kind = logical.isAdjustedToUTC ? 'timestamp' : 'local-timestamp';
      return (value) => new TimeValue(kind, countOf(value), UNITS[logical.unit] ?? 'nanos');
    }
    default:
      if (logical?.type === 'INTEGER' && !logical.isSigned)
        return (value) => compactInteger(BigInt.asUintN(element.type === 'INT64' ? 64 : 32, countOf(value)));
      if (element.type === 'INT96') return (value) => int96Timestamp(countOf(value));
      if (element.type === 'FLOAT') return (value) => shortestFloat32(Number(value));
      return (value) => (typeof value === 'bigint' ? compactInteger(value) : value);
  }
}

/**
 * Decodes the legacy timestamp of Spark, Hive and Impala: a Julian day in the high 32 bits, and the
 * nanoseconds of that day in the low 64.
 */
function int96Timestamp(value: bigint): TimeValue {
  const time = withinDay(new TimeValue('time', BigInt.asUintN(64, value), 'nanos'));
  return new TimeValue(
    'timestamp',
    ((value >> 64n) - JULIAN_DAY_OF_1970) * NANOS_PER.days + time.count,
    'nanos',
  );
}

const withinDay = (time: TimeValue): TimeValue =>
  time.nanos >= 0n && time.nanos < NANOS_PER.days ? time : invalid('a time of day is out of range');

const WRONG_TYPE = 'the logical type does not fit the physical type';

const bytesOf = (value: Physical, length?: number): Buffer =>
  value instanceof Uint8Array && value.length === (length ?? value.length)
    ? asBuffer(value)
    : invalid(WRONG_TYPE);

const countOf = (value: Physical): bigint =>
  value instanceof Uint8Array ? invalid(WRONG_TYPE) : BigInt(value);

function invalid(reason: string): never {
  throw new Error(reason);
}
