/**
 * Reads the cells of a file for every command. It translates a cell that has one meaning into the notation that
 * `conform` accepts, and rejects a cell that has two, naming the option that decides. It leaves any other cell to
 * `conform`, which reports why it does not fit.
 */

import { booleanOf } from '../core/platform/text/booleans.ts';
import { base64Of } from './base64.ts';
import {
  type BytesNotation,
  DATE_ORDERS,
  type DateOrder,
  DECIMAL_MARKS,
  type DecimalMark,
  localizedBoolean,
  numberWith,
  timeWith,
} from './cell-notations.ts';
import { fieldsByName } from './conform.ts';
import { NULL_MARKERS } from './csv-cells.ts';
import { ValueError } from './errors.ts';
import { excerpt } from './json.ts';
import { Decimal, isNumberText, NumberLiteral, numberOfText } from './numbers.ts';
import { TimeValue } from './times.ts';
import { ANY, isNullable, type Type, withoutNull } from './type.ts';
import { isFields, isList, type Value } from './value.ts';

export interface CellOptions {
  readonly decimalMark?: DecimalMark | undefined;
  readonly dateOrder?: DateOrder | undefined;
  /** The zone of timestamps that have none: `Z` or an offset such as `+01:00`. */
  readonly timeZone?: string | undefined;
  /** The unquoted cell that means null. */
  readonly nullMarker?: string | undefined;
  readonly bytes?: BytesNotation | undefined;
  /** True for the text format of PostgreSQL and MySQL, which has tabs, and backslashes instead of quotes. */
  readonly backslashEscapes?: boolean | undefined;
  /**
   * Whether to remove the leading apostrophes with which `consume --format csv` escapes cells for
   * spreadsheets. If undefined, a cell that looks escaped is rejected as ambiguous.
   */
  readonly spreadsheet?: boolean | undefined;
  /** If true, the ambiguous cells that the first releases accepted are rejected. Otherwise they cause a warning. */
  readonly isStrict?: boolean | undefined;
}

