import { readInt8, readInt16, readInt32, readInt64 } from '../bytes/bytes.ts';
import { readUtf8 } from '../bytes/utf8.ts';
import { uuidFromBytes } from '../bytes/uuid.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import type { EntryBudget } from './message-limits.ts';

const VARINT_BYTES_MAX = 5;
const UUID_BYTES = 16;

export const clampInt64 = (value: number): number =>
  Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));

/** Reads Kafka's primitive types sequentially. Reading past the end throws a `ProtocolError`. */
export class KafkaReader {
  /**
   * Counts decoded array entries and strings against `limits.requestEntriesMax`. Set only for client
   * requests.
   */
  readonly budget: EntryBudget | undefined;
  readonly #bytes: Uint8Array;
  #position = 0;
  #end: number;

  constructor(bytes: Uint8Array, budget?: EntryBudget) {
    this.budget = budget;
    this.#bytes = bytes;
    this.#end = bytes.length;
  }

  get remaining(): number {
    return this.#end - this.#position;
  }

  int8(): number {
    return readInt8(this.#bytes, this.#advance(1));
  }

  int16(): number {
    return readInt16(this.#bytes, this.#advance(2));
  }

  int32(): number {
    return readInt32(this.#bytes, this.#advance(4));
  }

  /**
   * Reads a 64-bit integer, clamped to the safe integer range. Real offsets, timestamps and ids stay far
   * below 2^53, and clients send Long.MAX_VALUE to mean "no limit".
   */
  int64(): number {
    return clampInt64(this.unclampedInt64());
  }

  /** Reads a 64-bit integer. The result is exact if it is a safe integer, and rounded otherwise. */
  unclampedInt64(): number {
    return readInt64(this.#bytes, this.#advance(8));
  }

  float64(): number {
    const { buffer, byteOffset } = this.#bytes;
    return new DataView(buffer, byteOffset + this.#advance(8)).getFloat64(0);
  }

  /** Reads an unsigned 32-bit varint: seven bits per byte, least significant group first. */
  unsignedVarint(): number {
    let value = 0;
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      const byte = this.#bytes[this.#advance(1)] as number;
      value |= (byte & 0x7f) << (7 * i);
      if (byte < 0x80) return value >>> 0;
    }
    throw new ProtocolError(`a varint is longer than ${VARINT_BYTES_MAX} bytes`);
  }

  uuid(): string {
    return uuidFromBytes(this.take(UUID_BYTES));
  }

  utf8(length: number): string {
    const start = this.#advance(length);
    return readUtf8(this.#bytes, start, start + length);
  }

  /** Returns a view of the next `length` bytes, without copying. */
  take(length: number): Uint8Array {
    const start = this.#advance(length);
    // Return a plain Uint8Array even if the frame is a Buffer. Callers expect `slice` on the result to copy,
    // but on a Buffer it returns a view.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + start, length);
  }

  /** Runs `read`, which must consume exactly `length` bytes. */
  within<T>(length: number, read: (reader: KafkaReader) => T): T {
    const end = this.#advance(length) + length;
    const outerEnd = this.#end;
    this.#position = end - length;
    this.#end = end;
    const value = read(this);
    if (this.#position !== end)
      throw new ProtocolError(`${end - this.#position} of ${length} bytes remain after a tagged field`);
    this.#end = outerEnd;
    return value;
  }

  /** Advances by `length` after a bounds check, and returns the previous position. */
  #advance(length: number): number {
    if (length > this.remaining) {
      throw new ProtocolError(`a field of ${length} bytes where ${this.remaining} remain`);
    }
    const position = this.#position;
    this.#position += length;
    return position;
  }
}
