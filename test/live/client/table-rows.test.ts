import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { newestOf } from '../../../src/core/protocol/keys/newest-record.ts';
import { DELETED_KEYS_MAX, TableRows } from '../../../src/live/client/table-rows.ts';

test('the rows do not depend on the order in which the partitions arrive', async () => {
  const write = fc.record({
    key: fc.constantFrom('a', 'b'),
    partition: fc.nat(2),
    timestamp: fc.nat(4),
    value: fc.option(fc.nat(), { nil: undefined, freq: 3 }),
  });
  await fc.assert(
    fc.property(fc.array(write), (writes) => {
      const log = writes.map((each, offset) => ({ ...each, offset }));
      const expected = ['a', 'b'].map((key) => newestOf(log.filter((each) => each.key === key))?.value);
      for (const order of [log, log.toSorted((a, b) => b.partition - a.partition)]) {
        const rows = new TableRows<number>();
        for (const record of order) rows.apply(record.key, record);
        expect([rows.values.get('a'), rows.values.get('b')]).toEqual(expected);
      }
    }),
  );
});

test('after the start of a log has advanced, the rows equal those of the remaining records', async () => {
  const write = fc.record({
    key: fc.constantFrom('a', 'b', 'c'),
    partition: fc.nat(1),
    timestamp: fc.nat(4),
    value: fc.option(fc.nat(), { nil: undefined, freq: 3 }),
  });
  await fc.assert(
    fc.property(fc.array(write), fc.array(fc.tuple(fc.nat(1), fc.nat(10))), (writes, starts) => {
      let log = writes.map((each, offset) => ({ ...each, offset }));
      const rowsOf = (records: typeof log) => {
        const rows = new TableRows<number>();
        for (const record of records) rows.apply(record.key, record);
        return rows;
      };
      const rows = rowsOf(log);
      const mirror = new Map<string, number | undefined>(rows.values);
      for (const [partition, start] of starts) {
        rows.expire(partition, start, (key, value) =>
          value === undefined ? mirror.delete(key) : mirror.set(key, value),
        );
        log = log.filter((each) => each.partition !== partition || each.offset >= start);
        expect([rows.values, mirror]).toEqual([rowsOf(log).values, rows.values]);
      }
    }),
  );
});

test('only the latest deletions are remembered, and no row is forgotten', () => {
  const rows = new TableRows<string>();
  rows.apply('revived', { partition: 0, offset: 0, timestamp: 2, value: undefined });
  rows.apply('revived', { partition: 0, offset: 1, timestamp: 2, value: 'new' });
  for (let i = 0; i <= DELETED_KEYS_MAX; i++)
    rows.apply(String(i), { partition: 0, offset: 2 + i, timestamp: 2, value: undefined });
  rows.trim();
  const older = { partition: 1, offset: 0, timestamp: 1, value: 'old' };
  expect(['revived', '0', '1'].map((key) => rows.apply(key, older))).toEqual(['new', 'old', undefined]);
});
