/** Builds a document's `_source` from the record value and, for upserts, its `_id` from the key. */

import { createHash } from 'node:crypto';
import { ValueError } from '../../../values/errors.ts';
import { excerpt, printJson, scalarText } from '../../../values/json.ts';
import { Decimal, NumberLiteral } from '../../../values/numbers.ts';
import { Branch, bare, isFields, isList, type Value } from '../../../values/value.ts';
import { LegacyValues } from '../files/legacy-values.ts';
import type { CommonSettings } from '../settings.ts';
import { isFromSource } from '../source-keys.ts';
import type { SinkRecord, SinkValue } from '../store.ts';

export interface DocumentSettings extends Pick<CommonSettings, 'keys' | 'values' | 'registry' | 'unwrap'> {
  readonly mode: 'insert' | 'upsert' | 'stream';
  readonly valueTypes: 'logical' | 'legacy';
}

/** The maximum length of a document id in OpenSearch. A longer id would fail the whole bulk request. */
const ID_BYTES_MAX = 512;
const PROTOBUF_INTERNALS = ['$typeName', '$unknown'];

export class Documents {
  readonly #settings: DocumentSettings;
  readonly #legacyKeys: LegacyValues | undefined;
  readonly #legacyValues: LegacyValues | undefined;

  private constructor(settings: DocumentSettings, legacyKeys?: LegacyValues, legacyValues?: LegacyValues) {
    this.#settings = settings;
    this.#legacyKeys = legacyKeys;
    this.#legacyValues = legacyValues;
  }

  static async create(given: DocumentSettings): Promise<Documents> {
    // `unwrap` implies `valueTypes: logical`, because `valueTypes: legacy` decodes the raw record and would
    // bypass the unwrapping.
    const settings: DocumentSettings = given.unwrap ? { ...given, valueTypes: 'logical' } : given;
    const { keys, values, registry = '', mode, valueTypes } = settings;
    const legacy = (part: 'key' | 'value', isSchema: boolean) =>
      isSchema && valueTypes === 'legacy'
        ? LegacyValues.create(registry, part, PROTOBUF_INTERNALS)
        : undefined;
    return new Documents(
      settings,
      await legacy('key', keys === 'schema' && mode === 'upsert'),
      await legacy('value', values === 'schema'),
    );
  }

  /** @throws SchemaRegistryError if the registry does not respond */
  async prepare(records: readonly SinkRecord[]): Promise<void> {
    await this.#legacyKeys?.prepare(records);
    await this.#legacyValues?.prepare(
      records.filter(({ typedValue }) => typedValue?.schemaType === 'PROTOBUF'),
    );
  }

  /**
   * Derives the document id from the record key.
   * @throws ValueError if the key is missing or is not a valid id
   */
  idOf(record: SinkRecord): string {
    const typed = record.typedKey();
    const key = (this.#legacyKeys ? this.#legacyKeys.of(typed, record) : typed)?.value ?? null;
    if (key === null) throw new ValueError('', 'the record has no key to use as the document id');
    const id = this.#settings.valueTypes === 'legacy' ? legacyIdOf(key) : logicalIdOf(key);
    const bytes = Buffer.byteLength(id);
    const fits = bytes > 0 && bytes <= ID_BYTES_MAX;
    // The key of a table may be empty text, or consist of all its columns. A tombstone may have lost the headers of its row.
    if (!fits && (isFromSource(record) || !record.typedValue))
      return `sha256:${createHash('sha256').update(id).digest('hex')}`;
    if (!fits)
      throw new ValueError(
        '',
        `the key is the document id, and must have 1 to ${ID_BYTES_MAX} bytes, not ${bytes}`,
      );
    // OpenSearch would replace an unpaired UTF-16 surrogate, so different keys could get the same document
    // id.
    if (/\p{Surrogate}/u.test(id)) throw new ValueError('', `its key ${excerpt(id)} has a lone surrogate`);
    return id;
  }

  /**
   * The JSON of a document on one line, or undefined for a tombstone.
   * @param time becomes `@timestamp` unless the value has one
   * @throws ValueError
   */
  sourceOf(record: SinkRecord, time?: string): string | undefined {
    const typed = record.typedValue;
    if (!typed) return undefined;
    // The bulk API needs each document on one line. In valid JSON a line feed can only be white space, so
    // replacing it is safe.
    const json = typed.json?.trim().replaceAll('\n', ' ') ?? this.#printed(typed, record);
    if (json === 'null') return undefined;
    if (!json.startsWith('{')) throw new ValueError('', 'the value is not an object');
    if (time === undefined) return json;
    // Keep the document's own `@timestamp` if it has one. Reading `typed.value` parses the JSON, so first
    // search the text for that name, or for a Unicode escape that could be part of it.
    if (/@timestamp|\\u/.test(json) && isFields(typed.value) && typed.value.has('@timestamp')) return json;
    const rest = json.slice(1).trimStart();
    return `{"@timestamp":"${time}"${rest === '}' ? '' : ','}${rest}`;
  }

  #printed(typed: SinkValue, record: SinkRecord): string {
    const { values, valueTypes } = this.#settings;
    if (values === 'text') return printJson(new Map([['message', typed.value]]));
    if (valueTypes === 'logical') return printJson(typed.value);
    // With `valueTypes: legacy`, match the index mappings of earlier releases: times and Protobuf enums are
    // numbers, and union values have no wrapper object.
    if (typed.schemaType === 'PROTOBUF')
      return printJson(this.#legacyValues?.of(typed, record)?.value ?? null);
    return printJson(withoutBranches(typed.value), { times: 'epoch' });
  }
}

function withoutBranches(given: Value): Value {
  const value = bare(given);
  if (isList(value)) return value.map(withoutBranches);
  return isFields(value)
    ? new Map(Array.from(value, ([name, each]) => [name, withoutBranches(each)]))
    : value;
}

const legacyIdOf = (key: Value): string => (typeof key === 'string' ? key : printJson(normalized(key)));

function logicalIdOf(key: Value): string {
  const isScalar = !isFields(key) && !isList(key) && !(key instanceof Branch);
  return isScalar && !(key instanceof NumberLiteral) ? scalarText(key) : printJson(normalized(key));
}

/**
 * Normalizes a JSON record key as `JSON.parse` would: `1.0` becomes `1`, and integer property names come
 * first. Existing documents have ids in this form, and an upsert must produce the same id to replace them.
 */
function normalized(key: Value): Value {
  if (isList(key)) return key.map(normalized);
  if (isFields(key))
    return new Map(Object.entries(Object.fromEntries(key)).map(([name, each]) => [name, normalized(each)]));
  if (Object.is(key, -0)) return 0;
  if (!(key instanceof NumberLiteral)) return key;
  const short = String(Number(key.text));
  const exact = Decimal.parse(key.text);
  const isSame =
    exact !== undefined && Decimal.parse(short)?.withScale(exact.scale)?.unscaled === exact.unscaled;
  return isSame ? new NumberLiteral(short) : key;
}
