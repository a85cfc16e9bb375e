/** Long integers, and values that JSON would lose. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type Aggregator,
  count,
  json,
  max,
  maxBy,
  mean,
  min,
  minBy,
  string,
  sum,
  TestDriver,
} from '../../../src/streams/index.ts';
import { wasRounded } from '../../../src/streams/operators/rounded-keys.ts';

type Numeric = number | bigint;

const NS = 1798540000123456789n;
const same = (value: Numeric): Numeric => value;

/** Aggregates JSON texts, with a restart after each so that the state passes through the changelog. */
function aggregated(aggregator: Aggregator<Numeric, unknown>, texts: readonly unknown[]) {
  const driver = new TestDriver({ onError: 'skip', partitions: 2 });
  driver
    .stream<Numeric>('in')
    .groupBy(() => 'all')
    .aggregate('result', aggregator)
    .to('out');
  for (const text of texts) {
    driver.send('in', { value: `${text}` }, { value: string });
    driver.restart();
  }
  return { value: driver.rows('result').at(0)?.value, errors: driver.errors.map(({ cause }) => cause) };
}

test.each<[string, Aggregator<Numeric, unknown>, unknown[], unknown]>([
  ['sum', sum(same), [1, NS, 2], NS + 3n],
  ['sum of a total that a release rounded', sum(same), ['1798540000123456800', NS], 2n * NS + 11n],
  ['sum of a fraction and a small bigint', sum((value) => (value === 2 ? 2n : value)), [0.5, 2], 2.5],
  ['mean', mean(same), [NS, -NS, 9], 3],
  ['mean of long integers', mean(same), [NS, NS + 2n], Number(NS + 1n)],
  ['min', min(same), [NS + 1n, NS, NS + 2n], NS],
  ['min of a fraction', min(same), [NS, 0.5], 0.5],
  ['max', max(same), [0.5, NS, NS - 1n], NS],
  ['max by the digits of a number', max(same), ['1798540000123456800', NS], 1798540000123456800],
  ['minBy', minBy(same), [NS + 1n, NS, '1798540000123456800'], NS],
  ['maxBy', maxBy(same), [7, NS, NS - 1n], NS],
])('%s accepts bigints', (_, aggregator, texts, value) => {
  expect(aggregated(aggregator, texts)).toEqual({ value, errors: [] });
});

test('a result that no type holds fails the record, and leaves the aggregate as it was', () => {
  const errors = [expect.any(RangeError)];
  expect(aggregated(sum(same), [0.5, NS, 1])).toEqual({ value: 1.5, errors });
  expect(aggregated(sum(same), [NS, 0.5])).toEqual({ value: NS, errors });
  expect(aggregated(mean(same), [1, 10n ** 400n])).toEqual({ value: 1, errors });
});

test('the sum of a grouped table is exact after any changes of its rows', async () => {
  const change = fc.tuple(
    fc.constantFrom('a', 'b'),
    fc.option(fc.oneof(fc.bigInt(-NS, NS), fc.bigInt(-9n, 9n))),
  );
  const property = fc.property(fc.array(change), (changes) => {
    const driver = new TestDriver();
    driver
      .table<Numeric>('in')
      .groupBy(() => 'all')
      .aggregate('total', sum(same));
    const all = [['first', NS] as const, ...changes];
    driver.send(
      'in',
      all.map(([key, value]) => ({ key, value })),
    );
    const total = [...new Map(all).values()].reduce<bigint>((sum, value) => sum + (value ?? 0n), 0n);
    expect(driver.rows('total')[0].value).toBe(total);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

test('keys, rows, output and errors hold bigints', () => {
  const driver = new TestDriver({ onError: 'skip' });
  const rows = driver
    .stream<{ ns: bigint }>('in')
    .keyBy(({ ns }) => ({ ns }))
    .toTable('rows');
  rows.to('out');
  rows
    .toStream()
    .coalesce()
    .map((row) => (row?.ns as never) / 1e6);
  driver.send('in', { value: { ns: NS } });
  expect(driver.rows('rows', { key: { ns: NS } })).toMatchObject([{ key: { ns: NS }, value: { ns: NS } }]);
  expect(driver.read('out', { value: string })).toMatchObject([
    { key: `{"ns":${NS}}`, value: `{"ns":${NS}}` },
  ]);
  expect(driver.errors).toMatchObject([{ message: expect.stringContaining(`${NS}`) }]);
});

test.each([
  [{ numbers: 'rounded' }, undefined, '1798540000123456800'],
  [{ numbers: 'rounded' }, json<never>(), '1798540000123456800'],
  [{ numbers: 'rounded' }, json<never>({ numbers: 'exact' }), `${NS}`],
  [{}, json<never>({ numbers: 'rounded' }), '1798540000123456800'],
] as const)(
  'the option json %j applies to keys and values, unless a serde overrides it',
  (options, serde, id) => {
    const driver = new TestDriver({ json: options });
    driver
      .stream<Numeric>('in', serde && { value: serde })
      .groupBy(same)
      .aggregate('by-value', count());
    driver
      .stream('in', { key: serde ?? json<never>() })
      .groupByKey()
      .aggregate('by-key', count());
    driver.send('in', { key: NS, value: NS });
    expect([...driver.rows('by-value'), ...driver.rows('by-key')].map(({ key }) => key)).toEqual([id, id]);
  },
);

test.each([
  [`${NS}`, `{"id":${NS}}`, true],
  [`eu/-${NS}`, `{"ids": [1, -${NS} ]}`, true],
  [`${NS}`, `\${"id":{"$":["bigint","${NS}"]}}`, true],
  [`${NS}`, `{"id":"${NS}"}`, false],
  [`${NS}`, `{"id":"user:${NS}"}`, false],
  ['1798540000123456800', `{"id":${NS}}`, false],
  ['7', `{"id":7,"ns":${NS}}`, false],
])('the key %s of the record %s was rounded: %s', (id, text, expected) => {
  const record = { topic: 'in', partition: 0, offset: 0, timestamp: 0, key: null, headers: [] };
  expect(wasRounded(id, { ...record, value: string.serialize(text, '') })).toBe(expected);
});
