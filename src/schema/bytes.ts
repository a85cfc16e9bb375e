/** The binary encoding of numbers, texts and bytes that Avro has (Avro 1.12, "Binary Encoding"); Protobuf's prefix uses it, too. */

import { readUtf8, utf8Bytes, writeUtf8 } from '../protocol/utf8.ts';
import { writeVarlong } from '../protocol/varint.ts';

const INITIAL_BYTES = 1024;
const LONG_BYTES_MAX = 10;
/** Views of shorter values are made once: each takes longer than to write such a value. */
const VIEWS_MAX = 512;
const FREE_VALUES_MAX = 100_000;
const VALUES_PER_BYTE_MAX = 8;

/**
 * A buffer that grows with what is written to it. Each method is handed the position to write at, and returns the one behind: engines
 * keep a local variable in a register, but not a field.
 */
export class Output {
  #bytes = new Uint8Array(INITIAL_BYTES);
  #data = new DataView(this.#bytes.buffer);
  #views: Uint8Array[] = [];

  get length(): number {
    return this.#bytes.length;
  }

  /** All that was written up to a position: a view, which the next value overwrites. */
  upTo(end: number): Uint8Array {
    if (end >= VIEWS_MAX) return this.#bytes.subarray(0, end);
    this.#views[end] ??= this.#bytes.subarray(0, end);
    return this.#views[end];
  }

  byte(at: number, value: number): number {
    this.reserve(at, 1)[at] = value;
    return at + 1;
  }

  /** A zig-zag varint. */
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

  /** A text behind its length. */
  text(at: number, text: string): number {
    const length = utf8Bytes(text);
    const start = this.long(at, length);
    return writeUtf8(this.reserve(start, length), start, text);
  }

  utf8(at: number, text: string): number {
    // A UTF-16 unit takes at most three bytes in UTF-8.
    return writeUtf8(this.reserve(at, 3 * text.length), at, text);
  }

  /** Makes room for more bytes, and returns the buffer that has it. */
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
/** Writes a value at a position, and returns the one behind it. */
export type Writer<T = unknown> = (value: T, output: Output, at: number) => number;

/** Reads what an `Output` wrote. @throws RangeError at the end of the bytes */
export class Input {
  readonly #bytes: Uint8Array;
  #position: number;
  #values = 0;

  constructor(bytes: Uint8Array, position: number) {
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

  /** A number, or a bigint where a number would lose digits. */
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

  /** The length of a text or a list, which cannot be longer than what is left. */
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

  /** A copy: the bytes belong to the batch that was fetched. */
  raw(length: number): Uint8Array {
    if (length > this.left) throw new RangeError('the value ends too soon');
    this.#position += length;
    return this.#bytes.slice(this.#position - length, this.#position);
  }

  /** A view of all that is left. */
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

  /** Lists and maps are written in blocks, each behind the number of its items; a negative one is followed by its size. */
  forEachItem(read: () => void): void {
    for (let count = Number(this.long()); count !== 0; count = Number(this.long())) {
      if (count < 0) this.long();
      this.countValues(Math.abs(count));
      for (let index = Math.abs(count); index > 0; index--) read();
    }
  }

  /** Bounds the cost of decoding: nulls and empty records take no bytes, so a few bytes can stand for billions. */
  countValues(count: number): void {
    this.#values += count;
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
