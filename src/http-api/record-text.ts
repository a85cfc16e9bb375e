/**
 * Prints records as JSON. The name of a member states its encoding, as in `value`, `valueText` and `valueBase64`,
 * so no value can be mistaken for another, and a printed record can be produced again.
 */

import type { RecordData } from '../protocol/record-decoder.ts';
import { SchemaRegistryError } from '../schema/registry-client.ts';
import type { TypedSchemas } from '../schema/typed.ts';
import { tagIn } from '../schema/wire-format.ts';
import { parseJson, printJson } from '../values/json.ts';

export const FORMATS = ['json', 'text', 'base64', 'schema'] as const;
export type Format = (typeof FORMATS)[number];

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The portable encoder in `values/` appends one character at a time, which is too slow for large records. */
const base64Of = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

export class RecordPrinter {
  readonly format: Format;
  readonly #topic: string;
  readonly #schemas: TypedSchemas | undefined;

  constructor(topic: string, format: Format, schemas: TypedSchemas | undefined) {
    this.format = format;
    this.#topic = topic;
    this.#schemas = schemas;
  }

  async print(partition: number, record: RecordData): Promise<string> {
    const { offset, timestamp } = record;
    const schemas = this.#schemas;
    const key = (schemas && (await this.#decoded(schemas, record, 'key'))) ?? this.#plain('key', record.key);
    const value = (schemas && (await this.#decoded(schemas, record, 'value'))) ?? this.#value(record.value);
    const headers = record.headers.map(
      (each) => `{"key":${printJson(each.key)},${this.#plain('value', each.value)}}`,
    );
    return `{"partition":${partition},"offset":${offset},"timestamp":${timestamp},${key},${value},"headers":[${headers.join()}]}`;
  }

  #value(bytes: Uint8Array | null): string {
    const isParsed = bytes && (this.format === 'json' || this.format === 'schema');
    // The text `null` is not printed as JSON, because it would look like a tombstone.
    const json = isParsed ? (orUndefined(() => parseJson(utf8.decode(bytes))) ?? null) : null;
    return json === null
      ? this.#plain('value', bytes, 'valueText')
      : `"value":${printJson(json, { numbers: 'bare' })}`;
  }

  #plain(name: string, bytes: Uint8Array | null, textName = name): string {
    if (bytes === null) return `"${name}":null`;
    const text = this.format === 'base64' ? undefined : orUndefined(() => utf8.decode(bytes));
    return text === undefined ? `"${name}Base64":"${base64Of(bytes)}"` : `"${textName}":${printJson(text)}`;
  }

  /** Returns undefined for bytes without a schema id. Bytes that fit no registered schema become base64. */
  async #decoded(
    schemas: TypedSchemas,
    record: RecordData,
    part: 'key' | 'value',
  ): Promise<string | undefined> {
    const bytes = record[part];
    const origin = { topic: this.#topic, headers: record.headers, isKey: part === 'key' };
    if (!bytes || !tagIn(bytes, origin.headers, origin.isKey)) return undefined;
    await schemas.prepareFor(bytes, origin)?.catch((error: unknown) => {
      if (!(error instanceof SchemaRegistryError && String(error.errorCode).startsWith('404'))) throw error;
    });
    const decoded = orUndefined(() => schemas.decode(bytes, origin));
    if (!decoded || decoded.value === null) return `"${part}Base64":"${base64Of(bytes)}"`;
    const { value, type, schemaId: id, schemaType } = decoded;
    const message = schemaType === 'PROTOBUF' && type.kind === 'record' ? type.name : undefined;
    return `"${part}":${printJson(value)},"${part}Schema":${JSON.stringify({ id, message })}`;
  }
}

function orUndefined<T>(fn: () => T): T | undefined {
  try {
    return fn();
  } catch {
    return undefined;
  }
}
