/** Limits and helpers shared by the Avro and Parquet readers. */

import { zstdCodec } from '../../core/protocol/codecs/zstd.ts';

/**
 * The size limit for an Avro block or a Parquet page, so that a corrupt size cannot exhaust memory. Writers
 * default to 64 kB and 1 MB respectively.
 */
export const BLOCK_BYTES_MAX = 256 * 1024 * 1024;
export const ROWS_PER_BATCH = 1000;

export function checkBlockBytes(bytes: number): number {
  if (bytes >= 0 && bytes <= BLOCK_BYTES_MAX) return bytes;
  throw new Error(`a block has a size of ${bytes}, and the limit is ${BLOCK_BYTES_MAX} bytes`);
}

export const unzstd: (bytes: Uint8Array, bytesMax: number) => Uint8Array = zstdCodec(() => {
  throw new TypeError('this codec only decompresses');
}).decompress;
