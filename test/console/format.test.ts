import { expect, test } from 'vitest';
import { bytes, counted, duration, shortCount, time } from '../../src/console/text/format.ts';

test('numbers are short, and exact while they are small', () => {
  expect([0, 9_999, 12_345, 1_234_567].map(shortCount)).toEqual(['0', '9,999', '12.3K', '1.23M']);
  expect([counted(1, 'node'), counted(2_000, 'node')]).toEqual(['1 node', '2,000 nodes']);
});

test('sizes have a unit, and a decimal place if they are small', () => {
  expect([0, 999, 1_000, 99_400, 250_400_000, 2e15].map(bytes)).toEqual([
    ...['0 B', '999 B', '1.0 kB', '99.4 kB', '250 MB', '2.0 PB'],
  ]);
});

test('times have the unit that fits', () => {
  expect([20, 1_500, 100_000, 7_200_000, 4e8].map(duration)).toEqual([
    ...['20 ms', '2 s', '2 min', '2 h', '5 days'],
  ]);
});

test('a timestamp outside the range of Date is still shown', () => {
  expect(time(Date.parse('2026-12-24T05:06:07.089'))).toBe('2026-12-24 05:06:07.089');
  expect(time(1e300)).toBe('1e+300');
});
