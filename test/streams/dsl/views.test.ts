/** With `views`, an output topic equals the current query: after changes of rows, of keys and of the query itself. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { json, string } from '../../../src/client/index.ts';
import { count, sum, type Table, TestDriver, type TestDriverOptions } from '../../../src/streams/index.ts';

interface Order {
  readonly owner: string | null;
  readonly amount: number;
}

type Query = (orders: Table<Order>, app: TestDriver) => unknown;

/** Runs one version after another, and folds the topic `out` as a page would. */
class Deployments {
  readonly #rows = new Map<string | null, unknown>();
  driver!: TestDriver;

  constructor(query: Query, options?: TestDriverOptions) {
    this.deploy(query, options);
  }

  deploy(query: Query, options?: TestDriverOptions): void {
    if (this.driver) this.written();
    this.driver = new TestDriver({ views: true, partitions: 3, previous: this.driver, ...options });
    query(this.driver.table<Order>('orders'), this.driver);
  }

  set(rows: Record<string, Partial<Order> | string | null>, topic = 'orders'): void {
    this.driver.send(
      topic,
      Object.entries(rows).map(([key, value]) => ({ key, value })),
    );
  }

  /** Returns the records since the last call, sorted by key. */
  written(): [string | null, unknown][] {
    const records = this.driver.read('out');
    for (const { key, value } of records)
      if (value === null) this.#rows.delete(key);
      else this.#rows.set(key, value);
    return records
      .map(({ key, value }): [string | null, unknown] => [key, value])
      .sort(([a], [b]) => `${a}`.localeCompare(`${b}`));
  }

