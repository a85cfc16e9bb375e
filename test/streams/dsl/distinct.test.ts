import { expect, test } from 'vitest';
import { type DistinctOptions, TestDriver } from '../../../src/streams/dsl/index.ts';

/** Each record is written as `KEY ID TIME`, with `-` for no ID. */
function passed(options: DistinctOptions, records: string[], partitions = 3) {
  const driver = new TestDriver({ partitions });
  driver
    .stream<string>('in')
    .distinct('seen', (id) => (id === '-' ? null : id), options)
    .to('out');
  for (const [key, value, time] of records.map((record) => record.split(' '))) {
    driver.send('in', { key, value, timestamp: Number(time) });
    driver.restart();
  }
  return driver.read('out').map(({ key, value, timestamp }) => `${key} ${value} ${timestamp}`);
}

test('a record is dropped if its ID has passed within the time, under any key', () => {
  expect(
    passed({ within: 10 }, ['a x 0', 'b x 10', 'c y 10', 'd x 11', 'a x 21', 'a - 21', 'a - 21']),
  ).toEqual(['a x 0', 'c y 10', 'd x 11', 'a - 21', 'a - 21']);
});

test('perKey compares only the records of one key', () => {
  expect(passed({ within: 10, perKey: true }, ['a x 0', 'b x 1', 'a x 2'])).toEqual(['a x 0', 'b x 1']);
});

test('ordered keeps the earliest duplicate, in whatever order they arrive', () => {
  const records = ['a x 8', 'a x 0', 'a x 16', 'a y 100'];
  expect(passed({ within: 10, grace: 20 }, records, 1)).toEqual(['a x 8', 'a y 100']);
  expect(passed({ within: 10, grace: 20, ordered: true }, records, 1)).toEqual(['a x 0', 'a x 16']);
});

test('an ID is remembered for the time plus the grace period, and then forgotten', () => {
  const options = { within: 10, grace: 5 };
  expect(passed(options, ['a x 0', 'a y 15', 'a x 10'], 1)).toEqual(['a x 0', 'a y 15']);
  expect(passed(options, ['a x 0', 'a y 16', 'a x 10'], 1)).toEqual(['a x 0', 'a y 16', 'a x 10']);
});

test('distinct requires a time', () => {
  expect(() => passed(undefined as never, [])).toThrow(/within/);
});
