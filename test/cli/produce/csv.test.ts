/** `produce --input csv`, and that it reads what `consume --format csv` prints. */

import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type CsvOutputOptions, csvFormat } from '../../../src/cli/consume/csv-format.ts';
import { chunked, type Options, produced, sourceOf } from '../support/input.ts';

const read = (text: string | Uint8Array, options: Options = {}, size = 1000) =>
  produced(sourceOf(chunked(text, size)), { input: 'csv', ...options });

function printed(
  values: readonly (string | null)[],
  options: Partial<CsvOutputOptions> = {},
  warnings: string[] = [],
) {
  const format = csvFormat({ times: 'iso', ...options }, (text) => warnings.push(text), false);
  const base = { topic: 't', partition: 0, timestamp: 0, leaderEpoch: 0, headers: [], key: Buffer.from('k') };
  return values
    .map((value, offset) => format([{ ...base, offset, value: value === null ? null : Buffer.from(value) }]))
    .join('');
}

const SAVED = {
  plain: 'zip,note\n01234,"é, ""x""\ny"\n7,\n',
  'semicolons under a sep line': 'sep=;\r\nzip;note\r\n01234;"é, ""x""\ny"\r\n7;',
  'tabs and CR': 'zip\tnote\r01234\t"é, ""x""\ny"\r7\t\r',
  'mixed line ends and blank lines': '\nzip,note\n01234,"é, ""x""\ny"\r\n\r\n7,""\r\n\n',
  'a space after each separator': 'zip, note\n01234, "é, ""x""\ny"\n7, \n',
  'trailing separators': 'zip; note;\n01234;"é, ""x""\ny";\n;;\n7;;\n',
};

test.each(Object.entries(SAVED))('%s: cells stay text', async (_, text) => {
  const values = ['{"zip":"01234","note":"é, \\"x\\"\\ny"}', '{"zip":"7","note":""}'];
  for (const bytes of [text, `\ufeff${text}`, Buffer.from(`\ufeff${text}`, 'utf16le'), gzipSync(text)])
    for (const size of [1, 1000])
      expect(await read(bytes, { keyField: 'zip' }, size)).toMatchObject({ values, keys: ['01234', '7'] });
});

test('the header row decides the separator, whatever the cells contain', async () => {
  expect((await read('a;b\n1,5;2,5\n')).values).toEqual(['{"a":"1,5","b":"2,5"}']);
  expect((await read('a,b\nx;y;z,5" disk\n')).values).toEqual(['{"a":"x;y;z","b":"5\\" disk"}']);
  expect((await read('name, first;b\nx;y\n')).values).toEqual(['{"name, first":"x","b":"y"}']);
  expect((await read('Report\n\na|b\n1|2\n', { skipLines: 1, csvSeparator: '|' })).values).toEqual([
    '{"a":"1","b":"2"}',
  ]);
});

test.each([
  ['a,b\n"x\r\ny",1\n1,5,2\n', /^line 4 has 3 cells, and the header row has 2 .*decimal comma/],
  ['a,b\n1\n', /^line 2 has 1 cells/],
  ['Report\na;b\n1;2\n', /^line 2 has 2 cells.*--skip-lines/],
  ['Report,,\na,b,c\n', /^line 2 has 3 cells.*--skip-lines/],
  ['a,b;c\n1,2;3\n', /contains "," and ";".*--csv-separator/],
  ['a,a\n1,2\n', /the column "a" twice/],
  ['a,b\n1,2\na,b\n', /^line 3 repeats the header row/],
  ['a,b\n1,"x\n2,y\n', /^line 2: a quoted cell is never closed/],
  ['a,b\n1,"x\n2,"y"\n', /^line 2: a quote is misplaced/],
  ['a,b\n1,2\n3,caf\xe9\n', /^line 3 is not UTF-8.*--encoding/],
  ["a,b\n1,'007\n", /^line 2: the apostrophe.*--spreadsheet/],
])('%j is rejected with the cause', async (text, message) => {
  for (const size of [1, 1000])
    await expect(read(Buffer.from(text, 'latin1'), {}, size)).rejects.toThrow(message);
});

test('a file without a header row causes a warning', async () => {
  expect((await read('1,x\n2,y\n')).warnings).toEqual([expect.stringContaining('"1" looks like data')]);
});

