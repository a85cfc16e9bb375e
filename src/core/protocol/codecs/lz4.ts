/**
 * The LZ4 frame format (lz4_Frame_format.md), as used in Kafka's v2 record batches. Frames are validated and
 * their size is computed before any allocation, so a native decoder never sees an invalid length.
 */

import type { ChargeOverhead, Codec } from './compression.ts';
import { corrupt, joined, tooLarge } from './corrupt.ts';
import { lz4BlockBound, lz4BlockLength, lz4DecodeBlock, lz4EncodeBlock } from './lz4-block.ts';
import { read32 } from './read32.ts';

/** A native implementation that compresses and decompresses whole frames. */
export interface Lz4Frames {
  compress(bytes: Uint8Array): Uint8Array;
  /** Decompresses one LZ4 frame, which the caller must have validated. */
  uncompress(frame: Uint8Array): Uint8Array;
}

const MAGIC = 0x184d2204;
const VERSION_1 = 0x40;
const FLAG = {
  independent: 0x20,
  blockChecksum: 0x10,
  contentSize: 0x08,
  contentChecksum: 0x04,
  dictionary: 0x01,
};
/** The code for a 64 KiB block size in an LZ4 frame header. Kafka's Java client uses the same size. */
const BLOCK_BYTES_ID = 4;
const BLOCK_BYTES = 65_536;
const RAW_BLOCK = 0x8000_0000;
const CHECKSUM_BYTES = 4;
/**
 * Even an empty LZ4 frame or block takes time to decode. Each therefore counts as this many output bytes
 * against the decompression limit (see `ChargeOverhead`).
 */
const OVERHEAD_BYTES = { frame: 8192, block: 64 };

interface Block {
  readonly start: number;
  readonly end: number;
  readonly isRaw: boolean;
}

interface Frame {
  readonly start: number;
  readonly end: number;
  readonly blocks: readonly Block[];
  /** True if back-references in a block may point into earlier blocks of the frame. */
  readonly isLinked: boolean;
  readonly contentBytes: number;
}

export function lz4Codec(native?: Lz4Frames): Codec {
  const uncompress = (bytes: Uint8Array, frame: Frame): Uint8Array =>
    native === undefined ? decode(bytes, frame) : native.uncompress(bytes.subarray(frame.start, frame.end));
  return {
    compress: (bytes) => (native === undefined ? encode(bytes) : native.compress(bytes)),
    decompress(bytes, bytesMax, charge) {
      // Check the total size of all frames before decoding any.
      const frames = framesOf(bytes, bytesMax, charge);
      const chunks = frames.map((frame) => uncompress(bytes, frame));
      return joined(
        chunks,
        chunks.reduce((sum, { length }) => sum + length, 0),
      );
    },
  };
}

function framesOf(bytes: Uint8Array, bytesMax: number, charge?: ChargeOverhead): Frame[] {
  const frames: Frame[] = [];
  let left = bytesMax;
  let at = 0;
  if (bytes.length === 0) throw corrupt('no LZ4 frame');
  while (at < bytes.length) {
    if (frames.length > 0) charge?.(OVERHEAD_BYTES.frame);
    const frame = measure(bytes, at, left, charge);
    frames.push(frame);
    left -= frame.contentBytes;
    at = frame.end;
  }
  return frames;
}

/** Locates the blocks of a frame and computes their total decompressed size. */
function measure(bytes: Uint8Array, start: number, bytesMax: number, charge?: ChargeOverhead): Frame {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length - start < 8) throw corrupt('an LZ4 frame is truncated');
  if (view.getUint32(start, true) !== MAGIC) throw corrupt('no LZ4 frame');
  const { flags, blockBytesMax, end: headerEnd } = readHeader(bytes, start + 4);
  const checksumBytes = (flags & FLAG.blockChecksum) !== 0 ? CHECKSUM_BYTES : 0;
  const blocks: Block[] = [];
  let contentBytes = 0;
  let at = headerEnd;
  for (;;) {
    if (bytes.length - at < 4) throw corrupt('an LZ4 frame is truncated');
    const word = view.getUint32(at, true);
    at += 4;
    if (word === 0) break;
    charge?.(OVERHEAD_BYTES.block);
    const isRaw = word >= RAW_BLOCK;
    const size = isRaw ? word - RAW_BLOCK : word;
    if (size + checksumBytes > bytes.length - at) throw corrupt('an LZ4 block is truncated');
    const length = isRaw ? size : lz4BlockLength(bytes, at, at + size, bytesMax);
    if (length > blockBytesMax) throw corrupt('an LZ4 block exceeds the block size of its frame');
    contentBytes += length;
    if (contentBytes > bytesMax) throw tooLarge(bytesMax);
    blocks.push({ start: at, end: at + size, isRaw });
    at += size + checksumBytes;
  }
  // Content checksums are skipped, since the batch CRC already covers these bytes.
  if ((flags & FLAG.contentChecksum) !== 0) at += CHECKSUM_BYTES;
  if (at > bytes.length) throw corrupt('an LZ4 frame is truncated');
  return { start, end: at, blocks, isLinked: (flags & FLAG.independent) === 0, contentBytes };
}

