/** After a change of key, several partitions feed one key, and no result may depend on how they interleave. */

import { expect, test } from 'vitest';
import { partitionOf } from '../../../chaos/checker/event-time/cases.ts';
import { Prng } from '../../../chaos/sim/prng.ts';
import { topologyOf } from '../../../src/streams/dsl/builder.ts';
import {
  collect,
  count,
  last,
  maxBy,
  minBy,
  type Stream,
  sum,
  TestDriver,
  tumbling,
} from '../../../src/streams/dsl/index.ts';

/** One key for each of three partitions. */
const KEYS = [0, 1, 2].map((partition) => [...'abcdefghij'].find((key) => partitionOf(key, 3) === partition));

/** Returns records with many equal timestamps, numbered by timestamp, partition and offset. */
function recordsOf(random: Prng) {
  return Array.from({ length: 60 }, () => ({
    partition: random.between(0, 2),
    timestamp: random.between(0, 9),
  }))
    .sort((a, b) => a.timestamp - b.timestamp || a.partition - b.partition)
    .map(({ partition, timestamp }, value) => ({ key: KEYS[partition], value, timestamp }));
}

/** Interleaves the partitions at random, and keeps the order within each. */
function interleaved<R extends { key: unknown }>(random: Prng, records: readonly R[]): R[] {
  const queues = KEYS.map((key) => records.filter((record) => record.key === key));
  const preferred = random.pick(queues);
  return records.map(() => {
    const isPreferred = preferred.length > 0 && random.chance(0.7);
    return (isPreferred ? preferred : random.pick(queues.filter(({ length }) => length > 0))).shift() as R;
  });
}

const rekeyed = (driver: TestDriver) => driver.stream<number>('in').keyBy(() => 'all');

test('ordered sorts by timestamp, and then by the partition and offset of the input record', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = new Prng(`${seed}`);
    const records = recordsOf(random);
    const driver = new TestDriver({ partitions: 3 });
    rekeyed(driver)
      .repartition('first')
      .keyBy(() => 'one')
      .ordered('sorted', { idle: 100 })
      .groupByKey()
      .aggregate('all', collect());
    driver.send('in', interleaved(random, records));
    driver.restart();
    driver.advance(200);
    expect(driver.rows('all')).toMatchObject([{ value: records.map(({ value }) => value) }]);
    expect(driver.metrics().recordsLate).toBe(0);
  }
});

test('ordered sorts the results of a stream join by value, because either side may have caused them', () => {
  const results = [
    ['left', 'right'],
    ['right', 'left'],
  ].map((topics) => {
    const driver = new TestDriver();
    driver
      .stream('left')
      .join('pairs', driver.stream('right'), (a, b) => `${a}${b}`, { within: 0 })
      .ordered('sorted')
      .to('out');
    for (const topic of topics)
      driver.send(
        topic,
        [2, 1].map((value) => ({ key: 'a', value, timestamp: 5 })),
      );
    driver.send('left', { key: 'a', value: 0, timestamp: 100 });
    return driver.read('out').map(({ value }) => value);
  });
  expect(results).toEqual(Array(2).fill(['11', '12', '21', '22']));
});

test('ordered keeps typed and null keys and tombstones, and passes a late record on', () => {
  const driver = new TestDriver();
  driver
    .stream<number>('in')
    .keyBy((n) => (n === 1 ? null : { n }))
    .map((n) => (n === 2 ? null : n))
    .ordered('sorted', { grace: 5 })
    .to('out');
  for (const value of [3, 1, 2, 20, 4]) driver.send('in', { value, timestamp: value });
  expect(driver.read('out').map(({ key, value }) => [key, value])).toEqual([
    [null, 1],
    ['{"n":2}', null],
    ['{"n":3}', 3],
    ['{"n":4}', 4],
  ]);
  expect(driver.metrics().recordsLate).toBe(1);
});

test('a record waits for the changes of an ordered table, until either side or the wall clock moves on', () => {
  const driver = new TestDriver({ partitions: 3 });
  const counts = rekeyed(driver).ordered('sorted', { idle: 100 }).groupByKey().aggregate('counts', count());
  driver
    .stream('asks')
    .join('seen', counts, (_, n) => n, { idle: 100 })
    .to('out');
  const seen = () => driver.read('out').map(({ value }) => value);
  driver.send('in', { key: KEYS[0], value: 0, timestamp: 10 });
  driver.send('asks', { key: 'all', value: 0, timestamp: 10 });
  driver.send('in', { key: KEYS[1], value: 0, timestamp: 10 });
  driver.restart();
  expect(seen()).toEqual([]);
  driver.send('asks', { key: 'all', value: 0, timestamp: 20 });
  expect(seen()).toEqual([2]);
  driver.send('in', { key: KEYS[2], value: 0, timestamp: 20 });
  for (let i = 0; i < 2; i++) driver.advance(200);
  expect(seen()).toEqual([3]);
  expect(driver.metrics().recordsLate).toBe(0);
});

