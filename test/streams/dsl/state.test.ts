import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { InvariantError } from '../../../src/core/platform/assert.ts';
import {
  collect,
  count,
  fold,
  StateLimitError,
  TestDriver,
  tumbling,
} from '../../../src/streams/dsl/index.ts';
import { MemoryBackend, MemoryBudget } from '../../../src/streams/state/backend.ts';
import { copy, decodeState, encodeState } from '../../../src/streams/state/codec.ts';
import { Store } from '../../../src/streams/state/store.ts';
import { Timeline } from '../../../src/streams/state/timeline.ts';
import { Decimal } from '../../../src/values/numbers.ts';
import { Interval, TimeValue } from '../../../src/values/times.ts';

const newBackend = () => new MemoryBackend('s', new MemoryBudget(1e9));
const storeOn = (backend: MemoryBackend) =>
  new Store('s', backend, (error) => expect.unreachable(`${error}`));

test('every supported value survives encoding and copying', async () => {
  const values = [
    fc.double(),
    fc.bigInt(),
    fc.date(),
    fc.uint8Array(),
    fc.string(),
    fc.constantFrom(undefined, null, -0, '\ud800', true),
  ];
  const key = fc.constantFrom('$', '__proto__', 'toJSON', 'a', '');
  await fc.assert(
    fc.property(
      fc.anything({ key, values, withMap: true, withSet: true, maxDepth: 3, maxKeys: 4 }),
      (value) => {
        expect(decodeState(encodeState(value))).toEqual(value);
        expect(copy(value)).toEqual(value);
      },
    ),
    { numRuns: 300 },
  );
});

test('the logical types of schemas keep their classes', () => {
  const value = [new Decimal(1999n, 2), new TimeValue('time', 5n, 'nanos'), new Interval(1, 2, 3)];
  expect(decodeState(encodeState(copy(value)))).toStrictEqual(value);
});

test('the stored format is stable', () => {
  const backend = newBackend();
  const store = storeOn(backend);
  new Timeline(store, 'w', 'end').add('k', 5, 10, [7, [1n, new Date(2), Uint8Array.of(255)]]);
  store.flush(() => {});
  store.committed();
  expect(backend.range('', undefined, 9)).toEqual([
    ['wk\0a5b10', '$[7,[{"$":["bigint","1"]},{"$":["date",2]},{"$":["bytes","ff"]}]]'],
  ]);
});

test('values that would not be restored exactly are rejected', () => {
  const circular: unknown[] = [];
  circular.push(circular);
  for (const value of [new (class Order {})(), { f() {} }, [Symbol()], new Float32Array(1), circular])
    for (const convert of [encodeState, copy]) expect(() => convert(value)).toThrow('cannot be stored');
});

test('a store writes each key once, and its backend sees only committed changes', () => {
  const backend = newBackend();
  const store = storeOn(backend);
  const written: unknown[] = [];
  for (const key of ['a', 'a', 'gone']) store.set(key, [0, 1]);
  store.set('gone', null);
  store.flush((...entry) => written.push(entry));
  expect([written, store.get('a'), backend.get('a')]).toEqual([[['a', '[0,1]']], [0, 1], undefined]);
  store.set('a', [0, 2]);
  store.committed();
  expect([store.get('a'), backend.get('a')]).toEqual([[0, 2], '[0,1]']);
});

test('a range is the first keys in order', async () => {
  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.string(), { size: 'medium' }),
      fc.string(),
      fc.nat(5),
      (keys, from, limit) => {
        const backend = newBackend();
        for (const key of keys) backend.put(key, '');
        expect(backend.range(from, 'x', limit).map(([key]) => key)).toEqual(
          keys
            .filter((key) => key >= from && key < 'x')
            .sort()
            .slice(0, limit),
        );
      },
    ),
  );
});

