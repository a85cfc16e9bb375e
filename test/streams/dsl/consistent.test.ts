import { describe, expect, test } from 'vitest';
import { Prng } from '../../../chaos/sim/prng.ts';
import {
  Bank,
  type Change,
  defineViews,
  TABLES,
  VIEWS,
} from '../../../chaos/workloads/streams/transfers/bank.ts';
import {
  count,
  string,
  sum,
  TestDriver,
  type TestDriverOptions,
  tumbling,
} from '../../../src/streams/index.ts';

const TOPICS = Object.values(TABLES);
const SEEDS = Number(process.env.STREAM_SEEDS ?? 8);

/** Runs random transactions, with restarts, further snapshots and late watermarks. Returns the faults of the outputs. */
function runBank(seed: number, options: TestDriverOptions): string[] {
  const random = new Prng(`${seed}`);
  const bank = new Bank(random);
  const driver = new TestDriver({ ...options, partitions: random.between(1, 4) });
  defineViews(driver);
  let time = 1_000;
  const send = (changes: Change[]) => {
    for (const { topic, key, value } of changes) {
      driver.send(topic, { key, value, timestamp: time });
      if (random.chance(0.02)) driver.restart();
    }
  };
  driver.progress(TOPICS, { snapshot: true });
  for (const row of bank.snapshot()) {
    time++;
    send([row]);
  }
  driver.progress(TOPICS, { time });
  for (let i = 0; i < 25; i++) {
    const complete = time;
    time += random.pick([0.001, 1, 500]);
    const changes = bank.transact();
    send(changes.splice(0, random.between(0, changes.length)));
    // The watermarks of the two topics differ, and may be published in the middle of a transaction.
    if (random.chance(0.4)) driver.progress(random.pick(TOPICS), { time: complete });
    send(changes);
    for (const topic of TOPICS) if (random.chance(0.6)) driver.progress(topic, { time });
  }
  driver.progress(TOPICS, { time: time + 1_000 });
  return VIEWS.flatMap((view) => {
    const records = driver.read(view, { value: string });
    const rows = [...new Map(records.map(({ key, value }) => [key, value]))].filter(([, value]) => value);
    expect(new Map(rows), `${view} with seed ${seed}`).toEqual(bank.rowsOf(view));
    return bank.faultOf(view, records) ?? [];
  });
}

test('every value of every view is one that the database had', { timeout: 5_000 * SEEDS }, () => {
  for (let seed = 1; seed <= SEEDS; seed++)
    expect(runBank(seed, { consistent: true }), `seed ${seed}`).toEqual([]);
});

test('without the option, the same views pass through other values', () => {
  expect(runBank(1, { views: true })).toContainEqual(expect.stringMatching(/^total: /));
});

/** Returns a driver whose output `total` is the sum of the topics `a` and `b`. */
function summing(options: TestDriverOptions = {}, outputs = ['total']) {
  const driver = new TestDriver({ consistent: true, partitions: 3, ...options });
  const both = driver
    .table<number>('a')
    .outerJoin('both', driver.table<number>('b'), (a, b) => (a ?? 0) + (b ?? 0));
  for (const topic of outputs)
    both
      .groupBy(() => 'all')
      .aggregate(
        topic,
        sum((value) => value),
      )
      .to(topic);
  const totals = (topic = 'total') => driver.read(topic).map(({ value }) => value);
  const put = (topic: string, timestamp: number, rows: Record<string, number>) =>
    driver.send(
      topic,
      Object.entries(rows).map(([key, value]) => ({ key, value, timestamp })),
    );
  return { driver, totals, put };
}

test('nothing is shown until every input has a watermark, and then only what all of them cover', () => {
  const { driver, totals, put } = summing();
  driver.progress('a', { time: 0 });
  put('a', 10, { x: 1, y: 2 });
  driver.progress('a', { time: 10 });
  expect(totals()).toEqual([]);
  driver.progress('b', { time: 10 });
  expect(totals()).toEqual([3]);
  put('a', 20, { x: 5 });
  driver.progress('a', { time: 20 });
  expect(totals()).toEqual([]);
  driver.progress('b', { time: 20 });
  expect(totals()).toEqual([7]);
});