test('printed cells stay text in a spreadsheet, with either separator', () => {
  const value =
    '{"=a":"=1+1","b":"x;@y","zip":"007","id":1234567890123456789,"n":-1.50,"e":"","z":null,"l":[1]}';
  const warnings: string[] = [];
  expect(printed([value], {}, warnings)).toBe(
    `\ufeff'=a,b,zip,id,n,e,z,l\n'=1+1,"x;'@y",'007,'1234567890123456789,-1.50,"",,[1]\n`,
  );
  expect(warnings[0]).toContain('--no-spreadsheet');
  expect(printed(['{"a":"x,-y","b":"\\t=1"}'], { csvSeparator: ';' })).toBe(`\ufeffa;b\n"x,'-y";"'\t'=1"\n`);
  expect(printed([value], { spreadsheet: false, columns: ['%o', '%k', 'zip', 'id'] })).toBe(
    'offset,key,zip,id\n0,k,007,1234567890123456789\n',
  );
});

test('no field and no record is left out silently', () => {
  expect(() => printed(['{"a":1}', '{"a":1,"b":2}'])).toThrow('offset 1 has the field "b"');
  expect(() => printed(['{"a":1}', 'text'])).toThrow('offset 1 is not a JSON object');
  const warnings: string[] = [];
  expect(printed([null, '{"a":1}'], {}, warnings)).toBe('\ufeffa\n1\n');
  expect(warnings).toEqual([expect.stringContaining('tombstones')]);
  expect(printed(['text', null])).toMatch(
    /^\ufeffpartition,offset,timestamp,key,value,headers\n0,0,1970-01-01T00:00:00Z,k,text,\[]\n0,1,.*,k,,\[]\n$/,
  );
});

test('any text survives printing and reading, and no cell begins a formula under any separator', async () => {
  const cell = fc.string({ unit: fc.constantFrom(...`',;\t\r\n" =-+@01e.xé😀`), maxLength: 6 });
  const rows = fc.array(fc.record({ a: cell, b: cell }), { minLength: 1, maxLength: 3 });
  const separators = fc.constantFrom(',', ';', '\t');
  await fc.assert(
    fc.property(
      rows,
      separators,
      fc.boolean(),
      fc.integer({ min: 1, max: 20 }),
      async (objects, csvSeparator, spreadsheet, size) => {
        const values = objects.map((object) => JSON.stringify(object));
        const text = printed(values, { csvSeparator, spreadsheet });
        expect((await read(text, { spreadsheet }, size)).values).toEqual(values);
        if (spreadsheet) expect(text).not.toMatch(/[,;\t\r\n][ "]*([=+@]|-[^\d])/);
      },
    ),
    { numRuns: Number(process.env.FUZZ_RUNS ?? 300) },
  );
});

test.each<[string, Options, object[]]>([
  [
    'a,b\n,\n\n"",""\n',
    { nullMarker: '' },
    [
      { a: null, b: null },
      { a: '', b: '' },
    ],
  ],
  ['a\n\np;q|\n', { nullMarker: '' }, [{ a: null }, { a: 'p;q|' }]],
  ['a\n\\N\n\n', { backslashEscapes: true }, [{ a: null }, { a: '' }]],
  ['\n,\na,b\n,\n', { emptyRows: 'keep' }, [{ a: '', b: '' }]],
  ['a,b\n,\n', { nullMarker: '', emptyRows: 'skip' }, []],
])('the empty rows of %j with %j', async (text, options, rows) => {
  const { values } = await read(text, { isStrict: true, ...options });
  expect(values).toEqual(rows.map((row) => JSON.stringify(row)));
});

test('other empty rows are skipped with their count, and the edition rejects them', async () => {
  const text = 'a,b\n1,2\n,\n,\n';
  expect((await read(text)).warnings).toEqual([expect.stringMatching(/2 empty rows.*line 3.*--empty-rows/)]);
  await expect(read(text, { isStrict: true })).rejects.toThrow(/^line 3 .*--empty-rows/);
});

test('a title and a single column are not confused silently', async () => {
  const text = 'a\nx\np;q\n';
  await expect(read(text)).rejects.toThrow(/single column.*--csv-separator/);
  expect((await read(text, { nullMarker: '' })).warnings).toEqual([expect.stringContaining('--skip-lines')]);
  expect((await read(text, { nullMarker: '', csvSeparator: ',' })).warnings).toEqual([]);
  expect((await read('Title\na,b\n', { decimalMark: 'comma' })).warnings).toHaveLength(1);
  expect((await read('a\n1,5\n', { decimalMark: 'comma' })).warnings).toEqual([]);
});
