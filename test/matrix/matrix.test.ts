/** The rules by which the matrix judges a cell. */
import { readdirSync } from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { EVENTS } from './events/index.ts';
import { KNOWN_FAILURES, objectionsTo } from './known-failures.ts';
import { Ledger, sameRows } from './ledger.ts';

const rows = readdirSync('test/matrix/features').map((file) => file.replace('.long.test.ts', ''));

afterEach(() => vi.useRealTimers());

/** Item `n` is acknowledged, runs and finishes at the time `n + 1`. */
function ledgerOf(items: number): Ledger {
  vi.useFakeTimers();
  const ledger = new Ledger();
  for (let n = 0; n < items; n++) {
    vi.setSystemTime(n + 1);
    ledger.acknowledged(ledger.next());
    ledger.ran(n);
    ledger.finished(n);
  }
  return ledger;
}

test('a missing, repeated or invented item is a problem', () => {
  const ledger = ledgerOf(4);
  expect(ledger.exactlyOnce('rows', [3, 2, 1, 0])).toEqual([]);
  expect(ledger.exactlyOnce('rows', [0, 0, 2, 9])).toEqual([
    'rows: missing (2): 1, 3',
    'rows: unexpected (1): 9',
    'rows: repeated (1): 0',
  ]);
  expect(ledger.atLeastOnce('even', [0, 0, 1, 2], (n) => n % 2 === 0)).toEqual(['even: unexpected (1): 1']);
});

test('a loss excuses only what came after the recovery point', () => {
  const ledger = ledgerOf(4);
  ledger.mayLoseItemsAfter(2);
  ledger.mayRepeatWorkAfter(2);
  expect(ledger.exactlyOnce('rows', [0, 3, 3])).toEqual(['rows: missing (1): 1', 'rows: repeated (1): 3']);
  ledger.ran(2);
  expect([...ledger.problems]).toEqual([]);
  ledger.ran(1);
  expect([...ledger.problems]).toEqual(['finished work ran again']);
});

test('a rollback requires the later work again, and a deletion forbids all of it', () => {
  const ledger = ledgerOf(4);
  ledger.mustRepeatWorkAfter(2);
  expect([ledger.startedItems, ledger.finishedItems, ledger.required]).toEqual([
    [0, 1],
    [0, 1],
    [0, 1, 2, 3],
  ]);
  ledger.deleteAll();
  expect(ledger.atLeastOnce('rows', [1])).toEqual(['rows: unexpected (1): 1']);
});

test('tables are compared by key and value', () => {
  const [found, expected] = [
    { a: 1, b: [2], c: 3 },
    { a: 1, b: [3], d: 4 },
  ].map(Object.entries);
  expect(sameRows('t', found, expected)).toEqual([
    't: missing (1): d=4',
    't: unexpected (1): c=3',
    't: wrong (1): b=[2]',
  ]);
});

test('a cell fails the run with a problem that is not listed, or without one that is', () => {
  expect(objectionsTo(['rows: missing'], [/missing/])).toEqual([]);
  expect(objectionsTo(['rows: missing', 'rows: repeated'], [/missing/])).toEqual(['rows: repeated']);
  expect(objectionsTo([], [/missing/])).toEqual([expect.stringContaining('no longer appears')]);
});

test('every known failure names existing cells', () => {
  const all = rows.flatMap((row) => ['*', ...Object.keys(EVENTS)].map((event) => `${row}/${event}`));
  expect(all).toEqual(
    expect.arrayContaining(KNOWN_FAILURES.flatMap(({ cells, except = [] }) => [...cells, ...except])),
  );
});
