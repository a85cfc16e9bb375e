/** Nine TPC-H queries as views, compared with a batch answer while all tables change. Dates are day numbers. */

import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  ascending,
  count,
  decimal,
  mean,
  min,
  type StreamsBuilder,
  sum,
  TestDriver,
} from '../../../src/streams/index.ts';
import { foldOutput, groupBy } from './support.ts';

const upTo = (max: number) => fc.integer({ min: 1, max });
const hundredths = (max: number) => fc.nat(max).map((n) => (n / 100).toFixed(2));
const ROWS = {
  nations: fc.record({ id: upTo(3), region: fc.constantFrom('ASIA', 'ASIA', 'EUROPE') }),
  suppliers: fc.record({ id: upTo(3), nation: upTo(3) }),
  customers: fc.record({
    id: upTo(6),
    nation: upTo(3),
    segment: fc.constantFrom('BUILDING', 'BUILDING', 'AUTO'),
  }),
  parts: fc.record({ id: upTo(4), color: fc.constantFrom('green', 'green', 'red') }),
  offers: fc.record({ part: upTo(4), supplier: upTo(3), cost: fc.constantFrom('9.90', '19.90', '100.00') }),
  orders: fc.record({ id: upTo(12), customer: upTo(6), date: upTo(100), priority: fc.option(upTo(3)) }),
  lines: fc.record({
    id: upTo(60),
    order: upTo(12),
    part: upTo(4),
    supplier: upTo(3),
    qty: upTo(50),
    price: hundredths(99_999),
    discount: hundredths(10),
    tax: hundredths(8),
    flag: fc.constantFrom('A', 'R'),
    status: fc.constantFrom('F', 'O'),
    ship: upTo(100),
    commit: upTo(100),
    receipt: upTo(100),
  }),
};

type Name = keyof typeof ROWS;
type Row<N extends Name> = (typeof ROWS)[N] extends fc.Arbitrary<infer R> ? R : never;
type Line = Row<'lines'>;
type Database = { [N in Name]: Row<N>[] };

// biome-ignore format: the last test counts the lines of each query, filled to 110 columns
function defineViews(app: StreamsBuilder): void {
  const table = <N extends Name>(name: N) => app.table<Row<N>>(name);
  const [nations, suppliers, customers] = [table('nations'), table('suppliers'), table('customers')];
  const [parts, orders, lines] = [table('parts'), table('orders'), table('lines')];
  const offers = app.captured<Row<'offers'>, object>('offers', { primaryKey: ['part', 'supplier'] });
  const net = (l: Line) => decimal(1).minus(l.discount).times(l.price);

  // q1
  lines.filter((l) => l.ship < 90).groupBy((l) => l.flag + l.status).aggregate('q1', { qty: sum((l) => l.qty),
    base: sum((l) => l.price), net: sum(net), charge: sum((l) => decimal(1).plus(l.tax).times(net(l))),
    n: count(), q: mean((l) => l.qty), p: mean((l) => l.price), d: mean((l) => l.discount) }).to('q1');

  // q2
  const asian = suppliers.join('asian', nations, (s, n) => (n.region === 'ASIA' ? s : null),
    { on: (s) => s.nation });
  const local = offers.join('local', asian, (o) => o, { on: (o) => o.supplier });
  const lowest = local.groupBy((o) => o.part).aggregate('lowest', min((o) => o.cost));
  local.join('q2', lowest, (o, cost) => (o.cost === cost ? cost : null), { on: (o) => o.part }).to('q2');

  // q3
  const revenue = lines.filter((l) => l.ship > 30).groupBy((l) => l.order).aggregate('revenue', sum(net));
  const builders = customers.filter((c) => c.segment === 'BUILDING');
  orders.filter((o) => o.date < 70).join('built', builders, (o) => o, { on: (o) => o.customer })
    .join('unshipped', revenue, (o, revenue) => ({ revenue, date: o.date }))
    .top('q3', 3, (o) => [o.revenue, ascending(o.date)]).to('q3');

  // q4
  const late = lines.filter((l) => l.commit < l.receipt).groupBy((l) => l.order).aggregate('late', count());
  orders.filter((o) => o.date < 70).join('delayed', late, (o) => o)
    .groupBy((o) => o.priority).aggregate('q4', count()).to('q4');

  // q5
  const asia = nations.filter((n) => n.region === 'ASIA');
  const buyers = customers.join('buyers', asia, (c) => c.nation, { on: (c) => c.nation });
  const bought = orders.filter((o) => o.date < 90).join('bought', buyers, (_, nation) => nation,
    { on: (o) => o.customer });
  lines.join('sold', bought, (l, nation) => ({ ...l, nation }), { on: (l) => l.order })
    .join('domestic', suppliers, (l, s) => (s.nation === l.nation ? l : null), { on: (l) => l.supplier })
    .groupBy((l) => l.nation).aggregate('q5', sum(net)).to('q5');

  // q9
  lines.join('green', parts.filter((p) => p.color === 'green'), (l) => l, { on: (l) => l.part })
    .join('profit', offers, (l, o) => ({ ...l, profit: net(l).minus(decimal(o.cost).times(l.qty)) }),
      { on: ({ part, supplier }) => ({ part, supplier }) })
    .join('origin', suppliers, (l, s) => ({ ...l, nation: s.nation }), { on: (l) => l.supplier })
    .join('dated', orders, (l, o) => ({ ...l, year: Math.floor(o.date / 50) }), { on: (l) => l.order })
    .groupBy((l) => [l.nation, l.year]).aggregate('q9', sum((l) => l.profit)).to('q9');

  // q13
  const placed = orders.filter((o) => o.priority !== 1).groupBy((o) => o.customer).aggregate('n', count());
  customers.leftJoin('placed', placed, (_, n) => n ?? 0).groupBy((n) => n).aggregate('q13', count()).to('q13');

  // q17
  const usual = lines.groupBy((l) => l.part).aggregate('usual', mean((l) => l.qty))
    .join('branded', parts, (qty, p) => (p.color === 'green' ? qty : null));
  lines.join('small', usual, (l, qty) => (l.qty < 0.5 * qty ? l : null), { on: (l) => l.part })
    .groupBy(() => 'all').aggregate('q17', sum((l) => l.price)).to('q17');

  // q18
  const large = lines.groupBy((l) => l.order).aggregate('qty', sum((l) => l.qty)).filter((qty) => qty > 60);
  orders.join('large', large, (o, qty) => ({ ...o, qty }))
    .join('owned', customers, (o, c) => ({ ...o, segment: c.segment }), { on: (o) => o.customer })
    .keyBy('q18', (o) => `${o.customer}/${o.id}`).to('q18');
}

