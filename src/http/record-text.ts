/**
 * Prints records as JSON. The name of a member states its encoding, as in `value`, `valueText` and `valueBase64`,
 * so no value can be mistaken for another, and a printed record can be produced again. A value that would need more
 * memory than the limit in one form is printed in a plainer one.
 */

import { sleep } from '../core/platform/time/retry.ts';
import type { RecordData } from '../core/protocol/records/record-decoder.ts';
import { SchemaRegistryError } from '../schemas/serdes/registry-client.ts';
import type { TypedSchemas } from '../schemas/serdes/typed.ts';
import { type Origin, tagIn } from '../schemas/serdes/wire-format.ts';
import { parseJson, printJson } from '../values/json.ts';
import { CONTAINER_BYTES, jsonCost, printingCost } from './decoding-cost.ts';
import { type Call, SLICE_MS } from './host.ts';

export const FORMATS = ['json', 'text', 'base64', 'schema'] as const;
type Format = (typeof FORMATS)[number];
/** A control character is printed as six characters of up to two bytes. */
const ESCAPED_BYTES = 12;
/** The time that the reader needs for a record outside of its measured step. */
const STEP_MS = 0.002;
const PARTS = ['key', 'value'] as const;
type Part = (typeof PARTS)[number];

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The portable encoder in `values/` appends one character at a time, which is too slow for large records. */
const base64Of = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

export class RecordPrinter {
  /** Equal for printers that print a record in the same way. */
  readonly variant: string;
  readonly #call: Call;
  readonly #format: Format;
  readonly #schemas: TypedSchemas | undefined;
  readonly #bytesMax: number;
  /** A few bytes can decode to any number of values, so an end user has its own limit for that. */
  readonly #decodedBytesMax: number;
  /** The work since the request last yielded the event loop. */
  #sliceMs = 0;

  constructor(call: Call, format: Format, schemas: TypedSchemas | undefined) {
    this.#call = call;
    this.#format = format;
    this.#schemas = schemas;
    this.#bytesMax = call.host.limits.httpDecodedBytesMax;
    this.#decodedBytesMax = call.budget.limit('decoded').max;
    this.variant = schemas ? `${format} ${this.#decodedBytesMax}` : format;
  }

  /** Runs one step of decoding or printing when it is the caller's turn, and charges its time. */
  async run<T>(step: () => T): Promise<T> {
    const { budget, host } = this.#call;
    const { clock, timers } = host.context;
    if (this.#sliceMs >= SLICE_MS) {
      this.#sliceMs = 0;
      await sleep(timers, 0);
    }
    const pause = budget.pace();
    if (pause) await pause;
    const startMs = clock.monotonicMs();
    try {
      return step();
    } finally {
      const workMs = clock.monotonicMs() - startMs;
      this.#sliceMs += workMs + STEP_MS;
      budget.charge({ workMs });
    }
  }

  /** Returns a promise only if a schema must be loaded. */
  print(partition: number, record: RecordData): string | Promise<string> {
    const loading = this.#schemas && PARTS.flatMap((part) => this.#load(record, part) ?? []);
    if (!loading?.length) return this.#print(partition, record);
    return Promise.all(loading).then(() => this.run(() => this.#print(partition, record)));
  }

  #print(partition: number, record: RecordData): string {
    const { offset, timestamp } = record;
    const key = this.#decoded(record, 'key') ?? this.#plain('key', record.key);
    const value = this.#decoded(record, 'value') ?? this.#value(record.value);
    const headers = record.headers.map(
      (each) => `{"key":${printJson(each.key)},${this.#plain('value', each.value)}}`,
    );
    return `{"partition":${partition},"offset":${offset},"timestamp":${timestamp},${key},${value},"headers":[${headers.join()}]}`;
  }

  #value(bytes: Uint8Array | null): string {
    const isParsed =
      bytes && (this.#format === 'json' || this.#format === 'schema') && fitsAsJson(bytes, this.#bytesMax);
    // The text `null` is not printed as JSON, because it would look like a tombstone.
    const json = isParsed ? (orUndefined(() => parseJson(utf8.decode(bytes))) ?? null) : null;
    return json === null
      ? this.#plain('value', bytes, 'valueText')
      : `"value":${printJson(json, { numbers: 'bare' })}`;
  }

  #plain(name: string, bytes: Uint8Array | null, textName = name): string {
    if (bytes === null) return `"${name}":null`;
    const isText = this.#format !== 'base64' && bytes.length * ESCAPED_BYTES <= this.#bytesMax;
    const text = isText ? orUndefined(() => utf8.decode(bytes)) : undefined;
    return text === undefined ? `"${name}Base64":"${base64Of(bytes)}"` : `"${textName}":${printJson(text)}`;
  }

  #load(record: RecordData, part: Part): Promise<void> | undefined {
    const bytes = record[part];
    const loading = bytes ? this.#schemas?.prepareFor(bytes, this.#originOf(record, part)) : undefined;
    return loading?.catch((error: unknown) => {
      if (!(error instanceof SchemaRegistryError && String(error.errorCode).startsWith('404'))) throw error;
    });
  }

  #originOf({ headers }: RecordData, part: Part): Origin {
    return { topic: this.#call.name, headers, isKey: part === 'key' };
  }

  /** Returns undefined for bytes without a schema id. Bytes that fit no registered schema become base64. */
  #decoded(record: RecordData, part: Part): string | undefined {
    const schemas = this.#schemas;
    const bytes = record[part];
    if (!schemas || !bytes || !tagIn(bytes, record.headers, part === 'key')) return undefined;
    const bytesMax = this.#decodedBytesMax;
    const decoded =
      fitsAsJson(bytes, bytesMax) &&
      orUndefined(() => schemas.decode(bytes, this.#originOf(record, part), bytesMax / CONTAINER_BYTES));
    if (!decoded || decoded.value === null || printingCost(decoded.value) > bytesMax)
      return `"${part}Base64":"${base64Of(bytes)}"`;
    const { value, type, schemaId: id, schemaType } = decoded;
    const message = schemaType === 'PROTOBUF' && type.kind === 'record' ? type.name : undefined;
    return `"${part}":${printJson(value)},"${part}Schema":${JSON.stringify({ id, message })}`;
  }
}

/** A short value needs no scan. */
const fitsAsJson = (bytes: Uint8Array, bytesMax: number): boolean =>
  bytes.length * 2 * CONTAINER_BYTES <= bytesMax || jsonCost(bytes) <= bytesMax;

function orUndefined<T>(fn: () => T): T | undefined {
  try {
    return fn();
  } catch {
    return undefined;
  }
}
