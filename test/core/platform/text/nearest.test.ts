import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { nearest } from '../../../../src/core/platform/text/nearest.ts';

test('returns the word with the smallest edit distance, if it is close', () => {
  const known = ['port', 'host', 'logLevel', 'limits.connectionsMax'];
  expect(nearest('prot', known)).toBe('port');
  expect(nearest('LOG_LEVEL', known)).toBe('logLevel');
  expect(nearest('connectionMax', known)).toBe('limits.connectionsMax');
  expect(nearest('x', [])).toBeUndefined();
  for (const far of ['', 'to', 'dataDir', 'limits.bytesMax']) expect(nearest(far, known)).toBeUndefined();
});

test('finds a known word with no typo or one typo', async () => {
  const known = ['alphabet', 'numerals', 'whitespaces'];
  await fc.assert(
    fc.property(fc.constantFrom(...known), fc.nat(7), fc.constantFrom('', 'x', 'yy'), (word, at, slip) => {
      expect(nearest(word.slice(0, at) + slip + word.slice(at + 1), known)).toBe(word);
    }),
  );
});

test('is fast for very long input', () => {
  expect(nearest(`p${'x'.repeat(1e7)}`, ['port', 'x'.repeat(100)])).toBeDefined();
});
