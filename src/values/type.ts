/** The logical types of the value model. Records may contain themselves, so a type is a graph. */

import type { TimeUnit } from './times.ts';
import type { Value } from './value.ts';

export type Type =
  /** `any` is a value without a declared type. `number` is any JSON number. */
  | { readonly kind: 'any' | 'null' | 'boolean' | 'number' | 'uuid' | 'date' | 'interval' }
  /** A string type. `format` is the JSON Schema format, such as `date-time`; the value remains a string. */
  | { readonly kind: 'string'; readonly format?: string }
  /** For Protobuf, `numbers` holds the number of each symbol. */
  | { readonly kind: 'enum'; readonly symbols: readonly string[]; readonly numbers?: readonly number[] }
  | { readonly kind: 'bytes'; readonly size?: number }
  | IntegerType
  | { readonly kind: 'float'; readonly bits: 32 | 64 }
  | DecimalType
  | { readonly kind: 'time' | 'timestamp' | 'local-timestamp'; readonly unit: TimeUnit }
  | { readonly kind: 'array'; readonly items: Type }
  | { readonly kind: 'map'; readonly values: Type }
  | RecordType
  | UnionType;

/** An integer type. Without `bits` it is unbounded, as in JSON Schema. */
export interface IntegerType {
  readonly kind: 'integer';
  readonly bits?: 8 | 16 | 32 | 64;
  readonly isUnsigned?: boolean;
}

/** A decimal type. Without `scale`, each value carries its own scale. */
export interface DecimalType {
  readonly kind: 'decimal';
  readonly precision?: number;
  readonly scale?: number;
}

export interface RecordType {
  readonly kind: 'record';
  readonly name: string;
  readonly fields: readonly Field[];
  /**
   * True if missing fields are left out, as in JSON Schema and Protobuf. Otherwise they get their default, or
   * null.
   */
  readonly isSparse?: boolean;
  /** True if a record may have fields that this type does not declare. */
  readonly isOpen?: boolean;
}

export interface Field {
  /** The field's name in decoded records and in JSON text. */
  readonly name: string;
  /**
   * Other names under which the field is accepted in input. In Protobuf, the first is the name in the
   * `.proto` file.
   */
  readonly aliases: readonly string[];
  readonly type: Type;
  readonly default?: Value;
  /** True if a sparse record must have the field even if it is null. */
  readonly keepsNull?: boolean;
  /** The name of the Protobuf oneof that the field is a member of, in camelCase. */
  readonly oneof?: string;
}

export interface UnionType {
  readonly kind: 'union';
  readonly branches: readonly UnionBranch[];
  /** True if input may name the union branch, as in Avro's JSON encoding: `{"string":"Ada"}`. */
  readonly isTagged?: boolean;
}

export interface UnionBranch {
  /** The branch's name in Avro's JSON encoding, such as `string`, `array`, or the full name of a record. */
  readonly name: string;
  readonly type: Type;
}

export interface Typed {
  readonly value: Value;
  /** The type that the schema declares, or `ANY` if there is no schema. */
  readonly type: Type;
}

export const ANY: Type = { kind: 'any' };

export function nullable(type: Type): Type {
  if (isNullable(type)) return type;
  const union: UnionType =
    type.kind === 'union' ? type : { kind: 'union', branches: [{ name: type.kind, type }] };
  return { ...union, branches: [{ name: 'null', type: { kind: 'null' } }, ...union.branches] };
}

export function isNullable(type: Type): boolean {
  if (type.kind === 'union') return type.branches.some((branch) => branch.type.kind === 'null');
  return type.kind === 'null' || type.kind === 'any';
}

/** Returns `T` for a union of null and `T`. A union with several branches besides null is returned unchanged. */
export function withoutNull(type: Type): Type {
  if (type.kind !== 'union') return type;
  const [first, second] = type.branches.filter((branch) => branch.type.kind !== 'null');
  return second ? type : (first?.type ?? { kind: 'null' });
}

/** Describes a type for error messages. */
export function describeType(type: Type): string {
  switch (type.kind) {
    case 'integer':
      return type.bits ? `${type.isUnsigned ? 'uint' : 'int'}${type.bits}` : 'integer';
    case 'float':
      return type.bits === 32 ? 'float' : 'double';
    case 'decimal':
      return type.precision ? `decimal(${type.precision},${type.scale ?? 0})` : 'decimal';
    case 'bytes':
      return type.size === undefined ? 'bytes' : `fixed(${type.size})`;
    case 'time':
    case 'timestamp':
    case 'local-timestamp':
      return `${type.kind}-${type.unit}`;
    case 'record':
      return `record ${type.name}`.trim();
    case 'union':
      return `union of ${listed(type.branches.map(({ name }) => name))}`;
    default:
      return type.kind;
  }
}

const LISTED_MAX = 10;

/** Lists up to ten names for an error message. */
export const listed = (names: readonly string[]): string =>
  [...names.slice(0, LISTED_MAX), ...(names.length > LISTED_MAX ? ['...'] : [])].join(', ');
