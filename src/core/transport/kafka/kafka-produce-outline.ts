/**
 * A streaming parser for Produce requests that are too large to buffer. It keeps only the outline, which is
 * the request without its records. That is enough to return an error for each partition.
 */

import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import { Produce } from '../../protocol/messages/produce.ts';

/** The maximum size of a Produce request without its records, enough for tens of thousands of partitions. */
const OUTLINE_BYTES_MAX = 256 * 1024;
const FLEXIBLE_SINCE = 9;
const TOPIC_IDS_SINCE = 13;
const UUID_BYTES = 16;

/** A parser that suspends whenever it has used up its input. */
type Parser<Result = void> = Generator<undefined, Result, undefined>;

/** Returns whether a frame starts with the header of a supported Produce version. */
export function isProduce(start: Uint8Array): boolean {
  if (start.length < 4) return false;
  const view = new DataView(start.buffer, start.byteOffset, 4);
  const [min, max] = Produce.kafka?.served ?? [0, -1];
  return view.getInt16(0) === Produce.key && view.getInt16(2) >= min && view.getInt16(2) <= max;
}

export class ProduceOutline {
  readonly #parser = this.#request();
  readonly #kept: number[] = [];
  #input: Uint8Array = new Uint8Array(0);
  #at = 0;
  #isFlexible = false;
  #isParsed = false;

  get keptBytes(): number {
    return this.#kept.length;
  }

  /**
   * Parses the next bytes of the frame.
   * @throws ProtocolError
   */
  push(bytes: Uint8Array): void {
    this.#input = bytes;
    this.#at = 0;
    this.#isParsed ||= this.#parser.next().done === true;
  }

  /**
   * Returns the request without its records. Call this method after pushing the frame's last byte.
   * @throws ProtocolError if the request is incomplete
   */
  finish(): Uint8Array {
    if (!this.#isParsed) throw new ProtocolError('the Produce request ends early');
    return Uint8Array.from(this.#kept);
  }

  *#request(): Parser {
    yield* this.#keep(2); // API key
    const version = yield* this.#int(2);
    yield* this.#keep(4); // correlation id
    yield* this.#keep(yield* this.#length(2)); // The client id is never compact.
    this.#isFlexible = version >= FLEXIBLE_SINCE;
    yield* this.#taggedFields();
    yield* this.#keep(yield* this.#length(2)); // transactional id
    yield* this.#keep(2 + 4); // acks and timeout
    for (let topics = yield* this.#length(4); topics > 0; topics--) {
      yield* this.#keep(version >= TOPIC_IDS_SINCE ? UUID_BYTES : yield* this.#length(2));
      for (let partitions = yield* this.#length(4); partitions > 0; partitions--) {
        yield* this.#keep(4); // index
        yield* this.#dropRecords();
        yield* this.#taggedFields();
      }
      yield* this.#taggedFields();
    }
    yield* this.#taggedFields();
  }

  *#dropRecords(): Parser {
    const lengthAt = this.#kept.length;
    let left = yield* this.#length(4);
    this.#kept.length = lengthAt;
    this.#kept.push(...(this.#isFlexible ? [1] : [0, 0, 0, 0]));
    while (left > 0) {
      while (this.#at === this.#input.length) yield;
      const skipped = Math.min(left, this.#input.length - this.#at);
      this.#at += skipped;
      left -= skipped;
    }
  }

  *#taggedFields(): Parser {
    if (!this.#isFlexible) return;
    for (let fields = yield* this.#varint(); fields > 0; fields--) {
      yield* this.#varint(); // tag
      yield* this.#keep(yield* this.#varint());
    }
  }

  /** Reads the length of a string, list or byte array; -1 means null. */
  *#length(bytes: 2 | 4): Parser<number> {
    return this.#isFlexible ? (yield* this.#varint()) - 1 : yield* this.#int(bytes);
  }

  *#int(bytes: 2 | 4): Parser<number> {
    let value = ((yield* this.#byte()) << 24) >> 24;
    for (let count = 1; count < bytes; count++) value = (value << 8) | (yield* this.#byte());
    return value;
  }

  *#varint(): Parser<number> {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = yield* this.#byte();
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw new ProtocolError('a varint is too long');
  }

  *#keep(bytes: number): Parser {
    for (let count = 0; count < bytes; count++) yield* this.#byte();
  }

  *#byte(): Parser<number> {
    while (this.#at === this.#input.length) yield;
    if (this.#kept.length >= OUTLINE_BYTES_MAX)
      throw new ProtocolError('the request is too large without its records');
    const byte = this.#input[this.#at++] ?? 0;
    this.#kept.push(byte);
    return byte;
  }
}
