/** Reads the rows of a captured table with their declared type, and reports where that disagrees with the database. */

import { AppError } from './errors.ts';
import { parsed, type Schema, type SchemaResult, UNCHECKED, validate } from './schema.ts';

type Row = Record<string, unknown>;
export type Warn = (fields: object, message: string) => void;

/** The text of a `timestamp without time zone`. */
const ZONELESS = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?$/;
/** The text of a `date`. */
const DAY = /^\d{4}-\d\d-\d\d$/;
/** A string literal that appends a time without a zone to a date. */
const APPENDED_TIME = /[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?['"`]/;
/** A method that returns a part of a `Date` in the local time zone. */
const LOCAL_GETTER = /\.(?:get(?:FullYear|Month|Date|Day)|toDateString|toLocaleDateString)\(/;
/** The arguments of a call of `Date` or one of its functions. */
const DATE_CALL = /\bDate(?:\.\w+)?\([^)]*/g;
/** A name that a function may read from a row, as in `row.name` or `({ name }) =>`. */
const FIELD = /(?<=\w\??\.)[A-Za-z_]\w*(?![\w(])|(?<=[{,]\s*)[A-Za-z_]\w*(?=\s*[,}:=])/g;
/** The text of a `bigint` or a `numeric`. */
const DECIMAL = /^-?\d+(?:\.\d+)?$/;
/** A number keeps every decimal of this many digits. */
const EXACT_DIGITS = 15;
/** Bounds the cost of watching a row. */
const WATCHED_MAX = 32;

/** In SQL, NULL is the absence of a value. A field that rejects null therefore gets its default, as a missing one does. */
export function rowSchemaOf(schema: Schema, table: string): Schema {
  if (schema === UNCHECKED) return schema;
  const what = `a row of ${table}`;
  const withDefaults = (row: unknown): SchemaResult => {
    const result = validate(schema, row, what);
    if (!result.issues || typeof row !== 'object' || row === null) return result;
    const rejected = result.issues.map(({ path: [step] = [] }) =>
      typeof step === 'object' ? step.key : step,
    );
    const kept = Object.entries(row).filter(
      ([column, value]) => value !== null || !rejected.includes(column),
    );
    if (kept.length === Object.keys(row).length) return result;
    const second = validate(schema, Object.fromEntries(kept), what);
    return second.issues ? result : second;
  };
  return { '~standard': { validate: withDefaults } };
}

/** Returns the column that an ORM would map to a field, such as `tenant_id` for `tenantId`. */
function columnFor(field: string, row: Row): string | undefined {
  const plain = (name: string) => name.replaceAll('_', '').toLowerCase();
  return Object.keys(row).find((column) => plain(column) === plain(field));
}

const significantDigitsOf = (text: string): string =>
  text
    .replace(/e.*|\D/g, '')
    .replace(/^0+/, '')
    .replace(/(?<!0)0+$/, '');

/** True if the text is a decimal, and the nearest number is written with other digits. */
const isRounded = (text: string): boolean =>
  text.length > EXACT_DIGITS &&
  DECIMAL.test(text) &&
  significantDigitsOf(text) !== significantDigitsOf(String(Number(text)));

/** Examines the rows that one view reads from one table. */
export class RowInspector {
  readonly #table: string;
  readonly #schema: Schema;
  readonly #queryText: string;
  readonly #warn: Warn;
  readonly #newestColumns: readonly string[];
  readonly #columns = new Set<string>();
  readonly #reportedFields = new Set<string>();
  readonly #checkedTimes = new Set<string>();
  readonly #checkedNulls = new Set<string>();
  readonly #checkedNumbers = new Set<string>();
  readonly #timeZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  /** For `typed` rows: the accessors that stand in for the fields which the query may read in vain. */
  readonly #watched = new Map<string, PropertyDescriptor>();

  constructor(
    table: string,
    schema: Schema,
    query: unknown,
    warn: Warn,
    newestColumns: readonly string[] = [],
  ) {
    this.#table = table;
    this.#schema = schema;
    this.#queryText = String(query);
    this.#warn = warn;
    this.#newestColumns = newestColumns;
    if (schema === UNCHECKED) for (const [field] of this.#queryText.matchAll(FIELD)) this.#watch(field);
  }

  /** Receives a copy of a row before the schema or the query does. */
  inspect(row: Row): void {
    const hasSchema = this.#schema !== UNCHECKED;
    for (const column in row) {
      const value = row[column];
      if (typeof value === 'string' && this.#timeZone !== 'UTC') {
        this.#checkTime(row, column, value);
        this.#checkDay(row, column, value);
      }
      if (hasSchema && value === null && !this.#checkedNulls.has(column)) this.#checkNull(row, column);
      if (hasSchema && (typeof value === 'string' || typeof value === 'bigint'))
        this.#checkNumber(row, column, value);
      if (this.#columns.has(column)) continue;
      if (hasSchema) this.#checkFields(row);
      // A function outside the text of the query may use the name that an ORM gives the column.
      else this.#watch(column.replace(/_+(.)/g, (_, letter: string) => letter.toUpperCase()));
      this.#columns.add(column);
    }
    for (const [field, accessor] of this.#watched)
      if (!(field in row)) Object.defineProperty(row, field, accessor);
  }

  /** Unlike a proxy, an accessor that is not enumerable leaves the row a plain object, and is never copied. */
  #watch(field: string): void {
    // An accessor would change the result of `'name' in row` and of `Object.hasOwn`, and serializers look for `toJSON`.
    const isTested =
      /['"]\s*in\b|hasOwn/.test(this.#queryText) &&
      ['"', "'"].some((quote) => this.#queryText.includes(`${quote}${field}${quote}`));
    if (isTested || field === 'toJSON' || this.#watched.size === WATCHED_MAX) return;
    const onMissing = (row: Row) => this.#onMissing(field, row);
    this.#watched.set(field, {
      configurable: true,
      get(this: Row) {
        return onMissing(this);
      },
      set(this: Row, value: unknown) {
        Object.defineProperty(this, field, { value, enumerable: true, writable: true });
      },
    });
  }

  /** A row from before a migration can lack a column or have its former name, so only another spelling that is still in use proves a mistake. */
  #onMissing(field: string, row: Row): void {
    const column = this.#newestColumns.includes(field) ? undefined : columnFor(field, row);
    // A function that uses both names may be prepared for a rename.
    if (column !== undefined && this.#queryText.includes(field) && !this.#queryText.includes(column))
      throw new AppError(
        'INVALID_SCHEMA',
        `the query reads the field "${field}" of the table ${this.#table}, but its column is "${column}". Rows have the names of the database, not those of an ORM, so correct the type`,
      );
    this.#reportField(field, row);
  }

  /** A schema with a default accepts a missing field, so this notes which ones it looks for. */
  #checkFields(row: Row): void {
    for (const column of Object.keys(row)) this.#columns.add(column);
    const note = (field: string | symbol): void => {
      if (typeof field === 'string' && !(field in row) && columnFor(field, row))
        this.#reportField(field, row);
    };
    this.#outputOf(
      new Proxy(
        { ...row },
        {
          get(target, field) {
            note(field);
            return Reflect.get(target, field);
          },
          has(target, field) {
            note(field);
            return field in target;
          },
        },
      ),
    );
  }

  #reportField(field: string, row: Row): void {
    if (this.#reportedFields.has(field)) return;
    this.#reportedFields.add(field);
    this.#warn(
      { table: this.#table, field, columns: Object.keys(row) },
      'A row has no column for a field that the view reads. Unless the row precedes that column, correct the declared type',
    );
  }

  /** Nothing says in which zone the application has written such a time, so it cannot be converted for the query. */
  #checkTime(row: Row, column: string, text: string): void {
    if (this.#checkedTimes.has(column) || !ZONELESS.test(text)) return;
    const localMs = Date.parse(text);
    if (localMs === Date.parse(`${text}Z`)) return;
    this.#checkedTimes.add(column);
    const field: unknown = Object(this.#outputOf({ ...row }))[column];
    const isLocal =
      field instanceof Date
        ? field.getTime() === localMs
        : field === text && this.#queryText.includes(column) && /\bDate\b/.test(this.#queryText);
    if (isLocal)
      this.#warn(
        { table: this.#table, column, timeZone: this.#timeZone },
        'A column has no time zone, so a Date reads it in the zone of this process, and results can differ from SQL. Run with TZ=UTC, or change the column to timestamptz',
      );
  }

  /** `new Date(day)` is midnight in UTC, which is still the previous day in a zone to the west. */
  #checkDay(row: Row, column: string, text: string): void {
    if (this.#checkedTimes.has(column) || !DAY.test(text)) return;
    const utcMs = Date.parse(text);
    const localMs = Date.parse(`${text}T00:00`);
    if (localMs === utcMs || Number.isNaN(utcMs)) return;
    this.#checkedTimes.add(column);
    const query = this.#queryText.includes(column) ? this.#queryText : '';
    const showsPreviousDay = localMs > utcMs && LOCAL_GETTER.test(query);
    const field: unknown = Object(this.#outputOf({ ...row }))[column];
    const isLocal =
      field instanceof Date
        ? field.getTime() === localMs || (field.getTime() === utcMs && showsPreviousDay)
        : field === text && isParsedIn(query, column) && (showsPreviousDay || APPENDED_TIME.test(query));
    if (isLocal)
      this.#warn(
        { table: this.#table, column, timeZone: this.#timeZone },
        'A date column is read in the time zone of this process, so results can be a day off. Run with TZ=UTC, or keep the date as text',
      );
  }

  #checkNull(row: Row, column: string): void {
    this.#checkedNulls.add(column);
    const field: unknown = Object(this.#outputOf({ ...row }))[column];
    if (field instanceof Date && field.getTime() === 0)
      this.#warn(
        { table: this.#table, column },
        'The schema turns a NULL into January 1, 1970. Declare the field as nullable',
      );
  }

  #checkNumber(row: Row, column: string, value: string | bigint): void {
    if (this.#checkedNumbers.has(column) || !isRounded(String(value))) return;
    this.#checkedNumbers.add(column);
    if (Object(this.#outputOf({ ...row }))[column] === Number(value))
      this.#warn(
        { table: this.#table, column },
        'The schema rounds a value that has more digits than a number can hold, so results can differ from SQL. Declare the field as a bigint or a string',
      );
  }

  /** The view applies the schema again, and reports its failures then. */
  #outputOf(row: Row): unknown {
    try {
      return parsed(this.#schema, row, `a row of ${this.#table}`);
    } catch {
      return undefined;
    }
  }
}

const isParsedIn = (query: string, column: string): boolean =>
  query.match(DATE_CALL)?.some((call) => call.includes(column)) ?? false;
