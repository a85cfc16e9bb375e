/** Converts application values to bytes and back. A null key or value (a tombstone) never reaches a serde. */

import { writeUtf8 } from '../protocol/bytes/utf8.ts';
import type { RecordHeader } from '../protocol/records/record-batch-builder.ts';
import { parseExact, stringifyExact, tagOf } from './exact-json.ts';
import { type JsonContext, type JsonOptions, jsonOptions, lossHandler } from './json-options.ts';
import { check } from './option-rules.ts';

/** Converts a value to bytes. If it throws, `send` rejects with `SERIALIZATION_FAILED`. */
export interface Serializer<T> {
  /** Returns the bytes of a key or value for `topic`. It is never called with null. */
  serialize(value: T, topic: string): Uint8Array;
  /**
   * Loads anything that `serialize` needs for a topic, such as a schema. Returns a promise that the producer
   * awaits, or undefined if the serializer is ready.
   */
  prepare?(topic: string): Promise<void> | undefined;
  /** Receives the record's headers and returns the headers to write, so that a serializer can add its own. */
  headersFor?(topic: string, headers: readonly RecordHeader[]): readonly RecordHeader[];
  /** @internal Returns a number that grows when the schema ids in earlier results of `serialize` become invalid. */
  idGeneration?(): number;
  /** @internal Whether `serialize` reads this property of an instance. Undefined means only if it is enumerable. */
  readsProperty?(name: string): boolean | undefined;
}

/**
 * Converts bytes to a value. If it throws, the consumer's option `onDeserializationError` decides what
 * happens.
 */
export interface Deserializer<T> {
  /** Decodes a key or value that was read from `topic`. It is never called with null. */
  deserialize(bytes: Uint8Array, topic: string, headers?: readonly RecordHeader[]): T;
  /**
   * Loads anything that `deserialize` needs for these bytes, such as a schema. Returns a promise that the
   * consumer awaits, or undefined if the deserializer is ready. If the promise rejects,
   * `onDeserializationError` applies only to an error with `retriable: false`.
   */
  prepareFor?(bytes: Uint8Array, topic: string, headers?: readonly RecordHeader[]): Promise<void> | undefined;
}

/** A combined serializer and deserializer. Any object with these methods works without registration. */
export interface Serde<T> extends Serializer<T>, Deserializer<T> {}

/**
 * Maps a `serialize` function to a factory for an equivalent that writes every value into one reusable
 * buffer. That is safe in the producer, which copies each value before serializing the next. The map is keyed
 * by function, so that a copied serializer whose `serialize` was overridden does not match.
 */
export const bufferReusingVariants = new WeakMap<object, () => Serializer<never>['serialize']>();

const encoder = new TextEncoder();

/**
 * The size in bytes of a shared buffer into which many short strings are encoded one after another.
 * Allocating a buffer for each string would take longer than encoding it.
 */
const SLAB_BYTES = 16_384;
const SHARED_BYTES_MAX = 1_024;
let slab = new Uint8Array(SLAB_BYTES);
let slabUsed = 0;

function encodeText(text: string): Uint8Array {
  // A UTF-16 unit takes at most three bytes in UTF-8.
  const bytesMax = text.length * 3;
  if (bytesMax > SHARED_BYTES_MAX) return encoder.encode(text);
  if (slabUsed + bytesMax > SLAB_BYTES) {
    slab = new Uint8Array(SLAB_BYTES);
    slabUsed = 0;
  }
  const start = slabUsed;
  slabUsed = writeUtf8(slab, start, text);
  return slab.subarray(start, slabUsed);
}

// With `fatal`, bytes that are not UTF-8 are an error instead of turning into replacement characters.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The serde for UTF-8 strings. Serializing another type, or deserializing invalid UTF-8, throws a `TypeError`. */
export const string: Serde<string> = {
  serialize(value) {
    // Unlike Node.js, a browser's encoder would convert any value to text, such as `[object Object]`.
    if (typeof value === 'string') return encodeText(value);
    throw new TypeError(
      `the serde string expects a string, not ${tagOf(value)}; use json() for other values`,
    );
  },
  deserialize: (bytes) => decoder.decode(bytes),
};

/**
 * Decodes a raw key, value or header as UTF-8, as in `console.log(text(record.value))`.
 *
 * @throws TypeError if the bytes are not valid UTF-8
 */
