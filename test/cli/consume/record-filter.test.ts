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
  recordFilter(pattern, () => {}, places.length > 0 ? places : undefined)(record);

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
  expect(recordFilter('x', () => {})({ ...record, key: null, value: null })).toBe(false);
});

test('a pattern between slashes is a regular expression with flags', () => {
  expect([finds('/^atl$/i', 'key'), finds('/^atl$/', 'key'), finds('/"delay":1\\d}/')]).toEqual([
    true,
    false,
    true,
  ]);
  const filter = recordFilter('/A/g', () => {}, ['key']);
  expect([filter(record), filter(record)]).toEqual([true, true]);
  expect(() => recordFilter('/(/', () => {})).toThrow('--grep');
});

const findsIn = (value: string, pattern: string) =>
  recordFilter(pattern, () => {}, ['value'])({ ...record, value: Buffer.from(value) });

test.each(['/api/v', '/api/users', '/api/v1/v', '/api/miss', '/api/uv', '/wiki/C++/faq'])(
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
  ['/x/i', 'X'],
  ['/API/iv', 'rapid'],
  ['/api/d', 'rapid'],
  ['/v1.0/d', 'v1-0'],
  ['/v1.0/v', 'v1-0'],
  ['/a.b/s', 'a\nb'],
  ['/^b/m', 'a\nb'],
  ['/\\p{Lu}/u', 'É'],
  ['/[\\p{L}--[a-z]]/v', 'É'],
  ['/(a)/d', 'a'],
  ['/\\/api\\/img/', 'GET /api/img'],
])('%s is a regular expression', (pattern, value) => {
  expect([findsIn(value, pattern), findsIn('-', pattern)]).toEqual([true, false]);
});

function notesOf(pattern: string): string[] {
  const notes: string[] = [];
  recordFilter(pattern, (text) => notes.push(text));
  return notes;
}

test.each([
  ['/api/', 'a regular expression', 'rapid'],
  ['/api/img', 'a regular expression', 'rapid'],
  ['/api/sum', 'a regular expression', 'rapid'],
  ['/api/iv', 'a regular expression', 'RAPID'],
  ['/v1.0/d', 'a regular expression', 'v1-0'],
  ['/api/v1/i', 'a regular expression', 'API/V1'],
  ['/users/{id}/', 'a regular expression', 'users/{id}'],
  ['/api/v', 'text', 'rapid'],
  ['/api/v1/v', 'text', 'api/v1'],
])('a note says that %s is read as %s, and how to write each reading', (pattern, reading, match) => {
  const notes = notesOf(pattern);
  expect(notes).toEqual([expect.stringContaining(`is read as ${reading}`)]);
  const [, text = '', expression = ''] = /text, write '(.+)'; .* write '(.+)'/.exec(notes.join()) ?? [];
  expect([findsIn(`GET ${pattern}`, text), findsIn(match, text)]).toEqual([true, false]);
  expect([findsIn(match, expression), findsIn('-', expression)]).toEqual([true, false]);
  expect([text, expression].flatMap(notesOf)).toEqual([]);
});

test.each(['api', '/api', '/api/users', '/v1.0/users', '/x/i', '/ATL|ORD/', '/^a/m'])(
  '%s needs no note',
  (pattern) => expect(notesOf(pattern)).toEqual([]),
);

test('a note says that an expression with invalid flags is read as text', () => {
  expect(notesOf('/a|b/x')).toEqual([expect.stringContaining('is read as text, because "x"')]);
});

test('the error for an invalid expression says how to search for it as text', () => {
  expect(() => notesOf('/C++/')).toThrow(String.raw`'/\/C\+\+\//'`);
});
