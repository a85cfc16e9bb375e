/** Avro's types (Avro 1.12, "Schema Declaration"). */

import type { Json, JsonObject } from '../json.ts';
import { enumerate } from '../work-budget.ts';

export const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const;
type PrimitiveName = (typeof PRIMITIVES)[number];

export type AvroType = PrimitiveType | ArrayType | MapType | UnionType | NamedType;
export type NamedType = RecordType | EnumType | FixedType;

interface Attributes {
  /** Attributes other than the type's standard ones, including `logicalType`. */
  readonly extra: JsonObject;
}
interface PrimitiveType extends Attributes {
  readonly type: PrimitiveName;
}
interface ArrayType extends Attributes {
  readonly type: 'array';
  readonly items: AvroType;
}
interface MapType extends Attributes {
  readonly type: 'map';
  readonly values: AvroType;
}
export interface UnionType {
  readonly type: 'union';
  readonly branches: readonly AvroType[];
}
interface Named extends Attributes {
  /** The fully qualified name. Aliases are fully qualified too. */
  readonly name: string;
  readonly aliases: readonly string[];
  readonly doc: string | undefined;
}
export interface RecordType extends Named {
  readonly type: 'record';
  /** True if declared as `error`, which is equivalent to `record` outside Avro protocols. */
  readonly isError: boolean;
  readonly fields: readonly Field[];
}
export interface EnumType extends Named {
  readonly type: 'enum';
  readonly symbols: readonly string[];
  readonly default: string | undefined;
}
interface FixedType extends Named {
  readonly type: 'fixed';
  readonly size: number;
}
export interface Field extends Attributes {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly type: AvroType;
  readonly doc: string | undefined;
  readonly default: Json | undefined;
  readonly order: 'ascending' | 'descending' | 'ignore';
}

export interface AvroSchema {
  readonly type: AvroType;
  /** The names of types that are defined in referenced schemas. */
  readonly references: readonly string[];
}

/** Describes a type for error messages. */
export function describe(type: AvroType): string {
  if (type.type === 'union') return `union of ${enumerate(type.branches.map(describe))}`;
  return 'name' in type ? `${type.type} ${type.name}` : type.type;
}
