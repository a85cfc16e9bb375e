import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import {
  type Corruption,
  classifyCorruption,
  findValidBatch,
  isIncomplete,
  scanBatches,
} from '../../../../src/core/storage/log/recovery/batch-scan.ts';
import { batch } from './support.ts';

function batches(count: number): Uint8Array[] {
  return Array.from({ length: count }, (_, i) => {
    const bytes = batch([`value ${i}`]);
    stampBatch(bytes, 0, 10 + i, 1);
    return bytes;
  });
}

describe('a scan', () => {
  test('stops at the first batch that is partial, corrupt or out of sequence', () => {
    const [a, b, c] = batches(3) as [Uint8Array, Uint8Array, Uint8Array];
    const seen: number[] = [];
    const scan = (bytes: Uint8Array, offset = 10) => {
      seen.length = 0;
      return scanBatches(bytes, offset, (header) => seen.push(header.baseOffset));
    };
    expect(scan(Buffer.concat([a, b, c.subarray(0, 70)]))).toMatchObject({
      stop: 'more',
      nextOffset: 12,
      neededBytes: c.length,
    });
    expect(seen).toEqual([10, 11]);
    expect(scan(Buffer.concat([a, c]))).toMatchObject({
      stop: 'broken',
      nextOffset: 11,
      consumedBytes: a.length,
    });
    expect(scan(a, 9)).toMatchObject({ stop: 'broken', consumedBytes: 0 });
  });

  test('never throws on arbitrary bytes, nor does the search for a later batch', async () => {
    const [a] = batches(1) as [Uint8Array];
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(100), fc.boolean(), (noise, at, hasBatch) => {
        const bytes = hasBatch ? Buffer.concat([noise, a, noise]) : noise;
        const { consumedBytes } = scanBatches(bytes, at, () => {});
        expect(consumedBytes).toBeLessThanOrEqual(bytes.length);
        const found = findValidBatch(bytes, 0, 9);
        if (hasBatch) expect(found).toBe(noise.length);
        expect(findValidBatch(bytes, 0, 10)).toBe(-1);
      }),
    );
  });
});

describe('an incomplete write', () => {
  const [a, b] = batches(2) as [Uint8Array, Uint8Array];

  test('is detected for every prefix of the expected batch', () => {
    for (let length = 0; length < a.length; length++)
      expect(isIncomplete(a.subarray(0, length), 10)).toBe(true);
    expect(isIncomplete(a, 10)).toBe(false);
  });

  test('is not confused with a complete batch that has a corrupt length', () => {
    const wrong = a.slice();
    wrong[8] = 1;
    expect(isIncomplete(wrong, 10)).toBe(false);
  });

  test('is not confused with an overwritten batch followed by an incomplete one', () => {
    const bytes = Buffer.concat([a, b.subarray(0, -11), new Uint8Array(11)]);
    bytes.fill('x', 0, 11);
    expect(isIncomplete(bytes, 10)).toBe(false);
  });
});

describe('corruption', () => {
  const none: Corruption = {
    offset: 50,
    recoveryPoint: 50,
    validAfter: false,
    unwrittenSector: false,
    isIncomplete: false,
    isPadding: false,
    pageCacheLost: true,
    flush: 'sync',
  };
  test.each<[string, Partial<Corruption>, string]>([
    ['complete at the log end', {}, 'corrupt'],
    ['at the log end, a sector missing', { unwrittenSector: true }, 'torn'],
    ['incomplete at the log end', { pageCacheLost: false, isIncomplete: true }, 'torn'],
    ['complete at the log end, without a power loss', { pageCacheLost: false }, 'corrupt'],
    ['padding', { pageCacheLost: false, isPadding: true }, 'padding'],
    ['padding where a synced batch is expected', { isPadding: true, recoveryPoint: 51 }, 'corrupt'],
    ['below the synced checkpoint', { recoveryPoint: 51 }, 'corrupt'],
    [
      'below the checkpoint, even if it looks torn',
      { recoveryPoint: 51, unwrittenSector: true, flush: 'os' },
      'corrupt',
    ],
    ['before a valid batch', { validAfter: true }, 'corrupt'],
    ['before a valid batch, a sector missing', { validAfter: true, unwrittenSector: true }, 'torn'],
    [
      'the same without a power loss',
      { validAfter: true, unwrittenSector: true, pageCacheLost: false },
      'corrupt',
    ],
    ['before a valid batch, with flush=os', { validAfter: true, flush: 'os' }, 'torn'],
    ['the same without a power loss', { validAfter: true, flush: 'os', pageCacheLost: false }, 'corrupt'],
  ])('%s', (_, changes, verdict) => {
    expect(classifyCorruption({ ...none, ...changes }).verdict).toBe(verdict);
  });
});
