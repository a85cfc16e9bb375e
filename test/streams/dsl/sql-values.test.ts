/** The values of PostgreSQL whose text does not show their order, equality or sum. */

import { expect, test } from 'vitest';
import * as api from '../../../src/streams/index.ts';
import { foldOutput } from './support.ts';

const { count, countDistinct, decimal, max, mean, min, sum, TestDriver } = api;

type Cell = { x: string };
const x = (row: Cell) => row.x;
const cells = (values: readonly string[]) => values.map((x, key) => ({ key, value: { x } }));

test('timestamps are ordered by their instant, whatever their digits and zone', () => {
  const times = ['00Z', '00.000001Z', '00.250Z', '00.250100Z', '00.5Z', '01-00:00', '10Z'].map(
    (end) => `2026-01-01T10:00:${end}`,
  );
  const ordered = ['-infinity', '2026-01-01T11:00:00+02:00', ...times, 'infinity'];
  const driver = new TestDriver({ views: true });
  const table = driver.table<Cell>('in');
  table
    .top('latest', 20, x)
    .map(({ value }) => value.x)
    .to('latest');
  const finite = (row: Cell) => (times.includes(row.x) ? row.x : null);
  const range = { min: min(finite), max: max(finite) };
  table.groupBy(() => 1).aggregate('of-table', range);
  driver
    .stream<Cell>('events')
    .groupBy(() => 1)
    .aggregate('of-stream', range);
  driver.send('in', cells(ordered));
  driver.send('events', cells(ordered));
  const latest = foldOutput(driver, 'latest');
  expect(ordered.map((_, i) => latest.get(`${ordered.length - i}`))).toEqual(ordered);
  for (const name of ['of-table', 'of-stream'])
    expect(driver.rows(name)[0].value).toEqual({ min: times[0], max: times.at(-1) });
});

test.each([
  [['NaN'], 'NaN'],
  [['Infinity', 'Infinity'], 'Infinity'],
  [['-Infinity'], '-Infinity'],
  [['Infinity', '-Infinity'], 'NaN'],
  [['Infinity', 'NaN'], 'NaN'],
])('the sum and mean with %s are %s, until those rows are deleted', (values, expected) => {
  const driver = new TestDriver({ views: true });
  driver
    .table<Cell>('in')
    .groupBy(() => 1)
    .aggregate('result', { sum: sum(x), mean: mean(x) });
  driver.send('in', cells([...values, '1.50']));
  expect(driver.rows('result')[0].value).toEqual({ sum: expected, mean: expected });
  driver.restart();
  driver.send(
    'in',
    values.map((_, key) => ({ key, value: null })),
  );
  expect(driver.rows('result')[0].value).toEqual({ sum: '1.50', mean: '1.50000000000000000000' });
});

test('decimal() names a special value and the remedy', () => {
  expect(() => decimal('NaN')).toThrow(/decimal\(\).*"NaN".*unchanged/);
});

test('trimScale makes equal numbers one group and one distinct value', () => {
  const values = ['1.50', '1.5', '100', '100.00', '0.00', '-0.10', 'NaN', null];
  expect(values.map(api.trimScale)).toEqual(['1.5', '1.5', '100', '100', '0', '-0.1', 'NaN', null]);
  const trimmed = (row: Cell) => api.trimScale(row.x);
  const driver = new TestDriver({ views: true });
  driver
    .table<Cell>('in')
    .groupBy(trimmed)
    .aggregate('result', { n: count(), distinct: countDistinct(trimmed) });
  driver.send('in', cells(['1.5', '1.50']));
  expect(driver.rows('result')).toMatchObject([{ key: '1.5', value: { n: 2, distinct: 1 } }]);
});

test.each([
  ['int4,numeric;0', ['1.5', '100', '1.50', '2.0'], [0, 0, 1, 1]],
  ['int4,numeric:655366;0', ['1.50'], [0]],
  ['int4,text;0;;1', ['ada@x', null, 'Ada@x', 'Bob@x'], [0, 0, 1, 1]],
  ['int4,text;0', ['Ada@x', '1.50'], [0, 0]],
])(
  'a captured column of %s is reported once, if an equal value can have another text',
  (types, values, counts) => {
    const driver = new TestDriver({ views: true });
    driver.captured('in').to('out');
    const headers = [{ key: 'odradek.columns', value: Buffer.from(`rows;1;${types}`) }];
    const seen = values.map((x, id) => {
      driver.send('in', { key: id, value: { id, x }, headers });
      return driver.metrics().columnsAmbiguous;
    });
    expect(seen).toEqual(counts);
  },
);
