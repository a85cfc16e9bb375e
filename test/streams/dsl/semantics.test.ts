import { expect, test } from 'vitest';
import * as library from '../../../src/streams/index.ts';
import { CASES, resultOf } from '../released/operators.ts';

test.each(Object.entries(CASES))('%s follows the option semantics', (_, each) => {
  expect(resultOf(each, library, { semantics: 1 })).toEqual(each[1]);
  expect(resultOf(each, library)).toEqual(each[2]);
});

test.each([
  [{}, ['Ada']],
  [{ table: 'as-of' }, []],
  [{ grace: 0 }, []],
] as const)('with semantics 1, a join with the options %j finds the newer rows %j', (options, names) => {
  const driver = new library.TestDriver({ semantics: 1 });
  driver
    .stream('orders')
    .join('named', driver.table('customers'), (_, name) => name, options)
    .to('out');
  driver.send('customers', { key: 'a', value: 'Ada', timestamp: 9 });
  driver.send('orders', { key: 'a', value: 1, timestamp: 1 });
  expect(driver.read('out').map(({ value }) => value)).toEqual(names);
});

test('other semantics are rejected', () => {
  expect(() => new library.TestDriver({ semantics: 3 as never })).toThrow(/semantics must be 1 or 2/);
});
