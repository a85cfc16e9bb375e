import { crc32, deflateRawSync, gzipSync } from 'node:zlib';
import { Zstd } from '@hpcc-js/wasm-zstd';
import avsc from 'avsc';
import { compressSync } from 'snappy';
import { expect, test } from 'vitest';
import { draw } from '../../schemas/serdes/random-values.ts';
import { chunked, produced, sourceOf } from '../support/input.ts';

const zstd = await Zstd.load();

function withChecksum(block: Buffer): Buffer {
  const checksum = Buffer.alloc(4);
  checksum.writeUInt32BE(crc32(block));
  return Buffer.concat([compressSync(block), checksum]);
}

const COMPRESS: Readonly<Record<string, (block: Buffer) => Buffer>> = {
  null: (block) => block,
  deflate: (block) => deflateRawSync(block),
  snappy: withChecksum,
  zstandard: (block) => Buffer.from(zstd.compress(block)),
  bzip2: (block) => block,
};

/** A file of several blocks, written by another implementation. */
async function container(schema: avsc.Schema, values: readonly unknown[], codec = 'null'): Promise<Buffer> {
  const compress = (block: Buffer, done: (error: null, bytes?: Buffer) => void) =>
    done(null, COMPRESS[codec]?.(block));
  const options = { codec, codecs: { [codec]: compress }, blockSize: 64, syncMarker: Buffer.alloc(16, 7) };
  const encoder = new avsc.streams.BlockEncoder(schema, options);
  for (const value of values) encoder.write(value);
  return Buffer.concat(await encoder.end().toArray());
}

const ORDER = {
  type: 'record',
  name: 'Order',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
    { name: 'day', type: { type: 'int', logicalType: 'date' } },
  ],
} as avsc.Schema;
const ids = Array.from({ length: 30 }, (_, id) => id);
const orders = (codec: string) =>
  container(
    ORDER,
    ids.map((id) => ({ id, price: Buffer.of(0x07, 0xcf), day: 19782 })),
    codec,
  );
const rows = ids.map((id) => `{"id":${id},"price":19.99,"day":"2024-02-29"}`);
const read = async (bytes: Uint8Array, size = 1000) =>
  (await produced(sourceOf(chunked(bytes, size)), { input: 'avro' })).values;

test.each(['null', 'deflate', 'snappy', 'zstandard'])(
  'the codec %s is read in chunks of any size',
  async (codec) => {
    const bytes = await orders(codec);
    for (const size of [1, 17, 1000]) expect(await read(bytes, size)).toEqual(rows);
    expect(await read(gzipSync(bytes))).toEqual(rows);
  },
);

test('the schema "bytes" has a length before each value', async () => {
  expect(await read(await container('bytes', [Buffer.of(2, 1), Buffer.of()]))).toEqual(['"AgE="', '""']);
});

test('an unreadable file is rejected with the cause', async () => {
  await expect(read(await orders('bzip2'))).rejects.toThrow(
    'compressed with bzip2; the supported codecs are',
  );
  await expect(read(Buffer.from('{}'))).rejects.toThrow('not an Avro container file');
  const bytes = await orders('snappy');
  await expect(read(bytes.subarray(0, -1))).rejects.toThrow('the Avro file is truncated');
  await expect(read(Buffer.from(bytes).fill(0, bytes.length - 1))).rejects.toThrow('sync marker');
  await expect(read(Buffer.from(bytes).fill(0, bytes.length - 20, bytes.length - 16))).rejects.toThrow(
    'checksum',
  );
});

test('a random corrupt byte in the checksummed blocks changes no row, or is rejected', async () => {
  const below = draw(1);
  const valid = await orders('snappy');
  const start = valid.indexOf(Buffer.alloc(16, 7));
  for (let run = 0; run < Number(process.env.FUZZ_RUNS ?? 300); run++) {
    const bytes = Buffer.from(valid);
    bytes[start + below(bytes.length - start)] = below(256);
    const outcome = await read(bytes).catch(String);
    expect(outcome, `run ${run}`).toEqual(
      typeof outcome === 'string' ? expect.stringContaining('Avro file') : rows,
    );
  }
});
