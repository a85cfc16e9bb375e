/** The headers that tell a sink which row a tombstone deletes. */

import { stringifyExact } from '../../core/client/exact-json.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import {
  DELETE_HEADERS,
  KEY_FIELDS_HEADER,
  KEY_NULL_HEADER,
  KEY_WINDOW_HEADER,
} from '../../values/column-headers.ts';
import { Decimal } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { decodeState } from '../state/codec.ts';
import { idOfToken, isEncoded, keyFrom, NULL_ID, NULL_TEXT } from '../state/keys.ts';
import { type TaskContext, utf8 } from '../topology/context.ts';

export const SINK_HEADERS: readonly string[] = [KEY_FIELDS_HEADER, KEY_WINDOW_HEADER];
const KEY_HEADERS = new Set([...DELETE_HEADERS, ...SINK_HEADERS, KEY_NULL_HEADER]);
/** The end of the key of a window. */
export const WINDOW_BOUNDS = /@(\d+)\/(\d+)$/;

const lenient = new TextDecoder();
const isKeyHeader = ({ key }: RecordHeader): boolean => KEY_HEADERS.has(key);
const jsonOf = (value: unknown): string => stringifyExact(value, () => {});

function textOfKey(token: string): string {
  if (!isEncoded(token)) return token;
  const key = keyFrom(token);
  if (key instanceof Uint8Array) return lenient.decode(key);
  return typeof key === 'object' ? jsonOf(key) : `${key}`;
}

/**
 * Returns the headers of the current record for a result. Those that explain a delete are removed, unless the result
 * has the same key and is no row that a tombstone has caused.
 * @param written The key in an output topic, where a serializer may have encoded it
 */
export function inheritedHeaders(
  { headers, record }: TaskContext,
  token: string | null,
  hasValue: boolean,
  written?: Uint8Array | null,
): readonly RecordHeader[] {
  if (headers.length === 0 || !headers.some(isKeyHeader)) return headers;
  const [input, text] = [record.key && lenient.decode(record.key), token && textOfKey(token)];
  // A repartition topic has the ID as its key.
  const isSameKey = token !== null && (input === text || input === idOfToken(token));
  const applies =
    isSameKey && (!written || lenient.decode(written) === text) && (!hasValue || record.value !== null);
  return headers.filter(
    (header) => !isKeyHeader(header) || (applies && !(hasValue && SINK_HEADERS.includes(header.key))),
  );
}

/** The start of the key of a window or a ranking of the null group. */
const NULL_GROUP = /^\\N[@/]/;
const NULL_FIELD = /":null[,}]/;
const ALL_NULL: RecordHeader = { key: KEY_NULL_HEADER, value: utf8('all') };
const PART_NULL: RecordHeader = { key: KEY_NULL_HEADER, value: utf8('part') };

/** Returns the header by which a sink distinguishes a null group from the text that stands for it. */
export function nullHeader(token: string): RecordHeader | undefined {
  if (token === NULL_ID) return ALL_NULL;
  return NULL_GROUP.test(token) || NULL_FIELD.test(token) ? PART_NULL : undefined;
}

function textOfField(value: unknown): string | undefined {
  if (value instanceof Date) return value.toJSON() ?? undefined;
  const hasText = ['string', 'number', 'bigint', 'boolean'].includes(typeof value);
  return hasText || value instanceof Decimal || value instanceof TimeValue ? `${value}` : undefined;
}

/**
 * Returns the fields of a row whose text occurs in its key, or undefined if a sink needs none because one is the key.
 * The other fields stay out, so that a tombstone keeps no data beyond its key.
 * @param hasNull True if a part of the key is null
 */
export function keyFieldsHeader(token: string, row: unknown, hasNull: boolean): RecordHeader | undefined {
  if (typeof row !== 'object' || row === null || Array.isArray(row) || ArrayBuffer.isView(row))
    return undefined;
  if (token === NULL_ID) return undefined;
  const key = textOfKey(token);
  // Templates encode their separators, and JSON escapes quotes.
  const forms = /[%\\]/.test(key) ? [key, unescaped(key)] : [key];
  const fields: [string, unknown][] = [];
  for (const [name, value] of Object.entries(row)) {
    const text = textOfField(value);
    if (text === key) return undefined;
    if (value === null && hasNull) fields.push([name, null]);
    if (text === undefined) continue;
    if (forms.some((form) => form.includes(text)) || (forms[1] && key.includes(JSON.stringify(text))))
      fields.push([name, typeof value === 'object' ? text : value]);
  }
  return fields.length > 0
    ? { key: KEY_FIELDS_HEADER, value: utf8(jsonOf(Object.fromEntries(fields))) }
    : undefined;
}

const unescaped = (key: string): string =>
  key.replace(/(%[\dA-F]{2})+/gi, (run) =>
    lenient.decode(Uint8Array.from(run.split('%').slice(1), (hex) => Number.parseInt(hex, 16))),
  );

export function windowHeader(key: string, hasNull: boolean): RecordHeader | undefined {
  const bounds = WINDOW_BOUNDS.exec(key);
  if (!bounds) return undefined;
  const group = key.slice(0, bounds.index);
  const window = {
    key: hasNull && group === NULL_TEXT ? null : groupKeyOf(group),
    start: Number(bounds[1]),
    end: Number(bounds[2]),
  };
  return { key: KEY_WINDOW_HEADER, value: utf8(jsonOf(window)) };
}

function groupKeyOf(text: string): unknown {
  try {
    return /^[[{]/.test(text) ? decodeState(text) : text;
  } catch {
    // Text may start with a bracket.
    return text;
  }
}
