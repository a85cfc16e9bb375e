import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { bytes, string } from '../../../src/core/client/serde.ts';
import {
  collect,
  count,
  first,
  last,
  max,
  maxBy,
  mean,
  min,
  minBy,
  session,
  sliding,
  sum,
  TestDriver,
  tumbling,
  type Window,
} from '../../../src/streams/dsl/index.ts';

const values = (app: TestDriver, topic = 'out') => app.read(topic).map(({ value }) => value);
const entries = (rows: { key: string | null; value: unknown }[]) =>
  rows.map(({ key, value }) => [key, value]);
/** Returns records whose values are their timestamps. */
const at = (key: string, ...times: number[]) => times.map((time) => ({ key, value: time, timestamp: time }));

test('stateless operators and repartitioning keep timestamps and headers', () => {
  const app = new TestDriver({ partitions: 3 });
  const { big, even, rest } = app
    .stream<number[]>('in')
    .flatMap((all) => new Set(all))
    .filter((n) => n > 0)
    .branch({ big: (n) => n > 9, even: (n) => n % 2 === 0 });
  big
    .map(BigInt)
    .merge(even)
    .keyBy((n) => n)
    .repartition('r')
    .map((n) => typeof n)
    .to('out');
  rest.to('rest');
  const shared = { timestamp: 7, headers: [{ key: 'trace', value: null }] };
  app.send('in', [{ value: [0, 1, 2, 10], ...shared }, { value: null }]);
  expect(app.read('out')).toEqual([
    { key: '2', value: 'number', ...shared },
    { key: '10', value: 'bigint', ...shared },
  ]);
  expect(values(app, 'rest')).toEqual([1]);
});

test('a schema ID in a header stays only with bytes that are passed through', () => {
  const app = new TestDriver();
  const raw = app.stream('in', { value: bytes }).repartition('r');
  raw.to('copy', { value: bytes });
  raw.map((value) => value.length).to('out');
  const headers = ['trace', '__value_schema_id', '__key_schema_id'].map((key) => ({ key, value: null }));
  app.send('in', { value: 1, headers });
  expect([app.read('out')[0].headers, app.read('copy')[0].headers]).toEqual([
    headers.slice(0, 1),
    headers.slice(0, 2),
  ]);
});

test('coalesce emits the last update of each key in a commit', () => {
  const app = new TestDriver();
  app.stream('in').groupByKey().aggregate('s', count()).toStream().coalesce().to('out');
  app.send('in', [...at('a', 1, 2, 5), ...at('b', 3)]);
  expect(entries(app.read('out'))).toEqual([
    ['b', 1],
    ['a', 3],
  ]);
});