const total = <T>(items: T[], of: (item: T) => number) => items.reduce((sum, item) => sum + of(item), 0);
const cents = (text: string) => Math.round(Number(text) * 100);
const text = (units: number, scale: number) => (units / 10 ** scale).toFixed(scale);
const netOf = (l: Line) => cents(l.price) * (100 - cents(l.discount));
const near = (mean: number) => expect.toSatisfy((given: string) => Math.abs(Number(given) - mean) < 1e-9);

function grouped<T>(items: T[], keyOf: (item: T) => unknown, of: (group: T[]) => unknown) {
  return [...groupBy(items, (item) => `${keyOf(item) ?? '\\N'}`)].map(([key, group]) => [key, of(group)]);
}

function batchAnswers(db: Database): Record<string, unknown[][]> {
  const find = <T extends { id: number }>(rows: T[], id?: number) => rows.find((row) => row.id === id);
  const isAsian = (row?: { nation: number }) => find(db.nations, row?.nation)?.region === 'ASIA';
  const lines = db.lines.map((l) => ({
    ...l,
    o: find(db.orders, l.order),
    s: find(db.suppliers, l.supplier),
    c: find(db.customers, find(db.orders, l.order)?.customer),
    isGreen: find(db.parts, l.part)?.color === 'green',
    offer: db.offers.find((o) => o.part === l.part && o.supplier === l.supplier),
  }));
  const linesOf = (order: { id: number }) => lines.filter((l) => l.order === order.id);
  const local = db.offers.filter((o) => isAsian(find(db.suppliers, o.supplier)));
  const meanQty = (all: Line[]) => total(all, (l) => l.qty) / all.length;
  return {
    q1: grouped(
      lines.filter((l) => l.ship < 90),
      (l) => l.flag + l.status,
      (all) => ({
        qty: total(all, (l) => l.qty),
        base: text(
          total(all, (l) => cents(l.price)),
          2,
        ),
        net: text(total(all, netOf), 4),
        charge: text(
          total(all, (l) => netOf(l) * (100 + cents(l.tax))),
          6,
        ),
        n: all.length,
        q: meanQty(all),
        p: near(total(all, (l) => Number(l.price)) / all.length),
        d: near(total(all, (l) => Number(l.discount)) / all.length),
      }),
    ),
    q2: local
      .filter((o) => !local.some((other) => other.part === o.part && cents(other.cost) < cents(o.cost)))
      .map(({ part, supplier, cost }) => [JSON.stringify({ part, supplier }), cost]),
    q3: db.orders
      .filter((o) => o.date < 70 && find(db.customers, o.customer)?.segment === 'BUILDING')
      .map((o) => ({ key: `${o.id}`, date: o.date, open: linesOf(o).filter((l) => l.ship > 30) }))
      .filter(({ open }) => open.length > 0)
      .sort(
        (a, b) => total(b.open, netOf) - total(a.open, netOf) || a.date - b.date || (a.key < b.key ? -1 : 1),
      )
      .slice(0, 3)
      .map(({ key, date, open }, i) => [
        `${i + 1}`,
        { rank: i + 1, key, value: { revenue: text(total(open, netOf), 4), date } },
      ]),
    q4: grouped(
      db.orders.filter((o) => o.date < 70 && linesOf(o).some((l) => l.commit < l.receipt)),
      (o) => o.priority,
      (all) => all.length,
    ),
    q5: grouped(
      lines.filter(({ o, c, s }) => o && o.date < 90 && isAsian(c) && c?.nation === s?.nation),
      (l) => l.c?.nation,
      (all) => text(total(all, netOf), 4),
    ),
    q9: grouped(
      lines.filter((l) => l.isGreen && l.offer && l.s && l.o),
      (l) => `[${l.s?.nation},${Math.floor(Number(l.o?.date) / 50)}]`,
      (all) =>
        text(
          total(all, (l) => netOf(l) - 100 * cents(`${l.offer?.cost}`) * l.qty),
          4,
        ),
    ),
    q13: grouped(
      db.customers,
      (c) => db.orders.filter((o) => o.customer === c.id && o.priority !== 1).length,
      (all) => all.length,
    ),
    q17: grouped(
      lines.filter((l) => l.isGreen && l.qty < 0.5 * meanQty(lines.filter(({ part }) => part === l.part))),
      () => 'all',
      (all) =>
        text(
          total(all, (l) => cents(l.price)),
          2,
        ),
    ),
    q18: db.orders
      .map((o) => ({
        ...o,
        qty: total(linesOf(o), (l) => l.qty),
        segment: find(db.customers, o.customer)?.segment,
      }))
      .filter(({ qty, segment }) => qty > 60 && segment)
      .map((o) => [`${o.customer}/${o.id}`, o]),
  };
}

