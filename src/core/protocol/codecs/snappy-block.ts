/**
 * A JavaScript fallback for the Snappy block format: the uncompressed length as a varint, followed by
 * literals and back-references (google/snappy, format_description.txt).
 */

import { corrupt } from './corrupt.ts';
import { read32 } from './read32.ts';

/**
 * The input is compressed in independent fragments of this size, so that the offset of every back-reference
 * fits in two bytes.
 */
const FRAGMENT_BYTES = 65_536;
const HASH_BITS = 14;
const HASH_SHIFT = 32 - HASH_BITS;
const HASH_MULTIPLIER = 0x1e35a7bd;
const MATCH_BYTES_MIN = 4;
const COPY_BYTES_MAX = 64;
/**
 * After every 32 (2^5) failed attempts to find a match, the compressor advances in larger steps. This gets
 * through incompressible data quickly, as in the reference implementation.
 */
const SKIP_BITS = 5;
/** The maximum expansion ratio: a three-byte copy element yields at most 64 bytes. */
const EXPANSION_MAX = 22;

const table = new Int32Array(1 << HASH_BITS);

/** Reads a block's declared uncompressed length, and checks that it is possible for a block of this size. */
export function snappyLength(block: Uint8Array): { readonly length: number; readonly start: number } {
  let length = 0;
  let shift = 1;
  for (let i = 0; i < Math.min(5, block.length); i++) {
    const byte = block[i] as number;
    length += (byte & 0x7f) * shift;
    shift *= 128;
    if (byte >= 0x80) continue;
    if (length > block.length * EXPANSION_MAX) break;
    return { length, start: i + 1 };
  }
  throw corrupt('a snappy block claims an impossible length');
}

export function snappyUncompress(block: Uint8Array): Uint8Array {
  const { length, start } = snappyLength(block);
  const out = new Uint8Array(length);
  const end = block.length;
  let at = start;
  let filled = 0;
  while (at < end) {
    const tag = block[at++] as number;
    const kind = tag & 3;
    if (kind === 0) {
      let count = (tag >>> 2) + 1;
      if (count > 60) {
        const extra = count - 60;
        if (at + extra > end) throw corrupt('a snappy literal is truncated');
        count = littleEndian(block, at, extra) + 1;
        at += extra;
      }
      if (count > end - at || count > length - filled) throw corrupt('a snappy literal is too long');
      out.set(block.subarray(at, at + count), filled);
      at += count;
      filled += count;
      continue;
    }
    const extra = kind === 3 ? 4 : kind;
    if (at + extra > end) throw corrupt('a snappy copy is truncated');
    const count = kind === 1 ? ((tag >>> 2) & 7) + 4 : (tag >>> 2) + 1;
    const low = littleEndian(block, at, extra);
    const offset = kind === 1 ? ((tag >>> 5) << 8) | low : low;
    at += extra;
    if (offset === 0 || offset > filled || count > length - filled)
      throw corrupt('a snappy copy is out of bounds');
    copyWithin(out, filled, offset, count);
    filled += count;
  }
  if (filled !== length) throw corrupt(`a snappy block has ${filled} of ${length} bytes`);
  return out;
}

function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  let value = 0;
  for (let i = count - 1; i >= 0; i--) value = value * 256 + (bytes[at + i] as number);
  return value;
}

/** Expands a Snappy back-reference. The source may overlap the output, which encodes a repeating run. */
function copyWithin(out: Uint8Array, at: number, offset: number, count: number): void {
  if (offset >= count) {
    out.copyWithin(at, at - offset, at - offset + count);
    return;
  }
  for (let i = 0; i < count; i++) out[at + i] = out[at + i - offset] as number;
}

export function snappyCompress(input: Uint8Array): Uint8Array {
  const out = new Uint8Array(32 + input.length + Math.ceil(input.length / 6));
  let at = 0;
  let rest = input.length;
  while (rest > 0x7f) {
    out[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  out[at++] = rest;
  for (let start = 0; start < input.length; start += FRAGMENT_BYTES) {
    at = compressFragment(input, start, Math.min(start + FRAGMENT_BYTES, input.length), out, at);
  }
  return out.subarray(0, at);
}

function compressFragment(
  input: Uint8Array,
  start: number,
  end: number,
  out: Uint8Array,
  from: number,
): number {
  table.fill(-1);
  let at = from;
  let literalStart = start;
  let position = start;
  let misses = 1 << SKIP_BITS;
  while (position + MATCH_BYTES_MIN <= end) {
    const word = read32(input, position);
    const slot = Math.imul(word, HASH_MULTIPLIER) >>> HASH_SHIFT;
    const candidate = table[slot] as number;
    table[slot] = position;
    if (candidate < start || read32(input, candidate) !== word) {
      position += misses++ >>> SKIP_BITS;
      continue;
    }
    misses = 1 << SKIP_BITS;
    at = writeLiteral(input, literalStart, position, out, at);
    let length = MATCH_BYTES_MIN;
    while (position + length < end && input[candidate + length] === input[position + length]) length++;
    at = writeCopy(out, at, position - candidate, length);
    position += length;
    literalStart = position;
  }
  return writeLiteral(input, literalStart, end, out, at);
}

function writeLiteral(input: Uint8Array, start: number, end: number, out: Uint8Array, from: number): number {
  const count = end - start;
  if (count === 0) return from;
  let at = from;
  const last = count - 1;
  if (last < 60) {
    out[at++] = last << 2;
  } else if (last < 256) {
    out[at++] = 60 << 2;
    out[at++] = last;
  } else {
    out[at++] = 61 << 2;
    out[at++] = last & 0xff;
    out[at++] = last >>> 8;
  }
  out.set(input.subarray(start, end), at);
  return at + count;
}

function writeCopy(out: Uint8Array, from: number, offset: number, length: number): number {
  let at = from;
  for (let left = length; left > 0;) {
    const count = Math.min(left, COPY_BYTES_MAX);
    out[at++] = ((count - 1) << 2) | 2;
    out[at++] = offset & 0xff;
    out[at++] = offset >>> 8;
    left -= count;
  }
  return at;
}