test('a timeline finds its oldest row after any additions and removals', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(30), { size: 'medium' }), (times) => {
      const timeline = new Timeline(storeOn(newBackend()), 'w', 'start');
      const model = new Set<number>();
      return times.every((time) => {
        const slot = timeline.find(`${time % 3}`, time, 0);
        if (slot) timeline.remove(slot);
        else timeline.add(`${time % 3}`, time, 0, [0, 0]);
        if (!model.delete(time)) model.add(time);
        return (timeline.oldest?.start ?? Number.POSITIVE_INFINITY) === Math.min(...model);
      });
    }),
  );
});

test('a timeline keeps the map entry of a key whose only row moves, and releases those of other keys', () => {
  const timeline = new Timeline(storeOn(newBackend()), 'w', 'start');
  const spy = vi.spyOn(Map.prototype, 'delete');
  for (const [time, key] of ['a', 'a', 'a', 'b', 'c'].entries()) {
    timeline.add(key, time, 0, [0, 0]);
    timeline.removeThrough(time);
  }
  const deleted = spy.mock.calls.flat().filter(Boolean);
  spy.mockRestore();
  expect(deleted).toEqual(['a', 'b']);
});

test('application code cannot change stored values', () => {
  const app = new TestDriver();
  const table = app.table<number[]>('rows');
  table.toStream().forEach((row) => void row?.push(9));
  const events = app.stream<number[]>('in');
  events.join('j', table, (_, row) => row.push(9)).to('out');
  events
    .groupByKey()
    .aggregate('s', {
      all: collect(),
      seen: fold({ initial: new Set<number>(), add: (seen, [n]) => seen.add(n) }),
    })
    .toStream()
    .forEach((row) => void row?.seen.add(row.all[0].push(9)));
  events.forEach((value) => void value.push(9));
  app.send('rows', { key: 'a', value: [] });
  app.send(
    'in',
    [...'aab'].map((key, i) => ({ key, value: [i] })),
  );
  expect(app.read('out').map(({ value }) => value)).toEqual([1, 1]);
  expect(app.rows('s').map(({ value }) => value)).toEqual([
    { all: [[0], [1]], seen: new Set([0, 1]) },
    { all: [[2]], seen: new Set([2]) },
  ]);
});

test('the memory limit names the store under every policy, and closed windows release their memory', () => {
  const app = new TestDriver({ stateBytesMax: 2000, onError: 'skip' });
  app
    .stream('in')
    .groupByKey()
    .window(tumbling({ ms: 2 }))
    .aggregate('clicks', count());
  for (let i = 0; i < 100; i++) {
    app.send('in', { key: i, value: 1, timestamp: i });
    app.restart();
  }
  const flood = () =>
    app.send(
      'in',
      Array.from({ length: 50 }, (_, key) => ({ key, value: 1, timestamp: 100 })),
    );
  expect(flood).toThrow(StateLimitError);
  expect(flood).toThrow(/stateBytesMax is 2000.*"clicks"/);
});

test('unusual keys keep their own windows across a restart', () => {
  const keys = ['', '#watermark', 'a', 'a\0a0a9', 'a@0/9', '😀', '\ufeffa'];
  const app = new TestDriver({ partitions: 2 });
  app
    .stream('in')
    .groupByKey()
    .window(tumbling({ ms: 9 }))
    .aggregate('s', count());
  for (const key of [...keys, ...keys]) {
    app.send('in', { key, value: 1 });
    app.restart();
  }
  expect(app.rows('s').map(({ key }) => key)).toEqual(keys);
  for (const key of keys)
    expect(app.rows('s', { key })).toEqual([{ key, start: 0, end: 9, value: 2, timestamp: 0 }]);
});

test('a violated invariant stops a task under every error policy', () => {
  const driver = new TestDriver({ onError: 'skip' });
  driver.stream('in').forEach(() => {
    throw new InvariantError('a bug');
  });
  expect(() => driver.send('in', { value: 1 })).toThrow(InvariantError);
  expect(driver.errors).toEqual([]);
});
