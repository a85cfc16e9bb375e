/**
 * The values that pass between formats. Each format has one decoder into this model and one encoder out of it, because
 * plain JavaScript objects lose digits, the order of keys, the unit of a time and the branch of a union.
 */

import { registerTwin } from '../core/platform/process/twin-classes.ts';
import type { Decimal, NumberLiteral } from './numbers.ts';
import type { Interval, TimeValue } from './times.ts';

export type Scalar =
  | null
  | boolean
  | string
  | Uint8Array
  /** A JavaScript number is interpreted as its shortest decimal representation. It may be NaN or infinite. */
  | number
  /**
   * A bigint holds an integer from a binary format: any 64-bit Protobuf integer, or an integer beyond 2^53 in
   * other formats.
   */
  | bigint
  | NumberLiteral
  | Decimal
  | TimeValue
  | Interval;

/** The named values of a record, a map or a JSON object. */
export type Fields = ReadonlyMap<string, Value>;

export type Value = Scalar | readonly Value[] | Fields | Branch;

/** A value of a union, with the name of its branch. Decoders create one only where the value alone is ambiguous. */
export class Branch {
  readonly name: string;
  readonly value: Value;

  constructor(name: string, value: Value) {
    this.name = name;
    this.value = value;
  }
}
registerTwin('Branch', Branch);

/** The maximum nesting depth of a value. Deeper values are rejected long before the stack would overflow. */
export const DEPTH_MAX = 500;

export const isFields = (value: Value | undefined): value is Fields => value instanceof Map;
export const isList = (value: Value | undefined): value is readonly Value[] => Array.isArray(value);

/** Unwraps a union value from its `Branch`. Other values are returned unchanged. */
export const bare = (value: Value): Exclude<Value, Branch> =>
  value instanceof Branch ? bare(value.value) : value;
