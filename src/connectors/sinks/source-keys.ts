/** The headers with which `odradek source postgres` and streams explain the key of a delete. */

import { text } from '../../client/node.ts';
import {
  COLUMNS_HEADER,
  DELETE_HEADERS,
  KEY_FIELDS_HEADER,
  KEY_TEMPLATE_HEADER,
  KEY_WINDOW_HEADER,
  OUTDATED_KEY_HEADER,
} from '../../values/column-headers.ts';
import { ValueError } from '../../values/errors.ts';
import { excerpt, parseJson, scalarText } from '../../values/json.ts';
import { ANY } from '../../values/type.ts';
import { Branch, type Fields, isFields, isList, type Value } from '../../values/value.ts';
import { parseTemplate } from '../runtime/records.ts';
import type { SinkRecord, SinkValue } from './store.ts';

export const KEY_COLUMN_HINT = 'with keyColumn, a tombstone finds its row whatever the primary key is';

export function headerOf({ source }: SinkRecord, name: string): string | undefined {
  const value = source.headers.find(({ key }) => key === name)?.value;
  return value ? text(value) : undefined;
}

/** True for a tombstone or a delete event of the source. */
export const isSourceDelete = ({ source }: SinkRecord): boolean =>
  source.headers.some(({ key }) => DELETE_HEADERS.includes(key));

export const isFromSource = (record: SinkRecord): boolean =>
  record.source.headers.some(({ key }) => key === COLUMNS_HEADER) || isSourceDelete(record);

/**
 * Returns the columns in the key of a delete, or undefined if the key is to be read as the `keys` setting says.
 * @throws ValueError if the delete could remove the wrong row, or miss its row
 */
export function templateKeyOf(record: SinkRecord, primaryKey: readonly string[]): SinkValue | undefined {
  const { source } = record;
  if (headerOf(record, OUTDATED_KEY_HEADER))
    throw new ValueError(
      '',
      'the source has changed the form of its keys, so this tombstone may match a row that still exists; use mode: copy with a new group and an empty table, or set deadLetterTopic to skip these tombstones',
    );
  const template = headerOf(record, KEY_TEMPLATE_HEADER);
  if (!template || !source.key) return undefined;
  const { columns, literals } = parseTemplate(template);
  // The table may store the whole key in a column of its own.
  if (!columns.some((name) => primaryKey.includes(name))) return undefined;
  // A row whose other key column changes moves to another partition, so its delete could overtake its insert.
  if (!columns.every((name) => primaryKey.includes(name)))
    throw new ValueError(
      '',
      `the key has the template ${template}, so deletes require the primary key (${columns.map((name) => JSON.stringify(name)).join(', ')}) in the table and in primaryKey, or mode: copy; ${KEY_COLUMN_HINT}`,
    );
  const key = text(source.key);
  const values = valuesOf(key, literals);
  if (!values) throw new ValueError('', `the key ${excerpt(key)} does not match its template ${template}`);
  return { value: new Map(columns.map((name, at) => [name, values[at] ?? null])), type: ANY };
}

function valuesOf(key: string, [prefix = '', ...separators]: readonly string[]): string[] | undefined {
  const suffix = separators.pop() ?? '';
  if (!key.startsWith(prefix)) return undefined;
  let rest = key.slice(prefix.length);
  const values: string[] = [];
  for (const separator of separators) {
    const end = rest.indexOf(separator);
    if (end < 0) return undefined;
    values.push(rest.slice(0, end).replace(/%[2-7][0-9A-F]/g, decodeURIComponent));
    rest = rest.slice(end + separator.length);
  }
  return rest.endsWith(suffix) ? [...values, rest.slice(0, rest.length - suffix.length)] : undefined;
}

function fieldsIn(record: SinkRecord, name: string): Fields | undefined {
  const header = headerOf(record, name);
  const fields = header === undefined ? null : parseJson(header);
  return isFields(fields) ? fields : undefined;
}

/** Returns the primary key of the row that a tombstone of streams deletes, or undefined unless a header has it. */
export function streamKeyOf(record: SinkRecord, primaryKey: readonly string[]): SinkValue | undefined {
  const window = fieldsIn(record, KEY_WINDOW_HEADER);
  const fields = window ? windowFieldsOf(window, primaryKey) : fieldsIn(record, KEY_FIELDS_HEADER);
  if (!fields || primaryKey.length === 0 || !primaryKey.every((name) => fields.has(name))) return undefined;
  if (!window && !isDetermined(record, fields, primaryKey)) return undefined;
  return { value: new Map(primaryKey.map((name) => [name, fields.get(name) ?? null])), type: ANY };
}

/** Beside `start` or `end`, the primary key must have all fields of the group, or one column of any name for it. */
function windowFieldsOf(window: Fields, primaryKey: readonly string[]): Fields | undefined {
  const others = primaryKey.filter((name) => name !== 'start' && name !== 'end');
  const group = window.get('key') ?? null;
  if (others.length === primaryKey.length) return undefined;
  if (isFields(group) && [...group.keys()].every((name) => others.includes(name)))
    return new Map([...window, ...group]);
  return others.length === 1 ? new Map([...window, [others[0] ?? '', group]]) : undefined;
}

const WORD = /[\p{L}\p{N}]+/gu;

const wordsOf = (value: Value): string[] =>
  value === null || isFields(value) || isList(value) || value instanceof Branch
    ? []
    : (scalarText(value).match(WORD) ?? []);

/**
 * False if the record key also depends on a field outside the primary key. The row then moves to another partition when
 * that field changes, and its delete could overtake its insert.
 */
function isDetermined({ source }: SinkRecord, fields: Fields, primaryKey: readonly string[]): boolean {
  const key = (text(source.key) ?? '').replace(/%[2-7][0-9A-F]/g, decodeURIComponent);
  // The names in a JSON key are no values.
  const rest: string[] = key.replace(/"[^"]*":/g, '').match(WORD) ?? [];
  for (const word of primaryKey.flatMap((name) => wordsOf(fields.get(name) ?? null)))
    if (rest.includes(word)) rest.splice(rest.indexOf(word), 1);
  return [...fields].every(([name, value]) => {
    const words = primaryKey.includes(name) ? [] : wordsOf(value);
    return words.length === 0 || !words.every((word) => rest.includes(word));
  });
}
