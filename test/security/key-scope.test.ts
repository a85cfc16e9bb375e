import fc from 'fast-check';
import { expect, test } from 'vitest';
import { keyPatternProblem, parseKeyPattern } from '../../src/metadata/key-pattern.ts';
import { hasKeys, keyMatcher, NO_KEYS, scopeOf } from '../../src/security/key-scope.ts';
import { ANONYMOUS } from '../../src/security/principal.ts';

const user = (claims: Record<string, string>) => ({
  type: 'User',
  name: 'name',
  claims: new Map(Object.entries(claims)),
});
const OWN = ['{sub}', '{sub}/*'].map(parseKeyPattern);
const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 4 });

test.each(['{sub}*', '{sub}1*', '{a}{b}', '{sub', 'sub}', '{}', '*/{sub}', '*', 'x'.repeat(256)])(
  '%s is rejected',
  (text) => {
    expect(keyPatternProblem(text)).toBeDefined();
  },
);

test('claims are filled in as text, and a missing one grants nothing', () => {
  const texts = ['org:{https://example.org/org}:{sub}', '{sub}/*', 'public/*', '{constructor}'];
  expect(texts.filter(keyPatternProblem)).toEqual([]);
  const patterns = texts.map(parseKeyPattern);
  expect(scopeOf(user({ sub: '*', 'https://example.org/org': '{sub}' }), patterns, patterns)).toEqual({
    keys: ['org:{sub}:*'],
    prefixes: ['*/', 'public/'],
  });
});

test('without a token, sub is the name of an authenticated user', () => {
  expect(scopeOf({ type: 'User', name: 'ada' }, OWN, OWN)).toEqual({ keys: ['ada'], prefixes: ['ada/'] });
  expect(scopeOf(ANONYMOUS, OWN, OWN)).toEqual(NO_KEYS);
});

test('two users never share a key', () => {
  const part = textOf('a', '1', '/', '*', '\ud800', '\ufffd');
  const allows = (sub: string, key: string) => keyMatcher(scopeOf(user({ sub }), OWN, OWN))(Buffer.from(key));
  fc.assert(
    fc.property(part, part, part, part, (common, left, right, rest) => {
      const key = common + right + rest;
      expect(left !== right && allows(common + left, key) && allows(common + right, key)).toBe(false);
    }),
    {
      numRuns: 2000,
      examples: [
        ['a', '', '/1', ''],
        ['', '\ud800', '\ufffd', ''],
      ],
    },
  );
});

test('parsing loses no character of any pattern', () => {
  fc.assert(
    fc.property(textOf('{', '}', '{a}', '*', '/', 'b'), (text) => {
      const { start, claims, isPrefix } = parseKeyPattern(text);
      expect(
        start + claims.map(({ name, after }) => `{${name}}${after}`).join('') + (isPrefix ? '*' : ''),
      ).toBe(text);
    }),
  );
});

test.each([
  ['public', '{sub}/*', 'public/*', false],
  ['org', '{sub}/*', 'org/a/{org}/*', false],
  ['public/news', '{sub}', 'public/*', false],
  ['news', '{sub}', 'news', false],
  ['newsreader', '{sub}', 'news', true],
  ['publicist', '{sub}/*', 'public/*', true],
])('the user %s gets %s beside %s: %s', (sub, own, other, isGranted) => {
  const scope = scopeOf(user({ sub }), [parseKeyPattern(own)], [own, other].map(parseKeyPattern));
  expect(hasKeys(scope)).toBe(isGranted);
});
