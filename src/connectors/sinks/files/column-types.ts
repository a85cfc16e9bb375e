/** Defines the Parquet column types, and maps schema types to them. */

import type { SchemaElement } from 'hyparquet-writer';
import type { TimeUnit } from '../../../values/times.ts';
import { type RecordType, type Type, withoutNull } from '../../../values/type.ts';

export type LeafType =
  /** A string column whose cells are JSON text. */
  | { readonly kind: 'json' }
  /**
   * A string column for scalars that no other Parquet type can hold, such as decimals with too many digits,
   * or enums whose unknown symbols appear as numbers.
   */
  | { readonly kind: 'text' }
  | { readonly kind: 'string' }
  | { readonly kind: 'bytes' }
  | { readonly kind: 'null' | 'boolean' | 'uuid' | 'date' }
  | { readonly kind: 'integer'; readonly bits: 32 | 64; readonly isUnsigned: boolean }
  | { readonly kind: 'float'; readonly bits: 32 | 64 }
  | { readonly kind: 'decimal'; readonly precision: number; readonly scale: number }
  | { readonly kind: 'time' | 'timestamp' | 'local-timestamp'; readonly unit: TimeUnit };

export type ColumnType =
  LeafType | { readonly kind: 'list' | 'map'; readonly items: ColumnType } | StructType;

export interface StructType {
  readonly kind: 'struct';
  readonly fields: ReadonlyMap<string, ColumnType>;
  /**
   * True if the schema allows undeclared properties. They are stored as JSON in an extra field,
   * `additionalProperties`.
   */
  readonly isOpen: boolean;
}

export const UNDECLARED = 'additionalProperties';

export const INT64: LeafType = { kind: 'integer', bits: 64, isUnsigned: false };
export const DOUBLE: LeafType = { kind: 'float', bits: 64 };
export const STRING: LeafType = { kind: 'string' };
const TEXT: LeafType = { kind: 'text' };
export const JSON_TEXT: LeafType = { kind: 'json' };
export const BYTES: LeafType = { kind: 'bytes' };
export const TIMESTAMP_MILLIS: LeafType = { kind: 'timestamp', unit: 'millis' };

/**
 * The maximum precision of a Parquet decimal column. DuckDB reads wider decimals as doubles, and Spark
 * rejects them.
 */
export const PRECISION_MAX = 38;
/**
 * The maximum number of nested types in one column. A column with more is written as JSON text, because named
 * types that reference each other can expand exponentially.
 */
const NODES_MAX = 1_000;

/**
 * Maps a schema type to a Parquet column type.
 * @param root the record type that contains the column, used to detect recursion
 */
export function columnTypeOf(declared: Type, nanosAs: 'nanos' | 'micros', root?: RecordType): ColumnType {
  let nodes = 0;
  const enclosing = new Set(root && [root]);
  const visit = (optional: Type): ColumnType => {
    const type = withoutNull(optional);
    if (++nodes > NODES_MAX) return JSON_TEXT;
    if (type.kind === 'array') return { kind: 'list', items: visit(type.items) };
    if (type.kind === 'map') return { kind: 'map', items: visit(type.values) };
    if (type.kind !== 'record') return leafTypeOf(type, nanosAs);
    const isOpen = type.isOpen ?? false;
    const isTaken = isOpen && type.fields.some(({ name }) => name === UNDECLARED);
    // Store the record as JSON text if it is recursive or empty, because Parquet has no such structs. Do the
    // same if one of its fields has the name that is reserved for undeclared properties.
    if (enclosing.has(type) || type.fields.length === 0 || isTaken) return JSON_TEXT;
    enclosing.add(type);
    const fields = new Map(type.fields.map((field) => [field.name, visit(field.type)]));
    enclosing.delete(type);
    return { kind: 'struct', fields: isOpen ? fields.set(UNDECLARED, JSON_TEXT) : fields, isOpen };
  };
  const type = visit(declared);
  return nodes > NODES_MAX ? JSON_TEXT : type;
}

function leafTypeOf(type: Type, nanosAs: TimeUnit): LeafType {
  switch (type.kind) {
    case 'boolean':
    case 'bytes':
    case 'uuid':
    case 'date':
      return { kind: type.kind };
    case 'string':
      return STRING;
    case 'enum':
    case 'interval':
      return TEXT;
    // Store every signed integer as INT64. If a schema evolves from int to long, the old and new files then
    // have the same column type and can be queried together.
    case 'integer':
      return type.isUnsigned
        ? { kind: 'integer', bits: type.bits === 64 ? 64 : 32, isUnsigned: true }
        : INT64;
    case 'number':
      return DOUBLE;
    case 'float':
      return { kind: 'float', bits: type.bits };
    case 'decimal': {
      const { precision = Number.POSITIVE_INFINITY, scale } = type;
      return precision <= PRECISION_MAX && scale !== undefined ? { kind: 'decimal', precision, scale } : TEXT;
    }
    case 'time':
    case 'timestamp':
    case 'local-timestamp':
      return { kind: type.kind, unit: type.unit === 'nanos' ? nanosAs : type.unit };
    default:
      return JSON_TEXT;
  }
}

