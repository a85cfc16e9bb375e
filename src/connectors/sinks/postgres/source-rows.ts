/** Reads the rows and keys that the PostgreSQL source describes in its headers, with the types of their columns. */

import { text } from '../../../client/node.ts';
import {
  COLUMNS_HEADER,
  type Description,
  KEY_HEADER,
  parseDescription,
  parseTypes,
  type SourceType,
  TEXTS_HEADER,
} from '../../../values/column-headers.ts';
import { ValueError } from '../../../values/errors.ts';
import { parseJson } from '../../../values/json.ts';
import { integerOf, isNumeric } from '../../../values/numbers.ts';
import { type TimeKind, TimeValue } from '../../../values/times.ts';
import { type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import { headerOf } from '../source-keys.ts';
import type { SinkRecord } from '../store.ts';
import type { ColumnType } from './column-types.ts';
import { isJson, literalOf } from './literals.ts';
import type { Table } from './table.ts';

export interface SourceField {
  readonly value: Value;
  readonly type: SourceType;
  readonly isDebezium: boolean;
  /** PostgreSQL's text of a value that holds a JSON null. Null if `value` is the placeholder of an unchanged value. */
  readonly text?: Value | undefined;
}

export type SourceFields = ReadonlyMap<string, SourceField>;

const UNKNOWN: SourceType = { name: '', modifier: -1, isArray: false };
const NO_TEXTS: Fields = new Map();
/** Consecutive records have the same header. */
let last: { readonly header: string; readonly description: Description | undefined } | undefined;

export function descriptionOf(record: SinkRecord): Description | undefined {
  const header = headerOf(record, COLUMNS_HEADER);
  if (header === undefined) return undefined;
  if (last?.header !== header) last = { header, description: parseDescription(header) };
  return last.description;
}

function textsOf(record: SinkRecord): Fields {
  const header = headerOf(record, TEXTS_HEADER);
  const texts = header === undefined ? null : parseJson(header);
  return isFields(texts) ? texts : NO_TEXTS;
}

/** True if the record omits unchanged values, so that it does not replace the earlier records of its key. */
export const isPartial = (record: SinkRecord): boolean =>
  descriptionOf(record)?.format === 'debezium' && headerOf(record, TEXTS_HEADER) !== undefined;

/**
 * Returns the row of a record, or undefined unless its headers describe it. A processor may have kept the headers
 * and changed the value.
 */
export function sourceRowOf(record: SinkRecord, isUnwrapped: boolean): SourceFields | undefined {
  const description = descriptionOf(record);
  const { typedValue, source } = record;
  if (!description || !typedValue || !source.value) return undefined;
  const isDebezium = description.format === 'debezium';
  // Unwrapping has removed whatever looks like a placeholder.
  const value = typedValue.unavailable ? parseJson(text(source.value)) : typedValue.value;
  const isEnvelope = isDebezium && (!isUnwrapped || typedValue.unavailable);
  const row = isEnvelope && isFields(value) ? (value.get('after') ?? null) : value;
  if (!isFields(row) || row.size !== description.types.length) return undefined;
  return fieldsOf(row, description.types, isDebezium, textsOf(record));
}

/** Returns the key of a delete, or undefined unless it has a header and holds the table's primary key. */
export function sourceKeyOf(
  record: SinkRecord,
  { primaryKey, byName }: Table,
  expectsJson: boolean,
): SourceFields | undefined {
  const [form, types = ''] = headerOf(record, KEY_HEADER)?.split(';') ?? [];
  if (form === undefined || !record.source.key) return undefined;
  const key = text(record.source.key);
  if (form !== 'text') {
    const row = key.startsWith('{') ? parseJson(key) : null;
    const hasKey = isFields(row) && primaryKey.every((name) => row.has(name));
    return hasKey ? fieldsOf(row, parseTypes(types), form === 'debezium') : undefined;
  }
  const column = primaryKey.length === 1 ? byName.get(primaryKey[0] ?? '') : undefined;
  if (!column || (expectsJson && /^[{"]/.test(key))) return undefined;
  const isStructured = isJson(column.type) || ['array', 'composite'].includes(column.type.kind);
  if (isStructured && !/^[[{]/.test(key)) return undefined;
  return fieldsOf(new Map([[column.name, isStructured ? parseJson(key) : key]]), [], false);
}

function fieldsOf(
  row: Fields,
  types: readonly SourceType[],
  isDebezium: boolean,
  texts = NO_TEXTS,
): SourceFields {
  const fields = new Map<string, SourceField>();
  for (const [name, value] of row)
    fields.set(name, { value, type: types[fields.size] ?? UNKNOWN, isDebezium, text: texts.get(name) });
  return fields;
}

const leafOf = (type: ColumnType): ColumnType => (type.kind === 'array' && type.element) || type;
const isRange = ({ kind }: ColumnType): boolean => kind === 'range' || kind === 'multirange';

/** True if the column has the source's type, or the one that stands for it in a table that the sink creates. */
export function hasSourceType(type: ColumnType, { name, modifier, isArray }: SourceType): boolean {
  const leaf = leafOf(type);
  if (name === 'record') return type.kind === 'jsonb' || leaf.kind === 'composite' || leaf.kind === 'array';
  if (isArray !== (type.kind === 'array')) return false;
  if (name === 'text' && (leaf.kind === 'other' || isRange(leaf))) return true;
  return (isRange(leaf) ? leaf.sql : leaf.kind) === name && leaf.modifier === modifier;
}

const TIME_KINDS: ReadonlyMap<string, TimeKind> = new Map([
  ['date', 'date'],
  ['time', 'time'],
  ['timestamp', 'local-timestamp'],
]);

/** @throws ValueError if the type cannot hold the value exactly */
export function sourceLiteralOf(field: SourceField, type: ColumnType, path: string): string | null {
  const { value, type: source, isDebezium, text } = field;
  const isSame = hasSourceType(type, source);
  const isRecordAsJson = source.name === 'record' && isJson(type);
  const takesText = isSame ? !isRecordAsJson : isJson(leafOf(type)) && source.isArray === !isJson(type);
  if (typeof text === 'string' && takesText && (isSame || source.name !== 'record')) return text;
  const isTime = TIME_KINDS.has(source.name) && /^(date|time)/.test(leafOf(type).kind);
  if (isRecordAsJson || !(isSame || isTime)) return literalOf(value, type, isDebezium, path);
  const plain = isDebezium ? withoutEncodings(value, type, isTime ? source : undefined) : value;
  return literalOf(plain, asSent(type, isDebezium), false, path);
}

/** Replaces the types whose values the source sends as PostgreSQL's own text, which needs no checks. */
function asSent(type: ColumnType, isDebezium: boolean): ColumnType {
  if (isRange(type) || (isDebezium && isJson(type))) return { kind: 'text', sql: type.sql, modifier: -1 };
  if (type.element) return { ...type, element: asSent(type.element, isDebezium) };
  if (!type.attributes) return type;
  const attributes = Array.from(type.attributes, ([name, each]) => [name, asSent(each, isDebezium)] as const);
  return { ...type, attributes: new Map(attributes) };
}

/** Decodes the bytes and times of the `debezium` format. Within a composite type, the column gives the unit. */
function withoutEncodings(value: Value, type: ColumnType, source: SourceType | undefined): Value {
  const { element, attributes } = type;
  if (element && isList(value))
    return value.map((each) =>
      withoutEncodings(each, isList(each) && !element.element ? type : element, source),
    );
  if (attributes && isFields(value))
    return new Map(
      Array.from(value, ([name, each]) => [
        name,
        withoutEncodings(each, attributes.get(name) ?? type, undefined),
      ]),
    );
  if (type.kind === 'bytea' && typeof value === 'string') return Buffer.from(value, 'base64');
  const kind = TIME_KINDS.get(source?.name ?? type.kind);
  if (!kind || !isNumeric(value)) return value;
  const whole = integerOf(value);
  if (whole === undefined) throw new ValueError('', `the time ${value} is not a whole number`);
  const count = BigInt(whole);
  const infinity = 2n ** (kind === 'date' ? 31n : 63n) - 1n;
  if (count >= infinity || count <= -infinity) return count > 0n ? 'infinity' : '-infinity';
  const { modifier } = source ?? type;
  return new TimeValue(
    kind,
    count,
    kind === 'date' ? 'days' : modifier >= 0 && modifier <= 3 ? 'millis' : 'micros',
  );
}
