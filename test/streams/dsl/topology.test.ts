import { expect, expectTypeOf, test } from 'vitest';
import { json } from '../../../src/core/client/serde.ts';
import { topologyOf } from '../../../src/streams/dsl/builder.ts';
import {
  collect,
  count,
  first,
  fold,
  hopping,
  max,
  maxBy,
  type Stream,
  StreamsBuilder,
  session,
  sum,
  type Table,
  TopologyError,
  tumbling,
  type Windowed,
} from '../../../src/streams/dsl/index.ts';

interface Flight {
  origin: string;
  delay: number;
}

function subtopologies(define: (app: StreamsBuilder) => unknown) {
  const app = new StreamsBuilder('app');
  define(app);
  return topologyOf(app).subtopologies;
}

test('types flow through a chain without annotations', () => {
  const app = new StreamsBuilder('app');
  const flights = app.stream('flights', { value: json<Flight>(), timestamp: (flight) => flight.delay });
  const grouped = flights.groupBy((flight) => flight.origin);
  const windows = grouped.window(tumbling({ minutes: 5 })).aggregate('a', {
    n: count(),
    worst: maxBy((flight) => flight.delay),
    first: first(),
    origins: collect((flight) => flight.origin),
    total: fold({ initial: 0n, add: (total, flight) => total + BigInt(flight.delay) }),
  });
  windows.updates().forEach(({ value }) => {
    expectTypeOf(value).toEqualTypeOf<{
      n: number;
      worst: Flight;
      first: Flight;
      origins: string[];
      total: bigint;
    }>();
  });
  grouped
    .window(session({ ms: 1 }))
    .aggregate('b', count())
    .updates()
    .forEach((update) => {
      expectTypeOf(update).toEqualTypeOf<Windowed<number> | null>();
    });
  const totals = grouped.aggregate(
    'c',
    sum((flight) => flight.delay),
  );
  grouped.aggregate(
    'f',
    fold({ initial: '', add: (all, flight) => all + flight.origin }),
  ) satisfies Table<string>;
  grouped
    .window(tumbling({ ms: 1 }))
    .aggregate(
      'g',
      maxBy((flight) => flight.delay),
    )
    .final() satisfies Stream<Windowed<Flight>>;
  totals satisfies Table<number>;
  flights.leftJoin('d', totals, (flight, total) => {
    expectTypeOf({ flight, total }).toEqualTypeOf<{ flight: Flight; total: number | null }>();
  });
  flights.join('e', app.globalTable<string>('names'), (_, name) => name.length, {
    on: (flight) => flight.origin,
  }) satisfies Stream<number>;
  totals.toStream().filter((total) => total !== null) satisfies Stream<number, string>;
  const isLate = (flight: Flight) => flight.delay > 0;
  // @ts-expect-error: A boolean cannot be summed.
  sum(isLate);
  expectTypeOf(sum((row: { price: string }) => row.price).result).returns.toEqualTypeOf<string>();
  expectTypeOf(sum((row: { n?: number }) => row.n).result).returns.toEqualTypeOf<number | null>();
  // @ts-expect-error: A promise is not a key.
  flights.keyBy(async (flight) => flight.origin);
});

test('names and signatures survive compatible changes, and signatures reveal the others', () => {
  const stateOf = (
    input: (app: StreamsBuilder) => Stream<number>,
    ms: number,
    grace: number,
    fields: string,
  ) =>
    subtopologies((app) =>
      input(app)
        .groupBy(String)
        .window(tumbling({ ms, grace }))
        .aggregate('s', Object.fromEntries([...fields].map((name) => [name, count()]))),
    ).flatMap(({ id, stores }) => stores.map(({ changelog, signature }) => [id, changelog.name, signature]));
  const plain = (app: StreamsBuilder) => app.stream<number>('in');
  const before = stateOf(plain, 5, 0, 'ab');
  expect(before).toEqual([['app-s-repartition', 'app-s-changelog', '{a:count,b:count} over tumbling 5 ms']]);
  expect(stateOf((app) => app.stream<number>('a').merge(plain(app).filter(Boolean)), 5, 9, 'ba')).toEqual(
    before,
  );
  expect(stateOf(plain, 6, 0, 'ab')).not.toEqual(before);
  expect(stateOf(plain, 5, 0, 'abc')).not.toEqual(before);
});

test('exactly the inputs that share keyed state must be co-partitioned', () => {
  const groups = (define: (app: StreamsBuilder) => unknown) =>
    subtopologies(define).flatMap((sub) => sub.copartitionGroups);
  expect(groups((app) => app.stream('a').merge(app.stream('b')).to('c'))).toEqual([]);
  expect(groups((app) => app.stream('a').merge(app.stream('b')).toTable('t'))).toEqual([['a', 'b']]);
  expect(groups((app) => app.stream('a', { key: json<number>() }).join('j', app.table('b'), String))).toEqual(
    [['app-j-repartition', 'b']],
  );
  expect(groups((app) => app.table('a').join('j', app.table('b'), String, { on: String }))).toEqual([
    ['a', 'app-j-responses-repartition'],
    ['app-j-subscriptions-repartition', 'b'],
  ]);
});

test.each<[string, (app: StreamsBuilder) => unknown]>([
  ['reads no topic', () => {}],
  ['"a" already exists', (app) => app.table('a').toStream().toTable('a')],
  ['the name of a store', (app) => app.stream('a').toTable('a b')],
  ['no option "minute"', () => tumbling({ minute: 5 } as never)],
  ['between 1 ms', () => tumbling({ ms: Number.NaN })],
  ['must not exceed', () => hopping({ ms: 5, every: 6 })],
  ['must be a serde', (app) => app.stream('a', { value: json as never })],
  [
    'must subtract',
    (app) =>
      app
        .table('a')
        .groupBy(String)
        .aggregate('s', { top: max(Number) }),
  ],
  [
    'must merge',
    (app) =>
      app
        .stream('a')
        .groupByKey()
        .window(session({ ms: 1 }))
        .aggregate('s', fold({ initial: 0, add: Number })),
  ],
  [
    'requires a name and aggregates',
    (app) =>
      app
        .stream('a')
        .groupByKey()
        .aggregate('s', { n: count as never }),
  ],
  ['requires a window', (app) => app.stream('a').join('j', app.stream('b') as never, String)],
  ['different applications', (app) => app.stream('a').merge(new StreamsBuilder('other').stream('b'))],
  ['has started', (app) => [app.stream('a'), topologyOf(app), app.stream('b')]],
])('an invalid topology is rejected: %s', (message, define) => {
  expect(() => subtopologies(define)).toThrow(TopologyError);
  expect(() => subtopologies(define)).toThrow(message);
});

test('describe draws topics, operators and stores', () => {
  const app = new StreamsBuilder('app');
  app.table('in').to('out');
  expect(app.describe()).toBe(`flowchart TD
  subgraph s0 ["subtopology in"]
    n0["source"]
    n0 --> n2[("table: in")]
    n2 --> n3["to"]
  end
  n1[/"in"/] --> n0
  n3 --> n4[/"out"/]`);
});
