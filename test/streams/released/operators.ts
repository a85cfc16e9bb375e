/** Programs whose results differ between the semantics. Each reads the topic `in`, and writes the topic `out`. */

import type * as Streams from '../../../src/streams/index.ts';

type Library = typeof Streams;

interface Case {
  readonly define: (driver: Streams.TestDriver, library: Library) => void;
  readonly input: Streams.TestInput<unknown>[];
  /** The text of each output record, or `error` for each failure. */
  readonly 1: string[];
  readonly 2: string[];
}

const OUT_OF_ORDER = [
  { key: 'a', value: 'first', timestamp: 9 },
  { key: 'b', value: 'second', timestamp: 1 },
];
const ONE = [{ key: '7', value: 1 }];
const rekeyed = (driver: Streams.TestDriver) => driver.stream('in').keyBy(() => 'k');

export const CASES: Record<string, Case> = {
  'toTable after keyBy': {
    define: (driver) => rekeyed(driver).toTable('rows').to('out'),
    input: OUT_OF_ORDER,
    1: ['k "first"', 'k "second"'],
    2: ['k "first"'],
  },
  'coalesce after keyBy': {
    define: (driver) => rekeyed(driver).coalesce().to('out'),
    input: OUT_OF_ORDER,
    1: ['k "second"'],
    2: ['k "first"'],
  },
  'a tie of maxBy after keyBy': {
    define: (driver, { maxBy }) =>
      rekeyed(driver)
        .groupByKey()
        .aggregate(
          'best',
          maxBy(() => 0),
        )
        .to('out'),
    input: OUT_OF_ORDER,
    1: ['k "first"', 'k "first"'],
    2: ['k "first"', 'k "second"'],
  },
  'undefined as a tombstone after a filter': {
    define: (driver) =>
      driver
        .stream('in')
        .map(() => undefined)
        .filter(() => true)
        .to('out'),
    input: ONE,
    1: ['7 tombstone'],
    2: ['error'],
  },
  'undefined in the next function': {
    define: (driver) =>
      driver
        .stream('in')
        .flatMap(() => [undefined])
        .map(String)
        .to('out'),
    input: ONE,
    1: ['7 "null"'],
    2: ['7 "undefined"'],
  },
  'a key that its serde reads as a number': {
    define: (driver, { json }) =>
      driver
        .stream('in', { key: json<number>() })
        .map((_, key) => typeof key)
        .to('out', { key: json() }),
    input: ONE,
    1: ['"7" "string"'],
    2: ['7 "number"'],
  },
  'the mean of a group without rows': {
    define: (driver, { mean }) =>
      driver
        .table('in')
        .groupBy(() => 'k')
        .aggregate('means', { mean: mean(Number) })
        .map((row) => `${row.mean}`)
        .to('out'),
    input: [...ONE, { key: '7', value: null }],
    1: ['k "1"', 'k "NaN"'],
    2: ['k "1"', 'k "null"'],
  },
  'half a character': {
    define: (driver, { string }) =>
      driver
        .stream('in')
        .map(() => '😀'[0])
        .to('out', { value: string }),
    input: ONE,
    1: ['7 \uFFFD'],
    2: ['error'],
  },
};

export function resultOf(
  { define, input }: Case,
  library: Library,
  options: Streams.TestDriverOptions = {},
): string[] {
  const driver = new library.TestDriver({ ...options, onError: 'skip' });
  define(driver, library);
  driver.send('in', input);
  const records = driver.read('out', { value: library.string });
  return [
    ...records.map(({ key, value }) => `${key} ${value ?? 'tombstone'}`),
    ...driver.errors.map(() => 'error'),
  ];
}
