import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type CellOptions, CellReader } from '../../src/values/cell-reader.ts';
import { conform } from '../../src/values/conform.ts';
import { ValueError } from '../../src/values/errors.ts';
import { parseJson, printJson } from '../../src/values/json.ts';
import type { Type } from '../../src/values/type.ts';
import type { Value } from '../../src/values/value.ts';

const RUNS = { numRuns: Number(process.env.FUZZ_RUNS ?? 400) };
const INT: Type = { kind: 'integer', bits: 32 };
const DOUBLE: Type = { kind: 'float', bits: 64 };
const unionOf = (...types: Type[]): Type => ({
  kind: 'union',
  branches: types.map((type) => ({ name: type.kind, type })),
});

function outcome(convert: () => Value): string | ValueError {
  try {
    return printJson(convert());
  } catch (error) {
    if (error instanceof ValueError) return error;
    throw error;
  }
}

const read = (value: Value, type: Type, options: CellOptions, separator?: string) =>
  outcome(() =>
    conform(new CellReader(options, () => {}).read(value, type, separator), type, { isText: !!separator }),
  );

test('a number of any locale is read correctly, or rejected with the option that reads it', async () => {
  const formats = ['en-US', 'de-DE', 'de-CH', 'fr-FR', 'sv-SE', 'pt-BR'].flatMap((locale) =>
    [true, false].map((useGrouping) => new Intl.NumberFormat(locale, { useGrouping })),
  );
  const digits = fc.oneof(fc.integer(), fc.integer({ min: -9999, max: 9999 }));
  await fc.assert(
    fc.property(
      fc.constantFrom(...formats),
      digits,
      fc.integer({ min: -3, max: 3 }),
      (format, count, power) => {
        const number = Number(`${count}e${power}`);
        const decimalMark = format.format(0.5).includes(',') ? 'comma' : 'point';
        expect(read(format.format(number), DOUBLE, { decimalMark }, ';')).toBe(`${number}`);
        const alone = read(format.format(number), DOUBLE, { isStrict: true }, ';');
        if (alone !== `${number}`) expect(String(alone)).toContain('--decimal-mark');
      },
    ),
    RUNS,
  );
});

test('a time of any locale is read correctly, or rejected with the option that reads it', async () => {
  const type: Type = { kind: 'timestamp', unit: 'millis' };
  const locales = fc.constantFrom('en-US', 'en-GB', 'en-AU', 'de-DE', 'fr-FR', 'nl-NL', 'ja-JP', 'sv-SE');
  await fc.assert(
    fc.property(locales, fc.integer(), (locale, seconds) => {
      const date = new Date(seconds * 1000);
      const text = date.toLocaleString(locale, { timeZone: 'UTC' });
      const expected = JSON.stringify(date).replace('.000', '');
      expect(read(text, type, { timeZone: 'Z', dateOrder: locale === 'en-US' ? 'mdy' : 'dmy' }, ',')).toBe(
        expected,
      );
      const alone = read(text, type, { timeZone: 'Z' }, ',');
      if (alone !== expected) expect(String(alone)).toContain('--date-order');
    }),
    RUNS,
  );
});

test('no text crashes the reader, and text that fits its type as written keeps its value', async () => {
  const types: Type[] = [
    ...(['boolean', 'number', 'date', 'bytes', 'string', 'decimal'] as const).map((kind) => ({ kind })),
    ...(['time', 'timestamp', 'local-timestamp'] as const).map((kind) => ({ kind, unit: 'millis' as const })),
    INT,
    DOUBLE,
    { kind: 'integer', bits: 64 },
    { kind: 'decimal', scale: 2 },
    unionOf(INT, { kind: 'string' }),
    unionOf({ kind: 'boolean' }, INT, DOUBLE),
  ];
  const unit = fc.constantFrom(
    ...'012.,-+e /:TZ',
    '.000',
    '.120',
    '2024-02-01',
    '2024-02-01 00:00',
    '+01',
    '10:30',
    'TRUE',
    'NaN',
    '\\x',
  );
  await fc.assert(
    fc.property(
      fc.string({ unit, maxLength: 4 }),
      fc.constantFrom(',', '\t', undefined),
      (text, separator) => {
        for (const type of types) {
          const written = outcome(() => conform(text, type, { isText: !!separator }));
          const translated = read(text, type, {}, separator);
          if (typeof written === 'string') expect(translated).toBe(written);
        }
      },
    ),
    RUNS,
  );
});

test.each(['1 Feb 2024', '01-FEB-2024', 'February 1, 2024', '2024/2/1', '2024-02-01 00:00:00'])(
  '%s is a date',
  (text) => {
    expect(read(text, { kind: 'date' }, {}, ',')).toBe('"2024-02-01"');
  },
);

test.each(['13/02/24', '30.02.2024', '1 Foo 2024', '2024-02-01 00:00:01', '45323'])(
  '%s is no date',
  (text) => {
    expect(read(text, { kind: 'date' }, { dateOrder: 'dmy' }, ',')).toBeInstanceOf(ValueError);
  },
);

test("SQLite's digits of a double are that double, and other digits are not rounded", () => {
  expect(read(parseJson('9.9999999999999995472e-08'), DOUBLE, {})).toBe('1e-7');
  for (const text of ['0.12345678901234567891', '9007199254740993.00', '1234567890123456769'])
    expect(read(parseJson(text), DOUBLE, {})).toBeInstanceOf(ValueError);
});

test('quoted numbers in JSON are read at any depth, unless they are ambiguous', () => {
  const type: Type = { kind: 'map', values: { kind: 'array', items: INT } };
  expect(read(parseJson('{"a":[1,"2"]}'), type, {})).toBe('{"a":[1,2]}');
  for (const text of ['2,000', '2.000', '007'])
    expect(read(parseJson(`{"a":[1,"${text}"]}`), type, {})).toMatchObject({ path: 'a[1]' });
});
