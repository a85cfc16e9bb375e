import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { chunked, produced, sourceOf } from '../support/input.ts';

const numRuns = Number(process.env.FUZZ_RUNS ?? 300);
const read = async (text: string | Uint8Array, size = 1000) =>
  (await produced(sourceOf(chunked(text, size)), { input: 'json-array' })).values;

test('each item is a record, with every digit', async () => {
  const text = '[\r\n  {\n "id": 1234567890123456789, "2": "]\\"", "1": 1.50 },\n [1], "a", 7\n]\n';
  const items = ['{"id":1234567890123456789,"2":"]\\"","1":1.50}', '[1]', '"a"', '7'];
  expect(await read(text, 1)).toEqual(items);
  expect(await read(Buffer.from(`\ufeff${text}`, 'utf16le'), 3)).toEqual(items);
  expect(await read('{\n"a": 1\n}\n{"a":2} [] [3] 4')).toEqual(['{"a":1}', '{"a":2}', '3', '4']);
});

test.each([
  ['[{"a":1},\n{"a":2}', 'line 2: the input ends inside the JSON array'],
  ['[1,\n]', 'line 2: invalid JSON: unexpected "]" after a comma'],
  ['[{} {}]', 'line 1: invalid JSON: unexpected "{"'],
  ['[{},\n\n{"a":01}]', 'row 2 (line 3): invalid JSON'],
  ['["caf\xe9"]', 'row 1 (line 1) is not UTF-8'],
])('%j is rejected with its position', async (text, message) => {
  await expect(read(Buffer.from(text, 'latin1'))).rejects.toThrow(message);
});

test('any array is read as JSON.parse reads it, in chunks of any size', async () => {
  const arrays = fc.array(fc.jsonValue({ maxDepth: 2, stringUnit: 'grapheme' }), { maxLength: 4 });
  await fc.assert(
    fc.property(arrays, fc.nat(2), fc.integer({ min: 1, max: 40 }), async (items, indent, size) => {
      const values = await read(JSON.stringify(items, null, indent), size);
      expect(values).toEqual(items.map((item) => JSON.stringify(item)));
    }),
    { numRuns },
  );
});

test('random tokens are accepted exactly if JSON.parse accepts them', async () => {
  const token = fc.constantFrom('{', '}', '[]', ',', ',', ':', '"a"', '"', '\\', '1', 'null', ' ', '\n');
  await fc.assert(
    fc.property(fc.array(token, { maxLength: 6 }), async (tokens) => {
      const text = `[${tokens.join('')}]`;
      const expected = await (async () => JSON.stringify(JSON.parse(text)))().catch(() => 'rejected');
      expect(
        await read(text, 2).then(
          (values) => `[${values.join()}]`,
          () => 'rejected',
        ),
      ).toBe(expected);
    }),
    { numRuns },
  );
});
