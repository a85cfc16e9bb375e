/** Decodes the keys and values of records into the typed value model. */

import { text } from '../../client/node.ts';
import type { JsonContext } from '../../core/client/json-options.ts';
import { asError } from '../../core/platform/as-error.ts';
import { ValueError } from '../../values/errors.ts';
import { parseJson } from '../../values/json.ts';
import { ANY, type Type } from '../../values/type.ts';
import { deletedRow, rowAfter, UNAVAILABLE, unwrappedKey } from './debezium.ts';
import { jsonValueOf } from './json-value.ts';
import type { CommonSettings } from './settings.ts';
import type { RejectedRecord, SinkRecord, SinkValue } from './store.ts';

type Form = CommonSettings['keys'];
type Source = SinkRecord['source'];

/** Decodes keys or values of one format: text, bytes, JSON or schema. */
export interface Reader {
  /**
   * Loads the schema needed to decode these bytes. Returns undefined instead of a promise if no schema has to
   * be fetched.
   */
  prepareFor?(bytes: Uint8Array, source: Source): Promise<void> | undefined;
  read(bytes: Uint8Array, source: Source): SinkValue;
}

const STRING: Type = { kind: 'string' };
const BYTES: Type = { kind: 'bytes' };

export const READERS: Readonly<Record<Exclude<Form, 'schema'>, Reader>> = {
  text: { read: (given) => ({ value: text(given), type: STRING }) },
  bytes: { read: (value) => ({ value, type: BYTES }) },
  json: { read: (given) => jsonValueOf(text(given)) },
};

/**
 * A JSON value whose syntax is checked with `JSON.parse`, but which is converted to a typed value only on
 * demand. This saves a third of the CPU time of a JSON Lines sink.
 */
class ForwardedJson implements SinkValue {
  readonly type = ANY;
  readonly jsonBytes: Uint8Array;
  #value: SinkValue['value'] | undefined;

  constructor(source: Uint8Array) {
    JSON.parse(text(source));
    this.jsonBytes = source;
  }

  /**
   * Decodes the JSON text on every access. If the text were cached, the garbage collector would have to copy
   * the strings of a whole batch.
   */
  get json(): string {
    return text(this.jsonBytes);
  }

  get value(): SinkValue['value'] {
    this.#value ??= parseJson(this.json);
    return this.#value;
  }
}

const FORWARDED_JSON: Reader = { ...READERS.json, read: (given) => new ForwardedJson(given) };

/** Decodes the records of a partition, and rejects those whose value cannot be decoded. */
export class Decoder {
  readonly #keys: Reader;
  readonly #values: Reader;
  readonly #nodes: JsonContext['nodes'];
  readonly #unwraps: boolean;
  readonly #acceptsPartialRows: boolean;

  constructor(
    keys: Reader,
    values: Reader,
    unwrap?: CommonSettings['unwrap'],
    acceptsPartialRows = false,
    nodes?: JsonContext['nodes'],
  ) {
    this.#nodes = nodes;
    this.#keys = keys;
    this.#values = values;
    this.#unwraps = unwrap === 'debezium';
    this.#acceptsPartialRows = acceptsPartialRows;
  }

  static async create(
    { keys, values, unwrap, registry = '' }: CommonSettings,
    acceptsPartialRows?: boolean,
    forwardsJson = false,
    nodes?: JsonContext['nodes'],
  ): Promise<Decoder> {
    return new Decoder(
      await readerOf(keys, registry, true, nodes),
      forwardsJson && values === 'json' && !unwrap
        ? FORWARDED_JSON
        : await readerOf(values, registry, false, nodes),
      unwrap,
      acceptsPartialRows,
      nodes,
    );
  }

  /** @throws SchemaRegistryError if the registry does not respond */
  async decode(sources: readonly Source[]): Promise<(SinkRecord | RejectedRecord)[]> {
    const decoded: (SinkRecord | RejectedRecord)[] = [];
    for (const source of sources) {
      // `prepareFor` returns a promise only if the schema is not cached, so most records are decoded without
      // an `await`.
      const ofKey = source.key && this.#keys.prepareFor?.(source.key, source);
      const keyFailure = ofKey ? await permanentFailureOf(ofKey) : undefined;
      const ofValue = source.value && this.#values.prepareFor?.(source.value, source);
      const failure = ofValue ? await permanentFailureOf(ofValue) : undefined;
      decoded.push(failure ? { source, reason: failure.message } : this.decodeLoaded(source, keyFailure));
    }
    return decoded;
  }

  /** Decodes a record whose schemas are loaded. */
  decodeLoaded(source: Source, keyFailure?: Error): SinkRecord | RejectedRecord {
    try {
      const value = source.value && this.#values.read(source.value, source);
      const typedKey = (): SinkValue | null => this.#key(source, value, keyFailure);
      const row = this.#unwraps && value ? rowAfter(value) : value;
      const unavailable = row?.unavailable?.[0];
      if (unavailable !== undefined && !this.#acceptsPartialRows)
        throw new ValueError(unavailable, UNAVAILABLE);
      const { topic, partition, offset, timestamp } = source;
      return { topic, partition, offset, timestamp, typedKey, typedValue: row, source, nodes: this.#nodes };
    } catch (error) {
      return { source, reason: asError(error).message };
    }
  }

  #key(source: Source, value: SinkValue | null, failure: Error | undefined): SinkValue | null {
    try {
      if (failure) throw failure;
      const key = source.key && this.#keys.read(source.key, source);
      if (!this.#unwraps) return key;
      return key ? unwrappedKey(key) : value && deletedRow(value);
    } catch (cause) {
      const reason = `the key does not match the format in the keys setting: ${asError(cause).message}`;
      throw new ValueError('', reason, { cause });
    }
  }
}

async function readerOf(
  form: Form,
  registry: string,
  isKey: boolean,
  nodes?: JsonContext['nodes'],
): Promise<Reader> {
  if (form !== 'schema') return READERS[form];
  const { TypedSchemas } = await import('../../schemas/serdes/typed.ts');
  const schemas = new TypedSchemas(registry, undefined, { nodes });
  return {
    prepareFor: (bytes, { topic, headers }) => schemas.prepareFor(bytes, { topic, headers, isKey }),
    read: (bytes, { topic, headers }) => schemas.decode(bytes, { topic, headers, isKey }),
  };
}

/**
 * Waits for a schema to load, and returns undefined on success. A permanent error, such as an unknown schema
 * id, is returned instead of thrown, because it concerns only this record.
 * @throws SchemaRegistryError for a registry outage, which is retried
 */
async function permanentFailureOf(loading: Promise<void>): Promise<Error | undefined> {
  try {
    await loading;
    return undefined;
  } catch (thrown) {
    const error = asError(thrown);
    const isUnknown = 'errorCode' in error && String(error.errorCode).startsWith('404');
    if (error.name === 'SchemaRegistryError' && !isUnknown) throw error;
    return error;
  }
}