  page(): Record<string, unknown> {
    this.written();
    return Object.fromEntries(this.#rows);
  }
}

const ORDERS = {
  1: { owner: 'ada', amount: 10 },
  2: { owner: 'ada', amount: 20 },
  3: { owner: 'bob', amount: 30 },
};
const amounts = (orders: Table<Order>) => orders.map(({ amount }) => amount);
const above =
  (least: number, options?: { exclusive: boolean }): Query =>
  (orders) =>
    amounts(orders.filter(({ amount }) => amount > least)).to('out', options);
const totals =
  (group: (order: Order) => string | null, name = 'totals'): Query =>
  (orders) =>
    orders
      .groupBy(group)
      .aggregate(
        name,
        sum((order: Order) => order.amount),
      )
      .to('out');

function started(query: Query, options?: TestDriverOptions): Deployments {
  const app = new Deployments(query, options);
  app.set(ORDERS);
  app.written();
  return app;
}

describe.each([true, false])('keyBy, with views: %s', (views) => {
  const byOwner: Query = (orders) => amounts(orders.keyBy('owned', ({ owner }) => owner)).to('out');

  test('a row that moves or is deleted leaves its old key', () => {
    const app = started(
      (orders) => amounts(orders.keyBy('owned', ({ owner }, id) => owner && `${owner}/${id}`)).to('out'),
      { views },
    );
    app.set({ 1: { owner: 'bob', amount: 10 }, 2: null, 3: { owner: null, amount: 30 } });
    expect(app.page()).toEqual({ 'bob/1': 10 });
    expect(app.driver.rows('owned')).toMatchObject([{ key: 'bob/1', value: { amount: 10 } }]);
  });

  test('two rows swap their keys without a report', () => {
    const app = new Deployments(byOwner, { views });
    app.set({ 1: ORDERS[1], 3: ORDERS[3] });
    app.set({ 1: { owner: 'bob', amount: 10 }, 3: { owner: 'ada', amount: 30 } });
    expect(app.page()).toEqual({ ada: 30, bob: 10 });
    expect(app.driver.metrics().keysDuplicated).toBe(0);
  });

  test('of rows with the same key, the smallest old key is visible, and the others wait', () => {
    const app = new Deployments(byOwner, { views });
    for (const id of [3, 1, 2]) app.set({ [id]: { owner: 'ada', amount: id } });
    expect(app.page()).toEqual({ ada: 1 });
    expect(app.driver.metrics().keysDuplicated).toBe(2);
    expect(app.driver.rows('owned')).toHaveLength(1);
    app.driver.restart();
    app.set({ 2: { owner: 'ada', amount: 22 } });
    expect(app.written()).toEqual([]);
    for (const [id, page] of [
      [1, { ada: 22 }],
      [2, { ada: 3 }],
      [3, {}],
    ] as const) {
      app.set({ [id]: null });
      expect(app.page()).toEqual(page);
    }
  });
});

describe('a changed query', () => {
  test('a narrower filter deletes only the rows that it excludes, and a wider one brings them back', () => {
    const app = started(above(0));
    app.deploy(above(15));
    expect(app.written()).toEqual([['1', null]]);
    app.deploy(above(5));
    expect(app.written()).toEqual([['1', 10]]);
    app.deploy(above(5));
    expect(app.written()).toEqual([]);
  });

  test('a changed join function rewrites its rows', () => {
    const joined =
      (separator: string): Query =>
      (orders, app) =>
        orders
          .outerJoin(
            'noted',
            app.table<string>('notes'),
            (order, note) => `${order?.amount}${separator}${note}`,
          )
          .to('out');
    const app = started(above(15));
    app.deploy(joined(':'));
    app.set({ 1: 'a', 4: 'd' }, 'notes');
    app.deploy(joined('-'));
    expect(app.page()).toEqual({ 1: '10-a', 2: '20-null', 3: '30-null', 4: 'undefined-d' });
  });

  test.each([false, true])('a changed grouping leaves no old group, with reset: %s', (reset) => {
    const app = started(totals(({ owner }) => owner));
    app.deploy(
      totals(({ owner }) => `${owner}`.toUpperCase()),
      { reset },
    );
    expect(app.page()).toEqual({ ADA: 30, BOB: 30 });
    expect(app.driver.metrics().rowsSwept).toBe(reset ? 2 : 0);
  });

  test('a new view takes an output over, and a rollback takes it back', () => {
    const app = started(above(0));
    app.deploy(totals(({ owner }) => owner));
    expect(app.page()).toEqual({ ada: 30, bob: 30 });
    app.deploy(above(0));
    expect(app.page()).toEqual({ 1: 10, 2: 20, 3: 30 });
  });

  test('an aggregate with another definition requires a new name', () => {
    const app = started(totals(({ owner }) => owner));
    const { driver } = app;
    const counts = (name: string) => (orders: Table<Order>) =>
      orders
        .groupBy(({ owner }) => owner)
        .aggregate(name, count())
        .to('out');
    app.deploy(counts('totals'));
    expect(() => app.page()).toThrow(/new name/);
    app.driver = driver;
    app.deploy(counts('counts'));
    expect(app.page()).toEqual({ ada: 2, bob: 1 });
  });

  test('a changed key serializer deletes the old keys', () => {
    const app = started(above(25));
    app.deploy((orders) => amounts(orders.filter(({ amount }) => amount > 25)).to('out', { key: json() }));
    expect(app.page()).toEqual({ '"3"': 30 });
  });

  test('object keys are deleted after a reset', () => {
    const keyed =
      (least: number): Query =>
      (orders) =>
        amounts(orders.filter(({ amount }) => amount > least))
          .keyBy('keyed', (amount, id) => ({ id, amount }))
          .to('out');
    const app = started(keyed(0));
    app.deploy(keyed(25), { reset: true });
    expect(app.page()).toEqual({ '{"id":"3","amount":30}': 30 });
  });

  test('a function that fails on a stored row follows onError', () => {
    const failing: Query = (orders) =>
      orders
        .map(({ amount }) => {
          if (amount === 20) throw new Error('twenty');
          return amount;
        })
        .to('out');
    const app = started(above(0));
    const { driver } = app;
    app.deploy(failing);
    expect(() => app.page()).toThrow(/twenty/);
    app.driver = driver;
    app.deploy(failing, { onError: 'skip' });
    expect(app.page()).toEqual({ 1: 10, 3: 30 });
    expect(app.driver.metrics().recordsDropped).toBe(1);
  });

  test('the changes of a table are not repeated to its stream', () => {
    const query: Query = (orders) => {
      orders.toStream().to('out');
      orders.to('copy');
    };
    const app = started(query);
    app.deploy(query);
    expect(app.written()).toEqual([]);
  });
});

describe('a driver without views', () => {
  test('keeps its state for the next driver, but no records', () => {
    const app = started(above(0), { views: false });
    app.deploy(above(0), { views: false });
    app.set({ 1: null });
    expect(app.page()).toEqual({ 2: 20, 3: 30 });
    app.deploy(above(15), { views: false, reset: true });
    expect(() => app.written()).toThrow(/earlier records of the topic "orders".*keepRecords: true/);
  });

  test('keeps records with keepRecords, which the next driver inherits', () => {
    const app = started(above(0), { views: false, keepRecords: true });
    app.deploy(above(0), { views: false });
    app.set({ 4: { amount: 40 } });
    app.deploy(above(25), { views: false, reset: true });
    expect(app.written()).toEqual([
      ['3', 30],
      ['4', 40],
    ]);
  });
});

describe('other writers', () => {
  test('rows from before views are reported and kept, until the output is exclusive', () => {
    const app = started(above(0), { views: false, keepRecords: true });
    app.deploy(above(15));
    expect(app.page()).toEqual({ 1: 10, 2: 20, 3: 30 });
    expect(app.driver.metrics()).toMatchObject({ rowsForeign: 1, rowsSwept: 0 });
    app.deploy(above(15, { exclusive: true }));
    expect(app.written()).toEqual([['1', null]]);
  });

  test('a grouped table is aggregated again when views are turned on', () => {
    const query = totals(({ owner }) => owner);
    const app = started(query, { views: false, keepRecords: true });
    app.deploy(query);
    app.set({ 1: null });
    expect(app.page()).toEqual({ ada: 20, bob: 30 });
  });

  test('two tables share a topic under their own names', () => {
    const both =
      (least: number, name?: string): Query =>
      (orders, app) => {
        above(least)(orders, app);
        app.table('notes').to('out', name ? { name } : {});
      };
    expect(() => new Deployments(both(0))).toThrow(/own option name/);
    const app = started(both(0, 'notes'));
    app.set({ note: 'kept' }, 'notes');
    app.deploy(above(25), { reset: true });
    expect(app.page()).toEqual({ 3: 30, note: 'kept' });
  });
});

test('an unchanged result is not written again', () => {
  const app = started((orders, driver) => {
    const joined = orders.leftJoin('noted', driver.table('notes'), ({ amount }) => amount);
    joined.to('out');
    joined.toStream().to('changes');
  });
  app.driver.read('changes');
  app.set({ 1: { owner: 'eve', amount: 10 }, 9: null });
  app.set({ 2: 'unused' }, 'notes');
  expect([app.written(), app.driver.read('changes')]).toEqual([[], []]);
});

test('a row that cannot be serialized counts as deleted', () => {
  const app = new Deployments((orders) => orders.map(({ owner }) => owner).to('out', { value: string }), {
    onError: 'skip',
  });
  app.set({ 1: { owner: '"ada"' } });
  app.set({ 1: { owner: 7 as never } });
  expect([app.page(), app.driver.errors.length]).toEqual([{}, 1]);
});

test('deleted rows leave no state', () => {
  const app = new Deployments(
    (orders) => {
      const owned = orders.keyBy('owned', (_, id) => `k${Number.parseInt(id, 10) >> 1}`);
      totals(({ amount }) => `${amount}`)(owned, undefined as never);
    },
    { stateBytesMax: 60_000 },
  );
  for (let batch = 0; batch < 40; batch++) {
    const ids = Array.from({ length: 20 }, (_, i) => 20 * batch + i);
    app.set(Object.fromEntries(ids.map((id) => [id, { owner: 'ada', amount: id }])));
    app.set(Object.fromEntries(ids.map((id) => [id, null])));
  }
  expect(app.page()).toEqual({});
});

test('any sequence of changes, deployments and resets ends in the result of the last query', async () => {
  const order = fc.record({
    owner: fc.constantFrom('ada', 'bob', 'eve'),
    amount: fc.integer({ min: 1, max: 6 }),
  });
  const version = fc.record({
    least: fc.nat(4),
    factor: fc.integer({ min: 1, max: 2 }),
    shape: fc.constantFrom('rows', 'keyed', 'grouped'),
    reset: fc.boolean(),
    rows: fc.dictionary(fc.constantFrom(...'12345678'), fc.option(order, { freq: 3 })),
  });
  await fc.assert(
    fc.property(fc.array(version, { minLength: 1, maxLength: 6 }), (versions) => {
      const app = new Deployments(above(0));
      const input: Record<string, Order | null> = {};
      for (const { least, factor, shape, reset, rows } of versions) {
        const keyOf = ({ owner, amount }: Order) => `${owner}${amount % factor}`;
        const scale = (row: Order) => ({ ...row, amount: row.amount * (factor + 1) });
        app.deploy(
          (orders, driver) => {
            const kept = orders.filter(({ amount }) => amount > least).map(scale);
            if (shape === 'grouped') totals(keyOf)(kept, driver);
            else amounts(shape === 'keyed' ? kept.keyBy('keyed', keyOf) : kept).to('out');
          },
          { reset },
        );
        app.set(rows);
        Object.assign(input, rows);
        const expected: Record<string, number> = {};
        for (const [id, given] of Object.entries(input)) {
          if (!given || given.amount <= least) continue;
          const row = scale(given);
          if (shape === 'grouped') expected[keyOf(row)] = (expected[keyOf(row)] ?? 0) + row.amount;
          else expected[shape === 'keyed' ? keyOf(row) : id] ??= row.amount;
        }
        expect(app.page()).toEqual(expected);
      }
    }),
    { numRuns: 150 },
  );
});
