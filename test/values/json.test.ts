import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ValueError } from '../../src/values/errors.ts';
import { parseJson, printJson } from '../../src/values/json.ts';
import { toPlain } from '../../src/values/plain.ts';

const RUNS = { numRuns: 3_000 };

test.each([
  '9007199254740993',
  '1.0',
  '-0',
  '1E400',
  '0.10000000000000000001',
  '{"2":1,"1":2,"__proto__":3}',
])('%s is printed as it was written', (text) => expect(printJson(parseJson(text))).toBe(text));

test('the parser accepts and rejects what JSON.parse does', async () => {
  const piece = fc.constantFrom(
    ...'{}[]:,"\\ \t\n\r\v\u00a0\u2028\ufeff\u0001/*+-.0e1ua',
    '//',
    'null',
    'true',
    '\\u12',
  );
  const mutated = fc
    .tuple(fc.json({ stringUnit: 'binary' }), fc.nat(), fc.nat(2), fc.array(piece, { maxLength: 2 }))
    .map(([text, place, dropped, added]) => {
      const at = place % (text.length + 1);
      return text.slice(0, at) + added.join('') + text.slice(at + dropped);
    });
  const outcome = (parse: () => unknown) => {
    try {
      return { value: parse() };
    } catch (error) {
      if (error instanceof ValueError && error.message.includes('occurs twice')) fc.pre(false);
      expect(error instanceof SyntaxError || error instanceof ValueError).toBe(true);
      return 'rejected';
    }
  };
  await fc.assert(
    fc.property(mutated, (text) => {
      const ours = outcome(() => toPlain(parseJson(text), (literal) => Number(literal.text)));
      expect(ours).toEqual(outcome(() => JSON.parse(text)));
    }),
    RUNS,
  );
});

test('a duplicate key with different values, and excessive nesting, are rejected', () => {
  expect(() => parseJson('{"a":1,"a":2}')).toThrow('the key "a" occurs twice');
  expect(() => parseJson('['.repeat(100_000))).toThrow('nested deeper than 500 levels');
});
