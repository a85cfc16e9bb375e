/** Groups that follow SQL, and aggregates over changing tables. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type Aggregator,
  ascending,
  collect,
  count,
  countDistinct,
  Decimal,
  decimal,
  fold,
  max,
  maxBy,
  mean,
  min,
  minBy,
  type Summable,
  sum,
  TestDriver,
  top,
  tumbling,
} from '../../../src/streams/index.ts';
import { sortKeyOf } from '../../../src/streams/state/sort-keys.ts';
import { foldOutput, groupBy, watchSets } from './support.ts';

type Row = { group?: string | null; n: number | null };

test('the aggregates of a changing table equal those of its current rows', async () => {
  const row = fc.record({
    group: fc.constantFrom('a', 'null', null),
    n: fc.option(fc.integer({ min: -30, max: 30 })),
  });
  const batch = fc.array(fc.record({ key: fc.nat(60).map(String), value: fc.option(row, { freq: 3 }) }), {
    maxLength: 40,
    size: 'max',
  });
  const property = fc.property(fc.array(batch, { maxLength: 6 }), (batches) => {
    const driver = new TestDriver({ views: true, partitions: 2 });
    const n = (row: Row) => row.n;
    const of = { count: count(n), distinct: countDistinct(n), sum: sum(n), mean: mean(n), min: min(n) };
    driver
      .table<Row>('in')
      .groupBy((row) => row.group)
      .aggregate('groups', { ...of, rows: count(), max: max(n), minBy: minBy(n), top: top(3, n) })
      .to('out');
    const [rows, output] = [new Map<string, Row>(), new Map()];
    for (const batch of batches) {
      driver.send('in', batch);
      driver.restart();
      for (const { key, value } of batch) value ? rows.set(key, { ...value }) : rows.delete(key);
      const expected = [...groupBy(rows.values(), (row) => row.group ?? '\\N')].map(([key, all]) => {
        const valid = all.filter((row) => row.n !== null).sort((a, b) => Number(b.n) - Number(a.n));
        const ns = valid.map(n) as number[];
        const total = ns.length === 0 ? null : ns.reduce((a, b) => a + b);
        const value = {
          rows: all.length,
          count: ns.length,
          distinct: new Set(ns).size,
          sum: total,
          mean: total === null ? null : total / ns.length,
          min: ns.at(-1) ?? null,
          max: ns.at(0) ?? null,
          minBy: valid.at(-1) ?? null,
          top: valid.slice(0, 3),
        };
        return [key, value] as const;
      });
      expect(foldOutput(driver, 'out', output)).toEqual(new Map(expected));
    }
  });
  await fc.assert(property, { numRuns: 25 });
});

test('an empty group leaves nothing in the store, and a change touches few entries of a large one', () => {
  const driver = new TestDriver({ views: true });
  const n = (row: Row) => row.n;
  driver
    .table<Row>('in')
    .groupBy(() => 'all')
    .aggregate('groups', { max: max(n), distinct: countDistinct(n) })
    .to('out');
  const keys = Array.from({ length: 4000 }, (_, i) => i);
  driver.send(
    'in',
    keys.map((key) => ({ key, value: { n: key } })),
  );
  driver.restart();
  driver.send('in', []);
  const sets = watchSets();
  driver.send('in', { key: 3999, value: { n: 2000.5 } });
  expect(driver.read('out').at(-1)?.value).toEqual({ max: 3998, distinct: 4000 });
  expect(sets.reads()).toBeLessThan(100);
  expect(sets.writes()).toBeLessThan(12);
  driver.send(
    'in',
    keys.map((key) => ({ key, value: null })),
  );
  expect(driver.read('out').at(-1)).toMatchObject({ key: 'all', value: null });
  expect(sets.rows().map(([key]) => key)).toEqual(['\uFDD1{sequence']);
});

test('functions see the null group as null, and topics as \\N', () => {
  const driver = new TestDriver({ views: true, partitions: 3, onError: 'skip' });
  const groups = driver.stream<Row>('in').groupBy((row) => row.group);
  const counts = groups.aggregate('counts', count());
  counts.map((n, group) => ({ group, n })).to('out');
  counts
    .groupBy((_, group) => group)
    .aggregate('again', count())
    .to('again');
  groups
    .window(tumbling({ ms: 10 }))
    .aggregate('windows', count())
    .updates()
    .to('windows');
  driver.send('in', [{ value: {} }, { value: { group: 'null' } }, { value: { group: null } }]);
  expect(Object.fromEntries(foldOutput(driver, 'out'))).toEqual({
    '\\N': { group: null, n: 2 },
    null: { group: 'null', n: 1 },
  });
  expect(Object.fromEntries(foldOutput(driver, 'again'))).toEqual({ '\\N': 1, null: 1 });
  expect(foldOutput(driver, 'windows').get('\\N@0/10')).toEqual({ key: null, start: 0, end: 10, value: 2 });
  expect(driver.rows('counts')).toMatchObject([{ key: 'null' }, { key: null, value: 2 }]);
  driver.send('in', { value: { group: '\\N' } });
  expect(driver.errors.map(({ cause }) => `${cause}`)).toEqual([expect.stringContaining('the null group')]);
});

test('without views, the rows of a table that have no group are counted', () => {
  const driver = new TestDriver();
  driver
    .table<Row>('in')
    .groupBy((row) => row.group)
    .aggregate('counts', count());
  driver.send('in', [
    { key: 1, value: {} },
    { key: 1, value: null },
    { key: 2, value: { group: 'a' } },
  ]);
  expect(driver.metrics().recordsDropped).toBe(1);
});

type Cell = { x: Summable | null };

/** Returns the result over the values, of which a table then deletes the first `deleted`. */
function over(source: 'table' | 'stream', of: Aggregator<Cell, unknown>, xs: unknown[], deleted = 0) {
  const driver = new TestDriver({ views: true });
  const groups =
    source === 'table'
      ? driver.table<Cell>('in').groupBy(() => 1)
      : driver.stream<Cell>('in').groupBy(() => 1);
  groups.aggregate('result', { of });
  for (const [key, x] of xs.entries()) {
    driver.send('in', { key, value: { x } });
    driver.restart();
  }
  for (let key = 0; key < deleted; key++) driver.send('in', { key, value: null });
  return driver.rows<{ of: unknown }>('result')[0].value.of;
}