const POSSIBLE_NULL = /^(null|\\N|#?n\/?a|none|nil|-)$/i;
/** Matches the only numbers that have another value with the other decimal mark. */
const AMBIGUOUS_NUMBER = /^[+\u2212-]?[1-9]\d{0,2}[.,]\d{3}$/;
const SET_MARK = 'set --decimal-mark point or --decimal-mark comma';
const POINT_ASSUMED = `numbers such as 2.000 are read as 2, not as 2000; ${SET_MARK}`;
const SET_BYTES = 'set --bytes base64, --bytes hex or --bytes text';
const DOTTED_DATE = /^\d\d?\.\d\d?\.\d{4}/;
/** The kinds of numbers, beginning with those that hold the most fractions. */
const NUMBER_KINDS = ['number', 'float', 'decimal', 'integer'];

/** One reader serves one file, because a cell can show that another was misread. */
export class CellReader {
  readonly #options: CellOptions;
  readonly #warn: (text: string) => void;
  /** The first number that was read with a decimal point by default, and the first that contradicts this. */
  #assumedPoint: string | undefined;
  #provenComma: string | undefined;
  /** The first date or boolean in the notation of a country that has the decimal comma. */
  #suggestsComma: string | undefined;
  /** Whether each of `NULL_MARKERS` was read as null or as text. */
  readonly #meansNull = new Map<string, boolean>();

  constructor(options: CellOptions, warn: (text: string) => void) {
    this.#options = options;
    this.#warn = warn;
  }

  /** True if an unquoted CSV cell marks a null in a field of this type. @throws ValueError */
  isNull(text: string, type: Type): boolean {
    const { nullMarker } = this.#options;
    if (nullMarker !== undefined) return text === nullMarker;
    if (!POSSIBLE_NULL.test(text)) return false;
    const isNull = !holdsText(type, text);
    const isKnown = NULL_MARKERS.includes(text);
    const remedy = `set --null-marker '${text}' if it means null`;
    if (isNull && !(isKnown && isNullable(type)))
      throw invalid(text, `is not a value of this field; ${remedy}`);
    if (!isKnown) return false;
    const choice = `${remedy}, or --null-marker '' if only empty cells do`;
    if (this.#meansNull.get(text) === !isNull || (!isNull && this.#options.isStrict))
      throw new ValueError('', `${text} is ambiguous in a column of text; ${choice}`);
    if (!isNull) this.#warn(`${text} is read as text; ${choice}`);
    this.#meansNull.set(text, isNull);
    return isNull;
  }

  /**
   * Translates the strings of a value that its type declares as something else.
   * @param separator the separator, if the value comes from a CSV file. Its cells then remain strings.
   * @throws ValueError
   */
  read(value: Value, declared: Type, separator?: string): Value {
    const type = withoutNull(declared);
    // In JSON, quotes select the branch of a union.
    if (type.kind === 'any' || (type.kind === 'union' && separator === undefined)) return value;
    if (typeof value === 'string') {
      if (type.kind === 'bytes') return this.#base64(value, separator);
      const text = this.#translated(value.trim(), type, separator) ?? value;
      if (separator !== undefined) this.#checkLocale(text === value ? '' : value.trim(), separator);
      const isUndecided =
        type.kind === 'integer' && !this.#options.decimalMark && AMBIGUOUS_NUMBER.test(text);
      return separator !== undefined || isUndecided ? text : unquoted(text, type);
    }
    // SQLite and MySQL export booleans to JSON as numbers.
    if (type.kind === 'boolean' && (value === 0 || value === 1)) return value === 1;
    if (type.kind === 'float' && type.bits === 64 && value instanceof NumberLiteral)
      return printedDouble(value);
    if (isList(value) && type.kind === 'array')
      return value.map((item, at) => this.#member(at, item, type.items));
    if (!isFields(value)) return value;
    let changed: Map<string, Value> | undefined;
    for (const [name, each] of value) {
      const read = this.#member(name, each, columnType(type, name) ?? ANY, separator);
      if (read !== each) changed = (changed ?? new Map(value)).set(name, read);
    }
    return changed ?? value;
  }

  #member(step: string | number, value: Value, type: Type, separator?: string): Value {
    try {
      return this.read(value, type, separator);
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      const rest = error.path.replace(/^(?=[^[])/, '.');
      throw new ValueError((typeof step === 'number' ? `[${step}]` : step) + rest, error.reason);
    }
  }

  #translated(text: string, type: Type, separator: string | undefined): string | undefined {
    switch (type.kind) {
      case 'boolean':
        return (
          /^[tfyn01]$/i.test(text) ? /[ty1]/i.test(text) : (booleanOf(text) ?? localizedBoolean(text))
        )?.toString();
      case 'integer':
        return this.#number(text, 0, separator);
      case 'decimal':
        return this.#number(text, type.scale, separator);
      case 'number':
      case 'float':
        return this.#number(text, undefined, separator) ?? notFinite(text);
      case 'date':
      case 'time':
      case 'timestamp':
      case 'local-timestamp':
        return this.#time(text, type.kind);
      case 'string':
        return this.#formatted(text, type.format);
      case 'union': {
        if (type.branches.some((branch) => branch.type.kind === 'string')) return undefined;
        const [widest] = NUMBER_KINDS.flatMap((kind) =>
          type.branches.filter((each) => each.type.kind === kind),
        );
        return widest && /[.,]/.test(text) ? this.#translated(text, widest.type, separator) : undefined;
      }
      default:
        return undefined;
    }
  }

  /** Doubts an assumed decimal point if a cell that had to be translated suggests a decimal comma. */
  #checkLocale(cell: string, separator: string): void {
    const { backslashEscapes, nullMarker, isStrict } = this.#options;
    // A database writes a decimal point with any style of dates.
    if (backslashEscapes || (separator === ',' && nullMarker !== undefined)) return;
    if (cell && (DOTTED_DATE.test(cell) || localizedBoolean(cell) !== undefined))
      this.#suggestsComma ??= cell;
    if (!this.#assumedPoint || !this.#suggestsComma) return;
    if (isStrict) throw ambiguousBeside(this.#assumedPoint, this.#suggestsComma);
    this.#warn(POINT_ASSUMED);
  }

  #base64(cell: string, separator: string | undefined): string {
    const { bytes, spreadsheet, isStrict } = this.#options;
    if (bytes === 'base64') return cell;
    if (bytes === 'text') return base64Of(new TextEncoder().encode(cell));
    const text = cell.trim();
    if (bytes === 'hex') return base64OfHex(text.replace(/^[\\0]x/, '')) ?? contradicts(cell, '--bytes hex');
    if (text.startsWith('\\x')) return base64OfHex(text.slice(2)) ?? cell;
    // JSON and the exports of `consume` have base64, but SQLite and MySQL print the bytes themselves.
    if (separator === undefined || spreadsheet || cell === '' || cell.endsWith('=')) return cell;
    if (isStrict) throw invalid(cell, `is ambiguous in a field of bytes; ${SET_BYTES}`);
    this.#warn(`bytes are read as base64; ${SET_BYTES}`);
    return cell;
  }

  #number(text: string, scale: number | undefined, separator: string | undefined): string | undefined {
    const { decimalMark, isStrict, backslashEscapes } = this.#options;
    const isAmbiguous = AMBIGUOUS_NUMBER.test(text);
    if (decimalMark !== 'comma' && !isAmbiguous && isNumberText(text)) return text;
    const readings = { point: numberWith('point', text), comma: numberWith('comma', text) };
    const { point, comma } = readings;
    if ((point ?? comma) === undefined) return undefined;
    if (decimalMark) return readings[decimalMark] ?? contradicts(text, `--decimal-mark ${decimalMark}`);
    if (isAmbiguous) {
      // The point is the default. Two things speak against it: more decimal places than the field has, and semicolons,
      // which spreadsheets write where the comma is the decimal mark.
      const excess = text.slice(-3).slice(scale ?? 3);
      const doubts = Number(excess !== '') + Number(separator === ';');
      if (text.includes(',') || Number(excess) > 0 || doubts > (isStrict ? 0 : 1))
        throw invalid(
          text,
          `is ${point} with a decimal point and ${comma} with a decimal comma; ${SET_MARK}`,
        );
      // Spreadsheets write tabs with either mark.
      if (doubts > 0 || (separator === '\t' && !backslashEscapes)) this.#warn(POINT_ASSUMED);
      this.#assumedPoint ??= text;
    } else if (point === undefined) this.#provenComma ??= text;
    if (this.#assumedPoint && this.#provenComma) throw ambiguousBeside(this.#assumedPoint, this.#provenComma);
    return point ?? comma;
  }

  #time(text: string, kind: string): string | undefined {
    const iso = PLAIN_TIME.test(text) ? text : this.#isoOf(text);
    if (iso === undefined) return undefined;
    if (kind === 'date') return iso.replace(/T00:00(:00(\.0+)?)?$/, '');
    if (kind !== 'timestamp' || !/T[\d:.]+$/.test(iso)) return iso;
    const { timeZone } = this.#options;
    if (timeZone === undefined)
      throw invalid(text, 'has no time zone; set --time-zone, such as UTC or +01:00');
    return iso + timeZone;
  }

  #isoOf(text: string): string | undefined {
    const [dmy, mdy] = DATE_ORDERS.map((order) => timeWith(order, text)).map(
      (iso) => iso && TimeValue.parse(iso) && iso,
    );
    if (dmy === mdy) return dmy;
    const { dateOrder } = this.#options;
    if (dateOrder) return { dmy, mdy }[dateOrder] ?? contradicts(text, `--date-order ${dateOrder}`);
    if (!dmy || !mdy) return dmy ?? mdy;
    throw invalid(
      text,
      'is a date whose order of day and month is ambiguous; set --date-order dmy or --date-order mdy',
    );
  }

  /** A date in JSON Schema is a string, which is stored as written if it is valid. */
  #formatted(text: string, format: string | undefined): string | undefined {
    if (!isDateFormat(format) || VALID_STRINGS[format].test(text)) return undefined;
    // RFC 3339 has no negative years.
    if (/ BC$/i.test(text)) return undefined;
    // RFC 3339 requires the seconds, and the minutes of the zone.
    return this.#time(text, format === 'date' ? format : 'timestamp')
      ?.replace(/(T\d\d:\d\d)(?!:)/, '$1:00')
      .replace(/(T.*[+-]\d\d)(\d\d)?$/, (_, start, minutes = '00') => `${start}:${minutes}`);
  }
}

