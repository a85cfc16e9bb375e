/**
 * Converts Avro logical types to and from `Date`, `Decimal` and similar classes, for the `logicalTypes`
 * option.
 */

import { conformScalar, Mismatch } from '../../../values/conform-scalar.ts';
import { TimeValue } from '../../../values/times.ts';
import type { Scalar } from '../../../values/value.ts';
import type { AvroType } from '../../registry/formats/avro/types.ts';
import { type LogicalType, logicalTypeOf, type Stored } from './logical-types.ts';

/**
 * Returns the converter for a logical type. Only `date` and `timestamp-millis` become a `Date`, which holds
 * them exactly.
 */
export function richValue(type: AvroType): ((stored: unknown) => unknown) | undefined {
  const logical = logicalTypeOf(type);
  if (!logical) return undefined;
  const isDate = isReadAsDate(logical);
  return (stored) => {
    const value = logical.fromStored(stored as Stored);
    const date = isDate ? (value as TimeValue).toDate() : undefined;
    // A JavaScript `Date` cannot represent years beyond 275760, so such a value stays a `TimeValue`.
    return date && !Number.isNaN(date.getTime()) ? date : value;
  };
}

const isReadAsDate = ({ type }: LogicalType): boolean =>
  type.kind === 'date' || (type.kind === 'timestamp' && type.unit === 'millis');

/** Returns the converter for a time if only one of the writer and the reader schema makes it a `Date`. */
export function convertedTime(
  written: AvroType,
  wanted: AvroType,
): ((stored: unknown) => unknown) | undefined {
  const [from, to] = [logicalTypeOf(written), logicalTypeOf(wanted)];
  if (!from || !to || isReadAsDate(from) === isReadAsDate(to)) return undefined;
  const asWanted = richValue(wanted) as (stored: unknown) => unknown;
  return (stored) => {
    const value = from.fromStored(stored as Stored);
    const converted = storedValue(to, value);
    if (!(converted instanceof Mismatch)) return asWanted(converted);
    const [writer, reader] = [written, wanted].map(
      (type) => 'extra' in type && type.extra.get('logicalType'),
    );
    throw new RangeError(`the ${writer} ${value} cannot be read exactly as a ${reader}`);
  };
}

/**
 * Converts a value of a logical type to the underlying Avro type. Bytes are returned unchanged. A plain
 * number is interpreted as the decimal's value, or as a time in the type's unit.
 */
export function storedValue({ type, toStored }: LogicalType, value: unknown): Stored | Mismatch {
  if (value instanceof Uint8Array) return value;
  let given = value;
  if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) return new Mismatch('the date is invalid');
    const instant = new TimeValue('timestamp', BigInt(value.getTime()), 'millis');
    const days = type.kind === 'date' ? instant.inUnit('days') : instant;
    if (!days) return new Mismatch('a date must be midnight in UTC');
    given = type.kind === 'date' ? new TimeValue('date', days.count, 'days') : instant;
  }
  const conformed = conformScalar(given as Scalar, type, false);
  return conformed instanceof Mismatch ? conformed : toStored(conformed as Scalar);
}
