/**
 * Infers the type of a Parquet column that no schema declares. The column gets the narrowest type that holds
 * all of its values in the file exactly.
 */

import { printJson } from '../../../values/json.ts';
import { Decimal, NumberLiteral } from '../../../values/numbers.ts';
import { Interval, TimeValue } from '../../../values/times.ts';
import { Branch, isFields, isList, type Value } from '../../../values/value.ts';
import { type Cell, doubleOf, encodable, isWrittenAsInteger } from './cells.ts';
import {
  BYTES,
  DOUBLE,
  INT64,
  type LeafType,
  PRECISION_MAX,
  STRING,
  TIMESTAMP_MILLIS,
} from './column-types.ts';

/** The expected type of a column with `valueTypes: legacy`. A value of another type widens the column. */
export type Hint = 'boolean' | 'integer' | 'double' | 'timestamp' | 'string' | 'bytes';

/**
 * Converts a value to a cell of an inferred column. Lists and objects become JSON text.
 * @throws ValueError
 */
export function inferredCellOf(value: Value, path: string): Cell {
  if (typeof value === 'string') return encodable(value, path);
  if (isFields(value) || isList(value) || value instanceof Branch) return printJson(value);
  if (value instanceof Decimal) return new NumberLiteral(String(value));
  return value instanceof TimeValue || value instanceof Interval ? String(value) : value;
}

export class InferredColumn {
  readonly #kinds = new Set<'boolean' | 'number' | 'string' | 'bytes'>();
  readonly #hints = new Set<Hint>();
  #isInt64 = true;
  #isDouble = true;
  /**
   * The largest numbers of digits seen in this column before (`#wholeDigits`) and after (`#scale`) the
   * decimal point.
   */
  #wholeDigits = 0;
  #scale = 0;
  /**
   * The largest absolute value among the column's safe integers. A DECIMAL column needs the maximum number of
   * digits, and tracking the largest integer avoids counting the digits of each one.
   */
  #largestInteger = 0;

  expect(hint: Hint): void {
    this.#hints.add(hint);
    this.#kinds.add(hint === 'integer' || hint === 'double' || hint === 'timestamp' ? 'number' : hint);
  }

  add(cell: Cell): void {
    if (cell === null) return;
    if (typeof cell === 'string') this.#kinds.add('string');
    else if (typeof cell === 'boolean') this.#kinds.add('boolean');
    else if (cell instanceof Uint8Array) this.#kinds.add('bytes');
    // With legacy value types, a Protobuf uint64 of 2^63 or more is stored as text.
    else if (typeof cell === 'bigint' && BigInt.asIntN(64, cell) !== cell) this.#kinds.add('string');
    else this.#addNumber(cell as number | bigint | NumberLiteral);
  }

  #addNumber(value: number | bigint | NumberLiteral): void {
    this.#kinds.add('number');
    if (typeof value === 'number' && Number.isSafeInteger(value)) {
      this.#largestInteger = Math.max(this.#largestInteger, Math.abs(value));
      return;
    }
    const text = String(value);
    const isNegative = text.startsWith('-');
    if (typeof value === 'number' && Number.isFinite(value) && !text.includes('e')) {
      // Fast path: count the digits of a plain fraction without creating a bigint.
      const point = text.indexOf('.');
      this.#isInt64 = false;
      this.#widen(
        (point < 0 ? text.length : point) - Number(isNegative),
        point < 0 ? 0 : text.length - point - 1,
      );
      return;
    }
    const exact = Decimal.parse(text);
    const isInteger = exact !== undefined && isWrittenAsInteger(value);
    this.#isInt64 &&= isInteger && BigInt.asIntN(64, exact.unscaled) === exact.unscaled;
    this.#isDouble &&= doubleOf(value) !== undefined;
    this.#widen(exact ? exact.precision - exact.scale : Number.POSITIVE_INFINITY, exact?.scale ?? 0);
  }

  #widen(wholeDigits: number, scale: number): void {
    this.#wholeDigits = Math.max(this.#wholeDigits, wholeDigits);
    this.#scale = Math.max(this.#scale, scale);
  }

  get type(): LeafType {
    const [kind, other] = this.#kinds;
    if (kind === undefined) return { kind: 'null' };
    if (other || kind === 'string') return STRING;
    if (kind !== 'number') return kind === 'bytes' ? BYTES : { kind };
    if (this.#hints.has('double')) return DOUBLE;
    if (this.#isInt64) return this.#hints.has('timestamp') ? TIMESTAMP_MILLIS : INT64;
    if (this.#isDouble) return DOUBLE;
    const isDecimal =
      Math.max(this.#wholeDigits, String(this.#largestInteger).length) + this.#scale <= PRECISION_MAX;
    return isDecimal ? { kind: 'decimal', precision: PRECISION_MAX, scale: this.#scale } : STRING;
  }
}

/** Converts a cell of an inferred column for hyparquet-writer, once the column's type is final. */
export function fitted(cell: Cell | undefined, type: LeafType): unknown {
  if (cell === undefined || cell === null) return null;
  const value = typeof cell === 'object' && 'text' in cell ? new NumberLiteral(cell.text) : (cell as Value);
  switch (type.kind) {
    case 'string':
      return typeof value === 'string' ? value : printJson(value);
    case 'integer':
    case 'timestamp':
      return BigInt(value instanceof NumberLiteral ? value.text : (value as number | bigint));
    case 'float':
      return typeof value === 'number' ? value : Number(String(value));
    case 'decimal':
      return Decimal.parse(String(value))?.withScale(type.scale)?.unscaled;
    default:
      return value;
  }
}
