/**
 * Locates zstd frames and bounds their decompressed size from the block headers alone (RFC 8878, section
 * 3.1). This detects decompression bombs and invalid lengths before any allocation, and lets frames be
 * decoded individually.
 */

import type { ChargeOverhead } from './compression.ts';
import { corrupt, tooLarge } from './corrupt.ts';

export interface ZstdFrame {
  readonly start: number;
  readonly end: number;
  /** The declared decompressed size. Streaming compressors omit it. */
  readonly contentBytes: number | undefined;
  /** An upper bound on the decompressed size. */
  readonly bytesBound: number;
  readonly blocksStart: number;
}

const MAGIC = 0xfd2fb528;
const SKIPPABLE_MAGIC = 0x184d2a50;
export const BLOCK_BYTES_MAX = 131_072;
export const BLOCK = { raw: 0, runLength: 1, compressed: 2 };
const BLOCK_HEADER_BYTES = 3;
const CHECKSUM_BYTES = 4;
/**
 * Each zstd frame and block counts as this many output bytes against the decompression limit, because it
 * takes time to decode even if it is empty (see `ChargeOverhead`). A frame needs decoder setup, and a
 * compressed block can define four entropy tables.
 */
const OVERHEAD_BYTES = { frame: 8192, compressedBlock: 2048, otherBlock: 32 };

/** Returns all non-skippable frames. Throws if a frame is certain to decompress to more than `bytesMax`. */
export function zstdFrames(bytes: Uint8Array, bytesMax: number, charge?: ChargeOverhead): ZstdFrame[] {
  const frames: ZstdFrame[] = [];
  let at = 0;
  if (bytes.length === 0) throw corrupt('no zstd frame');
  while (at < bytes.length) {
    const magic = littleEndian(bytes, at, 4);
    if (magic - (magic % 16) === SKIPPABLE_MAGIC) {
      at += 8 + littleEndian(bytes, at + 4, 4);
      if (at > bytes.length) throw corrupt('a zstd frame is truncated');
      continue;
    }
    if (magic !== MAGIC) throw corrupt('no zstd frame');
    if (frames.length > 0) charge?.(OVERHEAD_BYTES.frame);
    const frame = readFrame(bytes, at, bytesMax, charge);
    frames.push(frame);
    at = frame.end;
  }
  return frames;
}

function readFrame(bytes: Uint8Array, start: number, bytesMax: number, charge?: ChargeOverhead): ZstdFrame {
  const descriptor = littleEndian(bytes, start + 4, 1);
  const isSingleSegment = (descriptor & 0x20) !== 0;
  if ((descriptor & 0x08) !== 0) throw corrupt('a zstd frame of an unknown version');
  if ((descriptor & 3) !== 0) throw corrupt('a zstd frame with a dictionary');
  const sizeFlag = descriptor >>> 6;
  const sizeBytes = sizeFlag === 0 ? Number(isSingleSegment) : 1 << sizeFlag;
  let at = start + 5;
  let windowBytes = 0;
  if (!isSingleSegment) {
    const window = littleEndian(bytes, at++, 1);
    const base = 2 ** (10 + (window >>> 3));
    windowBytes = base + (base / 8) * (window & 7);
  }
  const contentBytes =
    sizeBytes === 0 ? undefined : littleEndian(bytes, at, sizeBytes) + (sizeBytes === 2 ? 256 : 0);
  at += sizeBytes;
  if (contentBytes !== undefined && contentBytes > bytesMax) throw tooLarge(bytesMax);
  if (isSingleSegment) windowBytes = contentBytes ?? 0;
  const { end, bytesBound } = walkBlocks(bytes, at, Math.min(BLOCK_BYTES_MAX, windowBytes), bytesMax, charge);
  if (contentBytes !== undefined && contentBytes > bytesBound)
    throw corrupt('a zstd frame declares more content than its blocks can hold');
  const checksumBytes = (descriptor & 4) !== 0 ? CHECKSUM_BYTES : 0;
  if (end + checksumBytes > bytes.length) throw corrupt('a zstd frame is truncated');
  return { start, end: end + checksumBytes, contentBytes, bytesBound, blocksStart: at };
}

function walkBlocks(
  bytes: Uint8Array,
  start: number,
  blockBytesMax: number,
  bytesMax: number,
  charge?: ChargeOverhead,
): { end: number; bytesBound: number } {
  let at = start;
  let bytesBound = 0;
  let bytesMin = 0;
  for (let isLast = false; !isLast;) {
    const block = readBlockHeader(bytes, at);
    const { kind, size } = block;
    isLast = block.isLast;
    if (kind > BLOCK.compressed || size > blockBytesMax) throw corrupt('a zstd block is corrupt');
    charge?.(kind === BLOCK.compressed ? OVERHEAD_BYTES.compressedBlock : OVERHEAD_BYTES.otherBlock);
    at = block.end;
    if (at > bytes.length) throw corrupt('a zstd frame is truncated');
    bytesBound += kind === BLOCK.compressed ? blockBytesMax : size;
    if (kind !== BLOCK.compressed) bytesMin += size;
    if (bytesMin > bytesMax) throw tooLarge(bytesMax);
  }
  return { end: at, bytesBound };
}

/**
 * Parses a zstd block header. In the result, `start` and `end` delimit the block's content. `size` is the
 * content length or, for a run-length block, the repeat count.
 */
export function readBlockHeader(
  bytes: Uint8Array,
  at: number,
): { kind: number; size: number; start: number; end: number; isLast: boolean } {
  const header = littleEndian(bytes, at, BLOCK_HEADER_BYTES);
  const kind = (header >>> 1) & 3;
  const size = header >>> 3;
  const start = at + BLOCK_HEADER_BYTES;
  return {
    kind,
    size,
    start,
    end: start + (kind === BLOCK.runLength ? 1 : size),
    isLast: (header & 1) !== 0,
  };
}

function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  if (at + count > bytes.length) throw corrupt('a zstd frame is truncated');
  let value = 0;
  for (let i = count - 1; i >= 0; i--) value = value * 256 + (bytes[at + i] as number);
  return value;
}
