import { writeInt16, writeInt32, writeInt64 } from '../bytes/bytes.ts';
import { utf8Bytes, writeUtf8 } from '../bytes/utf8.ts';
import { uuidToBytes } from '../bytes/uuid.ts';
import { MessageLimitError } from './message-limits.ts';

export const CHUNK_BYTES = 256;

/**
 * Writes a Kafka message as a list of byte arrays. Ordinary fields go into a growing buffer. Record batches
 * become separate parts, so they are not copied.
 */
export class KafkaWriter {
  readonly #parts: Uint8Array[] = [];
  #chunk: Uint8Array;
  /**
   * The position in `#chunk` of the first byte not yet added to `#parts`. The written data ends at
   * `#position`.
   */
  #start = 0;
  #position = 0;
  readonly #bytesMax: number;
  #bytes = 0;

  /** `bytesMax` limits the size of the message, excluding record batches. `chunk` is the first buffer. */
  constructor(bytesMax = Number.POSITIVE_INFINITY, chunk: Uint8Array = new Uint8Array(CHUNK_BYTES)) {
    this.#chunk = chunk;
    this.#bytesMax = bytesMax;
  }

  int8(value: number): void {
    const position = this.#reserve(1);
    this.#chunk[position] = value;
  }

  int16(value: number): void {
    const position = this.#reserve(2);
    writeInt16(this.#chunk, position, value);
  }

  int32(value: number): void {
    const position = this.#reserve(4);
    writeInt32(this.#chunk, position, value);
  }

  int64(value: number): void {
    const position = this.#reserve(8);
    writeInt64(this.#chunk, position, value);
  }

  float64(value: number): void {
    const position = this.#reserve(8);
    const { buffer, byteOffset } = this.#chunk;
    new DataView(buffer, byteOffset + position).setFloat64(0, value);
  }

  unsignedVarint(value: number): void {
    let rest = value;
    while (rest > 0x7f) {
      this.int8((rest & 0x7f) | 0x80);
      rest >>>= 7;
    }
    this.int8(rest);
  }

  uuid(value: string): void {
    this.bytes(uuidToBytes(value));
  }

  /** Writes a length-prefixed string. The `length` callback writes the prefix. */
  utf8(value: string, length: (bytes: number) => void): void {
    const count = utf8Bytes(value);
    length(count);
    const position = this.#reserve(count);
    writeUtf8(this.#chunk, position, value);
  }

  /** Copies `value` into the buffer. Use `part` for large data. */
  bytes(value: Uint8Array): void {
    const position = this.#reserve(value.length);
    this.#chunk.set(value, position);
  }

  /** Appends `value` as a separate part, without copying it. */
  part(value: Uint8Array): void {
    if (value.length === 0) return;
    this.#endPart();
    this.#parts.push(value);
  }

  /** Finishes the message and returns its parts. */
  parts(): Uint8Array[] {
    this.#endPart();
    return this.#parts;
  }

  /** Finishes the message and returns it as a single array. */
  whole(): Uint8Array {
    const parts = this.parts();
    const [first] = parts;
    if (first && parts.length === 1) return first;
    const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let position = 0;
    for (const part of parts) {
      whole.set(part, position);
      position += part.length;
    }
    return whole;
  }

  #endPart(): void {
    if (this.#position > this.#start) this.#parts.push(this.#chunk.subarray(this.#start, this.#position));
    this.#start = this.#position;
  }

  /** Reserves `length` bytes in the buffer and returns their position. */
  #reserve(length: number): number {
    this.#bytes += length;
    if (this.#bytes > this.#bytesMax) throw new MessageLimitError('responseBytesMax', this.#bytesMax);
    const position = this.#position;
    if (position + length <= this.#chunk.length) {
      this.#position += length;
      return position;
    }
    // Grow the buffer. Entries of `#parts` keep referring to the old buffer, so copy only the bytes after
    // them.
    const written = this.#chunk.subarray(this.#start, position);
    this.#chunk = new Uint8Array(Math.max(2 * this.#chunk.length, written.length + length));
    this.#chunk.set(written);
    this.#start = 0;
    this.#position = written.length + length;
    return written.length;
  }
}
