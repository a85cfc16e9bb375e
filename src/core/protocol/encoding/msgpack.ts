/**
 * The msgpack subset that messages use: nil, booleans, numbers, strings, bytes and arrays. Encoding uses
 * msgpackr. The decoder is custom because its input is untrusted: it accepts exactly one value, limits depth
 * and size, rejects maps and extensions, and validates each length before allocating.
 */

import { readInt8, readInt16, readInt32, readInt64, readUint32 } from '../bytes/bytes.ts';
import { readUtf8 } from '../bytes/utf8.ts';
import { FramingError, ProtocolError } from '../errors/protocol-error.ts';
import type { EntryBudget } from './message-limits.ts';

export { packArrays } from './msgpack-packer.ts';

/** The nesting limit. The deepest schema has about ten levels. */
export const DEPTH_MAX = 32;
/**
 * The maximum total number of array elements in a message. It bounds the decoder's memory use, since a
 * decoded element can occupy about 16 times its encoded size.
 */
export const ELEMENTS_MAX = 4_000_000;
/**
 * Each byte array counts as this many elements against `ELEMENTS_MAX`. It needs far more memory than other
 * elements: an empty one is 2 bytes on the wire, but about 200 bytes on the heap.
 */
const ELEMENTS_PER_BYTE_ARRAY = 12;

const FIXED_ARRAY = 0x90;
const FIXED_STRING = 0xa0;
const NIL = 0xc0;
const NEGATIVE = 0xe0;

/**
 * Reads exactly one value. Byte arrays in it are copies, so that they keep no larger buffer alive.
 * @throws ProtocolError
 */
export function readMsgpack(bytes: Uint8Array, budget?: EntryBudget): unknown {
  const reader = new MsgpackReader(bytes, ELEMENTS_MAX, budget);
  const value = reader.value();
  if (reader.left > 0) throw new FramingError(`${reader.left} bytes remain after the message`);
  return value;
}

/**
 * Reads only the first element of an array.
 * @throws ProtocolError
 */
export function readFirstElement(bytes: Uint8Array, elementsMax: number): unknown {
  const reader = new MsgpackReader(bytes, elementsMax, undefined);
  const token = reader.length(1);
  const isFixed = token >= FIXED_ARRAY && token < FIXED_STRING;
  const count = isFixed
    ? token & 0x0f
    : token === 0xdc
      ? reader.length(2)
      : token === 0xdd
        ? reader.length(4)
        : 0;
  if (count < 2) throw new ProtocolError('the head must be a header and a body');
  return reader.value();
}

class MsgpackReader {
  readonly #bytes: Uint8Array;
  readonly #elementsMax: number;
  readonly #budget: EntryBudget | undefined;
  #dataView: DataView | undefined;
  #position = 0;
  #depth = 0;
  #elements = 0;

  constructor(bytes: Uint8Array, elementsMax: number, budget: EntryBudget | undefined) {
    this.#bytes = bytes;
    this.#elementsMax = elementsMax;
    this.#budget = budget;
  }

  get left(): number {
    return this.#bytes.length - this.#position;
  }

  value(): unknown {
    const at = this.#position;
    if (at >= this.#bytes.length) throw new FramingError('the message ends in the middle of an array');
    const token = this.#bytes[at] as number;
    this.#position = at + 1;
    if (token < 0x80) return token;
    if (token >= NEGATIVE) return token - 0x100;
    if (token >= NIL) return this.#long(token);
    if (token >= FIXED_STRING) return this.#string(token & 0x1f);
    if (token >= FIXED_ARRAY) return this.#array(token & 0x0f);
    throw notAllowed(token);
  }

  /** Reads a value whose first byte encodes only its type, with no embedded value or length. */
  #long(token: number): unknown {
    const bytes = this.#bytes;
    switch (token) {
      case NIL:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
        return this.#copy(this.length(1));
      case 0xc5:
        return this.#copy(this.length(2));
      case 0xc6:
        return this.#copy(this.length(4));
      case 0xca:
        return this.#view().getFloat32(this.#advance(4));
      case 0xcb:
        return this.#view().getFloat64(this.#advance(8));
      case 0xcc:
        return bytes[this.#advance(1)];
      case 0xcd:
        return readInt16(bytes, this.#advance(2)) & 0xffff;
      case 0xce:
        return readUint32(bytes, this.#advance(4));
      case 0xcf:
        return Number(this.#view().getBigUint64(this.#advance(8)));
      case 0xd0:
        return readInt8(bytes, this.#advance(1));
      case 0xd1:
        return readInt16(bytes, this.#advance(2));
      case 0xd2:
        return readInt32(bytes, this.#advance(4));
      case 0xd3:
        return readInt64(bytes, this.#advance(8));
      case 0xd9:
        return this.#string(this.length(1));
      case 0xda:
        return this.#string(this.length(2));
      case 0xdb:
        return this.#string(this.length(4));
      case 0xdc:
        return this.#array(this.length(2));
      case 0xdd:
        return this.#array(this.length(4));
      default:
        throw notAllowed(token);
    }
  }

  /** Only floats and uint64 values need a DataView. Most messages have none, but each timestamp is a float. */
  #view(): DataView {
    const bytes = this.#bytes;
    this.#dataView ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    return this.#dataView;
  }

  /** Skips `count` bytes, and returns the position where they begin. */
  #advance(count: number): number {
    const at = this.#position;
    if (count > this.#bytes.length - at) throw new FramingError('the message ends in the middle of a value');
    this.#position = at + count;
    return at;
  }

  length(bytes: 1 | 2 | 4): number {
    const at = this.#advance(bytes);
    if (bytes === 1) return this.#bytes[at] as number;
    return bytes === 2 ? readInt16(this.#bytes, at) & 0xffff : readUint32(this.#bytes, at);
  }

  #copy(length: number): Uint8Array {
    const at = this.#advance(length);
    this.#count(ELEMENTS_PER_BYTE_ARRAY);
    // Copy explicitly, because the input may be a Buffer, whose `slice` returns a view.
    const copy = new Uint8Array(length);
    copy.set(this.#bytes.subarray(at, at + length));
    return copy;
  }

  #string(length: number): string {
    const at = this.#advance(length);
    return readUtf8(this.#bytes, at, at + length);
  }

  #count(elements: number): void {
    this.#elements += elements;
    this.#budget?.checkElements(this.#elements);
    if (this.#elements > this.#elementsMax)
      throw new ProtocolError(`the message has more than ${this.#elementsMax} elements`);
  }

  #array(count: number): unknown[] {
    // Each element needs at least one byte, so a larger count must be invalid.
    const { left } = this;
    if (count > left) throw new FramingError(`an array of ${count} where ${left} bytes remain`);
    this.#count(count);
    this.#depth++;
    if (this.#depth > DEPTH_MAX) throw new ProtocolError(`arrays are nested deeper than ${DEPTH_MAX}`);
    const values: unknown[] = new Array(count);
    for (let i = 0; i < count; i++) values[i] = this.value();
    this.#depth--;
    return values;
  }
}

function notAllowed(token: number): ProtocolError {
  return new ProtocolError(`msgpack type 0x${token.toString(16)} (a map or an extension) is not allowed`);
}
