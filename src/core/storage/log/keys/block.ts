/**
 * The blocks of a key index file. Leaves and inner blocks have the same layout: keys, entries of a fixed size in the
 * order of key and offset, an optional Bloom filter, and a trailer. See docs/internals/key-index.md.
 */

import { assert } from '../../../platform/assert.ts';
import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { pooledBytes } from '../../../platform/node-bytes.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';

/** The position of each field in an entry. All numbers are little-endian. */
export const ENTRY = {
  /** The key's position in the block in the lower `KEY_START_BITS`, and its length in the others. */
  key: 0,
  /** The record's offset, relative to the segment's base offset. */
  offset: 4,
  /** The place and checksum of the record's fields in the segment, or of the child block in the file. */
  position: 8,
  size: 12,
  crc: 16,
  /** In an inner block, the number of distinct keys before the child. */
  timestamp: 20,
  /** -1 unless the record is transactional. */
  producerId: 28,
} as const;
/** The first entry of a root holds the run's `Residue`. Older releases ignore these fields, and write the divisor -1. */
export const ROOT_ENTRY = { remainder: ENTRY.timestamp, divisor: ENTRY.producerId } as const;
export const ENTRY_BYTES = 36;
const KEY_START_BITS = 23;
const KEY_START_MAX = 2 ** KEY_START_BITS - 1;
/**
 * Set in `size` if the record is compressed. `position` and `size` are then those of its batch, which has its own
 * checksum, and `crc` is the record's position after decompression.
 */
export const COMPRESSED = 0x8000_0000;

/** A longer key is indexed by this many bytes, followed by its SHA-256 digest. */
export const EXACT_KEY_BYTES_MAX = 256;
export const INDEX_KEY_BYTES_MAX = EXACT_KEY_BYTES_MAX + 32;

/** The size of the filter and the number of entries. */
const TRAILER_BYTES = 8;
/** These two give about 1 % false positives. */
const FILTER_BITS_PER_KEY = 10;
const FILTER_PROBES = 6;

/** A checksum or the structure of an index file is wrong. The log itself may be valid. */
export class CorruptIndex extends Error {}
registerTwin('CorruptIndex', CorruptIndex);

/** Returns the bytes under which a key is indexed. */
export function indexKeyOf(key: Uint8Array): Uint8Array {
  if (key.length <= EXACT_KEY_BYTES_MAX) return key;
  const indexKey = new Uint8Array(INDEX_KEY_BYTES_MAX);
  indexKey.set(key.subarray(0, EXACT_KEY_BYTES_MAX));
  indexKey.set(nodeDigests.hash('sha256', key), EXACT_KEY_BYTES_MAX);
  return indexKey;
}

/** The hash of a key for the filters: FNV-1a with MurmurHash3's finalizer, truncated to 30 bits. */
export function hashOf(bytes: Uint8Array, start: number, length: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = start; i < start + length; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193);
  return finalized(hash) & 0x3fffffff;
}

/**
 * The checksum of a record: the 32-bit MurmurHash3 with seed 0. For 100 bytes it takes a quarter of the time of
 * CRC32C, whose native code is not worth a call per record.
 */
export function checksumOf(view: DataView, start: number, end: number): number {
  let hash = 0;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    hash ^= scrambled(view.getInt32(at, true));
    hash = (Math.imul((hash << 13) | (hash >>> 19), 5) + (0xe6546b64 | 0)) | 0;
  }
  let tail = 0;
  for (let i = end - 1; i >= at; i--) tail = (tail << 8) | view.getUint8(i);
  return finalized(hash ^ scrambled(tail) ^ (end - start)) >>> 0;
}

function scrambled(word: number): number {
  const product = Math.imul(word, 0xcc9e2d51);
  return Math.imul((product << 15) | (product >>> 17), 0x1b873593);
}

