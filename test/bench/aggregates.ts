/** The CPU time to insert and then update every row of one group of a table, for each kind of aggregate (RECORDS=1000). */

import {
  type Aggregator,
  count,
  countDistinct,
  fold,
  max,
  sum,
  TestDriver,
  top,
} from '../../src/streams/index.ts';
import { numberSetting } from './settings.ts';

type Row = { n: number; price: string };

const rows = numberSetting('RECORDS', 1_000);
const rowsPerCommit = rows > 1_000 ? 1_000 : 1;
const n = (row: Row) => row.n;

const aggregates: Record<string, Aggregator<Row, unknown>> = {
  count: count(),
  sum: sum((row: Row) => row.price),
  countDistinct: countDistinct(n),
  max: max(n),
  top: top(10, n),
};
// Its time grows with the square of the rows.
if (rows <= 10_000)
  aggregates.fold = fold<Row, number[]>({
    initial: [],
    add: (all, row) => [...all, row.n],
    subtract: (all, row) => all.toSpliced(all.indexOf(row.n), 1),
  });

for (const [name, aggregate] of Object.entries(aggregates)) {
  const driver = new TestDriver({ views: name !== 'fold' });
  driver
    .table<Row>('in')
    .groupBy(() => 'all')
    .aggregate('result', aggregate)
    .to('out');
  let seed = 1;
  const randomRow = (): Row => {
    seed = (seed * 48_271) % 2_147_483_647;
    return { n: seed, price: (seed / 100).toFixed(2) };
  };
  const writeAll = (): string => {
    const start = process.cpuUsage();
    for (let first = 0; first < rows; first += rowsPerCommit) {
      driver.send(
        'in',
        Array.from({ length: rowsPerCommit }, (_, i) => ({ key: first + i, value: randomRow() })),
      );
      driver.read('out');
    }
    const { user, system } = process.cpuUsage(start);
    return `${((user + system) / 1e6).toFixed(2)} s`;
  };
  console.log(`${name}: insert ${writeAll()}, update ${writeAll()}`);
}
