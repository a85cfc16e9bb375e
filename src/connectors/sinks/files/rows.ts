/** Converts records to Parquet rows for `valueTypes: logical`. */

import { ValueError } from '../../../values/errors.ts';
import { type Type, withoutNull } from '../../../values/type.ts';
import { type Fields, isFields, type Value } from '../../../values/value.ts';
import type { SinkRecord } from '../store.ts';
import { type Cell, cellOf, encodable } from './cells.ts';
import {
  BYTES,
  type ColumnType,
  columnTypeOf,
  INT64,
  JSON_TEXT,
  STRING,
  TIMESTAMP_MILLIS,
} from './column-types.ts';
import { envelopeOf } from './envelope.ts';
import type { Content, Format } from './format.ts';
import { inferredCellOf } from './inferred-column.ts';
import { partitionKeysOf, type Span } from './names.ts';
import type { Declared, Row } from './table.ts';

export interface RowSettings extends Content {
  readonly folder: string;
  readonly timeFolders: Span;
  readonly inferredColumnsMax: number;
  readonly nanosAs: 'nanos' | 'micros';
}

/** Converts records to rows. With `content: value`, a tombstone produces no row. */
export type Rows = Omit<Format<Row | undefined>, 'begin'>;

type Columns = ReadonlyMap<string, ColumnType>;

const CACHED_NAMES_MAX = 10_000;
const CACHED_NAME_LENGTH_MAX = 200;
/** Column names that pyarrow adds to every dataset. It fails if a file has a column with one of these names. */
const ARROW_COLUMNS = ['__filename', '__fragment_index', '__batch_index', '__last_in_fragment'];
const NO_COLUMNS: Columns = new Map();

export function logicalRows(settings: RowSettings): Rows {
  const nameOf = columnNamer(partitionKeysOf(settings.folder, settings.timeFolders));
  const named = (columns: Columns): Columns =>
    new Map(Array.from(columns, ([name, type]) => [nameOf(name), type]));
  const rowOf = (record: SinkRecord, fields: Fields, declared: Columns): Row => {
    const cells = new Map<string, Cell>();
    for (const [field, value] of fields) {
      const name = nameOf(field);
      const type = declared.get(name);
      cells.set(name, type ? cellOf(value, type, field) : inferredCellOf(value, field));
    }
    return checkedRow(record, declared, cells, settings.inferredColumnsMax);
  };

  if (settings.content === 'record') {
    const declared = named(envelopeColumns(settings));
    return { rowOf: (record) => rowOf(record, envelopeWithBytes(record, settings), declared) };
  }
  const ofType = new WeakMap<Type, Columns>();
  return {
    rowOf(record) {
      // Read `value` only once: it may be a getter that converts on each access.
      const value = record.typedValue?.value ?? null;
      if (record.typedValue === null || value === null) return undefined;
      const type = withoutNull(record.typedValue.type);
      const declared = ofType.get(record.typedValue.type) ?? named(columnsOf(type, settings));
      ofType.set(record.typedValue.type, declared);
      const isSpread = isFields(value) && (type.kind === 'record' || type.kind === 'any');
      return rowOf(record, isSpread ? value : new Map([['value', value]]), declared);
    },
  };
}

/**
 * Builds a Parquet row from a record's column values.
 * @throws ValueError if the record has more undeclared fields than `inferredColumnsMax`
 */
export function checkedRow(
  { source }: SinkRecord,
  declared: Declared,
  cells: ReadonlyMap<string, Cell>,
  inferredColumnsMax: number,
): Row {
  if (cells.size > inferredColumnsMax) {
    const count = [...cells.keys()].filter((name) => !declared.has(name)).length;
    if (count > inferredColumnsMax)
      throw new ValueError(
        '',
        `the value has ${count} undeclared fields, and inferredColumnsMax is ${inferredColumnsMax}`,
      );
  }
  // Add one byte, so that empty records also count toward the file size.
  return { declared, cells, bytes: 1 + (source.key?.length ?? 0) + (source.value?.length ?? 0) };
}

function columnsOf(type: Type, { nanosAs }: RowSettings): Columns {
  if (type.kind === 'any') return NO_COLUMNS;
  if (type.kind !== 'record') return new Map([['value', columnTypeOf(type, nanosAs)]]);
  return new Map(type.fields.map((field) => [field.name, columnTypeOf(field.type, nanosAs, type)]));
}

/**
 * Renames fields that collide with partition columns. Query engines derive a column from `day=2026-12-24` in
 * a path, and reject or hide a field of that name. `day` therefore becomes `day_`, and `day_` becomes
 * `day__`. Matching ignores case, as DuckDB and Hive do.
 */
function columnNamer(partitionKeys: readonly string[]): (field: string) => string {
  const stem = (name: string) => name.toLowerCase().replace(/(?<!_)_+$/, '');
  const reserved = new Set([...partitionKeys, ...ARROW_COLUMNS].map(stem));
  const names = new Map<string, string>();
  return (field) => {
    let name = names.get(field);
    if (name === undefined) {
      name = reserved.has(stem(encodable(field, ''))) ? `${field}_` : field;
      if (names.size < CACHED_NAMES_MAX && field.length <= CACHED_NAME_LENGTH_MAX) names.set(field, name);
    }
    return name;
  };
}

const COLUMN_OF_FORM = { text: STRING, bytes: BYTES, json: JSON_TEXT, schema: JSON_TEXT };

/**
 * Returns the columns for `content: record`. They depend only on the configuration, so all files have the
 * same columns.
 */
function envelopeColumns({ keys, values }: Content): Columns {
  const header = new Map([
    ['key', STRING],
    ['value', BYTES],
  ]);
  const columns = new Map<string, ColumnType>([
    ['partition', INT64],
    ['offset', INT64],
    ['timestamp', TIMESTAMP_MILLIS],
    ['key', COLUMN_OF_FORM[keys]],
    ['headers', { kind: 'list', items: { kind: 'struct', fields: header, isOpen: false } }],
    ['value', COLUMN_OF_FORM[values]],
  ]);
  return keys === 'text' ? columns.set('keyBase64', STRING) : columns;
}

function envelopeWithBytes(record: SinkRecord, { keys }: Content): Fields {
  const headers = record.source.headers.map(
    ({ key, value }) =>
      new Map<string, Value>([
        ['key', key],
        ['value', value],
      ]),
  );
  return envelopeOf(record, keys)
    .set('headers', headers)
    .set('value', record.typedValue?.value ?? null);
}