/**
 * Merges two column types, or returns undefined if they conflict. Structs get the union of their fields;
 * other types must be equal.
 */
export function merged(one: ColumnType, other: ColumnType): ColumnType | undefined {
  if (one === other) return one;
  if (one.kind !== other.kind) return undefined;
  if ('items' in one && 'items' in other) {
    const items = merged(one.items, other.items);
    return items && { kind: one.kind, items };
  }
  if (one.kind !== 'struct' || other.kind !== 'struct')
    return Object.entries(one).every(([key, value]) => Reflect.get(other, key) === value) ? one : undefined;
  const fields = new Map(one.fields);
  for (const [name, type] of other.fields) {
    const both = merged(fields.get(name) ?? type, type);
    if (!both) return undefined;
    fields.set(name, both);
  }
  return { kind: 'struct', fields, isOpen: one.isOpen || other.isOpen };
}

/**
 * Returns the Parquet schema elements of a column and its nested fields. Fields are optional, so that later
 * schema versions can add and drop them.
 */
export function elementsOf(name: string, type: ColumnType): SchemaElement[] {
  const element = { name, repetition_type: 'OPTIONAL' } as const;
  switch (type.kind) {
    case 'list':
      return [
        { ...element, converted_type: 'LIST', num_children: 1 },
        { name: 'list', repetition_type: 'REPEATED', num_children: 1 },
        ...elementsOf('element', type.items),
      ];
    case 'map':
      return [
        { ...element, converted_type: 'MAP', num_children: 1 },
        { name: 'key_value', repetition_type: 'REPEATED', num_children: 2 },
        { name: 'key', repetition_type: 'REQUIRED', ...annotationOf(STRING) },
        ...elementsOf('value', type.items),
      ];
    case 'struct':
      return [
        { ...element, num_children: type.fields.size },
        ...[...type.fields].flatMap(([field, each]) => elementsOf(field, each)),
      ];
    default:
      return [{ ...element, ...annotationOf(type) }];
  }
}

const UNITS = { millis: 'MILLIS', micros: 'MICROS', nanos: 'NANOS' } as const;

function annotationOf(type: LeafType): Omit<SchemaElement, 'name'> {
  switch (type.kind) {
    case 'null':
      return { type: 'INT32', logical_type: { type: 'NULL' } };
    case 'boolean':
      return { type: 'BOOLEAN' };
    case 'string':
    case 'text':
    case 'json':
      return { type: 'BYTE_ARRAY', converted_type: 'UTF8' };
    case 'bytes':
      return { type: 'BYTE_ARRAY' };
    case 'uuid':
      return { type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16, logical_type: { type: 'UUID' } };
    case 'date':
      return { type: 'INT32', converted_type: 'DATE' };
    case 'integer':
      return type.isUnsigned
        ? { type: `INT${type.bits}`, converted_type: `UINT_${type.bits}` }
        : { type: 'INT64' };
    case 'float':
      return { type: type.bits === 32 ? 'FLOAT' : 'DOUBLE' };
    case 'decimal': {
      const { precision, scale } = type;
      const length = Math.ceil((precision * Math.log2(10) + 1) / 8);
      return {
        type: 'FIXED_LEN_BYTE_ARRAY',
        type_length: length,
        converted_type: 'DECIMAL',
        precision,
        scale,
      };
    }
    case 'time':
      return {
        type: type.unit === 'millis' ? 'INT32' : 'INT64',
        logical_type: { type: 'TIME', isAdjustedToUTC: false, unit: UNITS[type.unit] },
      };
    default: {
      const isAdjustedToUTC = type.kind === 'timestamp';
      const unit = UNITS[type.unit];
      const logical = { type: 'INT64', logical_type: { type: 'TIMESTAMP', isAdjustedToUTC, unit } } as const;
      // Older Parquet readers understand only `converted_type`. It implies UTC and has no nanosecond variant,
      // so it is set only where it applies.
      return isAdjustedToUTC && unit !== 'NANOS'
        ? { ...logical, converted_type: `TIMESTAMP_${unit}` }
        : logical;
    }
  }
}
