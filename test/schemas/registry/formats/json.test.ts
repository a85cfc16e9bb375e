import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readJson, writeJson } from '../../../../src/schemas/registry/formats/json.ts';

// The canonical text of a stored schema selects its id, so it must never change.
test.each([
  ['{ "2": 1.0, "1": [-0, 1E+5, 9007199254740993] }', '{"2":1.0,"1":[-0,1E+5,9007199254740993]}'],
  ['{"a":1,"b":2,"a":3}', '{"a":3,"b":2}'],
  ['"\\u00e9\\/\\ud800\u2028"', '"é/\\ud800\u2028"'],
])('%s has a fixed canonical text', (text, canonical) => {
  expect(writeJson(readJson(text))).toBe(canonical);
});

test('a schema is read as JSON.parse reads it', async () => {
  await fc.assert(
    fc.property(fc.json({ stringUnit: 'binary' }), (text) => {
      expect(writeJson(readJson(JSON.stringify(JSON.parse(text), null, '\t')))).toBe(text);
    }),
  );
});