const VALID_STRINGS = {
  date: /^\d{4}-\d\d-\d\d$/,
  'date-time': /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:[\d.]+(Z|[+-]\d\d:\d\d)$/i,
};

const isDateFormat = (format: string | undefined): format is keyof typeof VALID_STRINGS =>
  format === 'date' || format === 'date-time';

/** Most times are written like this, and are then parsed only once, by `conform`. */
const PLAIN_TIME = /^\d{4}-\d\d-\d\d(T\d\d:[\d:.]+Z?)?$/;

/**
 * Returns the values that a cell can have if it counts something, as an offset does. Such a cell has no fraction, so
 * `1.234` has one value, but `5.000` has two. `1.2E+06` has none, because it has lost digits.
 */
export function countsIn(text: string, { decimalMark }: CellOptions): number[] {
  const unpadded = text.replace(/^0+(?=\d)/, '');
  const readings = (decimalMark ? [decimalMark] : DECIMAL_MARKS).map(
    (mark) => numberWith(mark, unpadded) ?? '',
  );
  return [...new Set(readings.filter((each) => /^\d+(\.0+)?$/.test(each)).map(Number))].filter(
    Number.isSafeInteger,
  );
}

/** Returns the type of a column in rows of the given type, or undefined if such rows cannot have the column. */
export function columnType(row: Type, name: string): Type | undefined {
  if (row.kind === 'record') return fieldsByName(row).get(name)?.type ?? (row.isOpen ? ANY : undefined);
  if (row.kind === 'map') return row.values;
  if (row.kind !== 'union') return row.kind === 'any' ? ANY : undefined;
  const types = row.branches.flatMap(({ type }) => columnType(type, name) ?? []);
  if (types.length < 2) return types[0];
  return {
    kind: 'union',
    branches: types.flatMap((type) => (type.kind === 'union' ? type.branches : { name, type })),
  };
}

