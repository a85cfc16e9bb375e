/** Validates and serializes the records passed to `send`. */

import type { RecordHeader, RecordInput } from '../../protocol/records/record-batch-builder.ts';
import { ClientError } from '../errors.ts';
import type { JsonContext } from '../json-options.ts';
import { check, knownOptions, shown, withMethods } from '../option-rules.ts';
import {
  bufferReusingVariants,
  forClient,
  keyForClient,
  type Serializer,
  tagOf,
  textOrBytes,
} from '../serde.ts';
import { held, type Reader } from './held-value.ts';
import type { ProducerOptions } from './options.ts';
import type { HeadersInput, ProducerRecord } from './record.ts';

const NO_HEADERS: readonly RecordHeader[] = [];
const HEADER_READER = { readsProperty: (name: string) => name === 'key' || name === 'value' || undefined };
const SHAPE = '{ topic, key, value }';

/** Validates the shape of a record. Returns an `INVALID_RECORD` error, or undefined if the record is valid. */
export function recordError(record: unknown): ClientError | undefined {
  if (typeof record !== 'object' || record === null)
    return invalid(`a record must be an object, ${SHAPE}, not ${String(record)}`);
  if (Array.isArray(record)) return invalid('send expects one record: use sendMany for an array');
  const { topic, value, partition, expectedEndOffset } = record as Partial<ProducerRecord<unknown, unknown>>;
  if (typeof topic !== 'string' || topic === '')
    return invalid(`a record needs the name of its topic, ${SHAPE}, not ${String(topic)}`);
  if (expectedEndOffset !== undefined) {
    if (!Number.isSafeInteger(expectedEndOffset) || expectedEndOffset < 0)
      return invalid(`expectedEndOffset: ${shown(expectedEndOffset)} is not an offset`);
    if (partition === undefined)
      return invalid('a record with an expectedEndOffset must specify its partition');
  }
  if (value !== undefined) return undefined;
  if ('messages' in record)
    return invalid(`messages: call send(${SHAPE}) for each message, or sendMany with a list of such records`);
  const missing =
    'value' in record ? 'has the value undefined' : `has no value, only ${Object.keys(record).join(', ')}`;
  return invalid(`a record for ${topic} ${missing}; a tombstone has the value null`);
}

/** Returns an error when `records` is not a list. */
export function recordsError(records: unknown): ClientError | undefined {
  return Array.isArray(records)
    ? undefined
    : invalid(`sendMany expects an array of records, [${SHAPE}, ...]`);
}

const invalid = (message: string) => new ClientError('INVALID_RECORD', message);

/** A record that bypasses the producer's serializers, so that a job can join the transaction of any producer. */
export interface SerializedRecord extends Pick<RecordInput, 'key' | 'value'> {
  readonly topic: string;
  readonly serializedHeaders: readonly RecordHeader[];
}

export const isSerialized = (record: object): record is SerializedRecord => 'serializedHeaders' in record;

/** Returns an error if records that were serialized earlier must no longer be sent. */
export type IdCheck = () => ClientError | undefined;

/** Returns a check that fails once the schema ids that these serializers write now are invalid, if they write any. */
export function idCheckOf(...serializers: Serializer<never>[]): IdCheck | undefined {
  if (!serializers.some((each) => each.idGeneration)) return undefined;
  const generation = () => serializers.reduce((sum, each) => sum + (each.idGeneration?.() ?? 0), 0);
  const first = generation();
  const message = 'the schema id belongs to a cluster that was restored or replaced; repeat the write';
  return () =>
    generation() === first
      ? undefined
      : new ClientError('SERIALIZATION_FAILED', message, { retriable: true });
}

/** The key and value of a record that waits, if their serializer had nothing to load. */
export type EarlyBytes = Partial<Pick<RecordInput, 'key' | 'value'>>;

/** A record that waits for a serializer to load, as it was at the call. */
export interface HeldRecord<K, V> {
  readonly early: EarlyBytes;
  source(): ProducerRecord<K, V>;
}

export class RecordSerializer<K, V> {
  readonly #key: Serializer<K>;
  readonly #value: Serializer<V>;
  readonly #hasPartitioner: boolean;
  readonly #valueWriter: Pick<Serializer<V>, 'serialize'>;

