/**
 * Avro's binary encoding of primitives (Avro 1.12, "Binary Encoding"). Protobuf message indexes use the same
 * varints.
 */

import { readUtf8, utf8Bytes, writeUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { writeVarlong } from '../../core/protocol/bytes/varint.ts';

const INITIAL_BYTES = 1024;
const LONG_BYTES_MAX = 10;
/**
 * `Output` caches its buffer views (subarrays) that are shorter than this many bytes, because creating a view
 * takes longer than encoding such a small value.
 */
const VIEWS_MAX = 512;
const FREE_VALUES_MAX = 100_000;
const VALUES_PER_BYTE_MAX = 8;

/**
 * A growable output buffer. For speed, the caller tracks the write position: each method takes a position and
 * returns the next one. V8 can keep such a local variable in a register, but not a field of this object.
 */
export class Output {
  #bytes = new Uint8Array(INITIAL_BYTES);
  #data = new DataView(this.#bytes.buffer);
  #views: Uint8Array[] = [];

  get length(): number {
    return this.#bytes.length;
  }

  /** Returns a view of the first `end` bytes. Writing the next value overwrites it. */
  upTo(end: number): Uint8Array {
    if (end >= VIEWS_MAX) return this.#bytes.subarray(0, end);
    this.#views[end] ??= this.#bytes.subarray(0, end);
    return this.#views[end];
  }

  byte(at: number, value: number): number {
    this.reserve(at, 1)[at] = value;
    return at + 1;
  }

  /** Writes an Avro `int` or `long` as a zig-zag varint. */
  long(at: number, value: number | bigint): number {
    const bytes = this.reserve(at, LONG_BYTES_MAX);
    if (typeof value === 'number') return writeVarlong(bytes, at, value);
    let end = at;
    let rest = BigInt.asUintN(64, (value << 1n) ^ (value >> 63n));
    for (; rest > 0x7fn; rest >>= 7n) bytes[end++] = Number(rest & 0x7fn) | 0x80;
    bytes[end++] = Number(rest);
    return end;
  }

  float(at: number, value: number): number {
    this.reserve(at, 4);
    this.#data.setFloat32(at, value, true);
    return at + 4;
  }

  double(at: number, value: number): number {
    this.reserve(at, 8);
    this.#data.setFloat64(at, value, true);
    return at + 8;
  }

  raw(at: number, bytes: Uint8Array): number {
    this.reserve(at, bytes.length).set(bytes, at);
    return at + bytes.length;
  }

  /** Writes a length-prefixed UTF-8 string. */
  text(at: number, text: string): number {
    const length = utf8Bytes(text);
    const start = this.long(at, length);
    return writeUtf8(this.reserve(start, length), start, text);
  }

  utf8(at: number, text: string): number {
    // Reserve space for the worst case, which is three bytes of UTF-8 per UTF-16 code unit.
    return writeUtf8(this.reserve(at, 3 * text.length), at, text);
  }

  /** Ensures capacity for `count` bytes at `at`, and returns the buffer, which may have been reallocated. */
  reserve(at: number, count: number): Uint8Array {
    const end = at + count;
    if (end > this.#bytes.length) this.#grow(Math.max(end, 2 * this.#bytes.length));
    return this.#bytes;
  }

  #grow(length: number): void {
    const grown = new Uint8Array(length);
    grown.set(this.#bytes);
    this.#bytes = grown;
    this.#data = new DataView(grown.buffer);
    this.#views = [];
  }
}

export type Reader = (input: Input) => unknown;
/** Writes a value at a position, and returns the position after it. */
export type Writer<T = unknown> = (value: T, output: Output, at: number) => number;

/** Reads Avro primitives from a buffer. Its methods throw a RangeError if the input is truncated. */
export class Input {
  readonly #bytes: Uint8Array;
  #position: number;
  #values = 0;
  /** The most values that a decoder may create from this input. */
  readonly valuesMax: number;

  constructor(bytes: Uint8Array, position: number, valuesMax = Number.POSITIVE_INFINITY) {
    this.valuesMax = valuesMax;
    this.#bytes = bytes;
    this.#position = position;
  }

  get left(): number {
    return this.#bytes.length - this.#position;
  }

  byte(): number {
    if (this.#position >= this.#bytes.length) throw new RangeError('the value ends too soon');
    return this.#bytes[this.#position++] as number;
  }

  /** Reads a zig-zag varint. Returns a bigint if the value is not a safe integer. */
  long(): number | bigint {
    let low = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.byte();
      low |= (byte & 0x7f) << shift;
      if (byte < 0x80) return (low >>> 1) ^ -(low & 1);
    }
    let sum = low;
    for (let factor = 2 ** 28; factor < 2 ** 49; factor *= 0x80) {
      const byte = this.byte();
      sum += (byte & 0x7f) * factor;
      if (byte < 0x80) return sum % 2 === 0 ? sum / 2 : -(sum + 1) / 2;
    }
    let wide = BigInt(sum);
    for (let shift = 49n; ; shift += 7n) {
      if (shift > 63n) throw new RangeError('a number is longer than 64 bits');
      const byte = this.byte();
      wide |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    const value = BigInt.asIntN(64, (wide >> 1n) ^ -(wide & 1n));
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : value;
  }

  /** Reads a length prefix, and checks that it does not exceed the remaining bytes. */
  length(): number {
    const length = Number(this.long());
    if (length < 0 || length > this.left)
      throw new RangeError(`a length of ${length}, and ${this.left} bytes are left`);
    return length;
  }

  float(): number {
    return this.#next(4).getFloat32(0, true);
  }

  double(): number {
    return this.#next(8).getFloat64(0, true);
  }

  #next(length: number): DataView {
    if (length > this.left) throw new RangeError('the value ends too soon');
    this.#position += length;
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset + this.#position - length, length);
  }

  /**
   * Reads `length` bytes and returns a copy, so that the decoded value does not share memory with the
   * consumer's fetched batch.
   */
  raw(length: number): Uint8Array {
    if (length > this.left) throw new RangeError('the value ends too soon');
    this.#position += length;
    return this.#bytes.slice(this.#position - length, this.#position);
  }

  /** Returns a view of the unread bytes. */
  rest(): Uint8Array {
    return this.#bytes.subarray(this.#position);
  }

  text(): string {
    const length = this.length();
    this.#position += length;
    const text = readUtf8(this.#bytes, this.#position - length, this.#position);
    if (text.includes('\ufffd')) checkUtf8(this.#bytes.subarray(this.#position - length, this.#position));
    return text;
  }

  /**
   * Iterates over an array or map. Each block starts with its item count; a negative count is followed by the
   * block's size in bytes.
   */
  forEachItem(read: () => void): void {
    for (let count = Number(this.long()); count !== 0; count = Number(this.long())) {
      if (count < 0) this.long();
      this.countValues(Math.abs(count));
      for (let index = Math.abs(count); index > 0; index--) read();
    }
  }

  /**
   * Counts decoded values, and throws if there are too many for the size of the input. Nulls and empty
   * records occupy no bytes, so a tiny input can declare billions of values.
   */
  countValues(count: number): void {
    this.#values += count;
    if (this.#values > this.valuesMax)
      throw new RangeError(`the input has more than ${this.valuesMax} values`);
    if (this.#values > FREE_VALUES_MAX + VALUES_PER_BYTE_MAX * this.#bytes.length)
      throw new RangeError(`${this.#values} values cannot be in ${this.#bytes.length} bytes`);
  }
}

const strictDecoder = new TextDecoder('utf-8', { fatal: true });

function checkUtf8(bytes: Uint8Array): void {
  try {
    strictDecoder.decode(bytes);
  } catch (cause) {
    throw new RangeError('a string is not valid UTF-8', { cause });
  }
}
