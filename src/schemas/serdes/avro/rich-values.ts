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
  const { type: declared } = logical;
  const isDate = declared.kind === 'date' || (declared.kind === 'timestamp' && declared.unit === 'millis');
  return (stored) => {
    const value = logical.fromStored(stored as Stored);
    const date = isDate ? (value as TimeValue).toDate() : undefined;
    // A JavaScript `Date` cannot represent years beyond 275760, so such a value stays a `TimeValue`.
    return date && !Number.isNaN(date.getTime()) ? date : value;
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
