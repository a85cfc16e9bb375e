/** Behind a change of key, the versions of a row arrive in any order, and an as-of join must go by their timestamps. */

import { expect, test } from 'vitest';
import { partitionOf } from '../../../chaos/checker/event-time/cases.ts';
import { Prng } from '../../../chaos/sim/prng.ts';
import { TestDriver } from '../../../src/streams/dsl/index.ts';

interface Rate {
  readonly currency: string;
  readonly at: number;
  readonly isDeleted: boolean;
}

const CURRENCIES = ['chf', 'eur', 'usd'];

test('a table whose key has changed is joined as a batch query would join it', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const random = new Prng(`${seed}`);
    const rates: Rate[] = Array.from({ length: 40 }, (_, i) => ({
      currency: random.pick(CURRENCIES),
      at: i * 10,
      isDeleted: random.chance(0.2),
    }));
    const isShown = ({ at }: Rate) => at % 70 !== 0;
    const driver = new TestDriver({ partitions: 3 });
    const table = driver
      .stream<Rate>('rates')
      .keyBy((rate) => rate.currency)
      .map((rate) => (rate.isDeleted ? null : rate))
      .toTable('by-currency')
      .filter(isShown);
    driver
      .stream('orders')
      .leftJoin('priced', table, (_, rate) => ({ at: rate?.at ?? null }))
      .to('out');

    // Each partition is in order, and one is read after the other.
    const backlog = rates.map((value) => ({
      key: random.pick(['a', 'b', 'c', 'd', 'e', 'f']),
      value,
      timestamp: value.at,
    }));
    driver.send(
      'rates',
      backlog.toSorted((a, b) => partitionOf(a.key, 3) - partitionOf(b.key, 3)),
    );
    for (let timestamp = 5; timestamp < 450; timestamp += 10) {
      if (random.chance(0.1)) driver.restart();
      const key = random.pick(CURRENCIES);
      driver.send('orders', { key, value: 1, timestamp });
      const rate = rates.findLast(({ currency, at }) => currency === key && at <= timestamp);
      const at = rate && !rate.isDeleted && isShown(rate) ? rate.at : null;
      expect(driver.read('out'), `seed ${seed}`).toMatchObject([{ key, value: { at }, timestamp }]);
    }
    expect(driver.metrics().recordsLate).toBe(0);
  }
});

test('a row returns after a tombstone, whose timestamp is not an event time', () => {
  const driver = new TestDriver();
  const table = driver
    .stream<number>('rows', { tombstones: true, timestamp: (at) => at })
    .keyBy((_, key) => key?.toUpperCase())
    .toTable('upper');
  driver
    .stream('events')
    .join('joined', table, (_, row) => row)
    .to('out');
  driver.send(
    'rows',
    [10, null, 30].map((value) => ({ key: 'a', value, timestamp: 100 })),
  );
  driver.send('events', { key: 'A', value: 1, timestamp: 200 });
  expect(driver.read('out')).toMatchObject([{ value: 30 }]);
});