function readHeader(bytes: Uint8Array, start: number): { flags: number; blockBytesMax: number; end: number } {
  const flags = bytes[start] as number;
  const blockBytesId = ((bytes[start + 1] as number) >>> 4) & 7;
  if ((flags & 0xc0) !== VERSION_1 || blockBytesId < 4) throw corrupt('an LZ4 frame of an unknown version');
  if ((flags & FLAG.dictionary) !== 0) throw corrupt('an LZ4 frame with a dictionary');
  const end = start + 2 + ((flags & FLAG.contentSize) !== 0 ? 8 : 0);
  if (end >= bytes.length) throw corrupt('an LZ4 frame is truncated');
  if (bytes[end] !== ((xxhash32Short(bytes, start, end) >>> 8) & 0xff))
    throw corrupt('an LZ4 header is corrupt');
  return { flags, blockBytesMax: 4 ** (blockBytesId + 4), end: end + 1 };
}

function decode(bytes: Uint8Array, { blocks, isLinked, contentBytes }: Frame): Uint8Array {
  const out = new Uint8Array(contentBytes);
  let filled = 0;
  for (const { start, end, isRaw } of blocks) {
    if (isRaw) {
      out.set(bytes.subarray(start, end), filled);
      filled += end - start;
    } else {
      filled = lz4DecodeBlock(bytes, start, end, out, filled, isLinked ? 0 : filled);
    }
  }
  return out;
}

function encode(bytes: Uint8Array): Uint8Array {
  const blockCount = Math.ceil(bytes.length / BLOCK_BYTES);
  const out = new Uint8Array(11 + blockCount * (4 + lz4BlockBound(BLOCK_BYTES)));
  const view = new DataView(out.buffer);
  view.setUint32(0, MAGIC, true);
  out[4] = VERSION_1 | FLAG.independent;
  out[5] = BLOCK_BYTES_ID << 4;
  out[6] = (xxhash32Short(out, 4, 6) >>> 8) & 0xff;
  let at = 7;
  for (let start = 0; start < bytes.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, bytes.length);
    const blockEnd = lz4EncodeBlock(bytes, start, end, out, at + 4);
    if (blockEnd - at - 4 < end - start) {
      view.setUint32(at, blockEnd - at - 4, true);
      at = blockEnd;
    } else {
      view.setUint32(at, RAW_BLOCK + (end - start), true);
      out.set(bytes.subarray(start, end), at + 4);
      at += 4 + (end - start);
    }
  }
  view.setUint32(at, 0, true);
  return out.subarray(0, at + 4);
}

const PRIME_1 = 0x9e3779b1;
const PRIME_2 = 0x85ebca77;
const PRIME_3 = 0xc2b2ae3d;
const PRIME_4 = 0x27d4eb2f;
const PRIME_5 = 0x165667b1;

const rotated = (value: number, bits: number): number => (value << bits) | (value >>> (32 - bits));

/** The frame header checksum: 32-bit xxHash with seed 0. Supports only inputs shorter than 16 bytes. */
function xxhash32Short(bytes: Uint8Array, start: number, end: number): number {
  let hash = (PRIME_5 + (end - start)) | 0;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = read32(bytes, at);
    hash = Math.imul(rotated((hash + Math.imul(word, PRIME_3)) | 0, 17), PRIME_4);
  }
  for (; at < end; at++) {
    hash = Math.imul(rotated((hash + Math.imul(bytes[at] as number, PRIME_5)) | 0, 11), PRIME_1);
  }
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
  return (hash ^ (hash >>> 16)) >>> 0;
}
