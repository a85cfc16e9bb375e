/** Converts a record to a row of a table. The result depends on the record and the table alone, never on other records. */

import { isUtf8 } from 'node:buffer';
import { text } from '../../../client/node.ts';
import { KEY_NULL_HEADER } from '../../../values/column-headers.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt } from '../../../values/json.ts';
import { NANOS_PER, TimeValue } from '../../../values/times.ts';
import { ANY, type Type } from '../../../values/type.ts';
import { bare, type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import { quoted } from '../../postgres/database.ts';
import { UNAVAILABLE } from '../debezium.ts';
import type { LegacyValues } from '../files/legacy-values.ts';
import type { CommonSettings } from '../settings.ts';
import {
  headerOf,
  isFromSource,
  isSourceDelete,
  KEY_COLUMN_HINT,
  streamKeyOf,
  templateKeyOf,
} from '../source-keys.ts';
import type { SinkRecord, SinkValue } from '../store.ts';
import { isGuessable, newColumnType } from './column-types.ts';
import { copyRowOf } from './copies.ts';
import { RecordFields, VALUE_COLUMN } from './fields.ts';
import { literalOf } from './literals.ts';
import {
  descriptionOf,
  type SourceFields,
  sourceKeyOf,
  sourceLiteralOf,
  sourceRowOf,
} from './source-rows.ts';
import { type Column, columnNameFault, type Row, type Table, type TableSettings } from './table.ts';

export type RowSettings = TableSettings &
  Pick<CommonSettings, 'keys' | 'values' | 'unwrap'> & {
    /**
     * Decodes values for JSON columns that use the representation of earlier releases (`valueTypes: legacy`).
     */
    readonly legacy?: LegacyValues | undefined;
  };

const STRING: Type = { kind: 'string' };
const NULL_KEY: SinkValue = { value: null, type: ANY };
const NULL_GROUP =
  'the record belongs to a null group, but this column of the primary key cannot be NULL. Replace the primary key with ' +
  'UNIQUE NULLS NOT DISTINCT on nullable columns and list them in primaryKey, or set keyColumn, or filter out the null group';
const NONE: readonly never[] = [];
/**
 * Matches a text key that is probably serialized data: it starts like a JSON object or string, or with the
 * magic byte of a schema id.
 */
const ENCODED_KEY = /^\s*[{"]|^\0/;

/**
 * Returns true if the record's value is null or is the JSON text `null`. The JSON text is used if available,
 * because reading `value` may convert the whole document.
 */
export const isTombstone = ({ typedValue: given }: SinkRecord): boolean =>
  !given || (given.json === undefined ? given.value === null : given.json.trim() === 'null');

/**
 * Converts a record to a row. Returns undefined for a tombstone in insert mode, or for a tombstone whose
 * table does not exist yet.
 * @throws ValueError if the table cannot store the record exactly
 */
export function rowOf(record: SinkRecord, table: Table, settings: RowSettings): Row | undefined {
  if (settings.mode === 'copy') return copyRowOf(record, table, settings);
  const isDescribed = hasSourceHeaders(record, settings);
  const unwraps = isDescribed && (settings.unwrap !== undefined || hasNoEnvelope(table, settings));
  const value = isTombstone(record) || (unwraps && isDeleteEvent(record)) ? null : record.typedValue;
  if (!value && (settings.mode === 'insert' || table.origin === 'planned')) return undefined;
  const row = new RowBuilder(table, settings);
  const isRow = unwraps || (isDescribed && descriptionOf(record)?.format === 'rows');
  const fields = value && isRow ? sourceRowOf(record, settings.unwrap !== undefined) : undefined;
  row.isExact = value ? fields !== undefined : isDescribed;
  if (value) row.addValue(fields ? row.described(fields) : value, record);
  if (table.keyColumn !== undefined) row.addRecordKey(table.keyColumn, record);
  if (table.primaryKey.length > 0 && (value || table.keyColumn === undefined)) row.addKey(record);
  return row;
}

/** True for a record of the PostgreSQL source, unless the settings store its key or value in another form. */
export const hasSourceHeaders = (record: SinkRecord, { keys, values }: RowSettings): boolean =>
  values === 'json' && (keys === 'text' || keys === 'json') && isFromSource(record);

function isDeleteEvent(record: SinkRecord): boolean {
  const event = isSourceDelete(record) ? (record.typedValue?.value ?? null) : null;
  return isFields(event) && event.get('op') === 'd';
}

/** True if the table would reject every change event as it is, so that the row within it must be meant. */
const hasNoEnvelope = ({ origin, byName }: Table, { mode, columns }: RowSettings): boolean =>
  mode === 'upsert' && origin === 'foreign' && !columns && !(byName.has('op') && byName.has('ts_ns'));

class RowBuilder implements Row {
  action: Row['action'] = 'delete';
  readonly literals: (string | null | undefined)[] = [];
  unchanged: readonly Column[] = NONE;
  newColumns: readonly Column[] = NONE;
  isExact = false;
  #source: SourceFields | undefined;
  readonly #table: Table;
  readonly #settings: RowSettings;

  constructor(table: Table, settings: RowSettings) {
    this.#table = table;
    this.#settings = settings;
  }

  /** Returns fields of the source as a value, and keeps their types for its conversion. */
  described(fields: SourceFields): SinkValue {
    this.#source = fields;
    const value = new Map<string, Value>();
    const unavailable: string[] = [];
    for (const [name, field] of fields) {
      if (field.text === null) unavailable.push(name);
      else value.set(name, field.value);
    }
    return { value, type: ANY, unavailable };
  }

  addValue(given: SinkValue, record: SinkRecord): void {
    const { legacy } = this.#settings;
    const legacyFields = legacy && legacyFieldsOf(record, legacy);
    this.action = 'write';
    const fields = new RecordFields(given, VALUE_COLUMN);
    for (const [name, field] of fields.values) {
      const column = this.#table.byName.get(name) ?? this.#columnFor(fields, name, field);
      if (!column) continue;
      const earlier = column.isLegacy ? legacyFields?.get(column.name) : undefined;
      const value = earlier ?? fields.valueFor(column, name, field);
      if (this.#table.origin === 'sink') this.#checkGuess(column, name, bare(value));
      this.#set(column, name, value);
    }
    // When adding columns, also add those that the schema declares but this record lacks.
    if (this.newColumns.length > 0) for (const name of fields.declared) this.#columnFor(fields, name, null);
    if (given.unavailable) this.#keep(given.unavailable);
  }

  /** Stores the whole key of the record in a column. */
  addRecordKey(name: string, { source: { key } }: SinkRecord): void {
    if (!key || !isUtf8(key))
      throw new ValueError(name, 'keyColumn requires a record key that is UTF-8 text');
    const value = text(key);
    const column = this.#columnFor(new RecordFields({ value, type: STRING }, name), name, value) as Column;
    this.literals[column.index] = literalOf(value, column.type, false, name);
  }

  /**
   * Copies fields of the record key into the columns that the record value did not set. A text or bytes key
   * is decoded only if a primary key column is still missing.
   */
  addKey(record: SinkRecord): void {
    const { keys } = this.#settings;
    const { primaryKey } = this.#table;
    const nulls = headerOf(record, KEY_NULL_HEADER);
    // Unless the key has a null, it replaces a null of the value.
    const isComplete = this.#missingKey((column) => nulls !== undefined && column.takesNullKey) === undefined;
    if (isComplete && (keys === 'text' || keys === 'bytes')) return;
    const ofTemplate =
      this.action === 'delete'
        ? (streamKeyOf(record, primaryKey) ?? templateKeyOf(record, primaryKey))
        : undefined;
    const ofSource =
      this.action === 'delete' && this.isExact
        ? sourceKeyOf(record, this.#table, keys === 'json')
        : undefined;
    let key: SinkValue | null;
    try {
      key =
        nulls === 'all'
          ? NULL_KEY
          : (ofTemplate ?? (ofSource ? this.described(ofSource) : record.typedKey()));
    } catch (error) {
      if (isComplete) return;
      throw error;
    }
    try {
      if (key) this.#fillFrom(key, nulls !== undefined);
      const missing = this.#missingKey((column) => column.takesNullKey);
      if (missing !== undefined) {
        const isNull = nulls === 'all' || (nulls && this.literals[this.#find(missing)?.index ?? -1] === null);
        throw new ValueError(
          missing,
          isNull ? NULL_GROUP : 'neither the value nor the key has this column of the primary key',
        );
      }
    } catch (error) {
      if (!(error instanceof ValueError) || error.reason === NULL_GROUP) throw error;
      const hint = isFromSource(record)
        ? 'mode: copy accepts any key of the source'
        : `the key is read with keys: ${keys}`;
      const more = this.action === 'delete' ? `; ${KEY_COLUMN_HINT}` : '';
      throw new ValueError(error.path, `${error.reason} (${hint})${more}`);
    }
    // The key looks like JSON or schema-encoded data but was read as text, so the `keys` setting is probably
    // wrong and the key may match no row. Make the delete fail in that case instead of silently doing
    // nothing.
    if (this.action === 'delete' && keys === 'text' && !ofSource && ENCODED_KEY.test(String(key?.value)))
      this.action = 'delete-existing';
  }

  #fillFrom(key: SinkValue, hasNull: boolean): void {
    const { primaryKey } = this.#table;
    const fields = new RecordFields(key, primaryKey[0] ?? VALUE_COLUMN);
    for (const [name, value] of fields.values) {
      const isKey = fields.columnNames(name).some((each) => primaryKey.includes(each));
      if (!isKey && this.action === 'delete') continue;
      const column = this.#columnFor(fields, name, value);
      const present = column && this.literals[column.index];
      if (column && (present === undefined || (present === null && isKey && !(hasNull && fields.isScalar))))
        this.#set(column, name, fields.valueFor(column, name, value));
    }
  }

  #missingKey(mayBeNull: (column: Column) => boolean | undefined): string | undefined {
    return this.#table.primaryKey.find((name) => {
      const column = this.#find(name);
      const literal = column && this.literals[column.index];
      return literal === null ? !mayBeNull(column as Column) : literal === undefined;
    });
  }

  #find(name: string): Column | undefined {
    return this.#table.byName.get(name) ?? this.newColumns.find((column) => column.name === name);
  }

  /**
   * Returns the column of a field, and adds it to `newColumns` if the table lacks it. Returns undefined if
   * the `columns` setting excludes the field, or if the value is null and no column can be added.
   */
  #columnFor(fields: RecordFields, field: string, value: Value): Column | undefined {
    const names = fields.columnNames(field);
    for (const name of names) {
      const found = this.#find(name);
      if (found) return found;
    }
    // Earlier releases stored all members of a Protobuf oneof in one column, named after the oneof. Use that
    // column if it exists.
    const ofOneof = this.#find(fields.oneofOf(field) ?? '');
    if (ofOneof) return ofOneof;
    const { columns: listed } = this.#settings;
    const { name: table, origin, primaryKey, keyColumn, columns } = this.#table;
    const configured = names.find(
      (name) => primaryKey.includes(name) || name === keyColumn || listed?.includes(name),
    );
    const name = configured ?? (listed ? undefined : names.at(-1));
    const type = newColumnType({ value, type: fields.typeOf(field) });
    if (name === undefined || !type) return undefined;
    const addition = `ALTER TABLE ${table} ADD COLUMN ${quoted(name)} ${type.sql}`;
    const fault =
      columnNameFault(name) ??
      (origin === 'foreign' ? `the table ${table} has no such column; run ${addition}` : undefined) ??
      (columns.length + this.newColumns.length < COLUMNS_MAX
        ? undefined
        : `a table has up to ${COLUMNS_MAX} columns`);
    if (fault && bare(value) === null) return undefined;
    if (fault) throw new ValueError(field, `${fault}, or list the fields to write in columns`);
    const index = columns.length + this.newColumns.length;
    const column: Column = { name, index, type, declared: type.sql, hasDefault: false };
    this.newColumns = [...this.newColumns, column];
    return column;
  }

  #checkGuess({ type }: Column, name: string, value: Value): void {
    if (typeof value !== 'string' || !isGuessable(type)) return;
    const cause = `the sink chose ${type.sql} for this column from an earlier value`;
    throw new ValueError(name, `${excerpt(value)} is text, but ${cause}; change the column's type to text`);
  }

  #set(column: Column, name: string, value: Value): void {
    const field = this.#source?.get(name);
    if (field) {
      // The table computes the value that the source's table has computed.
      if (column.generated !== 'expression')
        this.literals[column.index] = sourceLiteralOf(field, column.type, name);
      return;
    }
    if (column.generated) {
      if (bare(value) === null) return;
      // An INSERT can set a GENERATED ALWAYS identity column, but an UPDATE cannot. The column is therefore
      // writable only in insert mode, or as part of the primary key, which an upsert never changes.
      const { primaryKey } = this.#table;
      const isWritable = primaryKey.length === 0 || primaryKey.includes(column.name);
      if (column.generated === 'expression' || !isWritable)
        throw new ValueError(name, 'the column is GENERATED ALWAYS; list the other fields in columns');
    }
    const isDebezium = this.#settings.unwrap === 'debezium';
    this.literals[column.index] = literalOf(value, column.type, isDebezium, name);
  }

  #keep(names: readonly string[]): void {
    const { byName, primaryKey } = this.#table;
    const [first] = names.filter((name) => this.#settings.columns?.includes(name) ?? true);
    if (first === undefined) return;
    if (primaryKey.length === 0) throw new ValueError(first, UNAVAILABLE);
    this.action = 'update';
    this.unchanged = names.flatMap((name) => byName.get(name) ?? []);
  }
}

