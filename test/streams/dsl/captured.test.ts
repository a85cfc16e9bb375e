/** `captured` and `capturedStream` on records as the source writes them. postgres-keys.long.test.ts uses the real one. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { TestDriver, type TestInput } from '../../../src/streams/index.ts';

interface Order {
  readonly id: number;
  readonly owner: string;
  readonly note?: string;
}

const header = (key: string, value: string) => ({ key, value: Buffer.from(value) });
const PLACEHOLDER = '__debezium_unavailable_value';
const event = (op: string, after: unknown) => ({ before: null, after, source: {}, op });

const put = (row: Order, timestamp = 0, key = `${row.owner}/${row.id}`): TestInput<unknown> => ({
  key,
  value: { id: row.id, owner: row.owner },
  timestamp,
  headers: [header('odradek.columns', 'rows;1;int4,text;0')],
});
const remove = (key: string, timestamp = 0): TestInput<unknown> => ({ key, value: null, timestamp });

function copying(options: { primaryKey?: string | string[] } = {}, views = true) {
  const driver = new TestDriver({ partitions: 3, views });
  driver.captured('orders', options).to('out');
  const rows = () =>
    Object.fromEntries(
      driver
        .rows('orders')
        .map(({ key, value }) => [typeof key === 'string' ? key : JSON.stringify(key), value]),
    );
  return { driver, rows };
}

test('a row whose record key changes ends right, in any order of the partitions and across restarts', async () => {
  const change = fc.tuple(fc.nat(1), fc.constantFrom('ada', 'bob', 'cy', null), fc.nat(1));
  await fc.assert(
    fc.property(
      fc.array(change, { maxLength: 12 }),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      fc.boolean(),
      (changes, choices, views) => {
        const table = new Map<number, Order>();
        const logs = new Map<unknown, TestInput<unknown>[]>();
        const append = (record: TestInput<unknown>) =>
          logs.set(record.key, [...(logs.get(record.key) ?? []), record]);
        let time = 0;
        for (const [id, owner, passed] of changes) {
          time += passed;
          const old = table.get(id);
          if (old && old.owner !== owner) append(remove(`${old.owner}/${id}`, time));
          if (owner === null) table.delete(id);
          else append(put(table.set(id, { id, owner }).get(id) as Order, time));
        }
        const { driver, rows } = copying({}, views);
        for (let open = [...logs.values()]; open.length > 0; open = open.filter((log) => log.length > 0)) {
          const choice = choices.next().value as number;
          driver.send('orders', open[choice % open.length].shift() as TestInput<unknown>);
          if (choice % 5 === 0) driver.restart();
        }
        expect(rows()).toEqual(Object.fromEntries(table));
        const written = new Map(driver.read('out').map(({ key, value }) => [key, value]));
        expect(Object.fromEntries([...written].filter(([, value]) => value))).toEqual(
          Object.fromEntries(table),
        );
      },
    ),
    { numRuns: 80 },
  );
});

test('an as-of join finds the version that arrives after the one under the next record key', () => {
  const driver = new TestDriver({ partitions: 3 });
  driver
    .stream('clicks')
    .join('owned', driver.captured<Order>('orders'), (_, { owner }) => owner)
    .to('out');
  driver.send('clicks', { key: 'other', value: 1, timestamp: 1 });
  const headers = [header('odradek.columns', 'rows;1;int4,text;0')];
  driver.send('orders', [
    { ...put({ id: 7, owner: 'bob' }, 20), headers },
    put({ id: 7, owner: 'ada' }, 10),
    remove('ada/7', 20),
  ]);
  driver.send(
    'clicks',
    [15, 25].map((timestamp) => ({ key: '7', value: 1, timestamp })),
  );
  expect(driver.read('out').map(({ value }) => value)).toEqual(['ada', 'bob']);
});

test('the tombstone of an outdated key form leaves the row, which is not written again', () => {
  const { driver, rows } = copying();
  const row = { id: 7, owner: 'ada' };
  driver.send('orders', [
    put(row, 1, '7'),
    { key: { id: 7 }, value: event('r', row), timestamp: 2 },
    remove('7', 3),
  ]);
  expect(rows()).toEqual({ 7: row });
  expect(driver.read('out')).toEqual([{ key: '7', value: row, timestamp: 1 }]);
});

test('a new primary key under the same record key replaces the old one', () => {
  const { driver, rows } = copying();
  const row = { id: 7, owner: 'ada' };
  driver.send('orders', [
    put(row),
    { ...put(row), headers: [header('odradek.columns', 'rows;2;int4,text;1,0')] },
  ]);
  expect(rows()).toEqual({ '{"id":7,"owner":"ada"}': row });
  driver.send('orders', remove('ada/7'));
  expect(rows()).toEqual({});
});

test('records without a description show their primary key, unless they have a template', () => {
  const { driver, rows } = copying();
  const row = { id: 7, owner: 'ada' };
  driver.send<unknown>('orders', [
    { key: '7', value: row },
    { key: { id: 8 }, value: event('c', { ...row, id: 8 }) },
    { key: { id: 9, owner: 'ada' }, value: { ...row, id: 9 } },
  ]);
  expect(Object.keys(rows())).toEqual(['7', '8', '{"id":9,"owner":"ada"}']);
  driver.send('orders', [
    remove('7'),
    { key: { id: 8 }, value: event('d', null) },
    { key: { id: 9, owner: 'ada' }, value: null },
  ]);
  expect(rows()).toEqual({});
  expect(() => driver.send('orders', { key: 'ada/7', value: row })).toThrow('set the option primaryKey');

  const named = copying({ primaryKey: 'id' });
  named.driver.send('orders', { key: 'ada/7', value: row });
  expect(named.rows()).toEqual({ 7: row });
});

test('an unchanged large value comes from the earlier row, or is reported', () => {
  const { driver, rows } = copying();
  const update = (id: number, owner: string, note: string) => ({ key: `${id}`, value: { id, owner, note } });
  driver.send('orders', [
    update(7, 'ada', 'large'),
    update(7, 'bob', PLACEHOLDER),
    update(8, 'cy', PLACEHOLDER),
  ]);
  expect(rows()).toEqual({ 7: { id: 7, owner: 'bob', note: 'large' }, 8: { id: 8, owner: 'cy' } });
  expect(driver.metrics().columnsMissing).toBe(1);
});

test('a column whose name is a number keeps its place in the description', () => {
  const { driver, rows } = copying();
  const headers = [header('odradek.columns', 'rows;1;int4,text;0')];
  driver.send(
    'orders',
    { key: 'a/7', value: '{"id":7,"1":"a"}', headers },
    { value: { serialize: (text: string) => Buffer.from(text) } },
  );
  expect(Object.keys(rows())).toEqual(['7']);
});

test('the stream has the rows under their primary keys, without deletes and the headers of the source', () => {
  const driver = new TestDriver();
  driver.capturedStream<Order>('orders', { timestamp: ({ id }) => id }).to('out');
  const [trace, first] = [header('traceparent', 'x'), put({ id: 7, owner: 'ada' })];
  driver.send('orders', [{ ...first, headers: [...(first.headers ?? []), trace] }, remove('ada/7')]);
  expect(driver.read('out')).toEqual([
    { key: '7', value: { id: 7, owner: 'ada' }, timestamp: 7, headers: [trace] },
  ]);
});