export function text(bytes: Uint8Array): string;
/** Decodes bytes as UTF-8, and returns null and undefined unchanged. */
export function text<Missing extends null | undefined>(bytes: Uint8Array | Missing): string | Missing;
export function text(bytes: Uint8Array | null | undefined): string | null | undefined {
  // Return null and undefined unchanged. The decoder would turn undefined into an empty string, which would
  // hide that the value is missing.
  return bytes === null || bytes === undefined ? bytes : decoder.decode(bytes);
}

/**
 * Returns a record's last header of this name as text, as in `header(record, 'tenant')`. The result is undefined if
 * there is none, and null if it has no value.
 *
 * @throws TypeError if the header is not valid UTF-8
 */
export function header(
  record: { readonly headers: readonly RecordHeader[] },
  name: string,
): string | null | undefined {
  return text(record.headers.findLast(({ key }) => key === name)?.value);
}

/**
 * The serde for raw bytes. A consumer receives a view of the fetched batch, so copy any that you keep for a
 * long time.
 */
export const bytes: Serde<Uint8Array> = {
  serialize: (value) => value,
  deserialize: (value) => value,
};

export { tagOf } from './exact-json.ts';

/** It is registered, because in a browser a serde and its client can come from different bundles. */
export const FOR_CLIENT = Symbol.for('odradek.forClient');

/** Lets a serde take defaults from its client. The mark is on its functions, so a copy that overrides one is left alone. */
export function inheriting<T>(serde: Serde<T>, variantFor: (client: JsonContext) => Serde<T>): Serde<T> {
  for (const method of Object.values(serde))
    if (typeof method === 'function') Object.assign(method, { [FOR_CLIENT]: variantFor });
  return serde;
}

/**
 * Creates a JSON serde. Deserialized values are not validated against `T`. By default, an integer that a number would
 * round is read as a bigint. A bigint is written with all its digits. Serialization throws a `TypeError` for a `Set` or
 * `Map` at any depth, and for a value that would become `{}` as a whole, such as a `Promise`. Other values that
 * JSON would lose, such as NaN, follow `onLoss`.
 *
 * @param options Overrides the option `json` of the client that uses this serde.
 * @throws ClientError `INVALID_CONFIG` for an invalid option
 */
export function json<T = unknown>(options: JsonOptions = {}): Serde<T> {
  check('json', jsonOptions, options);
  return jsonSerde(options, {});
}

export function jsonSerde<T>(own: JsonOptions, client: JsonContext): Serde<T> {
  const { numbers = client.json?.numbers, onLoss = client.json?.onLoss } = own;
  const context = { ...client, json: { onLoss } };
  const serde: Serde<T> = {
    serialize: (value, topic) => encodeText(stringifyExact(value, lossHandler(context, topic))),
    deserialize: (value, topic) =>
      numbers === 'rounded'
        ? JSON.parse(decoder.decode(value))
        : parseExact(decoder.decode(value), lossHandler(context, topic)),
  };
  return inheriting(serde, (other) => jsonSerde(own, other));
}

/** Gives a JSON or schema serde the defaults and the logger of a client. Returns any other, or undefined, unchanged. */
export function forClient<S>(serde: S, client: JsonContext): S {
  const { serialize, deserialize } = Object(serde);
  const variantFor = serialize?.[FOR_CLIENT];
  if (!variantFor || variantFor !== deserialize?.[FOR_CLIENT]) return serde;
  const variant = variantFor(client);
  const isOverridden = Object.entries(serde as object).some(
    ([name, own]) => typeof own === 'function' && !own[FOR_CLIENT] && variant[name],
  );
  return isOverridden || variant.serialize === serialize ? serde : { ...serde, ...variant };
}

/** Like `forClient`, for the serde of the keys. `value` is the serde of the same records' values. */
export function keyForClient<S>(key: S, value: object | undefined, client: JsonContext): S {
  if (client.ignoresPlace) return forClient(key, client);
  const { json, warnings, edition, nodes, onLogicalTypes } = client;
  const place = value && 'idGeneration' in value ? 'key' : 'keyOnly';
  return forClient(key, { json, warnings, edition, nodes, onLogicalTypes, place });
}

/** The keys and values of a producer without serializers: text is sent as UTF-8, bytes as they are. */
export type TextOrBytes = string | Uint8Array;

export const textOrBytes: Serializer<TextOrBytes> = {
  serialize: (value) => (typeof value === 'string' ? encodeText(value) : value),
};
