import { expect, test } from 'vitest';
import { type GrepPart, recordFilter } from '../../../src/cli/consume/record-filter.ts';

const record = {
  topic: 't',
  partition: 0,
  offset: 0,
  timestamp: 0,
  key: Buffer.from('ATL'),
  value: Buffer.from('{"delay":12}'),
  headers: [{ key: 'source', value: Buffer.from('faa') }],
  leaderEpoch: 0,
};
const finds = (pattern: string, ...places: GrepPart[]) =>
  recordFilter(pattern, places.length > 0 ? places : undefined)(record);

test('text is searched in the key, value and headers, or only in the selected parts', () => {
  expect(['ATL', 'delay":1', 'source=faa', 'atl', 'A.L'].map((text) => finds(text))).toEqual([
    true,
    true,
    true,
    false,
    false,
  ]);
  expect([finds('ATL', 'value'), finds('ATL', 'value', 'key'), finds('faa', 'headers')]).toEqual([
    false,
    true,
    true,
  ]);
  expect(recordFilter('x')({ ...record, key: null, value: null })).toBe(false);
});

test('a pattern between slashes is a regular expression with flags', () => {
  expect([finds('/^atl$/i', 'key'), finds('/^atl$/', 'key'), finds('/"delay":1\\d}/')]).toEqual([
    true,
    false,
    true,
  ]);
  const filter = recordFilter('/A/g', ['key']);
  expect([filter(record), filter(record)]).toEqual([true, true]);
  expect(() => recordFilter('/(/')).toThrow('--grep');
});

const findsIn = (value: string, pattern: string) =>
  recordFilter(pattern, ['value'])({ ...record, value: Buffer.from(value) });

test.each(['/api/v', '/api/users', '/api/ids', '/api/v1.2/d', '/api/miss', '/api/uv', '/wiki/C++/faq'])(
  'the path %s is searched as text',
  (path) => {
    expect(findsIn(`GET ${path} 200`, path)).toBe(true);
    expect(findsIn(`GET ${path.slice(1, path.lastIndexOf('/'))} 200`, path)).toBe(false);
  },
);

test.each([
  ['/api/', 'rapid'],
  ['/API/gim', 'rapid'],
  ['/rap/y', 'rapid'],
  ['/a.b/s', 'a\nb'],
  ['/^b/m', 'a\nb'],
  ['/\\p{Lu}/u', 'É'],
  ['/[\\p{L}--[a-z]]/v', 'É'],
  ['/(a)/d', 'a'],
  ['/\\/api\\/img/', 'GET /api/img'],
])('%s is a regular expression', (pattern, value) => {
  expect([findsIn(value, pattern), findsIn('-', pattern)]).toEqual([true, false]);
});
