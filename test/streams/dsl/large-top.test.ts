import { expect, test } from 'vitest';
import { TestDriver } from '../../../src/streams/index.ts';
import { watchSets } from './support.ts';

const ROWS = 4_500;

test.each<[string, (i: number) => number]>([
  ['rising', (i) => i],
  ['falling', (i) => -i],
  ['scattered', (i) => (i * 7_919) % 1_000],
])('a leaderboard of %s scores stays right until its table is empty', (_, scoreOf) => {
  const driver = new TestDriver({ views: true });
  driver
    .table<number>('scores')
    .top('best', 2, (score) => score)
    .to('out');
  const shown = new Map();
  let rows = Array.from({ length: ROWS }, (_, i) => ({ key: `${i}`, value: scoreOf(i) }));
  driver.send('scores', rows);
  rows.sort((a, b) => b.value - a.value || (a.key < b.key ? -1 : 1));
  while (rows.length > 0) {
    // Deleting the leader last makes one transaction skip the rows that it has deleted itself.
    const gone = new Set(rows.filter((_, i) => i < 700 || i % 9 === 0).reverse());
    rows = rows.filter((row) => !gone.has(row));
    driver.send(
      'scores',
      [...gone].map(({ key }) => ({ key, value: null })),
    );
    for (const { key, value } of driver.read('out')) shown.set(key, value);
    expect([shown.get('1'), shown.get('2')]).toEqual(
      [1, 2].map((rank) => (rows[rank - 1] ? { rank, ...rows[rank - 1] } : null)),
    );
    driver.restart();
  }
});

test('a row far behind the leaders costs one read and one write', () => {
  const driver = new TestDriver({ views: true });
  driver
    .table<number>('scores')
    .top('best', 2, (score) => score)
    .to('out');
  driver.send(
    'scores',
    Array.from({ length: 2_500 }, (_, i) => ({ key: `${i}`, value: i })),
  );
  const sets = watchSets();
  driver.send('scores', [{ key: 'late', value: 7 }]);
  expect([sets.reads(), sets.writes()]).toEqual([1, 1]);
});
