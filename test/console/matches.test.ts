import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { columnsIn, fieldText, pathsIn } from '../../src/console/records/fields.ts';
import { marksIn, matchesIn } from '../../src/console/records/matches.ts';
import { type Searchable, searchFor, termsOf } from '../../src/console/records/search-expression.ts';
import { parseJson } from '../../src/values/json.ts';

function recordOf(value: string, header = 'trace.id'): Searchable {
  const texts = { key: 'ATL-7', value };
  return {
    partition: 0,
    offset: 0,
    timestamp: 0,
    key: () => texts.key,
    value: () => value,
    parsed: (part) => (part === 'value' ? parseJson(value) : undefined),
    headers: () => [[header, '7f00']],
    has: (part, needle) => needle.isIn(texts[part]),
  };
}

const record = recordOf(
  `{"id":9007199254740993,"a.b":1,"a":{"b":2},"stops":[{"city":"İzmir (ADB)"}],"note":"${'😀'.repeat(50)} late"}`,
);

test('a column shows a field exactly, and tells a dotted name from a nested field', () => {
  const paths = ['value.id', 'value.a\\.b', 'value.a.b', 'value.stops.0.city', 'value.none'];
  expect(paths.map((path) => fieldText(record, path))).toEqual([
    '9007199254740993',
    '1',
    '2',
    'İzmir (ADB)',
    undefined,
  ]);
});

test('a suggested column finds its field after a round trip through the URL, whatever its name', async () => {
  const names = fc.string({ unit: fc.constantFrom(...'a.,\\ \n"'), minLength: 1 });
  await fc.assert(
    fc.property(names, names, (name, header) => {
      const odd = recordOf(JSON.stringify({ [name]: { [name]: 5 } }), header);
      expect(columnsIn(pathsIn([odd]).join()).map((path) => fieldText(odd, path))).toEqual(['5', '7f00']);
    }),
    { seed: 1 },
  );
});

test.each([
  ['late', [`note: …${'😀'.repeat(5)} <late>`]],
  ['atl 7f', ['key: <ATL>-7', 'headers.trace.id: <7f>00']],
  ['value.stops.0.city:(adb', ['stops.0.city: İzmir <(ADB>)']],
  ['value.a.b>1 value.a\\.b=1', ['a.b: <2>', 'a.b: <1>']],
  ['-early partition=0', []],
])('the search %s is explained', (expression, expected) => {
  expect(searchFor(expression)?.(record)).toBe(true);
  const matches = matchesIn(record, termsOf(expression));
  expect(matches.map(({ place, before, text, after }) => `${place}: ${before}<${text}>${after}`)).toEqual(
    expected,
  );
});

test('overlapping marks are merged, and a term marks only its own field', () => {
  const marks = marksIn('Prague', 'value.city', termsOf('rag pra key:u value.cit:u value:e ""'));
  expect(marks.map((range) => 'Prague'.slice(...range))).toEqual(['Prag', 'e']);
});
