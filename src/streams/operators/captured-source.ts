/** Decodes the records of a PostgreSQL source, in either format, to rows and their primary keys. */

import type { JsonContext } from '../../core/client/json-options.ts';
import { type Deserializer, forClient, json, text } from '../../core/client/serde.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { converterOf } from '../../values/captured-values.ts';
import {
  COLUMNS_HEADER,
  type Description,
  PLACEHOLDER,
  parseDescription,
  TEXTS_HEADER,
} from '../../values/column-headers.ts';
import { parseJson } from '../../values/json.ts';
import { isFields } from '../../values/value.ts';
import { idOf, textTokenOf } from '../state/keys.ts';
import { utf8 } from '../topology/context.ts';
import type { Source } from '../topology/node.ts';
import { sourceOf } from './topics.ts';

type Fields = Record<string, unknown>;

/** The value of a decoded record. That of a delete is null. */
export interface CapturedRow {
  /** The token of the primary key. */
  readonly token: string;
  readonly row: Fields;
  /** The columns that an update has omitted as unchanged. They are null in `row`. */
  readonly unchanged: readonly string[];
  /** The columns whose value PostgreSQL considers equal to one with a simpler text. */
  readonly ambiguous: readonly Ambiguity[];
  /** The column types as text, if the record describes them. A migration changes it. */
  readonly types: string | undefined;
}

type Ambiguity = readonly [column: string, reason: 'unscaled-column' | 'caseless-column'];

interface Decoded extends Omit<CapturedRow, 'token'> {
  readonly primaryKey: readonly string[];
}

export interface CapturedSource extends Source {
  /** Returns the ID of the primary key, if the record key has no template and no encoded value. */
  idOfPlainKey(recordKey: string): string;
}

interface Options {
  readonly primaryKey?: string | readonly string[] | undefined;
  readonly timestamp?: ((row: never, recordTimestamp: number) => number | Date) | undefined;
}

const PLACEHOLDERS: readonly unknown[] = [PLACEHOLDER, btoa(PLACEHOLDER)];

const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const isEnvelope = (value: Fields): boolean =>
  typeof value.op === 'string' && 'before' in value && 'after' in value && isObject(value.source);

const isPlaceholder = (value: unknown): boolean =>
  PLACEHOLDERS.includes(Array.isArray(value) && value.length === 1 ? value[0] : value);

const headerOf = (headers: readonly RecordHeader[], name: string): string | undefined =>
  text(headers.find(({ key }) => key === name)?.value) ?? undefined;

/** A key of one column is its value. Only a table without a primary key can have null in its key. */
function keyOf(fields: Fields, names: readonly string[]): unknown {
  const missing = names.find((name) => fields[name] === undefined);
  if (missing !== undefined) throw new TypeError(`the row lacks the column "${missing}" of its primary key`);
  return (
    (names.length === 1 ? fields[names[0]] : null) ??
    Object.fromEntries(names.map((name) => [name, fields[name]]))
  );
}

/** Returns the columns in the order of the description. An object would list names such as "1" first. */
function namesOf(row: Fields, bytes: Uint8Array, isEvent: boolean): string[] {
  const names = Object.keys(row);
  if (!/^\d/.test(names[0] ?? '')) return names;
  const value = parseJson(text(bytes));
  const fields = isEvent && isFields(value) ? (value.get('after') ?? null) : value;
  return isFields(fields) ? [...fields.keys()] : names;
}

function ambiguitiesOf(row: Fields, names: readonly string[], { types, caseless }: Description): Ambiguity[] {
  const found: Ambiguity[] = [];
  for (const [at, { name, modifier }] of types.entries()) {
    const value = row[names[at]];
    if (typeof value !== 'string') continue;
    if (name === 'numeric' && modifier < 0 && value.endsWith('0') && value.includes('.'))
      found.push([names[at], 'unscaled-column']);
    else if (caseless?.includes(at) && value !== value.toLowerCase())
      found.push([names[at], 'caseless-column']);
  }
  return found;
}

