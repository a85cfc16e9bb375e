/** Rankings and distinct counts in windows, the time of their results, and joins over one-sided intervals. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { topologyOf } from '../../../src/streams/dsl/builder.ts';
import {
  collect,
  count,
  countDistinct,
  cumulating,
  fold,
  hopping,
  maxBy,
  session,
  sliding,
  TestDriver,
  top,
  tumbling,
  type Windowed,
} from '../../../src/streams/index.ts';
import { watchSets } from './support.ts';

const END = { key: 'end', value: 0, timestamp: 10_000 };

test('each hopping window has one top item', () => {
  const driver = new TestDriver({ views: true, partitions: 2 });
  driver
    .stream('bids')
    .groupByKey()
    .window(hopping({ ms: 20, every: 10 }))
    .aggregate('bids', count())
    .final()
    .groupBy((window) => window.start)
    .window(tumbling({ ms: 10 }))
    .aggregate(
      'hottest',
      maxBy((window) => window.value),
    )
    .final()
    .map(({ value }) => `${value.start}: ${value.key}`)
    .to('out');
  const bid = (key: string, timestamp: number) => ({ key, value: 1, timestamp });
  driver.send('bids', [bid('a', 11), bid('a', 12), bid('b', 25), END]);
  expect(
    driver
      .read('out')
      .map(({ value }) => value)
      .sort(),
  ).toEqual(['0: a', '10: a', '20: b']);
  expect(driver.metrics().recordsLate).toBe(0);
});

const grace = 100;

test.each([
  tumbling({ ms: 20, grace }),
  hopping({ ms: 20, every: 5, grace }),
  cumulating({ ms: 20, every: 5, grace }),
  sliding({ ms: 10, grace }),
  session({ ms: 8, grace }),
])('top and countDistinct in $kind windows equal a batch, and leave no entries', async (window) => {
  const record = fc.record({ key: fc.constantFrom('a', 'b'), value: fc.nat(7), timestamp: fc.nat(60) });
  const property = fc.property(fc.array(record, { maxLength: 25, size: 'max' }), (records) => {
    const driver = new TestDriver({ views: true, onError: 'skip' });
    const sets = watchSets();
    // The fold comes last by name, so it rejects a record that the others have already taken.
    const zero = fold<number, number>({
      initial: 0,
      add(state, n) {
        if (n === 7) throw new Error('unlucky');
        return state;
      },
      merge: (a) => a,
    });
    driver
      .stream<number>('in')
      .filter((_, key) => key !== END.key)
      .groupByKey()
      .window(window)
      .aggregate('windows', { distinct: countDistinct((n) => n), top: top(2, (n) => n), zero })
      .final()
      .to('out');
    for (const [i, record] of [...records, END].entries()) {
      driver.send('in', record);
      if (i % 5 === 0) driver.restart();
    }
    const valid = records.filter(({ value }) => value !== 7);
    const results = driver.read<Windowed<unknown>>('out');
    expect(results.length > 0).toBe(valid.length > 0);
    const excluded = window.kind === 'sliding' || window.kind === 'session' ? 0 : 1;
    for (const { value: result, timestamp } of results) {
      const { key, start, end, value } = result as Windowed<unknown>;
      const ns = valid
        .filter((each) => each.key === key && each.timestamp >= start && each.timestamp <= end - excluded)
        .map((each) => each.value);
      expect(value).toEqual({ distinct: new Set(ns).size, top: ns.sort().reverse().slice(0, 2), zero: 0 });
      expect(timestamp).toBe(end - excluded);
    }
    expect(sets.rows().filter(([key]) => /^\uFDD1\{(?!sequence)/.test(key))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 30 });
});

test('cumulating windows grow until their period ends, and a late record counts for the open ones', () => {
  const driver = new TestDriver();
  driver
    .stream<number>('in')
    .groupByKey()
    .window(cumulating({ ms: 30, every: 10 }))
    .aggregate('so-far', collect())
    .final()
    .to('out');
  for (const timestamp of [1, 15, 2, 45, 29]) driver.send('in', { key: 'a', value: timestamp, timestamp });
  driver.send('in', END);
  expect(driver.read<Windowed<number[]>>('out').map(({ key, value }) => `${key} ${value?.value}`)).toEqual([
    'a@0/10 1',
    'a@0/20 1,15,2',
    'a@0/30 1,15,2',
    'a@30/50 45',
    'a@30/60 45',
  ]);
  expect(driver.metrics().recordsLate).toBe(2);
  expect(() => cumulating({ ms: 30, every: 7 })).toThrow('multiple');
});

test('a commutative fold needs no order', () => {
  const driver = new TestDriver();
  const groups = driver.stream<number>('in').groupBy((n) => n % 2);
  const add = (total: number, n: number) => total + n;
  groups.aggregate('declared', fold({ initial: 0, add, commutative: true }));
  groups.aggregate('unknown', fold({ initial: 0, add }));
  expect(topologyOf(driver).unordered).toEqual(['unknown']);
});

test('an outer join over any interval equals a batch', async () => {
  const record = fc.record({ topic: fc.constantFrom('left', 'right'), timestamp: fc.nat(60) });
  const property = fc.property(fc.array(record), fc.nat(9), fc.nat(9), (given, before, after) => {
    const driver = new TestDriver();
    const side = (topic: string) => driver.stream<number>(topic).filter((_, key) => key !== END.key);
    side('left')
      .outerJoin('pairs', side('right'), (a, b) => `${a}-${b}`, { within: { before, after } })
      .to('out');
    const records = given
      .sort((a, b) => a.timestamp - b.timestamp)
      .map((each, value) => ({ ...each, value }));
    for (const { topic, ...record } of records) driver.send(topic, { key: 'a', ...record });
    for (const topic of ['left', 'right']) driver.send(topic, END);
    const [left, right] = ['left', 'right'].map((side) => records.filter(({ topic }) => topic === side));
    const pairs = left.flatMap((a) =>
      right
        .filter((b) => b.timestamp >= a.timestamp - before && b.timestamp <= a.timestamp + after)
        .map((b) => [a, b]),
    );
    const expected = [
      ...pairs.map(([a, b]) => `${a.value}-${b.value}`),
      ...left.filter((a) => !pairs.flat().includes(a)).map((a) => `${a.value}-null`),
      ...right.filter((b) => !pairs.flat().includes(b)).map((b) => `null-${b.value}`),
    ];
    expect(
      driver
        .read('out')
        .map(({ value }) => value)
        .sort(),
    ).toEqual(expected.sort());
    expect(driver.metrics().recordsLate).toBe(0);
  });
  await fc.assert(property, { numRuns: 200 });
});
