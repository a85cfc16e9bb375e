/**
 * Reads a message that arrived as a list of byte arrays with arbitrary boundaries. A range within one part is
 * returned as a view, and a range that spans parts is copied.
 */

import { readUint32 } from '../bytes/bytes.ts';
import { crc32c } from '../bytes/crc32c.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import type { EntryBudget } from './message-limits.ts';

export class PartsReader {
  /**
   * Counts decoded array entries and strings against `limits.requestEntriesMax`. Set only for client
   * requests.
   */
  budget: EntryBudget | undefined;
  readonly #parts: readonly Uint8Array[];
  #index = 0;
  #position = 0;
  #remaining = 0;

  constructor(parts: readonly Uint8Array[]) {
    this.#parts = parts;
    for (const part of parts) this.#remaining += part.length;
  }

  get remaining(): number {
    return this.#remaining;
  }

  /** Returns the next `length` bytes. Throws a `ProtocolError` before allocating if fewer remain. */
  take(length: number): Uint8Array {
    if (length > this.#remaining) {
      throw new ProtocolError(`a section of ${length} bytes where ${this.#remaining} remain`);
    }
    this.#remaining -= length;
    this.#skipEmptyParts();
    const part = this.#parts[this.#index];
    if (length === 0 || part === undefined) return new Uint8Array(0);
    if (part.length - this.#position < length) return this.#join(length);
    // Return a plain Uint8Array even if the part is a Buffer. Callers expect `slice` on the result to copy,
    // but on a Buffer it returns a view.
    const view = new Uint8Array(part.buffer, part.byteOffset + this.#position, length);
    this.#position += length;
    return view;
  }

  /** Reads a big-endian unsigned 32-bit integer. */
  uint32(): number {
    this.#skipEmptyParts();
    const part = this.#parts[this.#index];
    // Call `take` only if the four bytes are not all in the current part. It allocates a view, which would be
    // the main cost of parsing a short message's prefix.
    if (part === undefined || part.length - this.#position < 4) return readUint32(this.take(4), 0);
    const value = readUint32(part, this.#position);
    this.#position += 4;
    this.#remaining -= 4;
    return value;
  }

  /** Skips `length` bytes. Throws a `ProtocolError` if fewer remain. */
  skip(length: number): void {
    this.#claim(length);
    for (let left = length; left > 0;) left -= this.#advance(left);
  }

  /** Continues the CRC-32C `before` over the next `length` bytes. Throws if fewer remain. */
  checksum(length: number, before = 0): number {
    this.#claim(length);
    let sum = before;
    for (let left = length; left > 0;) {
      const count = this.#advance(left);
      const part = this.#parts[this.#index] as Uint8Array;
      sum = crc32c(part, this.#position - count, this.#position, sum);
      left -= count;
    }
    return sum;
  }

  #claim(length: number): void {
    if (length > this.#remaining) throw new ProtocolError(`${length} bytes where ${this.#remaining} remain`);
    this.#remaining -= length;
  }

  /** Skips up to `length` bytes of the next part, and returns how many it has skipped. */
  #advance(length: number): number {
    this.#skipEmptyParts();
    const count = Math.min(length, (this.#parts[this.#index] as Uint8Array).length - this.#position);
    this.#position += count;
    return count;
  }

  #skipEmptyParts(): void {
    while (this.#index < this.#parts.length && this.#position === this.#parts[this.#index]?.length) {
      this.#index++;
      this.#position = 0;
    }
  }

  #join(length: number): Uint8Array {
    const joined = new Uint8Array(length);
    let filled = 0;
    while (filled < length) {
      this.#skipEmptyParts();
      const part = this.#parts[this.#index] as Uint8Array;
      const piece = part.subarray(this.#position, this.#position + length - filled);
      joined.set(piece, filled);
      filled += piece.length;
      this.#position += piece.length;
    }
    return joined;
  }
}