function finalized(state: number): number {
  let hash = Math.imul(state ^ (state >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

export function compareKeys(
  a: Uint8Array,
  aStart: number,
  aLength: number,
  b: Uint8Array,
  bStart: number,
  bLength: number,
): number {
  const length = Math.min(aLength, bLength);
  for (let i = 0; i < length; i++) {
    const difference = (a[aStart + i] as number) - (b[bStart + i] as number);
    if (difference !== 0) return difference;
  }
  return aLength - bLength;
}

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** A block whose checksum has been verified. */
export class Block {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly count: number;
  readonly #entriesStart: number;
  readonly #filterStart: number;
  readonly #filterBits: number;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.view = viewOf(bytes);
    const trailer = bytes.length - TRAILER_BYTES;
    const filterBytes = this.view.getUint32(trailer, true);
    this.count = this.view.getUint32(trailer + 4, true);
    this.#filterBits = filterBytes * 8;
    this.#filterStart = trailer - filterBytes;
    this.#entriesStart = this.#filterStart - this.count * ENTRY_BYTES;
  }

  /** Returns the position of an entry in `view`. */
  entryAt(index: number): number {
    return this.#entriesStart + index * ENTRY_BYTES;
  }

  uint32(index: number, field: number): number {
    return this.view.getUint32(this.entryAt(index) + field, true);
  }

  float64(index: number, field: number): number {
    return this.view.getFloat64(this.entryAt(index) + field, true);
  }

  keyStart(index: number): number {
    return this.uint32(index, ENTRY.key) & KEY_START_MAX;
  }

  keyLength(index: number): number {
    return this.uint32(index, ENTRY.key) >>> KEY_START_BITS;
  }

  copyOfKey(index: number): Uint8Array {
    const start = this.keyStart(index);
    const key = pooledBytes(this.keyLength(index));
    key.set(this.bytes.subarray(start, start + key.length));
    return key;
  }

  compareKey(index: number, key: Uint8Array): number {
    return compareKeys(this.bytes, this.keyStart(index), this.keyLength(index), key, 0, key.length);
  }

  hasPrefix(index: number, prefix: Uint8Array): boolean {
    const { length } = prefix;
    return (
      this.keyLength(index) >= length &&
      compareKeys(this.bytes, this.keyStart(index), length, prefix, 0, length) === 0
    );
  }

  /** Returns the number of entries before a key and relative offset. */
  countBefore(key: Uint8Array, offset: number): number {
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.compareKey(middle, key) || this.uint32(middle, ENTRY.offset) - offset) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the index of the child that holds the last entry before a key and relative offset, or 0. */
  childFor(key: Uint8Array, offset: number): number {
    return Math.max(0, this.countBefore(key, offset) - 1);
  }

  /** False if the block's children certainly lack the key with this hash. */
  mayContain(hash: number): boolean {
    for (let probe = 0; probe < FILTER_PROBES; probe++) {
      const bit = bitOf(hash, probe, this.#filterBits);
      if (((this.bytes[this.#filterStart + (bit >>> 3)] as number) & (1 << (bit & 7))) === 0) return false;
    }
    return true;
  }
}

const bitOf = (hash: number, probe: number, bits: number): number =>
  ((hash + probe * ((hash >>> 13) | 1)) & 0x3fffffff) % bits;

/** Returns `bytes`, or a larger copy of it that has room for `length` bytes. */
function withRoom(bytes: Uint8Array, length: number): Uint8Array {
  if (length <= bytes.length) return bytes;
  const larger = pooledBytes(Math.max(length, 4 * bytes.length, 256));
  larger.set(bytes);
  return larger;
}

const EMPTY = new Uint8Array(0);
const EMPTY_VIEW = viewOf(EMPTY);

/** Builds one block after another. */
export class BlockBuilder {
  count = 0;
  /** The entries that were added, in which the caller sets all fields but the key. */
  view: DataView = EMPTY_VIEW;
  #entries: Uint8Array = EMPTY;
  #keys: Uint8Array = EMPTY;
  #keyBytes = 0;
  /** The previous key stays in `#keys` after `finish`, until the next one is added. */
  #lastKeyStart = 0;
  #lastKeyLength = -1;

  /** The size of the block without a filter. */
  get sizeBytes(): number {
    return this.#keyBytes + this.count * ENTRY_BYTES + TRAILER_BYTES;
  }

  /** True if the previous entry has this key, even if it is in the previous block. */
  repeats(bytes: Uint8Array, start: number, length: number): boolean {
    if (length !== this.#lastKeyLength) return false;
    const keys = this.#keys;
    const lastStart = this.#lastKeyStart;
    // Neighboring keys mostly differ at their end.
    for (let i = length - 1; i >= 0; i--) if (keys[lastStart + i] !== bytes[start + i]) return false;
    return true;
  }

  /** Adds an entry, and returns its position in `view`. An entry that `repeats` a key shares its bytes. */
  add(bytes: Uint8Array, start: number, length: number, repeats = false): number {
    if (!repeats || this.count === 0) {
      const keyStart = this.#keyBytes;
      assert(keyStart <= KEY_START_MAX, 'the keys of an index block are too large');
      if (keyStart + length > this.#keys.length) this.#keys = withRoom(this.#keys, keyStart + length);
      const keys = this.#keys;
      for (let i = 0; i < length; i++) keys[keyStart + i] = bytes[start + i] as number;
      this.#lastKeyStart = keyStart;
      this.#lastKeyLength = length;
      this.#keyBytes += length;
    }
    const at = this.count++ * ENTRY_BYTES;
    if (at + ENTRY_BYTES > this.#entries.length) {
      this.#entries = withRoom(this.#entries, at + ENTRY_BYTES);
      this.view = viewOf(this.#entries);
    }
    this.view.setInt32(at + ENTRY.key, this.#lastKeyStart | (length << KEY_START_BITS), true);
    return at;
  }

  /** Writes the block with a filter of the hashes, returns it as a view of `into`, and begins the next block. */
  finish(into: Uint8Array, start: number, hashes: readonly number[] = []): Uint8Array {
    const filterBytes = Math.ceil((hashes.length * FILTER_BITS_PER_KEY) / 8);
    const block = into.subarray(start, start + this.sizeBytes + filterBytes);
    const filterStart = this.#keyBytes + this.count * ENTRY_BYTES;
    block.set(this.#keys.subarray(0, this.#keyBytes));
    block.set(this.#entries.subarray(0, this.count * ENTRY_BYTES), this.#keyBytes);
    block.fill(0, filterStart);
    for (const hash of hashes) {
      for (let probe = 0; probe < FILTER_PROBES; probe++) {
        const bit = bitOf(hash, probe, filterBytes * 8);
        const at = filterStart + (bit >>> 3);
        block[at] = (block[at] as number) | (1 << (bit & 7));
      }
    }
    const view = viewOf(block);
    view.setUint32(filterStart + filterBytes, filterBytes, true);
    view.setUint32(filterStart + filterBytes + 4, this.count, true);
    this.count = 0;
    this.#keyBytes = 0;
    return block;
  }
}
