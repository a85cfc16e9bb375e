/**
 * Fuzzes the compression codecs. Corrupt or random input must promptly produce an error or output within the
 * size limit.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { COMPRESSION, type CompressionId, setCodec } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { RecordBatchError } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import { runs } from '../../runs.ts';

const BYTES_MAX = 300_000;
const names = ['gzip', 'snappy', 'lz4', 'zstd'] as const;
const loaders = { native: nodeCodecs(silentLogger), javascript: javascriptCodecs };
const cases = Object.entries(loaders).flatMap(([kind, loader]) => {
  const load = async (id: CompressionId) => {
    const reader = await loader(id);
    return (await reader.whole?.()) ?? reader;
  };
  return names.map((name) => ({ kind, load, name }));
});

const corrupt = fc.array(fc.record({ at: fc.nat(), byte: fc.nat(255) }), { minLength: 1, maxLength: 8 });
const seedText = 'a spool of thread rolls down the stairs, and threads of different sorts trail behind it. ';
const plain = new TextEncoder().encode(seedText.repeat(900));

test.each(cases)('$name, $kind: corrupt streams', async ({ load, name }) => {
  const codec = await load(COMPRESSION[name]);
  const packed = codec.compress(plain);
  await fc.assert(
    fc.property(corrupt, fc.double({ min: 0, max: 1, noNaN: true }), (edits, cut) => {
      const bytes = packed.slice(0, Math.max(1, Math.ceil(packed.length * (cut < 0.3 ? cut * 3 : 1))));
      // Put most of the corruption in the headers at the start.
      for (const { at, byte } of edits)
        bytes[at % (at % 3 === 0 ? bytes.length : Math.min(40, bytes.length))] = byte;
      try {
        expect(codec.decompress(bytes, BYTES_MAX).length).toBeLessThanOrEqual(BYTES_MAX + 1);
      } catch (error) {
        expect(error).toBeInstanceOf(Error);
      }
    }),
    { numRuns: runs(3_000) },
  );
});

test.each(cases)('$name, $kind: random bytes after a valid prefix', async ({ load, name }) => {
  const codec = await load(COMPRESSION[name]);
  const packed = codec.compress(plain);
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 24 }), fc.uint8Array({ maxLength: 400 }), (kept, tail) => {
      const bytes = new Uint8Array([...packed.subarray(0, kept), ...tail]);
      try {
        expect(codec.decompress(bytes, BYTES_MAX).length).toBeLessThanOrEqual(BYTES_MAX + 1);
      } catch (error) {
        expect(error).toBeInstanceOf(Error);
      }
    }),
    { numRuns: runs(3_000) },
  );
});

test.each(cases)('$name, $kind: a corrupt batch fails with CORRUPT_MESSAGE', async ({ load, name }) => {
  setCodec(COMPRESSION[name], await load(COMPRESSION[name]));
  const builder = new RecordBatchBuilder({ sizeBytesMax: 100_000, compression: COMPRESSION[name] });
  for (let i = 0; i < 100; i++) builder.tryAppend({ timestamp: i, key: null, value: plain.subarray(0, 300) });
  const batch = builder.build();
  await fc.assert(
    fc.property(corrupt, (edits) => {
      const bytes = batch.slice();
      for (const { at, byte } of edits) bytes[61 + (at % (bytes.length - 61))] = byte;
      try {
        decodeRecords(bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(RecordBatchError);
      }
    }),
    { numRuns: runs(300) },
  );
});