test('the watermark of one table shows no state in the middle of the snapshot of another', () => {
  const { driver, totals, put } = summing();
  driver.progress(['a', 'b'], { time: 0 });
  put('a', 10, { x: 1 });
  driver.progress(['a', 'b'], { time: 10 });
  driver.progress('b', { snapshot: true });
  put('b', 20, { p: 10 });
  driver.progress('a', { time: 20 });
  put('b', 30, { q: 100 });
  driver.progress('b', { time: 30 });
  expect(totals()).toEqual([1]);
  driver.progress('a', { time: 30 });
  expect(totals()).toEqual([111]);
});

test('records without a commit time count toward the first state', () => {
  const { driver, totals, put } = summing();
  put('a', 5_000, { x: 1, y: 2, z: 3 });
  driver.progress(['a', 'b'], { time: 10 });
  expect(totals()).toEqual([6]);
});

test('a view that a deployment adds starts with its whole result', () => {
  const before = summing();
  before.driver.progress(['a', 'b'], { time: 0 });
  before.put('a', 10, { x: 1, y: 2, z: 3, w: 4 });
  before.driver.progress(['a', 'b'], { time: 10 });
  const { driver, totals } = summing({ previous: before.driver }, ['total', 'added']);
  driver.progress('a', { time: 11 });
  driver.progress('b', { time: 11 });
  expect([totals(), totals('added')]).toEqual([[], [10]]);
});

test('a table joins a grouping of itself, by key and by foreign key', () => {
  const driver = new TestDriver({ consistent: true, partitions: 2 });
  const staff = driver.table<{ boss: string }>('staff');
  const teams = staff.groupBy(({ boss }) => boss).aggregate('teams', count());
  teams.join('leads', staff, (size, { boss }) => `${size} for ${boss}`).to('leads');
  staff.join('chain', staff, (_, { boss }) => boss, { on: ({ boss }) => boss }).to('chain');
  driver.progress('staff', { time: 0 });
  const bosses = { ada: 'eve', bob: 'ada', cy: 'ada' };
  for (const [key, boss] of Object.entries(bosses))
    driver.send('staff', { key, value: { boss }, timestamp: 1 });
  driver.progress('staff', { time: 1 });
  const rows = (topic: string) => driver.read(topic).map(({ key, value }) => `${key}: ${value}`);
  expect([rows('leads'), rows('chain').sort()]).toEqual([['ada: 2 for eve'], ['bob: eve', 'cy: eve']]);
});

describe('a consistent application rejects', () => {
  const cases: Record<string, [(app: TestDriver) => unknown, string]> = {
    windows: [
      (app) =>
        app
          .stream('in')
          .groupByKey()
          .window(tumbling({ minutes: 1 }))
          .aggregate('w', count()),
      '(w), which depends on time',
    ],
    'event time': [(app) => app.table('in', { timestamp: () => 1 }), 'the option timestamp of in'],
    'a global table': [
      (app) => app.stream('in').join('j', app.globalTable('g'), () => 1),
      'the global table g',
    ],
    'mapAsync before a table': [(app) => app.stream('in').mapAsync(async () => 1), '"mapAsync"'],
    'state behind toStream': [
      (app) => app.table('in').toStream().toTable('t'),
      'only be transformed and written',
    ],
    'a cycle of streams': [
      (app) => app.stream('in').merge(app.stream('in').repartition('r')),
      'merged with its own repartition',
    ],
  };
  test.each(Object.entries(cases))('%s', (_, [define, message]) => {
    const driver = new TestDriver({ consistent: true });
    define(driver);
    expect(() => driver.send('in', [])).toThrow(message);
  });
});
