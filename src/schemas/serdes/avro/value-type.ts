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

/**
 * Infers the TypeScript type of values from an Avro schema declared `as const`: `avro<AvroValue<typeof
 * schema>>({ registry, schema })`. A reference to a named type is inferred as `unknown`.
 */
export type AvroValue<Schema> = Schema extends keyof Primitives
  ? Primitives[Schema]
  : Schema extends readonly (infer Branch)[]
    ? AvroValue<Branch>
    : Schema extends { readonly type: 'record'; readonly fields: readonly (infer Each extends Field)[] }
      ? { [F in Each as F['name']]: AvroValue<F['type']> }
      : Schema extends { readonly type: 'enum'; readonly symbols: readonly (infer Symbol)[] }
        ? Symbol
        : Schema extends { readonly type: 'array'; readonly items: infer Item }
          ? readonly AvroValue<Item>[]
          : Schema extends { readonly type: 'map'; readonly values: infer Value }
            ? Readonly<Record<string, AvroValue<Value>>>
            : Schema extends { readonly type: infer Inner }
              ? AvroValue<Inner>
              : unknown;