  constructor({ key, value, partitioner }: ProducerOptions<K, V>, client: JsonContext) {
    const serializer = withMethods('a serializer, such as string or json()', 'serialize');
    check('producer', knownOptions({ key: serializer, value: serializer }), { key, value });
    // The casts are safe: the options may only lack a serializer where text or bytes are sent.
    this.#key = keyForClient(key, value, client) ?? (textOrBytes as Serializer<unknown> as Serializer<K>);
    this.#value = forClient(value, client) ?? (textOrBytes as Serializer<unknown> as Serializer<V>);
    // Some serializers can write every value into one reusable buffer. That is unsafe with a custom
    // partitioner, which could call `send` and overwrite the buffer before the current value is copied into a
    // batch.
    const reuse = partitioner === undefined ? bufferReusingVariants.get(this.#value.serialize) : undefined;
    this.#hasPartitioner = partitioner !== undefined;
    this.#valueWriter = reuse === undefined ? this.#value : { serialize: reuse() };
  }

  idCheck(): IdCheck | undefined {
    return idCheckOf(this.#key, this.#value);
  }

  /**
   * Returns a promise to await before serializing records for this topic, or undefined if the serializers are
   * ready.
   */
  prepare(topic: string): Promise<unknown> | undefined {
    const preparing = this.#key.prepare?.(topic) ?? this.#value.prepare?.(topic);
    preparing?.catch(() => {}); // The record that needs the result retries and reports the error.
    return preparing;
  }

  /** Takes a record that must wait for `prepare`, because the application may modify it after `send` returns. */
  hold(record: ProducerRecord<K, V>): HeldRecord<K, V> {
    if (isSerialized(record)) return { early: {}, source: held(record) };
    const { topic, key, value } = record;
    // The bytes are exact even if the value has a state that no copy can reach.
    const early = {
      ...(!this.#key.prepare && { key: copied(this.#keyBytes(key, topic)) }),
      ...(!this.#value.prepare && { value: copied(this.#valueBytes(value, topic)) }),
    };
    return { early, source: this.holdSource(record) };
  }

  /** Returns a function that returns the record as it is now, without serializing it. */
  holdSource(record: ProducerRecord<K, V>): () => ProducerRecord<K, V> {
    const { topic, partition, timestamp, expectedEndOffset, headers } = record;
    const key = held(record.key, this.#readerOf(this.#key));
    const value = held(record.value, this.#readerOf(this.#value));
    // A `Headers` object cannot be copied, and an iterator can be read only once.
    const isIterable = headers !== undefined && Symbol.iterator in Object(headers);
    const isCopyable = !isIterable || Array.isArray(headers) || headers instanceof Map;
    const heldHeaders = held(isCopyable ? headers : headersOf(headers), HEADER_READER);
    const fixed = { ...record, topic, partition, timestamp, expectedEndOffset };
    return () => ({ ...fixed, key: key(), value: value(), headers: heldHeaders() }) as ProducerRecord<K, V>;
  }

  /**
   * Serializes a record. The application or its serializers may reuse the returned buffers after `send`
   * returns.
   */
  serialize(source: ProducerRecord<K, V>, timestamp: number, early?: EarlyBytes): RecordInput {
    if (isSerialized(source))
      return { timestamp, key: source.key, value: source.value, headers: source.serializedHeaders };
    const { topic, key, value, headers } = source;
    if (!Number.isSafeInteger(timestamp) || timestamp < 0)
      throw new RangeError(`timestamp: ${shown(timestamp)} is not a number of milliseconds since the epoch`);
    const keyBytes = early?.key ?? this.#keyBytes(key, topic);
    const valueBytes = early?.value ?? this.#valueBytes(value, topic);
    const written = this.#headersFor(topic, headers === undefined ? NO_HEADERS : headersOf(headers));
    const record =
      written.length === 0
        ? { timestamp, key: keyBytes, value: valueBytes }
        : { timestamp, key: keyBytes, value: valueBytes, headers: written };
    if (this.#key === textOrBytes || !overlap(keyBytes, valueBytes)) return record;
    // The key and value overlap in memory, so the serializers share an output buffer and the value has
    // overwritten the key. Copy the value out of that buffer, then serialize the key again.
    return { ...record, value: valueBytes && new Uint8Array(valueBytes), key: this.#keyBytes(key, topic) };
  }

  #readerOf(serializer: Serializer<never>): Reader {
    return {
      readsProperty: (name) => serializer.readsProperty?.(name),
      readsAllFields: this.#hasPartitioner,
    };
  }

  #headersFor(topic: string, given: readonly RecordHeader[]): readonly RecordHeader[] {
    const withKey = this.#key.headersFor?.(topic, given) ?? given;
    return this.#value.headersFor?.(topic, withKey) ?? withKey;
  }

  #valueBytes(value: V | null, topic: string): Uint8Array | null {
    return value === null ? null : bytesOf('value', this.#valueWriter.serialize(value, topic));
  }

  #keyBytes(key: K | null | undefined, topic: string): Uint8Array | null {
    return key === undefined || key === null ? null : bytesOf('key', this.#key.serialize(key, topic));
  }
}

function overlap(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === null || b === null || a.buffer !== b.buffer) return false;
  return a.byteOffset < b.byteOffset + b.length && b.byteOffset < a.byteOffset + a.length;
}

/** Checks that a serializer returned a `Uint8Array`. */
function bytesOf(what: string, serialized: Uint8Array): Uint8Array {
  // Fall back to the slower tag check, because `instanceof` fails in test runners that give each file its own
  // realm.
  if (serialized instanceof Uint8Array || tagOf(serialized) === '[object Uint8Array]') return serialized;
  throw new TypeError(
    `${what}: ${tagOf(serialized)} is not bytes (a Uint8Array); use a serializer such as string or json()`,
  );
}

/** Normalizes headers. Strings are encoded as UTF-8, and an undefined value becomes null. */
export function headersOf(input: HeadersInput): RecordHeader[] {
  if (typeof input !== 'object' || input === null)
    throw new TypeError(`headers must be an object, an array or a Map, not ${String(input)}`);
  // `Array.from` with a mapper takes 0.4 microseconds longer, even for one header.
  return [...(Symbol.iterator in input ? input : Object.entries(input))].map((header) => {
    const [key, value] = 'key' in header ? [header.key, header.value] : header;
    if (typeof key !== 'string') throw new TypeError('a header has no name');
    const isMissing = value === null || value === undefined;
    return { key, value: isMissing ? null : bytesOf(`header ${key}`, textOrBytes.serialize(value, key)) };
  });
}

/** Deep-copies arrays, plain objects and byte arrays. For an application's value, use `held`. */
export function copied<T>(value: T): T {
  if (Array.isArray(value)) return value.map(copied) as T;
  if (value instanceof Uint8Array) return new Uint8Array(value) as T;
  if (typeof value !== 'object' || value === null) return value;
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, copied(item)])) as T;
}
