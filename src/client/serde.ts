/** Converts application values to bytes and back. A null key or value (a tombstone) never reaches a serde. */

import type { RecordHeader } from '../protocol/record-batch-builder.ts';
import { writeUtf8 } from '../protocol/utf8.ts';

/** Converts a value to bytes. If it throws, `send` rejects with `SERIALIZATION_FAILED`. */
export interface Serializer<T> {
  serialize(value: T, topic: string): Uint8Array;
  /** Loads what `serialize` needs for a topic, such as its schema; undefined when nothing is missing. Records wait for it. */
  prepare?(topic: string): Promise<void> | undefined;
  /** Returns the headers to write, given those of the record: for a serializer that has a word in them. */
  headersFor?(topic: string, headers: readonly RecordHeader[]): readonly RecordHeader[];
}

/**
 * Converts bytes to a value. If it throws, the consumer's option `onDeserializationError` decides what
 * happens.
 */
export interface Deserializer<T> {
  deserialize(bytes: Uint8Array, topic: string, headers?: readonly RecordHeader[]): T;
  /**
   * Loads what `deserialize` needs for these bytes, such as their schema; undefined when nothing is missing. A record
   * is never skipped because this rejects, unless the error has `retriable: false`.
   */
  prepareFor?(bytes: Uint8Array, topic: string, headers?: readonly RecordHeader[]): Promise<void> | undefined;
}

/** Converts in both directions. Any object of this shape will do: there is nothing to register. */
export interface Serde<T> extends Serializer<T>, Deserializer<T> {}

/**
 * For the `serialize` of some serializers, makes one that writes every value to the same buffer. It suits the producer, which copies
 * each value into a batch before the next. It goes by the function: an object may have all of a serializer but its `serialize`.
 */
export const reusing = new WeakMap<object, () => Serializer<never>['serialize']>();

const encoder = new TextEncoder();

/** Short texts share buffers of this size: one allocation for each would cost more than the encoding. */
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

/** UTF-8 text. */
export const string: Serde<string> = {
  serialize: encodeText,
  deserialize: (bytes) => decoder.decode(bytes),
};

/**
 * Decodes the text of a key, a value or a header, which a consumer without deserializers hands out as bytes:
 * `console.log(text(record.value))`. Null stays null, and undefined stays undefined.
 *
 * @throws TypeError where the bytes are not UTF-8
 */
export function text(bytes: Uint8Array): string;
export function text<Missing extends null | undefined>(bytes: Uint8Array | Missing): string | Missing;
export function text(bytes: Uint8Array | null | undefined): string | null | undefined {
  // `decoder.decode(undefined)` would return an empty string.
  return bytes === null || bytes === undefined ? bytes : decoder.decode(bytes);
}

/** Leaves bytes as they are. A consumer gets a view of the fetched batch: copy it to keep it for long. */
export const bytes: Serde<Uint8Array> = {
  serialize: (value) => value,
  deserialize: (value) => value,
};

export const tagOf = (value: unknown): string => Object.prototype.toString.call(value);

/** JSON. Nothing checks that what a consumer reads is a `T`. */
export function json<T = unknown>(): Serde<T> {
  return {
    serialize(value) {
      const text = JSON.stringify(value);
      // JSON.stringify answers undefined for a function or undefined itself, against its declared type.
      if (typeof text !== 'string') throw new TypeError(`a ${typeof value} has no JSON form`);
      // A Map, an Error or a Promise that nobody awaited turns into `{}`, which loses what it held.
      if (text === '{}' && tagOf(value) !== '[object Object]')
        throw new TypeError(`of ${tagOf(value)}, JSON keeps nothing; make an object or a list of it`);
      return encodeText(text);
    },
    deserialize: (value) => JSON.parse(decoder.decode(value)) as T,
  };
}

/** The keys and values of a producer without serializers: text is sent as UTF-8, bytes as they are. */
export type TextOrBytes = string | Uint8Array;

export const textOrBytes: Serializer<TextOrBytes> = {
  serialize: (value) => (typeof value === 'string' ? encodeText(value) : value),
};