const x = (cell: Cell) => cell.x;
const LONG = 1798540000123456789n;

// real-data/leaderboard.long.test.ts compares the means of decimals with PostgreSQL's.
test.each<[string, Aggregator<Cell, unknown>, unknown[], unknown]>([
  ['sum of decimal text', sum(x), ['0.10', null, '0.20'], '0.30'],
  ['sum of text and numbers', sum(x), [1, '19.90', 0.005], '20.905'],
  ['sum of bigints', sum(x), [LONG, 1, LONG], 2n * LONG + 1n],
  ['sum of Decimals', sum(({ x }) => decimal(x ?? 0).times('0.95')), ['19.90', 1], new Decimal(198550n, 4)],
  ['sum of nulls', sum(x), [null], null],
  ['mean of decimals', mean(x), ['1.00', null, '2.00'], '1.5000000000000000'],
  ['mean that is rounded', mean(x), ['-2', '0', '0'], '-0.66666666666666666667'],
  ['mean of large decimals', mean(x), ['123456789.10', '5', '7'], '41152267.033333333333'],
  ['mean of bigints', mean(x), [LONG, -LONG, 9], 3],
  ['mean of nulls', mean(x), [null], null],
  ['max of decimal text', max(x), ['9.90', '19.90', null, '-100'], '19.90'],
  ['min of dates as text', min(x), ['2024-10-01', '2024-09-30'], '2024-09-30'],
  ['min of nulls', min(x), [null], null],
  ['maxBy', maxBy(x), ['9.90', '19.90', null], { x: '19.90' }],
  ['top', top(2, (cell: Cell) => ascending(cell.x)), ['10', null, '9', '11'], [{ x: '9' }, { x: '10' }]],
  ['countDistinct', countDistinct(x), [1, null, 'a', 1], 2],
])('%s', (_, aggregator, xs, expected) => {
  expect(over('table', aggregator, xs)).toEqual(expected);
  expect(over('stream', aggregator, xs)).toEqual(expected);
});

