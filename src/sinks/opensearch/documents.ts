/** The source of a document, from the value of its record, and the id of an upsert, from the key. */

import { ValueError } from '../../values/errors.ts';
import { excerpt, printJson, scalarText } from '../../values/json.ts';
import { Decimal, NumberLiteral } from '../../values/numbers.ts';
import { Branch, bare, isFields, isList, type Value } from '../../values/value.ts';
import { LegacyValues } from '../files/legacy-values.ts';
import type { CommonSettings } from '../settings.ts';
import type { SinkRecord, SinkValue } from '../store.ts';

export interface DocumentSettings extends Pick<CommonSettings, 'keys' | 'values' | 'registry' | 'unwrap'> {
  readonly mode: 'insert' | 'upsert' | 'stream';
  readonly valueTypes: 'logical' | 'legacy';
}

/** A longer id would fail the whole request. */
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
    // The legacy form is decoded from the whole record, so an unwrapped row has none.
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

  /** @throws ValueError */
  idOf(record: SinkRecord): string {
    const typed = record.typedKey();
    const key = (this.#legacyKeys ? this.#legacyKeys.of(typed, record) : typed)?.value ?? null;
    if (key === null) throw new ValueError('', 'it has no key to name its document');
    const id = this.#settings.valueTypes === 'legacy' ? legacyIdOf(key) : logicalIdOf(key);
    const bytes = Buffer.byteLength(id);
    if (bytes === 0 || bytes > ID_BYTES_MAX)
      throw new ValueError(
        '',
        `its key names its document, and has to have 1 to ${ID_BYTES_MAX} bytes, not ${bytes}`,
      );
    // The store would replace it, and so give different keys one id.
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
    // JSON is forwarded unchanged. Its line breaks can only be white space.
    const json = typed.json?.trim().replaceAll('\n', ' ') ?? this.#printed(typed, record);
    if (json === 'null') return undefined;
    if (!json.startsWith('{')) throw new ValueError('', 'its value is no map of fields');
    if (time === undefined) return json;
    // The search saves parsing most documents. An escape could spell the name too.
    if (/@timestamp|\\u/.test(json) && isFields(typed.value) && typed.value.has('@timestamp')) return json;
    const rest = json.slice(1).trimStart();
    return `{"@timestamp":"${time}"${rest === '}' ? '' : ','}${rest}`;
  }

  #printed(typed: SinkValue, record: SinkRecord): string {
    const { values, valueTypes } = this.#settings;
    if (values === 'text') return printJson(new Map([['message', typed.value]]));
    if (valueTypes === 'logical') return printJson(typed.value);
    // Existing mappings have numbers for times and Protobuf's enums, and no objects for the branches of unions.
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

/** Existing documents have the ids that JavaScript prints: `1.0` is `1`, and names that are integers come first. */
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