test('two as-of joins in turn give a foreign-key join as of the event time', () => {
  const driver = new TestDriver({ partitions: 3 });
  driver
    .stream('visits')
    .join('user', driver.table<string>('users'), (_, team) => team)
    .keyBy((team) => team)
    .join('team', driver.table<string>('teams'), (team, name) => `${team}: ${name}`)
    .to('out');
  const send = (topic: string, ...records: [string, string, number][]) =>
    driver.send(
      topic,
      records.map(([key, value, timestamp]) => ({ key, value, timestamp })),
    );
  send('teams', ['a', 'old', 0], ['b', 'old', 0], ['a', 'new', 10], ['b', 'new', 30]);
  send('users', ['ada', 'a', 0], ['ada', 'b', 20]);
  send('visits', ...[5, 15, 25, 35].map((at): [string, string, number] => ['ada', '', at]));
  expect(driver.read('out').map(({ value }) => value)).toEqual(['a: old', 'a: new', 'b: old', 'b: new']);
});

test('toTable and coalesce keep the newest row after a change of key, and older ones reach no other operator', () => {
  const driver = new TestDriver({ partitions: 3 });
  const table = rekeyed(driver).toTable('rows');
  table.map((n) => -n).to('changes');
  table.groupBy(() => 'sum').aggregate('sums', sum(Number));
  rekeyed(driver).coalesce().repartition('thinned').to('coalesced');
  driver.send(
    'in',
    [20, 10, 30, 15].map((value) => ({ key: KEYS[0], value, timestamp: value })),
  );
  expect(driver.read('coalesced')).toMatchObject([{ value: 30 }]);
  driver.restart();
  driver.send('in', { key: KEYS[1], value: 25, timestamp: 25 });
  expect(driver.rows('rows')).toMatchObject([{ value: 30, timestamp: 30 }]);
  expect(driver.read('changes')).toMatchObject([{ value: -20 }, { value: -30 }]);
  expect(driver.rows('sums')).toMatchObject([{ value: 30 }]);
});

test('toTable keeps the last record of a partition, and the last result of a processor, whatever their timestamps', () => {
  const driver = new TestDriver();
  driver.stream('in').repartition('same-key').toTable('plain');
  rekeyed(driver)
    .process('passed', { onRecord: (value, context) => context.emit(value) })
    .toTable('results');
  driver.send(
    'in',
    [20, 10].map((value) => ({ key: 'a', value, timestamp: value })),
  );
  for (const store of ['plain', 'results']) expect(driver.rows(store)).toMatchObject([{ value: 10 }]);
});

test('a tombstone whose timestamp is not an event time deletes its row after a change of key', () => {
  const driver = new TestDriver();
  driver
    .table<number>('in', { timestamp: (at) => at })
    .toStream()
    .keyBy(() => 'all')
    .toTable('rows');
  driver.send(
    'in',
    [200, null].map((value) => ({ key: 'a', value, timestamp: 100 })),
  );
  expect(driver.rows('rows')).toEqual([]);
});

test('a tie of minBy or maxBy has the same winner in any order of arrival', () => {
  const records = recordsOf(new Prng('ties'));
  const winners = Array.from({ length: 10 }, (_, seed) => {
    const driver = new TestDriver({ partitions: 3 });
    rekeyed(driver)
      .groupByKey()
      .aggregate('best', { low: minBy((n) => n % 2), high: maxBy((n) => n % 2) });
    driver.send('in', interleaved(new Prng(`${seed}`), records));
    return driver.rows('best')[0].value;
  });
  expect(winners).toEqual(Array(10).fill({ low: 0, high: 1 }));
});

test('the topology lists the operators that depend on the order of arrival', () => {
  const handlers = { onRecord() {} };
  const windowed = (stream: Stream<unknown>) => stream.groupByKey().window(tumbling({ ms: 5 }));
  const totals = (stream: Stream<number>) => stream.groupByKey().aggregate('totals', sum(Number)).toStream();
  const cases: [(stream: Stream<number>) => unknown, boolean][] = [
    [(stream) => stream.groupByKey().aggregate('x', { n: count(), top: maxBy(Number) }), false],
    [(stream) => stream.groupByKey().aggregate('x', { n: count(), all: collect() }), true],
    [(stream) => windowed(stream).aggregate('x', last()), true],
    [(stream) => windowed(stream).aggregate('w', count()).final().toTable('x'), false],
    [(stream) => windowed(totals(stream)).aggregate('x', count()), true],
    [(stream) => totals(stream).toTable('x'), false],
    [(stream) => stream.toTable('x'), false],
    [(stream) => stream.process('x', handlers), true],
    [(stream) => stream.process('x', { ...handlers, grace: 0 }), false],
  ];
  for (const [i, [define, isListed]] of cases.entries()) {
    const listedAfter = (streamOf: (driver: TestDriver) => Stream<number>) => {
      const driver = new TestDriver();
      define(streamOf(driver));
      return topologyOf(driver).unordered;
    };
    expect(listedAfter(rekeyed), `case ${i}`).toEqual(isListed ? ['x'] : []);
    expect(
      listedAfter((driver) => rekeyed(driver).ordered('sorted')),
      `case ${i}`,
    ).toEqual([]);
    expect(
      listedAfter((driver) => driver.stream('in')),
      `case ${i}`,
    ).toEqual([]);
  }
});