test('a deleted value leaves no trace in the sum of a table', () => {
  expect(over('table', sum(x), [3.4e38, 120, 80], 1)).toBe(200);
  expect(over('table', mean(x), [3.4e38, 1e-300, 0.1, 0.2], 2)).toBe(0.15);
  expect(over('table', sum(x), [0.1, 0.2])).toBe(0.3);
  expect(over('table', sum(x), ['0.001', '1.50'], 1)).toBe('1.50');
  expect(over('table', sum(x), [LONG, 2], 1)).toBe(2);
});

test('the integers of a table add up to a bigint if a number would round them', () => {
  expect(over('table', sum(x), [Number.MAX_SAFE_INTEGER, 2])).toBe(2n ** 53n + 1n);
  expect(over('table', sum(x), [3.4e38, 1])).toBe(3.4e38);
});

// json() reads a long integer as a number if that prints the same digits.
test.each<[unknown[], unknown]>([
  [[2 ** 53, 1], 2n ** 53n + 1n],
  [[-(2 ** 53), -1], -(2n ** 53n) - 1n],
  [[1798540000123456800, 1], 1798540000123456801n],
  [[9e20, 9e20, 1], 18n * 10n ** 20n + 1n],
  [[1e21 - 2 ** 17, 1e6, 1], 10n ** 21n + 900_001n],
  [[1e18, -1e18, 5], 5],
  [[1e18, 1e18], 2e18],
  [[1e18, 0.5], 1e18],
  [[1e22, 1], 1e22],
  [[-1e22, 1], -1e22],
])('the sum of a table with the long numbers %s is %s', (xs, expected) => {
  expect(over('table', sum(x), xs)).toBe(expected);
});

test('the sum of a table stays exact when its last bigint is deleted', () => {
  expect(over('table', sum(x), [LONG, 2 ** 53, 1], 1)).toBe(2n ** 53n + 1n);
});

test('a row that an aggregate rejects is in no aggregate, until it is corrected', () => {
  const driver = new TestDriver({ views: true, onError: 'skip' });
  driver
    .table<Cell>('in')
    .groupBy(() => 1)
    .aggregate('result', { rows: count(), sum: sum(x), max: max(x) });
  const results = ['1', 'two', '3'].map((x, i) => {
    driver.send('in', { key: Math.min(i, 1), value: { x } });
    return driver.rows('result')[0].value;
  });
  const first = { rows: 1, sum: '1', max: '1' };
  expect(results).toEqual([first, first, { rows: 2, sum: '4', max: '3' }]);
  expect(driver.errors).toHaveLength(1);
});

test('a deployment that changes the function of an aggregate corrects its results', () => {
  const deploy = (field: 'a' | 'b', previous?: TestDriver) => {
    const driver = new TestDriver({ views: true, ...(previous && { previous }) });
    const of = (row: Record<string, number>) => row[field];
    driver
      .table<Record<string, number>>('in')
      .groupBy(() => 1)
      .aggregate('result', { sum: sum(of), max: max(of) });
    return driver;
  };
  const first = deploy('a');
  first.send('in', [
    { key: 1, value: { a: 1, b: 20 } },
    { key: 2, value: { a: 2, b: 10 } },
  ]);
  const second = deploy('b', first);
  second.send('in', { key: 1, value: null });
  expect(second.rows('result')[0].value).toEqual({ sum: 10, max: 10 });
});

