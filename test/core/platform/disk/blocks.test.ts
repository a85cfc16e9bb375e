import { expect, test } from 'vitest';
import { holesIn } from '../../../../src/core/platform/disk/blocks.ts';

test('a hole is a sector of zeros, or its part at the start or the end of the bytes', () => {
  const bytes = new Uint8Array(2048).fill(7).fill(0, 500, 900);
  expect(holesIn(bytes, 0)).toEqual([]);
  bytes.fill(0, 512, 1024);
  expect(holesIn(bytes, 0)).toEqual([{ start: 512, end: 1024 }]);
  expect(holesIn(bytes, 300)).toEqual([]);
  expect(holesIn(bytes.subarray(1023), 1023)).toEqual([{ start: 0, end: 1 }]);
  expect(holesIn(bytes.subarray(0, 513), 0)).toEqual([{ start: 512, end: 513 }]);
});
