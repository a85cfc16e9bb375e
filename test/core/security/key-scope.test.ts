import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  claimsProblem,
  clashOf,
  type KeyPattern,
  keyPatternProblem,
  parseKeyPattern,
} from '../../../src/core/cluster/metadata/key-pattern.ts';
import {
  hasKeys,
  type KeyScope,
  keyMatcher,
  scopeOf as scopeWith,
} from '../../../src/core/security/key-scope.ts';
import { ANONYMOUS, type Principal } from '../../../src/core/security/principal.ts';

const RULES = { hasStructuredClaims: true, keysPerPatternMax: 4 };
const scopeOf = (principal: Principal, granted: KeyPattern[], related = granted, rules = RULES) =>
  scopeWith(principal, granted, related, rules);
const user = (claims: object) => ({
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

test.each(['groups[0]', 'groups.*', '$.o.id', ' sub ', 'o..id', 'o.', 'user_metadata.team'])(
  'the claim {%s} is rejected',
  (name) => {
    expect(claimsProblem(`{${name}}`)).toBeDefined();
  },
);

test('claims are filled in as text, and a missing one grants nothing', () => {
  const texts = ['org:{https://example.org/org}:{sub}', '{sub}/*', 'public/*', '{constructor}'];
  expect(texts.filter(keyPatternProblem)).toEqual([]);
  const patterns = texts.map(parseKeyPattern);
  expect(scopeOf(user({ sub: '*', 'https://example.org/org': '{sub}' }), patterns, patterns)).toEqual({
    keys: ['org:{sub}:*'],
    prefixes: ['*/', 'public/'],
    problems: [
      { reason: 'missing', message: 'key pattern {constructor}: the caller has no claim constructor' },
    ],
  });
});

test('without a token, sub is the name of an authenticated user', () => {
  expect(scopeOf({ type: 'User', name: 'ada' }, OWN, OWN)).toEqual({ keys: ['ada'], prefixes: ['ada/'] });
  expect(hasKeys(scopeOf(ANONYMOUS, OWN, OWN))).toBe(false);
});

test('two users never share a key', async () => {
  const part = textOf('a', '1', '/', '*', '\ud800', '\ufffd');
  const allows = (sub: string, key: string) => keyMatcher(scopeOf(user({ sub }), OWN, OWN))(Buffer.from(key));
  await fc.assert(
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

test('parsing loses no character of any pattern', async () => {
  await fc.assert(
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

const grantsOf = (claims: object, ...texts: string[]) => {
  const { keys, prefixes, problems = [] } = scopeOf(user(claims), texts.map(parseKeyPattern));
  return [...keys, ...prefixes, ...problems.map(({ reason }) => `!${reason}`)];
};

test.each([
  ['Auth0', '{https://example.com/teams}/*', { 'https://example.com/teams': ['a', 7] }, ['a/', '7/']],
  ['Auth0', '{https://example.com/app.team}', { 'https://example.com/app': { team: 'a' } }, ['a']],
  ['Clerk', '{o.id}/{o.rol}/*', { o: { id: 'org_1', rol: 'admin' } }, ['org_1/admin/']],
  ['Keycloak', '{realm_access.roles}/*', { realm_access: { roles: ['a', 'b'] } }, ['a/', 'b/']],
  ['Keycloak', '{resource_access.my.app.roles}', { resource_access: { 'my.app': { roles: ['a'] } } }, ['a']],
  ['Keycloak', '{groups}:*', { groups: ['/eng', '/eng/web'] }, ['/eng:', '/eng/web:']],
  ['Supabase', '{app_metadata.teams}/*', { app_metadata: { teams: ['a'] } }, ['a/']],
])('%s: %s', (_, pattern, claims, granted) => {
  expect(keyPatternProblem(pattern)).toBeUndefined();
  expect(claimsProblem(pattern)).toBeUndefined();
  expect(grantsOf(claims, pattern)).toEqual(granted);
});

test.each([
  [
    { g: ['a', 'a/b', '', null, true, 1.5, 2 ** 53, ['c'], { d: 1 }] },
    ['{g}/*'],
    ['a/', '!type', '!missing', '!separator'],
  ],
  [{ g: [] }, ['{g}/*'], []],
  [{ g: { a: 1 } }, ['{g}/*'], ['!type']],
  [{ 'o.id': 'top', o: { id: 'nested' } }, ['{o.id}'], ['top']],
  [{ o: [{ id: 'a' }] }, ['{o.id}', 'x/{o.length}', 'y/{o.0.id}'], ['!missing', '!missing', '!missing']],
  [{ o: {}, s: 'text' }, ['{o.constructor.name}', 'x/{s.length}'], ['!missing', '!missing']],
  [{ g: ['a', 'b'] }, ['{g}/{g}'], ['a/a', 'b/b']],
  [{ g: ['a', 'b'], h: [1, 2] }, ['{g}/{h}'], ['a/1', 'b/1', 'a/2', 'b/2']],
  [{ g: ['a', 'b'], h: [1, 2, 3], sub: 'me' }, ['t/{g}/{h}', 'u/{sub}'], ['u/me', '!limit']],
  [{ g: ['a', 'user'], sub: 'me' }, ['{g}/*', 'user/{sub}/*'], ['a/', 'user/me/', '!reserved']],
  [{ org: 'o', sub: 'team', g: ['a'] }, ['{org}/{sub}/*', '{org}/team/{g}/*'], ['o/team/a/', '!reserved']],
])('the claims %j with %j grant %j', (claims, patterns, granted) => {
  expect(grantsOf(claims, ...patterns)).toEqual(granted);
});

test('an empty list is told apart from a missing claim', () => {
  const patterns = [parseKeyPattern('{g}/*')];
  expect(
    [{ g: [] }, {}, { g: [true] }].map((claims) => scopeOf(user(claims), patterns).hasEmptyList),
  ).toEqual([true, undefined, undefined]);
});

test('lists and nested claims wait for their feature level', () => {
  const patterns = ['a/{sub}', 'b/{g}', 'c/{o.id}'].map(parseKeyPattern);
  const principal = user({ sub: 'me', g: ['x'], o: { id: 'y' } });
  expect(scopeOf(principal, patterns, patterns, { ...RULES, hasStructuredClaims: false })).toMatchObject({
    keys: ['a/me'],
    problems: [{ reason: 'feature_level' }, { reason: 'feature_level' }],
  });
});

test('with any patterns that cause no warning together, users who share no claim value share no key', async () => {
  const pattern = fc
    .tuple(
      fc.constantFrom('', 'a/', 'a:', 'a/a/'),
      fc.constantFrom('{sub}', '{g}'),
      fc.constantFrom('', '/*', ':*', '/a/*', '/{sub}'),
    )
    .map((parts) => parseKeyPattern(parts.join('')));
  const value = textOf('a', 'b', '/', ':');
  const claims = fc.record({ sub: value, g: fc.array(value, { maxLength: 2 }) });
  await fc.assert(
    fc.property(pattern, pattern, claims, claims, (first, second, left, right) => {
      fc.pre(
        !clashOf(first, second) && left.sub !== right.sub && !left.g.some((each) => right.g.includes(each)),
      );
      const [ofLeft, ofRight] = [left, right].map((each) => scopeOf(user(each), [first, second])) as [
        KeyScope,
        KeyScope,
      ];
      const shared = [...ofLeft.keys, ...ofLeft.prefixes].filter((key) =>
        keyMatcher(ofRight)(Buffer.from(key)),
      );
      expect(shared).toEqual([]);
    }),
    { numRuns: 1500 },
  );
});
