import { expect, test } from 'vitest';
import { decode } from '../../src/console/records/decode.ts';
import { csv, type ExportedRecord, exported, jsonLines } from '../../src/console/records/export.ts';

const record = (value: string | null, headers: ExportedRecord['headers'] = {}): ExportedRecord => ({
  partition: 0,
  offset: 7,
  timestamp: 0,
  key: null,
  value,
  headers,
});
/** The cell of the value. */
const cell = (value: string) =>
  csv([record(value)])
    .split('\r\n')[1]
    ?.split(',')
    .slice(4, -1)
    .join(',');

test('text stays text in spreadsheets: no formula runs, and no digit is lost', () => {
  for (const text of ['=1+1', '+1', '@SUM(A1)', '-1+cmd', ' =1', '007', '1E5', '0x10', '12345678901234567'])
    expect(cell(text), text).toBe(`'${text}`);
  for (const text of ['-5', '3.25', 'a=b', '{"a":1}'.replaceAll('"', ''), 'שלום', ''])
    expect(cell(text)).toBe(text);
});

test('no formula runs in a spreadsheet that splits cells at semicolons or tabs', () => {
  expect(cell('\t=1')).toBe("'\t'=1");
  expect(cell('a;=1+1')).toBe("a;'=1+1");
});

test('commas, quotes and line breaks are within quotes', () => {
  expect(cell('say "hi", you\n')).toBe('"say ""hi"", you\n"');
  expect(csv([record(null, { a: 'b' })])).toBe(
    '\ufeffpartition,offset,timestamp,key,value,headers\r\n0,7,1970-01-01T00:00:00.000Z,,,"{""a"":""b""}"\r\n',
  );
});

test('a line of JSON for each record', () => {
  expect(jsonLines([record('a\nb'), record(null)]).split('\n')).toHaveLength(3);
});

test('keeps every header of one name, and says which texts are hex', () => {
  const headers = [Uint8Array.of(0x61), Uint8Array.of(0xff), null].map((value) => ({ key: 'h', value }));
  const route = { partition: 0, offset: 7, timestamp: 0 };
  expect(exported({ ...route, headers }, decode(null), decode(Uint8Array.of(0)))).toEqual({
    ...route,
    key: null,
    value: '00',
    headers: { h: ['a', 'ff', null] },
    hex: ['value', 'headers.h[1]'],
  });
});