describe('windows', () => {
  function collecting(window: Window): TestDriver {
    const app = new TestDriver();
    const windows = app.stream('in').groupByKey().window(window).aggregate('s', collect());
    windows
      .final()
      .map(({ value }) => value)
      .to('out');
    windows.late().to('late');
    return app;
  }

  test('every aggregate merges when a record bridges two sessions', () => {
    const app = new TestDriver();
    const all = {
      n: count(),
      sum: sum(Number),
      mean: mean(Number),
      min: min(Number),
      max: max(Number),
      low: minBy(Number),
      high: maxBy(Number),
      first: first(),
      last: last(),
    };
    app
      .stream('in')
      .groupByKey()
      .window(session({ ms: 10, grace: 20 }))
      .aggregate('s', all)
      .final()
      .to('out');
    app.send('in', at('a', 21, 1, 11, 99));
    const value = { n: 3, sum: 33, mean: 11, min: 1, max: 21, low: 1, high: 21, first: 1, last: 21 };
    expect(app.read('out')).toEqual([
      { key: 'a@1/21', timestamp: 21, value: { key: 'a', start: 1, end: 21, value } },
    ]);
  });

  // https://github.com/faust-streaming/faust/issues/193 and https://github.com/robinhood/faust/issues/44
  test('a restored window closes once and leaves the store, without another record of its key', () => {
    const app = collecting(tumbling({ ms: 10, grace: 5 }));
    for (const records of [at('a', 1), at('b', 14, 2, 15), at('a', 3)]) {
      app.send('in', records);
      app.restart();
    }
    expect([values(app), values(app, 'late'), entries(app.rows('s'))]).toEqual([
      [[1], [2]],
      [3],
      [['b', [14, 15]]],
    ]);
  });

  test('the wall clock closes idle windows, but no earlier than event time would', () => {
    const app = collecting(tumbling({ ms: 100, idle: 20 }));
    app.send('in', at('a', 50));
    app.advance(49);
    app.send('in', at('a', 99));
    app.advance(19);
    expect(values(app)).toEqual([]);
    app.advance({ hours: 1 });
    app.restart();
    app.send('in', at('a', 98, 100));
    expect([values(app), values(app, 'late')]).toEqual([[[50, 99]], [98]]);
  });

  const disordered = fc
    .array(fc.nat(25), { maxLength: 30, size: 'max' })
    .map((times) => times.map((time, i) => time + 2 * i));

  test('a sliding window holds exactly the records that arrived while it was open', async () => {
    await fc.assert(
      fc.property(disordered, fc.nat(10), (times, grace) => {
        const app = collecting(sliding({ ms: 8, grace }));
        app.send('in', at('a', ...times, 999));
        const inTime = (i: number, end: number) => Math.max(...times.slice(0, i + 1)) <= end + grace;
        const starts = new Set(
          times.flatMap((time, i) => (inTime(i, time + 8) ? [Math.max(0, time - 8), time + 1] : [])),
        );
        const expected = [...starts]
          .sort((a, b) => a - b)
          .map((start) => [
            `a@${start}/${start + 8}`,
            times.filter((time, i) => time >= start && time <= start + 8 && inTime(i, start + 8)),
          ])
          .filter(([key, held]) => {
            const start = Number.parseInt((key as string).slice(2), 10);
            return (
              held.length > 0 &&
              times.some(
                (time, i) =>
                  (time + 1 === start && inTime(i, time + 8)) ||
                  (Math.max(0, time - 8) === start && inTime(i, start + 8)),
              )
            );
          });
        expect(entries(app.read('out'))).toEqual(expected);
      }),
    );
  });

  // https://github.com/bytewax/bytewax/issues/427
  test('every record is in exactly one final session or is late', async () => {
    await fc.assert(
      fc.property(disordered, fc.nat(10), (times, grace) => {
        const app = collecting(session({ ms: 3, grace }));
        app.send('in', at('a', ...times, 999));
        expect([...values(app).flat(), ...values(app, 'late')].sort()).toEqual(times.toSorted());
      }),
    );
  });
});

describe('joins', () => {
  test('an out-of-order record waits for its partner throughout the grace period', () => {
    const app = new TestDriver();
    app
      .stream('l')
      .leftJoin('j', app.stream('r'), (l, r) => [l, r], { within: 2, grace: 20 })
      .to('out');
    app.send('l', [...at('b', 30), ...at('a', 20)]);
    app.send('r', at('a', 21, 50));
    expect(values(app)).toEqual([[20, 21]]);
  });

  test('an idle join emits its unmatched records, and late records are a stream', () => {
    const app = new TestDriver();
    const joined = app.stream('l').leftJoin('j', app.stream('r'), (l, r) => [l, r], { within: 10, idle: 1 });
    joined.to('out');
    joined.late().to('late');
    app.send('l', [...at('a', 100), ...at('b', 100)]);
    app.send('r', at('a', 105, 3));
    app.advance(6);
    expect([values(app), values(app, 'late')]).toEqual([
      [
        [100, 105],
        [100, null],
      ],
      [3],
    ]);
  });

  test('a foreign-key join and its regrouping equal a batch computation on several partitions', async () => {
    const batch = fc.tuple(
      fc.constantFrom('l', 'r'),
      fc.array(fc.record({ key: fc.nat(4), value: fc.option(fc.nat(4)) })),
    );
    await fc.assert(
      fc.property(fc.array(batch), (batches) => {
        const app = new TestDriver({ partitions: 3 });
        app
          .table<number>('l')
          .join('j', app.table<number>('r'), (_, right) => right, { on: (left) => left || null })
          .groupBy(() => 'all')
          .aggregate('total', sum(Number));
        const model = { l: new Map<number, number | null>(), r: new Map<number, number | null>() };
        for (const [topic, records] of batches) {
          app.send(topic, records);
          app.restart();
          for (const { key, value } of records) model[topic].set(key, value);
        }
        const rows = [...model.l]
          .map(([key, left]) => [`${key}`, left ? model.r.get(left) : null] as const)
          .filter(([, right]) => right != null);
        expect(entries(app.rows('j'))).toEqual(rows.sort());
        expect(app.rows('total')[0]?.value ?? 0).toBe(
          rows.reduce((total, [, right]) => total + Number(right), 0),
        );
      }),
      { numRuns: 50 },
    );
  });
});

