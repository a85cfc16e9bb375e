/** Converts the rows and changes of one table to records, for one layout of its columns. It performs no I/O. */

import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import {
  COLUMNS_HEADER,
  type Description,
  KEY_HEADER,
  KEY_TEMPLATE_HEADER,
  PLACEHOLDER,
  printDescription,
  printTypes,
  TEXTS_HEADER,
} from '../../../values/column-headers.ts';
import { ValueError } from '../../../values/errors.ts';
import { printJson } from '../../../values/json.ts';
import type { Value } from '../../../values/value.ts';
import { escapedKeyPart, parseTemplate } from '../../runtime/records.ts';
import type { Settings } from '../settings.ts';
import type { SourceRecord } from '../writer.ts';
import { holdsJson, isCaseless, keyTypeOf, sourceTypeOf } from './column-types.ts';
import type { Begin, Column, RowChange, Tuple } from './pgoutput.ts';
import type { Table } from './row-key.ts';
import { type DataType, type Decoder, decoderOf } from './values.ts';

/** A change, or with `r` a row of a snapshot. */
export interface RowEvent extends Pick<RowChange, 'lsn' | 'before' | 'after'> {
  readonly op: RowChange['op'] | 'r';
}

interface Layout {
  readonly columns: readonly Column[];
  readonly types: ReadonlyMap<number, DataType>;
  readonly excluded: readonly string[];
}

interface Field {
  readonly name: string;
  /** The position in a tuple, or -1 for a key column that this layout lacks. */
  readonly at: number;
  /** The name as JSON, with its colon. */
  readonly label: string;
  readonly decode: Decoder;
  readonly placeholder: Value;
  /** True for the integers, whose text is their JSON. */
  readonly isVerbatim: boolean;
  /** A decoder that rejects a JSON null, if `decode` writes one like SQL NULL. */
  readonly strict: Decoder | undefined;
}

/** The last version of any description. It follows the clock, so that it also increases across restarts. */
let lastVersion = 0;

export const headerOf = (key: string, text: string): RecordHeader => ({ key, value: Buffer.from(text) });
/** Stands for NULL in a key of all columns. */
export const NULL_KEY = '\x01null';

export const keyColumnsOf = ({ settings: { key }, primaryKey }: Table): readonly string[] =>
  key === undefined ? primaryKey : parseTemplate(key).columns;

/** A tombstone has no row, so a sink must read the columns from its key. */
export function deleteHeadersOf(table: Table, columns: readonly Column[] = table.columns): RecordHeader[] {
  const { key, format } = table.settings;
  if (key !== undefined) return [headerOf(KEY_TEMPLATE_HEADER, key)];
  if (hasTextKey(table)) return [headerOf(KEY_HEADER, 'text')];
  const types = table.primaryKey.map((name) => keyTypeOf(columns.find((each) => each.name === name)));
  return [headerOf(KEY_HEADER, `${format};${printTypes(types)}`)];
}

/** True if the key is the text of a single column, and not a JSON object. */
export const hasTextKey = ({ settings, primaryKey, keyKind }: Table): boolean =>
  settings.format === 'rows' && primaryKey.length === 1 && keyKind !== 'row';

/** Omits the excluded columns. If one of those is missing, any unknown column may be its other name. */
function includedColumns({ columns: known }: Table, { columns, excluded }: Layout): Column[] {
  const isIn = (list: readonly Column[], name: string): boolean => list.some((each) => each.name === name);
  const mayBeRenamed = known.some(
    ({ name, isGenerated }) => !isGenerated && excluded.includes(name) && !isIn(columns, name),
  );
  return columns.filter(({ name }) => !excluded.includes(name) && (!mayBeRenamed || isIn(known, name)));
}

export const layoutOf = (columns: readonly Column[]): string =>
  JSON.stringify(columns.map(({ name, type, modifier }) => [name, type, modifier]));

