/**
 * Tests the JavaScript decoder with frames from the reference encoder (libzstd in WebAssembly) and with
 * malicious frames.
 */
import { Zstd } from '@hpcc-js/wasm-zstd';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { zstdCodec } from '../../../src/core/protocol/codecs/zstd.ts';
import { RecordBatchError } from '../../../src/core/protocol/records/record-batch.ts';

const MIB = 2 ** 20;
const reference = await Zstd.load();
const { decompress } = zstdCodec(() => expect.fail());

/** Compresses in streaming mode, which omits the content size as the Java client does. */
function streamed(bytes: Uint8Array, level: number): Uint8Array {
  reference.reset();
  reference.setCompressionLevel(level);
  return Buffer.concat([reference.compressChunk(bytes), reference.compressEnd()]);
}

/** Mixes literals from a skewed alphabet with matches, so that all kinds of tables occur. */
const content = fc
  .record({
    seed: fc.integer({ min: 1, max: 2 ** 30 }),
    length: fc.oneof(fc.integer({ min: 1, max: 2000 }), fc.integer({ min: 1, max: 300_000 })),
    alphabet: fc.constantFrom(1, 2, 10, 60, 256),
    literalsMax: fc.constantFrom(1, 5, 100, 70_000),
    matchMax: fc.constantFrom(1, 6, 50, 70_000),
    distanceMax: fc.constantFrom(1, 8, 1000, 300_000),
  })
  .map(({ seed, length, alphabet, literalsMax, matchMax, distanceMax }) => {
    let state = seed;
    const below = (bound: number) => {
      state = (state * 48_271) % 0x7fff_ffff;
      return state % bound;
    };
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      for (let left = 1 + below(literalsMax); left > 0 && at < length; left--)
        bytes[at++] = below(1 + below(alphabet));
      const distance = 1 + below(Math.min(at, distanceMax));
      for (let left = below(matchMax); left > 0 && at < length; left--, at++)
        bytes[at] = bytes[at - distance] ?? 0;
    }
    return bytes;
  });
const level = fc.constantFrom(-5, 1, 3, 7, 16);

test('frames of the reference encoder decode to their content', async () => {
  await fc.assert(
    fc.property(content, level, fc.boolean(), (bytes, level, isStreamed) => {
      const frame = isStreamed ? streamed(bytes, level) : reference.compress(bytes, level);
      expect(Buffer.compare(decompress(frame, bytes.length), bytes)).toBe(0);
    }),
    { numRuns: 100 },
  );
});

test('a mutated frame decodes within the limit, or fails with a typed error', async () => {
  const mutations = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 30, maxLength: 30 });
  await fc.assert(
    fc.property(content, level, mutations, (bytes, level, changes) => {
      const frame = streamed(bytes.subarray(0, 3000), level);
      for (const [at, byte] of changes) {
        try {
          expect(decompress(frame.with(at % frame.length, byte), MIB).length).toBeLessThanOrEqual(MIB);
        } catch (error) {
          expect(error).toBeInstanceOf(RecordBatchError);
        }
      }
    }),
    { numRuns: 100 },
  );
});

test('a block that announces 98,000 matches of 64 KiB in 9 bytes is rejected', () => {
  const header = [0x28, 0xb5, 0x2f, 0xfd, 0, 0x38];
  const rawBlock = [8 << 3, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
  // No literals; 98,047 sequences; one symbol per table, with the longest match; an empty bit stream.
  const block = [0, 0xff, 0xff, 0xff, 0x54, 0, 0, 52, 1];
  const frame = Uint8Array.from([...header, ...rawBlock, (block.length << 3) | 5, 0, 0, ...block]);
  expect(() => decompress(frame, 64 * MIB)).toThrow('invalid sequence');
});