/** PostgreSQL's maximum number of columns per table. */
const COLUMNS_MAX = 1_600;

/**
 * Returns a record's fields in the representation of `valueTypes: legacy`, keyed by column name. Returns
 * undefined for JSON records, which that setting does not affect. As in earlier releases, nested Avro times and
 * Protobuf enums are numbers, and Avro decimals are bytes. Changing that within a column would break queries.
 * @throws ValueError
 */
function legacyFieldsOf(record: SinkRecord, legacy: LegacyValues): Fields | undefined {
  const given = legacy.of(record.typedValue, record);
  if (!given || given === record.typedValue) return undefined;
  const value = given.schemaType === 'PROTOBUF' ? withoutInternals(given.value) : given.value;
  return isFields(value) ? value : new Map([[VALUE_COLUMN, value]]);
}

/**
 * Removes the internal properties `$typeName` and `$unknown` from a decoded Protobuf message. A
 * `google.protobuf.Timestamp` becomes ISO 8601 text, except inside a list.
 */
function withoutInternals(value: Value, isInList = false): Value {
  if (isList(value)) return value.map((item) => withoutInternals(item, true));
  if (!isFields(value)) return value;
  if (!isInList && value.get('$typeName') === 'google.protobuf.Timestamp') {
    const part = (name: string): bigint => BigInt(String(value.get(name)));
    const text = String(
      new TimeValue('timestamp', part('seconds') * NANOS_PER.seconds + part('nanos'), 'nanos'),
    );
    return text.replace(/(?:\.(\d+))?Z$/, (_, digits = '') => `.${digits.padEnd(6, '0')}Z`);
  }
  const fields = [...value].filter(([name]) => name !== '$typeName' && name !== '$unknown');
  return new Map(fields.map(([name, each]) => [name, withoutInternals(each, isInList)]));
}
