import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Decimal, floatOf, NumberLiteral, shortestFloat32 } from '../../src/values/numbers.ts';
import { TimeValue } from '../../src/values/times.ts';

const RUNS = { numRuns: 2_000 };

test('a decimal survives its text and its bytes', async () => {
  await fc.assert(
    fc.property(fc.bigInt(), fc.nat(40), (unscaled, scale) => {
      const decimal = new Decimal(unscaled, scale);
      expect(Decimal.parse(String(decimal))).toEqual(decimal);
      expect(Decimal.fromBytes(decimal.toBytes(), scale)).toEqual(decimal);
    }),
    RUNS,
  );
  expect([...new Decimal(-128n, 0).toBytes()]).toEqual([0x80]);
  expect([...new Decimal(128n, 0).toBytes()]).toEqual([0, 0x80]);
  expect(Decimal.parse('1e1000000000')).toBeUndefined();
});

test('a float is accepted in its shortest text and in the text of a double', async () => {
  await fc.assert(
    fc.property(fc.float({ noNaN: true }), (float) => {
      for (const given of [float, shortestFloat32(float)])
        expect(Math.fround(floatOf(given, 32) ?? NaN)).toBe(float);
    }),
    RUNS,
  );
  expect(floatOf(new NumberLiteral('0.10000000000000001'), 64)).toBe(0.1);
  expect(floatOf(new NumberLiteral('1e-400'), 64)).toBeUndefined();
  expect(Math.fround(floatOf(3940122.2, 32) ?? NaN)).toBe(3940122.25);
  expect(floatOf(0.123456789, 32)).toBeUndefined();
});

test('a timestamp is the instant that Date reads from its text, and every count survives its text', async () => {
  await fc.assert(
    fc.property(fc.date({ noInvalidDate: true }), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), (date, count) => {
      expect(new Date(String(new TimeValue('timestamp', BigInt(date.getTime()), 'millis')))).toEqual(date);
      for (const unit of ['millis', 'nanos'] as const)
        expect(TimeValue.parse(String(new TimeValue('timestamp', count, unit)))?.inUnit(unit)?.count).toBe(
          count,
        );
    }),
    RUNS,
  );
});

test.each([
  '2023-02-29',
  '2024-13-01',
  '2024-01-01T24:00:00Z',
  '2024-01-01T00:00:00+25:00',
  '1/2/2024',
  '20240101',
])('%s is not a valid time', (text) => expect(TimeValue.parse(text)).toBeUndefined());