function rowReader(values: Deserializer<unknown>): Deserializer<Decoded | null> {
  /** Consecutive records have the same description. */
  let header: string | undefined;
  let description: Description | undefined;
  let types: string | undefined;
  let converters: ReturnType<typeof converterOf>[] = [];
  return {
    deserialize(bytes, topic, headers = []) {
      const current = headerOf(headers, COLUMNS_HEADER);
      if (current !== header) {
        header = current;
        description = current === undefined ? undefined : parseDescription(current);
        types = JSON.stringify(description?.types);
        const parse = (given: string): unknown => values.deserialize(utf8(given), topic);
        converters =
          description?.format === 'debezium' ? description.types.map((type) => converterOf(type, parse)) : [];
      }
      const value = values.deserialize(bytes, topic);
      const isEvent = isObject(value) && description?.format !== 'rows' && isEnvelope(value);
      if (isEvent && value.op === 'd') return null;
      const row = isEvent ? value.after : value;
      if (!isObject(row)) throw new TypeError('the value is neither a row nor the change event of a row');
      const names = namesOf(row, bytes, isEvent);
      // An application between the source and this topic may have kept the headers and changed the value.
      const known =
        description?.types.length === names.length && isEvent === (description.format === 'debezium')
          ? description
          : undefined;
      const texts = known && headerOf(headers, TEXTS_HEADER);
      const omitted: Fields | undefined = texts ? JSON.parse(texts) : undefined;
      const unchanged = names.filter((name) => (known ? omitted?.[name] === null : isPlaceholder(row[name])));
      for (const name of unchanged) row[name] = null;
      if (known)
        for (const [at, convert] of converters.entries())
          if (convert) row[names[at]] = convert(row[names[at]]);
      return {
        row,
        unchanged,
        types,
        ambiguous: known ? ambiguitiesOf(row, names, known) : [],
        primaryKey: (known?.identity ?? known?.key ?? []).map((at) => names[at]),
      };
    },
  };
}

export function capturedSourceOf(topic: string, options: Options, client: JsonContext): CapturedSource {
  const values = forClient(json(), client);
  const { primaryKey, timestamp } = options;
  const given = typeof primaryKey === 'string' ? [primaryKey] : primaryKey;
  const source = sourceOf<Decoded | null>(
    topic,
    {
      value: rowReader(values),
      ...(timestamp && { timestamp: (decoded, time) => timestamp(decoded?.row as never, time) }),
    },
    client,
  );
  const fieldsOf = (recordKey: string): Fields | undefined => {
    try {
      return recordKey.startsWith('{') ? (values.deserialize(utf8(recordKey), topic) as Fields) : undefined;
    } catch {
      // Text may start with a brace.
      return undefined;
    }
  };
  /** Earlier releases of the source do not name the primary key, so only a record key without a template shows it. */
  const shownBy = (recordKey: string, row: Fields): readonly string[] => {
    const whole = Object.keys(row).find(
      (name) => typeof row[name] !== 'object' && idOf(row[name]) === recordKey,
    );
    const names = whole === undefined ? Object.keys(fieldsOf(recordKey) ?? {}) : [whole];
    if (names.length > 0) return names;
    throw new TypeError('the record does not name its primary key; set the option primaryKey of captured()');
  };
  return {
    ...source,
    decode(record) {
      const decoded = source.decode(record);
      if (decoded.key === null) throw new TypeError('the record of a captured table has no key');
      if (decoded.value === null) return decoded;
      const { row, unchanged, ambiguous, types, primaryKey: named } = decoded.value as Decoded;
      const token = textTokenOf(keyOf(row, given ?? (named.length > 0 ? named : shownBy(decoded.key, row))));
      return {
        ...decoded,
        value: { token: token as string, row, unchanged, ambiguous, types } satisfies CapturedRow,
      };
    },
    idOfPlainKey(recordKey) {
      const fields = fieldsOf(recordKey);
      return fields ? (idOf(keyOf(fields, Object.keys(fields))) as string) : recordKey;
    },
  };
}