describe('processors', () => {
  // https://github.com/bytewax/bytewax/issues/138
  test.each(['event', 'wall'] as const)(
    '%s timers survive a restart, fire once, and can be cancelled',
    (clock) => {
      const app = new TestDriver();
      app
        .stream('in')
        .process<number, string>('silence', {
          onRecord(_, context) {
            if (context.state) context.clearTimer(context.state, clock);
            context.state = context.timestamp + 10;
            context.setTimer(context.state, clock);
          },
          onTimer(timer, context) {
            context.emit(timer.clock);
            context.state = undefined;
          },
        })
        .to('out');
      app.send('in', at('a', 0, 5));
      for (const now of [15, 16]) {
        app.restart();
        app.send('in', at('b', now));
        app.advance(8);
      }
      expect(app.read('out')).toEqual([{ key: 'a', value: clock, timestamp: 15 }]);
      expect(entries(app.rows('silence'))).toEqual([['b', 26]]);
    },
  );

  test('a call that throws has no effect', () => {
    const app = new TestDriver({ onError: 'skip' });
    app
      .stream<number>('in')
      .process<number[], number[]>('s', {
        onRecord(value, context) {
          context.state ??= [];
          context.state.push(value);
          context.emit(context.state);
          if (value === 2) throw new Error('two');
        },
      })
      .to('out');
    app.send('in', at('a', 1, 2, 3));
    expect(values(app)).toEqual([[1], [1, 3]]);
  });
});

test('mapAsync keeps the order and its bound, and blames the record that failed', async () => {
  const app = new TestDriver({ onError: 'skip' });
  let [running, most] = [0, 0];
  app
    .stream<number>('in')
    .mapAsync(
      async (turns) => {
        most = Math.max(most, ++running);
        for (let i = 0; i < turns; i++) await null;
        running--;
        if (turns === 2) throw new Error('two');
        return turns;
      },
      { concurrency: 3 },
    )
    .to('out');
  app.send('in', at('a', 90, 2, 40, 1, 20, 3));
  await app.settle();
  expect([values(app), most, app.errors.map(({ offset }) => offset)]).toEqual([[90, 40, 1, 20, 3], 3, [1]]);
});

describe('failures', () => {
  test.each([
    ['{', 'cannot decode the record at topic in, partition 0, offset 0'],
    ['-1', 'not before 1970'],
    ['1', /an operator failed at topic in, partition 0, offset 0.*use mapAsync/],
  ])('the value %s stops the topology', (value, message) => {
    const app = new TestDriver();
    app.stream<number>('in', { timestamp: (time) => time }).map(async () => {});
    expect(() => app.send('in', { value }, { value: string })).toThrow(message);
  });

  test('a skipped record changes no aggregate, and a skipped result loses no other window', () => {
    const app = new TestDriver({ onError: 'skip' });
    app
      .stream<number>('in')
      .groupByKey()
      .window(tumbling({ ms: 10 }))
      .aggregate('s', { n: count(), sum: sum((n) => 1 / n) })
      .final()
      .map(({ key, value }) => (key === 'a' ? expect.unreachable() : value))
      .to('out');
    app.send('in', [...at('a', 1), ...at('b', 1, 0, 10)]);
    expect([values(app), app.errors.length, app.rows('s').length]).toEqual([[{ n: 1, sum: 1 }], 2, 1]);
  });

  test.each(['map', 'join', 'foreign', 'groupBy', 'sum'])(
    'a row that %s rejects counts as deleted until it is replaced',
    (where) => {
      const app = new TestDriver({ onError: 'skip' });
      const check = (step: string) => (n: number) => (step === where && n === 2 ? expect.unreachable() : n);
      const table = app.table<number>('in');
      table
        .map(check('map'))
        .join('j', table, check('join'))
        .leftJoin('f', app.table('other'), check('foreign'), { on: () => 'x' })
        .groupBy((n) => check('groupBy')(n) > 0)
        .aggregate('s', sum(check('sum')));
      const totals = at('a', 1, 2, 3).map((record) => {
        app.send('in', record);
        return app.rows('s')[0].value;
      });
      expect(totals).toEqual([1, 0, 3]);
    },
  );
});
