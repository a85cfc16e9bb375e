/** Reads an Avro object container file for `produce --input avro` (Avro 1.12, "Object Container Files"). */

import { crc32, inflateRawSync } from 'node:zlib';
import { asError } from '../../core/platform/as-error.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import { snappyLength, snappyUncompress } from '../../core/protocol/codecs/snappy-block.ts';
import { avroDecoder } from '../../schemas/serdes/avro/codec.ts';
import { Input } from '../../schemas/serdes/bytes.ts';
import type { Value } from '../../values/value.ts';
import { asBuffer } from '../record-json.ts';
import { BLOCK_BYTES_MAX, checkBlockBytes, ROWS_PER_BATCH, unzstd } from './binary-blocks.ts';
import type { Chunks } from './input-source.ts';
import type { Batches, Positioned } from './line-record.ts';

const MAGIC = Buffer.from('Obj\x01');
const SYNC_BYTES = 16;
const LONG_BYTES_MAX = 10;

const CODECS = new Map<string, (block: Uint8Array) => Uint8Array>([
  ['null', (block) => block],
  ['deflate', (block) => inflateRawSync(block, { maxOutputLength: BLOCK_BYTES_MAX })],
  ['snappy', unsnappy],
  ['zstandard', (block) => unzstd(block, BLOCK_BYTES_MAX)],
]);

/**
 * Yields the rows of an Avro container file, holding one block in memory at a time.
 * @throws Error with the number of the unreadable row
 */
export async function* avroRows(chunks: Chunks): Batches<Value> {
  const stream = new ByteStream(chunks);
  const { decode, decompress, sync } = await readHeader(stream);
  let number = 0;
  try {
    while (await stream.has(1)) {
      const count = await stream.long();
      if (count < 0 || count > BLOCK_BYTES_MAX) throw new Error(`a block claims to hold ${count} rows`);
      const block = await stream.bytes();
      if (!sync.equals(await stream.take(SYNC_BYTES)))
        throw new Error('a block does not end with the sync marker');
      const input = new Input(decompress(block), 0);
      for (let left = count; left > 0; left -= ROWS_PER_BATCH) {
        const rows: Positioned<Value>[] = [];
        while (rows.length < Math.min(left, ROWS_PER_BATCH)) {
          const record = decode(input).value;
          rows.push({ unit: 'row', number: ++number, record });
        }
        yield rows;
      }
      if (input.left > 0) throw new Error(`a block has ${input.left} bytes after its last row`);
    }
  } catch (cause) {
    if (asError(cause).name === 'AbortError') throw cause;
    throw new Error(`row ${number + 1} of the Avro file cannot be read: ${asError(cause).message}`, {
      cause,
    });
  }
}

async function readHeader(stream: ByteStream) {
  if (!(await stream.has(MAGIC.length)) || !MAGIC.equals(await stream.take(MAGIC.length)))
    throw new Error('the input is not an Avro container file: it does not begin with "Obj"');
  const metadata = new Map<string, Buffer>();
  for (let count = await stream.long(); count !== 0; count = await stream.long()) {
    // In an Avro map, a negative entry count is followed by the block's size in bytes, which is skipped here.
    if (count < 0) await stream.long();
    for (let left = Math.abs(count); left > 0; left--)
      metadata.set((await stream.bytes()).toString(), await stream.bytes());
  }
  const codec = metadata.get('avro.codec')?.toString() ?? 'null';
  const decompress = CODECS.get(codec);
  if (!decompress)
    throw new Error(
      `the Avro file is compressed with ${codec}; the supported codecs are ${[...CODECS.keys()].join(', ')}`,
    );
  const sync = await stream.take(SYNC_BYTES);
  try {
    return { decode: avroDecoder(textOf(metadata.get('avro.schema') ?? Buffer.alloc(0))), decompress, sync };
  } catch (cause) {
    throw new Error(`the schema in the Avro file is invalid: ${asError(cause).message}`, { cause });
  }
}

/**
 * Decompresses a Snappy block of an Avro file, and verifies the result against the CRC-32 in the block's last
 * four bytes.
 */
function unsnappy(block: Uint8Array): Uint8Array {
  const compressed = block.subarray(0, -4);
  checkBlockBytes(snappyLength(compressed).length);
  const bytes = snappyUncompress(compressed);
  if (crc32(bytes) !== asBuffer(block).readUInt32BE(compressed.length))
    throw new Error('the checksum of a block is wrong');
  return bytes;
}

/** Reads exact numbers of bytes from chunks of any size. */
class ByteStream {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #buffer: Buffer = Buffer.alloc(0);

  constructor(chunks: Chunks) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  async has(length: number): Promise<boolean> {
    const parts: Uint8Array[] = [this.#buffer];
    let total = this.#buffer.length;
    while (total < length) {
      const next = await this.#chunks.next();
      if (next.done) break;
      parts.push(next.value);
      total += next.value.length;
    }
    if (parts.length > 1) this.#buffer = Buffer.concat(parts);
    return total >= length;
  }

  async take(length: number): Promise<Buffer> {
    if (!(await this.has(length))) throw new Error('the Avro file is truncated');
    const bytes = this.#buffer.subarray(0, length);
    this.#buffer = this.#buffer.subarray(length);
    return bytes;
  }

  async long(): Promise<number> {
    await this.has(LONG_BYTES_MAX);
    const length = this.#buffer.findIndex((byte) => byte < 0x80) + 1;
    return Number(new Input(await this.take(length || LONG_BYTES_MAX), 0).long());
  }

  /** Reads a length-prefixed Avro `bytes` value. */
  async bytes(): Promise<Buffer> {
    return this.take(checkBlockBytes(await this.long()));
  }
}
