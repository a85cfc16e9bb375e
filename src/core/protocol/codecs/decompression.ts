/** Decompresses the records of a batch within a limit on both the output and the work. */

import { RecordBatchError } from '../errors/record-batch-error.ts';
import { codecOf, DECOMPRESSED_BYTES_MAX } from './compression.ts';
import { tooLarge } from './corrupt.ts';

/** Returns the decompressed records of a batch. `compression` is an id of `COMPRESSION`. */
export type Decompressor = (compression: number, body: Uint8Array) => Uint8Array;

export interface Decompressed {
  readonly records: Uint8Array;
  /**
   * The cost of the decompression: the output size or the total overhead charged for frames and blocks,
   * whichever is larger (see `Codec.decompress`).
   */
  readonly costBytes: number;
}

/** The highest compression ratio expected of ordinary data, as opposed to a decompression bomb. */
export const ORDINARY_RATIO_MAX = 64;
const SMALL_OUTPUT_BYTES = 4_194_304;

/** Decompresses a batch up to the maximum decompressed size. */
export const decompress: Decompressor = (compression, body) =>
  decompressWithin(compression, body, DECOMPRESSED_BYTES_MAX).records;

/**
 * Decompresses a batch, but throws if the output exceeds both 4 MiB and `ORDINARY_RATIO_MAX` times the input.
 * This keeps a decompression bomb from blocking the broker's event loop. Use it where the caller can do
 * without the records, as in a timestamp lookup.
 */
export const decompressIfCheap: Decompressor = (compression, body) => {
  const bytesMax = Math.max(SMALL_OUTPUT_BYTES, ORDINARY_RATIO_MAX * body.length);
  return decompressWithin(compression, body, Math.min(bytesMax, DECOMPRESSED_BYTES_MAX)).records;
};

/**
 * Decompresses the records of a batch, with `bytesMax` as the limit on `Decompressed.costBytes`. Throws
 * `DecompressionLimitError` at that limit, `RecordBatchError` for malformed input, and
 * `UNSUPPORTED_COMPRESSION_TYPE` if the codec is not loaded.
 */
export function decompressWithin(compression: number, body: Uint8Array, bytesMax: number): Decompressed {
  const codec = codecOf(compression);
  let overheadBytes = 0;
  try {
    const records = codec.decompress(body, bytesMax, (bytes) => {
      overheadBytes += bytes;
      if (overheadBytes > bytesMax) throw tooLarge(bytesMax);
    });
    return { records, costBytes: Math.max(records.length, overheadBytes) };
  } catch (cause) {
    if (cause instanceof RecordBatchError) throw cause;
    if (isZlibLimit(cause)) throw tooLarge(bytesMax);
    throw new RecordBatchError('corrupt', 'the records cannot be decompressed', { cause });
  }
}

/** Returns whether Node's zlib failed because the output exceeded `maxOutputLength`. */
function isZlibLimit(error: unknown): boolean {
  return (
    typeof error === 'object' && error !== null && 'code' in error && error.code === 'ERR_BUFFER_TOO_LARGE'
  );
}
