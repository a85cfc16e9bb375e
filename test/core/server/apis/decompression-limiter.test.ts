import { gzipSync } from 'node:zlib';
import { beforeAll, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import {
  COMPRESSION,
  codecOf,
  loadCodec,
  loadCompressor,
  setCodecLoader,
} from '../../../../src/core/protocol/codecs/compression.ts';
import type { Decompressor } from '../../../../src/core/protocol/codecs/decompression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { DecompressionLimiter } from '../../../../src/core/server/apis/validation/decompression-limiter.ts';

const MIB = 2 ** 20;
const zeros = (bytes: number) => gzipSync(Buffer.alloc(bytes));

beforeAll(async () => {
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCodec(COMPRESSION.gzip);
});

function setUp() {
  const time = { nowMs: 0 };
  const clock = { monotonicMs: () => time.nowMs, wallMs: () => time.nowMs };
  return { time, limiter: new DecompressionLimiter({ bytesMax: MIB, clock }) };
}

function outcome(decompress: Decompressor, body: Uint8Array, compression: number = COMPRESSION.gzip): string {
  try {
    decompress(compression, body);
    return 'NONE';
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    expect(error.message).toContain('limits.decompressedBytesMax');
    return error.code;
  }
}

test('a batch beyond the limit fails permanently', () => {
  expect(outcome(setUp().limiter.forRequest(), zeros(MIB))).toBe('NONE');
  expect(outcome(setUp().limiter.forRequest(), zeros(MIB + 1))).toBe('MESSAGE_TOO_LARGE');
});

test('once a request has spent its budget, its other batches fail retriably without reaching the codec', () => {
  const decompress = setUp().limiter.forRequest();
  const bomb = zeros(0.375 * MIB);
  const codec = vi.spyOn(codecOf(COMPRESSION.gzip), 'decompress');
  const outcomes = Array.from({ length: 100 }, () => outcome(decompress, bomb));
  expect(outcomes).toEqual(['NONE', 'NONE', ...new Array(98).fill('REQUEST_TIMED_OUT')]);
  expect(codec.mock.calls.map(([, bytesMax]) => bytesMax / MIB)).toEqual([1, 0.625, 0.25]);
  codec.mockRestore();
});

test('decompression bombs share the node budget across requests, and ordinary batches are unaffected', () => {
  const { time, limiter } = setUp();
  const send = (body: Uint8Array) => outcome(limiter.forRequest(), body);
  const bomb = zeros(MIB);
  expect([send(bomb), send(bomb), send(bomb)]).toEqual(['NONE', 'NONE', 'REQUEST_TIMED_OUT']);
  expect(send(gzipSync(Array.from({ length: 50_000 }, (_, i) => `record ${i}`).join()))).toBe('NONE');
  time.nowMs += 1000;
  expect(send(bomb)).toBe('NONE');
});

test.each(['snappy', 'lz4', 'zstd'] as const)(
  '%s: thousands of tiny frames count against the budget',
  async (name) => {
    const id = COMPRESSION[name];
    await loadCompressor(id);
    const frames = (count: number) =>
      Buffer.concat(new Array(count).fill(codecOf(id).compress(Uint8Array.of(1))));
    expect(outcome(setUp().limiter.forRequest(), frames(10), id)).toBe('NONE');
    expect(outcome(setUp().limiter.forRequest(), frames(2000), id)).toBe('MESSAGE_TOO_LARGE');
  },
);
