/**
 * Converts values for Parquet columns whose type a schema declares. A value that cannot be converted exactly
 * causes an error that names the field.
 */

import { conformScalar, Mismatch } from '../../../values/conform-scalar.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt, printJson, scalarText } from '../../../values/json.ts';
import { Decimal, floatOf, integerOf, isNumeric, type Numeric } from '../../../values/numbers.ts';
import { TimeValue } from '../../../values/times.ts';
import { describeType } from '../../../values/type.ts';
import { bare, type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import { type ColumnType, type LeafType, type StructType, UNDECLARED } from './column-types.ts';

/**
 * A Parquet value in a form that survives `v8.serialize`. Times are integers, decimals are unscaled, and `{
 * text }` is a JSON number.
 */
export type Cell =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | { readonly text: string }
  | readonly Cell[]
  | ReadonlyMap<string, Cell>;

/**
 * Converts a value to the type of a Parquet column.
 * @throws ValueError if the column cannot hold the value exactly
 */
export function cellOf(given: Value, type: ColumnType, path: string): Cell {
  if (given === null) return null;
  if (type.kind === 'json') return printJson(given);
  const value = bare(given);
  switch (type.kind) {
    case 'list':
      if (!isList(value)) throw typeMismatch(value, 'list', path);
      return value.map((item, index) => cellOf(item, type.items, `${path}[${index}]`));
    case 'map': {
      if (!isFields(value)) throw typeMismatch(value, 'map', path);
      const entries = new Map<string, Cell>();
      for (const [key, item] of value)
        entries.set(encodable(key, path), cellOf(item, type.items, `${path}.${key}`));
      return entries;
    }
    case 'struct':
      if (!isFields(value)) throw typeMismatch(value, 'struct', path);
      return structOf(value, type, path);
    case 'text':
      return isFields(value) || isList(value) ? printJson(value) : encodable(scalarText(value), path);
    default:
      return leafOf(value, type, path);
  }
}

function structOf(value: Fields, { fields, isOpen }: StructType, path: string): Cell {
  const cells = new Map<string, Cell>();
  let undeclared: Map<string, Value> | undefined;
  for (const [name, each] of value) {
    const type = isOpen && name === UNDECLARED ? undefined : fields.get(name);
    if (type) cells.set(name, cellOf(each, type, `${path}.${name}`));
    else if (isOpen) undeclared = (undeclared ?? new Map<string, Value>()).set(name, each);
    else throw new ValueError(`${path}.${name}`, 'the schema has no such field');
  }
  return undeclared ? cells.set(UNDECLARED, printJson(undeclared)) : cells;
}

function leafOf(
  value: Value,
  type: Exclude<LeafType, { readonly kind: 'json' | 'text' }>,
  path: string,
): Cell {
  if (type.kind === 'float' && isNumeric(value)) {
    // Rounding to 32 bits below loses nothing: only Avro and Protobuf declare such floats, and their values
    // already have 32 bits.
    const float = doubleOf(value);
    if (float === undefined) throw typeMismatch(value, 'double', path, 'it would be rounded');
    return type.bits === 32 ? Math.fround(float) : float;
  }
  if (value instanceof TimeValue && !isReadable(value))
    throw typeMismatch(value, 'timestamp', path, 'readers fail beyond 292,000 years from 1970');
  const result = conformScalar(value, type, false);
  if (result instanceof Mismatch) {
    const hint = value instanceof TimeValue && value.unit === 'nanos' ? '; see nanosAs' : '';
    throw typeMismatch(value, describeType(type), path, result.detail + hint);
  }
  if (result instanceof Decimal) return result.unscaled;
  if (result instanceof TimeValue) {
    const isInt32 = result.kind === 'date' || (result.kind === 'time' && result.unit === 'millis');
    return isInt32 ? Number(result.count) : result.count;
  }
  if (type.kind === 'integer' && type.bits === 64) return BigInt(result as number | bigint);
  // Convert UUIDs to lower case. The column's min/max statistics are computed by comparing the UUIDs as text,
  // and with mixed case that order would differ from the order of the stored bytes.
  return type.kind === 'uuid' ? String(result).toLowerCase() : (result as Cell);
}

const INT64_MAX = 2n ** 63n - 1n;

/**
 * Returns false for a millisecond timestamp that overflows 64 bits when DuckDB converts it to microseconds,
 * which fails the whole query. The largest int64 is allowed, because DuckDB reads it as infinity.
 */
const isReadable = ({ unit, count }: TimeValue): boolean =>
  unit !== 'millis' || count === INT64_MAX || BigInt.asIntN(64, count * 1_000n) === count * 1_000n;

/**
 * Converts a number to a double, or returns undefined if it would be rounded. An integer must be exactly
 * representable: 12345678901234567000 would be read back as 12345678901234567168.
 */
export function doubleOf(value: Numeric): number | undefined {
  const double = floatOf(value, 64);
  if (double === undefined || typeof value === 'number' || !isWrittenAsInteger(value)) return double;
  return BigInt(double) === BigInt(integerOf(value) ?? 0) ? double : undefined;
}

export const isWrittenAsInteger = (value: Numeric): boolean => /^-?\d+$/.test(String(value));

/** @throws ValueError unless UTF-8 can encode the text */
export function encodable(text: string, path: string): string {
  if (/\p{Surrogate}/u.test(text))
    throw typeMismatch(text, 'string', path, 'UTF-8 cannot encode a lone surrogate');
  return text;
}

function typeMismatch(value: Value, type: string, path: string, detail = ''): ValueError {
  const reason = `${excerpt(value)} does not fit the Parquet type ${type}${detail && `: ${detail}`}`;
  return new ValueError(path, `${reason} (content: record and format: json keep such values)`);
}

/**
 * Converts a cell for hyparquet-writer. Structs have no prototype, so that a field such as `constructor` is
 * not inherited.
 */
export function writable(cell: Cell | undefined, type: ColumnType): unknown {
  if (cell === undefined || cell === null) return null;
  if (type.kind === 'list') return (cell as readonly Cell[]).map((item) => writable(item, type.items));
  const entries = cell as ReadonlyMap<string, Cell>;
  if (type.kind === 'map')
    return Array.from(entries, ([key, item]) => ({ key, value: writable(item, type.items) }));
  if (type.kind !== 'struct') return cell;
  const struct: Record<string, unknown> = Object.create(null);
  for (const [name, field] of type.fields) struct[name] = writable(entries.get(name), field);
  return struct;
}