test('the aggregates of a stream keep their state when views is turned on', () => {
  const deploy = (views: boolean, previous?: TestDriver) => {
    const driver = new TestDriver({ views, ...(previous && { previous }) });
    driver
      .stream<Cell>('in')
      .groupBy(() => 1)
      .aggregate('result', { n: count(), sum: sum(x), mean: mean(x), min: min(x), maxBy: maxBy(x) });
    return driver;
  };
  const first = deploy(false);
  first.send('in', [{ value: { x: 1 } }, { value: { x: 5 } }]);
  const second = deploy(true, first);
  second.send('in', [{ value: { x: null } }, { value: { x: 3 } }]);
  expect(second.rows('result')[0].value).toEqual({ n: 4, sum: 9, mean: 3, min: 1, maxBy: { x: 5 } });
});

test('a leaderboard has a row for each position, and writes only those that change', () => {
  const driver = new TestDriver({ views: true, partitions: 3 });
  const scores = driver.table<{ game: string; points: string }>('scores');
  scores.top('all', 2, (score) => score.points).to('all');
  scores
    .groupBy((score) => score.game)
    .top('games', 2, (score) => score.points)
    .map(({ group, rank, key }) => ({ game: group, rank, player: key }))
    .to('games');
  const games = new Map();
  const play = (key: string, points?: string, game = 'go') => {
    driver.send('scores', { key, value: points ? { game, points } : null });
    foldOutput(driver, 'games', games);
    return driver
      .read<{ key: string }>('all')
      .map(({ key, value }) => `${key}:${value?.key ?? '-'}`)
      .sort();
  };
  expect(play('bob', '9.5')).toEqual(['1:bob']);
  expect(play('eve', '10')).toEqual(['1:eve', '2:bob']);
  expect(play('cy', '1', 'chess')).toEqual([]);
  expect(play('ada', '9.50')).toEqual(['2:ada']);
  expect(play('eve')).toEqual(['1:ada', '2:bob']);
  expect(play('bob')).toEqual(['2:cy']);
  expect(Object.fromEntries(games)).toEqual({
    'go/1': { game: 'go', rank: 1, player: 'ada' },
    'chess/1': { game: 'chess', rank: 1, player: 'cy' },
  });
  expect(play('cy')).toEqual(['2:-']);
});

test('a fold of a table subtracts, and aggregates that cannot are rejected', () => {
  const total = fold<Cell, number>({
    initial: 0,
    add: (sum, { x }) => sum + Number(x),
    subtract: (sum, { x }) => sum - Number(x),
  });
  expect(over('table', total, [1, 2, 4], 1)).toBe(6);
  expect(() => over('table', collect(), [1])).toThrow('must subtract');
  const groups = new TestDriver().table<Cell>('in').groupBy(() => 1);
  expect(() => groups.aggregate('a', max(x))).toThrow('views: true');
  expect(() => groups.aggregate('b', { n: countDistinct(x) })).toThrow('views: true');
  expect(() => groups.top('c', 3, x)).toThrow('views: true');
  expect(() => top(0, x)).toThrow('limit');
});

test('sort keys have the order of their ranks, in both directions', async () => {
  const number = fc.oneof(
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.integer({ min: -12, max: 12 }),
    fc.bigInt(),
    fc.tuple(fc.bigInt(-2000n, 2000n), fc.nat(4)).map((parts) => `${new Decimal(...parts)}`),
  );
  const text = fc.string({ unit: fc.constantFrom(...'\0\n !"a}~é\uFFFF😀'), maxLength: 3 });
  const orderOf = (a: unknown, b: unknown, isDescending: boolean) => {
    const [x, y] = [a, b].map((rank) => sortKeyOf(rank, isDescending) as string);
    return Number(x > y) - Number(x < y);
  };
  const property = fc.property(number, number, text, text, (a, b, c, d) => {
    const [byNumber, byText] = [decimal(a).compare(b), Buffer.compare(Buffer.from(c), Buffer.from(d))];
    expect(orderOf([a, c], [b, d], false)).toBe(byNumber || byText);
    expect(orderOf([d, ascending(a)], [c, ascending(b)], true)).toBe(byText || byNumber);
    expect(orderOf([a], [null], true)).toBe(-1);
  });
  await fc.assert(property, { numRuns: 1000 });
});
