/** The gzip codec, implemented in JavaScript. */

import { Gunzip, gzipSync } from 'fflate';
import type { Codec } from './compression.ts';
import { corrupt, joined, tooLarge } from './corrupt.ts';

const LEVEL_DEFAULT = 6;
type Level = 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9;
/**
 * The decoder receives compressed input in pieces of this size. The output limit is checked only after each
 * piece, and gzip data can expand a thousandfold, so small pieces keep the overshoot small.
 */
const PIECE_BYTES = 1_024;

export const gzipCodec: Codec = {
  // A zero mtime makes the output deterministic.
  compress: (bytes, level = LEVEL_DEFAULT) => gzipSync(bytes, { level: level as Level, mtime: 0 }),
  decompress,
};

function decompress(bytes: Uint8Array, bytesMax: number): Uint8Array {
  const chunks: Uint8Array[] = [];
  let totalBytes = 0;
  let isComplete = false;
  const stream = new Gunzip((chunk, isLast) => {
    totalBytes += chunk.length;
    if (totalBytes > bytesMax) throw tooLarge(bytesMax);
    if (chunk.length > 0) chunks.push(chunk);
    isComplete ||= isLast;
  });
  for (let start = 0; start < bytes.length; start += PIECE_BYTES) {
    stream.push(bytes.subarray(start, start + PIECE_BYTES), start + PIECE_BYTES >= bytes.length);
  }
  if (!isComplete) throw corrupt('gzip data is truncated');
  return joined(chunks, totalBytes);
}
