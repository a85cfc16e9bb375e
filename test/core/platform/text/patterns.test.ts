import * as fc from 'fast-check';
import { RE2JS } from 're2js';
import { expect, test } from 'vitest';
import { compilePattern, expandedSize } from '../../../../src/core/platform/text/patterns.ts';

const whole = (pattern: string) => compilePattern(pattern, { match: 'whole' });

test.each([
  ['counted repetitions', 'a{1000}'.repeat(1390)],
  ['fewer of them', 'a{1000}'.repeat(11)],
  ['nested ones', `(${'a'.repeat(200)}){10,100}`],
  ['ones after flags', `(${'a'.repeat(200)})(?i){100}`],
  ['ones after an empty quote', `(${'a'.repeat(200)})\\Q\\E{100}`],
  ['ones after a bracket in a class', `([])]${'a'.repeat(200)}){100}`],
  ['Unicode classes', '\\pL{1000}'],
  ['ranges whose case is ignored', `(?i)${'[B-\\x{1E942}]'.repeat(10)}`],
  ['a count beyond all numbers', `a{${'9'.repeat(400)}}`],
])('%s are rejected before they are compiled', (_, pattern) => {
  expect(() => whole(pattern)).toThrow(/too large .*limits\.regexSizeMax is 10000/);
});

test('a small pattern whose automaton explodes is rejected while it matches', async () => {
  const matches = whole('.*[a-m].{20}(.?){900}');
  const names = await fc.sample(fc.stringMatching(/^[a-z]{200}$/), { numRuns: 200 });
  expect(() => names.forEach(matches)).toThrow(/too much work .*limits\.regexSizeMax/);
});

test('a list of 300 names is matched against 20,000 topics', () => {
  const name = (index: number) => `shop.${(index * 7919).toString(36)}.orders`;
  const topics = Array.from({ length: 20_000 }, (_, index) => name(index));
  expect(topics.filter(whole(topics.slice(0, 300).join('|')))).toEqual(topics.slice(0, 300));
});

test('a pattern matches the whole text or a part of it', () => {
  expect(['ab', 'abc'].map(whole('a.'))).toEqual([true, false]);
  expect(['xabc', 'b'].map(compilePattern('a.', { match: 'part' }))).toEqual([true, false]);
});

const PIECES = String.raw`a b . | ( ) ( ) (?: (?i) * + ? {3} {20} {2,30} {9,} {0} { } [ ] [^a] [[:alpha:]] \ \Q \E \pL \x{41} ^ $`;

test("the estimate is never far below RE2's own count, and the matches are RE2's", async () => {
  const patterns = fc.array(fc.constantFrom(...PIECES.split(' ')), { maxLength: 12, size: 'max' });
  let valid = 0;
  await fc.assert(
    fc.property(patterns, fc.stringMatching(/^[abA]{0,4}$/), (pieces, text) => {
      const pattern = pieces.join('');
      let compiled: RE2JS;
      try {
        compiled = RE2JS.compile(pattern);
      } catch {
        expect(() => whole(pattern)).toThrow(/RE2|too large/);
        return;
      }
      valid++;
      expect(compiled.programSize()).toBeLessThanOrEqual(2 * expandedSize(pattern) + 4);
      if (expandedSize(pattern) <= 10_000) expect(whole(pattern)(text)).toBe(compiled.testExact(text));
    }),
    { numRuns: 5000 },
  );
  expect(valid).toBeGreaterThan(500);
});
