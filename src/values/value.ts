/**
 * The values that pass between formats. Each format has one decoder into this model and one encoder out of it, because
 * plain JavaScript objects lose digits, the order of keys, the unit of a time and the branch of a union.
 */

import type { Decimal, NumberLiteral } from './numbers.ts';
import type { Interval, TimeValue } from './times.ts';

export type Scalar =
  | null
  | boolean
  | string
  | Uint8Array
  /** Interpreted as its shortest decimal representation. It may be NaN or infinite. */
  | number
  /** An integer of a binary format: every 64-bit integer of Protobuf, and those of other formats beyond 2^53. */
  | bigint
  | NumberLiteral
  | Decimal
  | TimeValue
  | Interval;

/** A record, a map or a JSON object. */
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

/** Deeper values are rejected, long before the stack overflows. */
export const DEPTH_MAX = 500;

export const isFields = (value: Value | undefined): value is Fields => value instanceof Map;
export const isList = (value: Value | undefined): value is readonly Value[] => Array.isArray(value);

/** The value without the name of its branch. */
export const bare = (value: Value): Exclude<Value, Branch> =>
  value instanceof Branch ? bare(value.value) : value;
