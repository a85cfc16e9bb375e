/** The compression codecs of Parquet pages, except LZO. hyparquet itself decodes Snappy. */

import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import type { Compressors } from 'hyparquet';
import { lz4BlockLength, lz4DecodeBlock } from '../../../protocol/codecs/lz4-block.ts';
import { asBuffer } from '../../record-json.ts';
import { unzstd } from '../binary-blocks.ts';

const HADOOP_HEADER_BYTES = 8;

export const COMPRESSORS: Compressors = {
  GZIP: (bytes, length) => gunzipSync(bytes, { maxOutputLength: length + 1 }),
  BROTLI: (bytes, length) => brotliDecompressSync(bytes, { maxOutputLength: length + 1 }),
  ZSTD: unzstd,
  LZ4_RAW: lz4Block,
  LZ4: (bytes, length) => hadoopLz4(asBuffer(bytes), length) ?? lz4Block(bytes, length),
};

function lz4Block(block: Uint8Array, bytesMax: number): Uint8Array {
  const bytes = new Uint8Array(lz4BlockLength(block, 0, block.length, bytesMax));
  lz4DecodeBlock(block, 0, block.length, bytes, 0, 0);
  return bytes;
}

/**
 * Decompresses LZ4 in Hadoop's framing, which prefixes each block with its uncompressed and compressed sizes.
 * Returns undefined for unframed data, which other writers store under the same codec name.
 */
function hadoopLz4(bytes: Buffer, length: number): Uint8Array | undefined {
  const blocks: [compressed: Buffer, length: number][] = [];
  let at = 0;
  while (at + HADOOP_HEADER_BYTES <= bytes.length) {
    const end = at + HADOOP_HEADER_BYTES + bytes.readUInt32BE(at + 4);
    blocks.push([bytes.subarray(at + HADOOP_HEADER_BYTES, end), bytes.readUInt32BE(at)]);
    at = end;
  }
  const isFramed = at === bytes.length && blocks.reduce((sum, [, size]) => sum + size, 0) === length;
  return isFramed ? Buffer.concat(blocks.map(([block, size]) => lz4Block(block, size))) : undefined;
}