/** True if a field of this type can store the cell as it is written. */
export function holdsText(type: Type, text: string): boolean {
  if (type.kind === 'union') return type.branches.some((branch) => holdsText(branch.type, text));
  if (type.kind === 'enum') return type.symbols.includes(text);
  if (type.kind === 'string') return !isDateFormat(type.format);
  // `NULL` is valid base64.
  return type.kind === 'any' || (type.kind === 'bytes' && text !== '\\N');
}

function unquoted(text: string, { kind }: Type): Value {
  if (kind === 'boolean' && (text === 'true' || text === 'false')) return text === 'true';
  return kind !== 'decimal' && NUMBER_KINDS.includes(kind) && isNumberText(text) ? numberOfText(text) : text;
}

/** `sqlite3 -json` prints a double with 20 digits, of which the last two can be wrong. */
function printedDouble(literal: NumberLiteral): Value {
  const { text } = literal;
  if (text.length < 19 || !text.includes('.')) return literal;
  const written = Decimal.parse(text);
  const exact = Decimal.parse(Number(text).toPrecision(25));
  if (!written || !exact || written.precision > 20) return literal;
  const error = Number(written.minus(exact).toString());
  return Math.abs(error / Number(text)) < 1e-18 ? Number(text) : literal;
}

function notFinite(text: string): string | undefined {
  if (/^nan$/i.test(text)) return 'NaN';
  return /^[+-]?inf(inity)?$/i.test(text) ? `${text.startsWith('-') ? '-' : ''}Infinity` : undefined;
}

function base64OfHex(text: string): string | undefined {
  if (text.length % 2 !== 0 || /[^\da-f]/i.test(text)) return undefined;
  const bytes = new Uint8Array(text.length / 2);
  return base64Of(bytes.map((_, at) => Number.parseInt(text.slice(2 * at, 2 * at + 2), 16)));
}

const invalid = (text: string, problem: string): ValueError =>
  new ValueError('', `${excerpt(text)} ${problem}`);

const ambiguousBeside = (number: string, other: string): ValueError =>
  invalid(number, `is ambiguous in a file that has ${excerpt(other)}; ${SET_MARK}`);

function contradicts(text: string, option: string): never {
  throw invalid(text, `does not fit ${option}`);
}
