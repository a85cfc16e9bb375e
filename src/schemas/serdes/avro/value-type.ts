import type { Decimal } from '../../../values/numbers.ts';
import type { Interval, TimeValue } from '../../../values/times.ts';

interface Primitives {
  readonly null: null;
  readonly boolean: boolean;
  readonly int: number;
  /** An Avro `long` is a number, or a bigint if it is outside the safe integer range. */
  readonly long: number | bigint;
  readonly float: number;
  readonly double: number;
  readonly string: string;
  readonly bytes: Uint8Array;
  readonly fixed: Uint8Array;
}

interface Field {
  readonly name: string;
  readonly type: unknown;
}

type TimeType = `time-${'millis' | 'micros'}` | `${'' | 'local-'}timestamp-${'millis' | 'micros' | 'nanos'}`;

/** The value of a logical type, or `never` for one that is read as its underlying type. */
type LogicalValue<Schema> = Schema extends { readonly type: infer Type; readonly logicalType: infer Name }
  ? [Type, Name] extends ['string' | 'float' | 'double' | 'boolean', unknown]
    ? never
    : Name extends 'date' | 'timestamp-millis'
      ? Date
      : Name extends TimeType
        ? TimeValue
        : Name extends 'decimal' | 'big-decimal'
          ? Decimal
          : Name extends 'duration'
            ? Interval
            : Name extends 'uuid'
              ? string
              : never
  : never;

/**
 * Infers the TypeScript type of values from an Avro schema declared `as const`: `avro<AvroValue<typeof schema,
 * 2027>>({ registry, schema })`. With an edition, or `true` for the option `logicalTypes`, logical types are a `Date`,
 * `Decimal`, `TimeValue` or `Interval`. Otherwise they are their underlying types. A reference to a named type is
 * inferred as `unknown`.
 */
export type AvroValue<Schema, Edition extends number | boolean = false> = Schema extends keyof Primitives
  ? Primitives[Schema]
  : Schema extends readonly (infer Branch)[]
    ? AvroValue<Branch, Edition>
    : [Edition extends false ? never : LogicalValue<Schema>] extends [never]
      ? ComplexValue<Schema, Edition>
      : LogicalValue<Schema>;

type ComplexValue<Schema, Edition extends number | boolean> = Schema extends {
  readonly type: 'record';
  readonly fields: readonly (infer Each extends Field)[];
}
  ? { [F in Each as F['name']]: AvroValue<F['type'], Edition> }
  : Schema extends { readonly type: 'enum'; readonly symbols: readonly (infer Symbol)[] }
    ? Symbol
    : Schema extends { readonly type: 'array'; readonly items: infer Item }
      ? readonly AvroValue<Item, Edition>[]
      : Schema extends { readonly type: 'map'; readonly values: infer Value }
        ? Readonly<Record<string, AvroValue<Value, Edition>>>
        : Schema extends { readonly type: infer Inner }
          ? AvroValue<Inner, Edition>
          : unknown;
