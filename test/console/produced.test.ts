import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bytesOf, headersIn, headersText } from '../../src/console/records/produced.ts';
import { inputTime, numberIn, readingFrom } from '../../src/console/records/start.ts';

test('a value is typed as text, hex or null', () => {
  expect(bytesOf('ä', 'text')).toEqual(new Uint8Array([0xc3, 0xa4]));
  expect(bytesOf(' 00 fF\n', 'hex')).toEqual(new Uint8Array([0, 255]));
  expect(bytesOf('whatever', 'null')).toBeNull();
  for (const wrong of ['f', '0x00', 'zz']) expect(() => bytesOf(wrong, 'hex')).toThrow('pairs');
});

test('headers are lines of text, hex or JSON strings', () => {
  const text = 'trace: a:b\nalone\nempty: \netag: "x"\nid (hex): 00ff\nstack (json): "a\\r\\nb"\n"a: b": c';
  const headers = headersIn(`${text}\n\n`);
  expect(headers.map(({ key, value }) => [key, value && Buffer.from(value).toString('latin1')])).toEqual([
    ['trace', 'a:b'],
    ['alone', null],
    ['empty', ''],
    ['etag', '"x"'],
    ['id', '\x00\xff'],
    ['stack', 'a\r\nb'],
    ['a: b', 'c'],
  ]);
  expect(headersText(headers)).toBe(text);
  expect(() => headersIn('id (hex): 0')).toThrow('Header id: Hex input must be pairs');
});

test('any headers come back with the same bytes', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a:"\\ \t\r\n\0\u2028\ufeffä', ' (hex)', ' (json)') });
  const value = fc.oneof(
    fc.constant(null),
    fc.uint8Array(),
    text.map((each) => new TextEncoder().encode(each)),
  );
  await fc.assert(
    fc.property(fc.array(fc.record({ key: text, value })), (headers) => {
      expect(headersIn(headersText(headers))).toEqual(headers);
    }),
    { numRuns: 500 },
  );
});

test('the URL selects the start position', () => {
  expect(readingFrom('last', undefined)).toEqual({ start: { last: 100 }, isLive: false, newestMax: 100 });
  expect(readingFrom('offset', 7).start).toEqual({ offset: 7 });
  expect(readingFrom('live', 7).isLive).toBe(true);
  expect(['12', '-1', '1e5', '', undefined].map(numberIn)).toEqual([12, ...Array(4).fill(undefined)]);
  const ms = Date.parse('2026-12-24T05:06:07Z');
  expect(new Date(inputTime(ms)).getTime()).toBe(ms);
});
