/** Decodes one Parquet page into its definition levels, repetition levels and physical values. */

import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import type { Compressors, DataReader, Encoding, PageHeader } from 'hyparquet';
import { decompressPage, readDataPage } from 'hyparquet/src/datapage.js';
import { getMaxDefinitionLevel, getMaxRepetitionLevel } from 'hyparquet/src/schema.js';
import { readVarInt } from 'hyparquet/src/thrift.js';
import type { ColumnDecoder } from 'hyparquet/src/types.js';
import { lz4BlockLength, lz4DecodeBlock } from '../../../core/protocol/codecs/lz4-block.ts';
import { asBuffer } from '../../record-json.ts';
import { unzstd } from '../binary-blocks.ts';
import type { Physical } from './scalars.ts';

export interface Page {
  readonly definitions: ArrayLike<number>;
  readonly repetitions: ArrayLike<number>;
  /** The non-null values in the page. */
  readonly values: ArrayLike<Physical>;
}

/**
 * The maximum number of values in a Parquet page, which bounds memory use: with run-length encoding, a few
 * corrupt bytes could expand to any number of values. Writers default to only 20,000 rows per page.
 */
const PAGE_VALUES_MAX = 20_000_000;

export const readerOf = (bytes: Uint8Array): DataReader => ({
  view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length),
  offset: 0,
});

export function dictionaryValues(
  bytes: Uint8Array,
  header: PageHeader,
  column: ColumnDecoder,
): ArrayLike<Physical> {
  const plain = decompressPage(bytes, header.uncompressed_page_size, column.codec, COMPRESSORS);
  return valuesOf(plain, checkedCount(header.dictionary_page_header?.num_values), 'PLAIN', column, []);
}

export function dataPage(
  bytes: Uint8Array,
  header: PageHeader,
  column: ColumnDecoder,
  dictionary: ArrayLike<Physical>,
): Page {
  const { data_page_header: v1, data_page_header_v2: v2, uncompressed_page_size: size } = header;
  const { num_values: entries, encoding = 'PLAIN' } = v1 ?? v2 ?? {};
  const count = checkedCount(entries);
  // Parquet v1 data pages compress the levels together with the values, and prefix each list of levels with
  // its length.
  let rest = v1 ? decompressPage(bytes, size, column.codec, COMPRESSORS) : bytes;
  const levels = (levelMax: number, length: number | undefined, levelEncoding: Encoding = 'RLE') => {
    if (levelMax > 0 && levelEncoding !== 'RLE')
      throw new Error(`levels in the encoding ${levelEncoding} are not supported`);
    const start = v1 && levelMax > 0 ? 4 : 0;
    const end = start + (start > 0 ? readerOf(rest).view.getUint32(0, true) : (length ?? 0));
    const encoded = rest.subarray(start, end);
    rest = rest.subarray(end);
    return levelMax === 0 ? new Uint32Array(count) : runsOf(encoded, 32 - Math.clz32(levelMax), count);
  };
  const definitionMax = getMaxDefinitionLevel(column.schemaPath);
  const repetitions = levels(
    getMaxRepetitionLevel(column.schemaPath),
    v2?.repetition_levels_byte_length,
    v1?.repetition_level_encoding,
  );
  const definitions = levels(definitionMax, v2?.definition_levels_byte_length, v1?.definition_level_encoding);
  const present = definitions.reduce((sum, level) => (level === definitionMax ? sum + 1 : sum), 0);
  if (present === 0) return { definitions, repetitions, values: [] };
  if (!v1 && v2?.is_compressed !== false)
    rest = decompressPage(rest, size - (bytes.length - rest.length), column.codec, COMPRESSORS);
  return { definitions, repetitions, values: valuesOf(rest, present, encoding, column, dictionary) };
}

function checkedCount(count: number | undefined): number {
  if (count !== undefined && count >= 0 && count <= PAGE_VALUES_MAX) return count;
  throw new Error(`a page has ${count ?? 'no'} values, and the limit is ${PAGE_VALUES_MAX}`);
}

function valuesOf(
  bytes: Uint8Array,
  count: number,
  encoding: Encoding,
  column: ColumnDecoder,
  dictionary: ArrayLike<Physical>,
): ArrayLike<Physical> {
  if (encoding === 'RLE') return Array.from(runsOf(bytes.subarray(4), 1, count), Boolean);
  if (encoding.endsWith('_DICTIONARY')) {
    return Array.from(runsOf(bytes.subarray(1), bytes[0] ?? 0, count), (index) => {
      const value = dictionary[index];
      if (value === undefined) throw new Error('a value is not in the dictionary');
      return value;
    });
  }
  const header = {
    num_values: count,
    encoding,
    definition_level_encoding: 'RLE',
    repetition_level_encoding: 'RLE',
  } as const;
  // An empty `schemaPath` makes hyparquet decode only values, because the levels are already decoded. The
  // bytes are copied so that hyparquet cannot read beyond the page.
  return readDataPage(new Uint8Array(bytes), header, { ...column, schemaPath: [] }).dataPage;
}

/**
 * Decodes the hybrid of run-length encoding and bit packing. hyparquet's decoder trusts the length of a run, so one
 * corrupt byte can keep it busy for minutes.
 */
function runsOf(bytes: Uint8Array, width: number, count: number): Uint32Array {
  if (width > 32) throw new Error(`a page has a bit width of ${width}`);
  const values = new Uint32Array(count);
  const reader = readerOf(bytes);
  const bitsAt = (start: number): number => {
    if (start + width > 8 * bytes.length) throw new Error('a page is truncated');
    let value = 0;
    for (let bit = 0, at = start; bit < width; bit++, at++)
      value |= (((bytes[at >>> 3] as number) >> (at & 7)) & 1) << bit;
    return value;
  };
  for (let at = 0; at < count && width > 0;) {
    if (reader.offset >= bytes.length) throw new Error('a page is truncated');
    const header = readVarInt(reader);
    const [isPacked, length, start] = [(header & 1) === 1, header >>> 1, 8 * reader.offset];
    const end = Math.min(count, at + (isPacked ? 8 * length : length));
    if (isPacked)
      for (let index = at; index < end; index++) values[index] = bitsAt(start + (index - at) * width);
    else values.fill(bitsAt(start), at, end);
    reader.offset += isPacked ? length * width : Math.ceil(width / 8);
    at = end;
  }
  return values;
}

const HADOOP_HEADER_BYTES = 8;

/** The compression codecs of Parquet pages, except LZO. hyparquet itself decodes Snappy. */
const COMPRESSORS: Compressors = {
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
