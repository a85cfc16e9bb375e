/** Joins and windows over the topics of a source, which the driver plays. */

import { expect, test } from 'vitest';
import { count, TestDriver, tumbling } from '../../../src/streams/index.ts';

const HOUR = 3_600_000;
const NOW = 1_798_000_000_000;
const at = (micros: number) => (NOW * 1000 + micros) / 1000;
const values = (driver: TestDriver) => driver.read('out').map(({ value }) => value);
const driverOf = (views = true) => new TestDriver({ views, partitions: 3, now: NOW });

test('an as-of join orders the commits of one millisecond, also behind a repartition topic', () => {
  const driver = driverOf();
  driver
    .stream<number>('payments')
    .keyBy(() => 'tea')
    .join('priced', driver.table<number>('prices'), (payment, price) => [payment, price])
    .to('out');
  driver.progress(['payments', 'prices'], { time: 0 });
  const ids = [1, 2, 3, 4];
  driver.send(
    'payments',
    ids.map((id) => ({ key: id, value: id, timestamp: at(2 * id + 1) })),
  );
  driver.restart();
  driver.send(
    'prices',
    [...ids, 5].map((id) => ({ key: 'tea', value: 100 * id, timestamp: at(2 * id) })),
  );
  expect(values(driver)).toEqual([]);
  driver.restart();
  driver.progress(['payments', 'prices'], { time: at(10) });
  expect(values(driver)).toEqual(ids.map((id) => [id, 100 * id]));
});

test.each(['as-of', 'loaded'] as const)('a join (%s) waits for the snapshot of its table', (table) => {
  const driver = driverOf();
  driver
    .stream<number>('orders')
    .leftJoin('named', driver.table<string>('customers'), (_, name) => name, { table })
    .to('out');
  driver.progress(['orders', 'customers'], { snapshot: true });
  driver.send('orders', { key: 'a', value: 1, timestamp: at(1) });
  driver.progress('orders', { time: at(1) });
  driver.send('customers', { key: 'a', value: 'ada', timestamp: at(2) });
  expect(values(driver)).toEqual([]);
  driver.progress(['orders', 'customers'], { time: at(3) });
  expect(values(driver)).toEqual(['ada']);
});

test('a row that is inserted after the snapshot does not apply to earlier records', () => {
  const driver = driverOf();
  driver
    .stream<number>('orders')
    .leftJoin('named', driver.table<string>('customers'), (_, name) => name ?? 'none')
    .to('out');
  driver.progress(['orders', 'customers'], { snapshot: true });
  driver.progress('customers', { time: at(3) });
  driver.send('customers', { key: 'a', value: 'ada', timestamp: at(4) });
  driver.send('orders', { key: 'a', value: 1, timestamp: at(1) });
  expect(values(driver)).toEqual(['none']);
});

test('windows over a column count every row of a snapshot in key order', () => {
  const driver = driverOf();
  driver
    .stream<number>('orders', { timestamp: (ms) => ms })
    .groupBy(() => 'all')
    .window(tumbling({ hours: 1 }))
    .aggregate('hourly', count())
    .final()
    .map(({ value }) => value)
    .to('out');
  driver.progress('orders', { snapshot: true });
  for (let id = 0; id < 50; id++)
    driver.send('orders', { key: id, value: ((id * 7) % 5) * HOUR, timestamp: at(id) });
  expect(values(driver)).toEqual([]);
  driver.progress('orders', { time: at(50) });
  expect(values(driver)).toEqual([10, 10, 10, 10]);
  expect(driver.metrics().recordsLate).toBe(0);
});

test('the watermark of an idle database closes a window over commit times, whose bounds are whole', () => {
  const driver = driverOf();
  driver
    .stream('orders')
    .groupByKey()
    .window(tumbling({ seconds: 1 }))
    .aggregate('n', count())
    .final()
    .to('out');
  driver.progress('orders', { time: 0 });
  driver.send('orders', { key: 'a', value: 1, timestamp: at(999_999) });
  driver.progress('orders', { time: at(999_999) });
  expect(values(driver)).toEqual([]);
  driver.progress('orders', { time: NOW + 1000 });
  expect(values(driver)).toMatchObject([{ start: NOW, end: NOW + 1000, value: 1 }]);
});

test.each([true, false])('a quiet partition follows the others after groupByKey with views: %s', (views) => {
  const driver = driverOf(views);
  const sales = driver.stream<number>('sales');
  sales
    .groupByKey()
    .window(tumbling({ minutes: 1 }))
    .aggregate('n', count())
    .final()
    .to('out');
  sales.leftJoin('paid', driver.stream('payments'), (sale) => sale, { within: { minutes: 1 } }).to('unpaid');
  driver.send('sales', { key: 'a', value: 1, timestamp: 0 });
  driver.send('sales', { key: 'b', value: 2, timestamp: HOUR });
  expect(driver.read('out')).toHaveLength(Number(views));
  expect(driver.read('unpaid')).toHaveLength(Number(views));
});

test.each([
  [true, 0],
  [false, 1],
])('idle waits while a busy input is slower than the wall clock, with views: %s', (views, late) => {
  const driver = new TestDriver({ views });
  driver
    .stream<boolean>('readings')
    .filter((isAlarm) => isAlarm)
    .groupByKey()
    .window(tumbling({ seconds: 5, idle: { seconds: 2 } }))
    .aggregate('alarms', count())
    .final()
    .to('out');
  for (let second = 0; second < 9; second++) {
    driver.send('readings', { key: 'a', value: second % 8 === 0, timestamp: 500 * second });
    driver.advance({ seconds: 1 });
  }
  expect(driver.metrics().recordsLate).toBe(late);
  driver.advance({ seconds: 5 });
  expect(values(driver)).toMatchObject([{ value: 2 - late }]);
});
