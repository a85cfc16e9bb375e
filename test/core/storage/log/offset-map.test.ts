import { expect, test } from 'vitest';
import { OffsetMap } from '../../../../src/core/storage/log/compaction/offset-map.ts';

const SECRET = new Uint8Array(8);
const key = (n: number) => [Buffer.from(`${n}`.padStart(8)), 0, 8] as const;

test('few keys take little memory, whatever the limit', () => {
  const before = process.memoryUsage().arrayBuffers;
  const map = new OffsetMap(2 ** 28, SECRET);
  for (let offset = 0; offset < 5000; offset++) map.put(...key(offset % 1000), offset);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2 ** 20);
  expect(map.get(...key(0))).toBe(4000);
});

test.each([
  [0, 48],
  [2 ** 17, 6144],
  [2 ** 19 - 1, 12_288],
])('a limit of %i bytes holds %i keys, and a full map still updates them', (bytesMax, count) => {
  const map = new OffsetMap(bytesMax, SECRET);
  const numbers = Array.from({ length: count }, (_, n) => n);
  expect(numbers.every((n) => map.put(...key(n), 100 + n))).toBe(true);
  expect(numbers.map((n) => map.get(...key(n)) - 100)).toEqual(numbers);
  expect(map.put(...key(count), 20_000)).toBe(false);
  expect(map.get(...key(count))).toBe(-1);
  expect(map.put(...key(0), 20_001)).toBe(true);
  expect(map.get(...key(0))).toBe(20_001);
});