test('the views equal the batch answers after every round of changes', async () => {
  const driver = new TestDriver({ views: true, partitions: 3 });
  defineViews(driver);
  const names = Object.keys(ROWS) as Name[];
  const tables = new Map(names.map((name) => [name, new Map<string, unknown>()]));
  const outputs = new Map<string, Map<unknown, unknown>>();
  const answered = new Set<string>();
  for (let round = 0; round < 30; round++) {
    for (const [i, name] of names.entries()) {
      const change = fc.tuple<[Row<Name>, number]>(ROWS[name], fc.nat(5));
      const options = { seed: 7 * round + i, numRuns: name === 'lines' ? 15 : 3 };
      const records = (await fc.sample(fc.noBias(change), options)).map(([row, die]) => {
        const key = 'id' in row ? row.id : { part: row.part, supplier: row.supplier };
        if (die === 0) tables.get(name)?.delete(JSON.stringify(key));
        else tables.get(name)?.set(JSON.stringify(key), row);
        return { key, value: die === 0 ? null : row };
      });
      driver.send(name, records);
    }
    if (round % 10 === 5) driver.restart();
    const db = Object.fromEntries([...tables].map(([name, rows]) => [name, [...rows.values()]]));
    for (const [query, rows] of Object.entries(batchAnswers(db as Database))) {
      outputs.set(query, foldOutput(driver, query, outputs.get(query)));
      const view = Object.fromEntries(outputs.get(query) ?? []);
      expect(view, `${query} in round ${round}`).toEqual(Object.fromEntries(rows));
      if (rows.length > 0) answered.add(query);
    }
  }
  expect(answered.size).toBe(9);
});

test('each query is short', () => {
  const source = readFileSync(import.meta.filename, 'utf8');
  const queries = [...source.matchAll(/^ {2}\/\/ (q\d+)\n((?: .*\n)+)/gm)];
  const lengths = queries.map(([, name, code]) => [name, code.trimEnd().split('\n').length]);
  expect(Object.fromEntries(lengths)).toEqual({
    q1: 3,
    q2: 5,
    q3: 5,
    q4: 3,
    q5: 7,
    q9: 6,
    q13: 2,
    q17: 4,
    q18: 4,
  });
  // Each line is indented by two spaces.
  expect(queries.flatMap(([code]) => code.split('\n')).filter((line) => line.length > 112)).toEqual([]);
});