export class TableEncoder {
  readonly table: Table;
  readonly columns: readonly Column[];
  readonly layout: string;
  /** The composite types by oid. They can change without a Relation message. */
  readonly composites: ReadonlyMap<number, DataType>;
  readonly #fields: readonly Field[];
  readonly #primaryKey: readonly number[];
  readonly #keyFields: readonly Field[];
  /** The text around the columns of the key. Undefined if the key is a JSON object. */
  readonly #keyLiterals: readonly string[] | undefined;
  readonly #deleteHeaders: readonly RecordHeader[];
  readonly #description: Omit<Description, 'version'>;
  /** The fields whose JSON may not say what the column holds. */
  readonly #ambiguous: readonly Field[];
  #rowHeaders: readonly RecordHeader[] | undefined;
  /** The constant fields of the envelope's `source`. */
  readonly #origin: string;
  #lastEnd: { op: RowEvent['op']; transaction: Begin; nowMs: number; text: string } | undefined;

  constructor(table: Table, layout: Layout, { name, times, jsonNull }: Settings, database: string) {
    const { columns, types } = layout;
    const { format, key, schema } = table.settings;
    const indexOf = (name: string): number => columns.findIndex((column) => column.name === name);
    const fieldOf = (name: string, format: Settings['format']): Field => {
      const at = indexOf(name);
      const { type = 0, modifier = -1 } = columns[at] ?? {};
      const decode = decoderOf(types, type, modifier, { format, times, jsonNull });
      return {
        name,
        at,
        label: `${JSON.stringify(name)}:`,
        decode,
        placeholder: placeholderOf(types.get(type)),
        isVerbatim: ['int2', 'int4', 'int8'].includes(types.get(type)?.name ?? ''),
        strict:
          format === 'rows' && jsonNull === 'allow' && holdsJson(types, type)
            ? decoderOf(types, type, modifier, { format, times, jsonNull: 'reject' })
            : undefined,
      };
    };
    this.table = table;
    this.columns = columns;
    this.layout = layoutOf(columns);
    this.composites = new Map([...types].filter(([, { attributes }]) => attributes.length > 0));
    this.#fields = includedColumns(table, layout).map((column) => fieldOf(column.name, format));
    this.#primaryKey = table.primaryKey.map(indexOf);
    this.#keyFields = keyColumnsOf(table).map((column) =>
      fieldOf(column, key === undefined ? format : 'rows'),
    );
    if (key !== undefined) this.#keyLiterals = parseTemplate(key).literals;
    else if (hasTextKey(table)) this.#keyLiterals = ['', ''];
    this.#deleteHeaders = deleteHeadersOf(table, columns);
    const included = this.#fields.flatMap(({ at }) => columns[at] ?? []);
    const found = table.primaryKey.map((name) => this.included.indexOf(name));
    const positions = found.includes(-1) ? [] : found;
    const caseless = included.flatMap(({ type }, at) => (isCaseless(types, type) ? at : []));
    this.#description = {
      format,
      types: included.map(({ type, modifier }) => sourceTypeOf(types, type, modifier)),
      // A key without a constraint may consist of columns that cannot be indexed.
      key: table.keyConstraint === null ? [] : positions,
      identity: table.keyConstraint === null && key !== undefined ? positions : undefined,
      caseless: caseless.length > 0 ? caseless : undefined,
    };
    this.#ambiguous = this.#fields.filter(
      ({ strict }) => strict || table.settings.unchangedToast === 'placeholder',
    );
    const origin = {
      version: 'odradek',
      connector: 'postgresql',
      name,
      db: database,
      schema,
      table: table.settings.table,
    };
    this.#origin = JSON.stringify(origin).slice(1, -1);
  }

  get included(): string[] {
    return this.#fields.map(({ name }) => name);
  }

  lacksValues(row: Tuple): boolean {
    return this.#fields.some(({ at }) => row[at] === undefined);
  }

  primaryKeyOf(row: Tuple): string[] {
    return this.#primaryKey.map((at) => row[at] ?? NULL_KEY);
  }

  hasPrimaryKey(row: Tuple): boolean {
    return this.#primaryKey.every((at) => row[at] !== undefined);
  }

  /** True if the change does not show its record key, or the previous one. */
  lacksKey({ op, before, after }: RowEvent): boolean {
    return this.#keyFields.some(
      ({ at }) =>
        [before, after].some((row) => row && row[at] === undefined) ||
        (op === 'u' && !before && !this.#primaryKey.includes(at)),
    );
  }

  /** Returns the records that delete the previous key of a change which is not written itself. @throws ValueError */
  removalOf(event: RowEvent, transaction: Begin, nowMs: number): SourceRecord[] {
    const { before, after } = event;
    const isKey = (at: number): boolean => this.#keyFields.some((field) => field.at === at);
    if (!before || (after && this.#keyFields.every(({ at }) => before[at] === after[at]))) return [];
    const key = before.map((text, at) => (isKey(at) ? text : undefined));
    return this.records({ ...event, op: 'd', before: key, after: undefined }, transaction, nowMs);
  }

  /** Fills unchanged TOAST values from the old row, and removes nulls that may be false from the old row. */
  complete({ before, after }: RowEvent): void {
    if (!before) return;
    // A partition without REPLICA IDENTITY FULL logs only its key, even if its parent claims a full row.
    if (
      this.table.isPartitioned &&
      this.table.keyKind !== 'row' &&
      before.every((text, at) => text === null || this.#primaryKey.includes(at))
    )
      for (const at of before.keys()) before[at] ??= undefined;
    for (let at = 0; after && at < after.length; at++)
      if (after[at] === undefined) after[at] = before[at] ?? undefined;
  }

  /** @throws ValueError if the event cannot be written exactly */
  records(event: RowEvent, transaction: Begin, nowMs: number): SourceRecord[] {
    const { op, before, after } = event;
    const { topic, format } = this.table.settings;
    const key = this.#key(after ?? before ?? []);
    if (op === 'u' && !before && this.#keyFields.some(({ at }) => !this.#primaryKey.includes(at)))
      throw this.#missing('', 'the previous key of an update');
    const oldKey = before && after ? this.#key(before) : key;
    if (oldKey !== key) {
      const deleted = this.records({ ...event, op: 'd', after: undefined }, transaction, nowMs);
      const created = this.records({ ...event, op: 'c', before: undefined }, transaction, nowMs);
      if (format === 'rows') return [...deleted, ...created];
      // With a template, the two keys may belong to different users.
      const linked = (records: SourceRecord[], name: string, other: string): SourceRecord[] =>
        this.#keyLiterals
          ? records
          : records.map((record) => ({
              ...record,
              headers: [headerOf(name, other), ...(record.headers as RecordHeader[])],
            }));
      return [...linked(deleted, '__debezium.newkey', key), ...linked(created, '__debezium.oldkey', oldKey)];
    }
    const row = after ? this.#object(this.#fields, after, true) : null;
    const headers = after ? this.#headersOf(after, nowMs) : this.#deleteHeaders;
    if (format === 'rows') return [{ topic, key, value: row, headers }];
    const old = before ? this.#object(this.#fields, before, false) : null;
    const value = `{"before":${old},"after":${row},"source":{"lsn":${event.lsn}${this.#envelopeEnd(op, transaction, nowMs)}`;
    return after
      ? [{ topic, key, value, headers }]
      : [
          { topic, key, value, headers },
          { topic, key, value: null, headers },
        ];
  }

  #headersOf(row: Tuple, nowMs: number): readonly RecordHeader[] {
    // The encoder of a snapshot is created while the stream may still hold older columns, so its first use counts.
    if (!this.#rowHeaders) {
      lastVersion = Math.max(lastVersion + 1, Math.floor(nowMs));
      this.#rowHeaders = [
        headerOf(COLUMNS_HEADER, printDescription({ ...this.#description, version: lastVersion })),
      ];
    }
    let texts = '';
    for (const field of this.#ambiguous) {
      const text = row[field.at];
      if (text === undefined || (text !== null && hasJsonNull(field, text)))
        texts += `${texts && ','}${field.label}${JSON.stringify(text ?? null)}`;
    }
    return texts ? [...this.#rowHeaders, headerOf(TEXTS_HEADER, `{${texts}}`)] : this.#rowHeaders;
  }

  /** Consecutive events share this text, and printing its large numbers costs as much as a row. */
  #envelopeEnd(op: RowEvent['op'], transaction: Begin, nowMs: number): string {
    const last = this.#lastEnd;
    if (last?.op === op && last.transaction === transaction && last.nowMs === nowMs) return last.text;
    const { micros, xid } = transaction;
    const text = [
      `,${this.#origin},"snapshot":"${op === 'r' ? 'incremental' : 'false'}"`,
      `"ts_ms":${Math.floor(micros / 1000)},"ts_us":${micros},"ts_ns":${micros}000,"txId":${op === 'r' ? null : xid}}`,
      `"transaction":null,"op":"${op}","ts_ms":${nowMs},"ts_us":${nowMs}000,"ts_ns":${nowMs}000000}`,
    ].join();
    this.#lastEnd = { op, transaction, nowMs, text };
    return text;
  }

  /** Describes a rejected event with PostgreSQL's text of the included columns. */
  deadLetter({ op, before, after }: RowEvent): string {
    const texts = (row: Tuple | undefined): object | null =>
      row ? Object.fromEntries(this.#fields.map(({ name, at }) => [name, row[at]])) : null;
    return JSON.stringify({ table: this.table.name, op, before: texts(before), after: texts(after) });
  }

  #key(row: Tuple): string {
    for (const { name, at } of this.#keyFields) {
      if (at < 0 || (row[at] === null && this.table.keyKind !== 'row'))
        throw new ValueError(name, 'this key column was null or did not exist at the time of the change');
      if (row[at] === undefined) throw this.#missing(name, 'this key column');
    }
    const literals = this.#keyLiterals;
    if (!literals) return this.#object(this.#keyFields, row, true);
    return this.#keyFields.reduce((key, field, index, { length }) => {
      const json = jsonOf(field, row[field.at] ?? null);
      const text: string = json.startsWith('"') ? JSON.parse(json) : json;
      const literal = literals[index + 1] ?? '';
      return key + (index < length - 1 ? escapedKeyPart(text, literal.charAt(0)) : text) + literal;
    }, literals[0] ?? '');
  }

  #object(fields: readonly Field[], row: Tuple, requiresAll: boolean): string {
    let json = '';
    for (const field of fields) {
      const text = row[field.at];
      if (text === undefined && !requiresAll) continue;
      if (text === undefined && this.table.settings.unchangedToast !== 'placeholder')
        throw this.#missing(field.name, 'this unchanged TOAST value');
      json += `${json && ','}${field.label}${text === undefined ? printJson(field.placeholder) : jsonOf(field, text)}`;
    }
    return `{${json}}`;
  }

  #missing(column: string, what: string): ValueError {
    return new ValueError(
      column,
      `PostgreSQL did not log ${what}, because the table or its partition lacked REPLICA IDENTITY FULL at the time`,
    );
  }
}

function jsonOf({ name, decode, isVerbatim }: Field, text: string | null): string {
  if (isVerbatim) return text ?? 'null';
  try {
    return text === null ? 'null' : printJson(decode(text));
  } catch (cause) {
    throw cause instanceof ValueError ? new ValueError(name, cause.message, { cause }) : cause;
  }
}

function hasJsonNull({ strict }: Field, text: string): boolean {
  if (!strict || !text.includes('null')) return false;
  if (text === 'null') return true;
  try {
    strict(text);
    return false;
  } catch {
    return true;
  }
}

function placeholderOf(type: DataType | undefined): Value {
  if (type?.element) return [PLACEHOLDER];
  return type?.name === 'bytea' ? Buffer.from(PLACEHOLDER) : PLACEHOLDER;
}
