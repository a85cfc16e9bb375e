/**
 * `make bench ONLY=large-view [RECORDS=1000000]`: runs the application of the live views guide on a tenth of the orders,
 * and then on all of them, with ten orders per customer. It has the heap that Node.js chooses in a container of
 * 512 MiB. PostgreSQL's own queries judge all three outputs.
 */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { json, Odradek } from '../../src/client/node.ts';
import type { StreamsMetrics } from '../../src/streams/index.ts';
import { SinkProcess } from '../connectors/sinks/sink-process.ts';
import { Postgres } from '../counterparts/postgres.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const ROWS = Math.ceil(numberSetting('RECORDS', 1_000_000) / 100) * 100;
const STEP_ROWS = 10_000;
const SALES = 'orders o JOIN customers c ON c.id = customer';

type Costs = StreamsMetrics & Record<'peakMiB' | 'cpuSeconds' | 'stallMs' | 'bytesRead', number>;
type Sale = { id: number; price: string; name: string; country: string };

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const { cluster, dir } = await temporaryCluster([], 1);
await cluster.up();
const client = new Odradek({ edition: 2027, bootstrap: cluster.bootstrap });
const postgres = await Postgres.start();
const db = new pg.Client(postgres.url);
await db.connect();
await db.query(`CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, country text);
  CREATE TABLE orders (id int PRIMARY KEY, customer int, price numeric(10, 2));
  ALTER TABLE customers REPLICA IDENTITY FULL; ALTER TABLE orders REPLICA IDENTITY FULL; SELECT setseed(0)`);
for (const name of ['revenue', 'leaders', 'own-orders', 'shop.public.orders', 'shop.public.customers'])
  await client.admin().createTopic({ name, configs: { 'cleanup.policy': 'compact' } });
const config = {
  edition: 2027,
  name: 'shop',
  url: postgres.url,
  format: 'rows',
  tables: ['customers', 'orders'],
};
const source = new SinkProcess('postgres', cluster.bootstrap, config, {}, 'source');
const revenue = client.table('revenue', { value: json<{ orders: number; total: string }>() });
const leaders = client.table('leaders', { value: json<{ key: string }>() });
const stateDirectory = join(dir, 'state');
let orders = 0;
let customers = 0;

async function addOrders(count: number): Promise<void> {
  await db.query(`INSERT INTO orders SELECT i, 1 + floor(random() * ${customers}), random() * 1000
    FROM generate_series(${orders + 1}, ${orders + count}) i`);
  orders += count;
}

/** Runs the application until it has no work left, and returns its costs. */
async function run(): Promise<Costs & { shownMs: number }> {
  const startMs = performance.now();
  const child = fork('test/bench/streams/guide-view.mjs', [`${cluster.bootstrap}`], {
    execArgv: ['--max-old-space-size=256', ...(process.env.PROFILE ? ['--cpu-prof'] : [])],
    env: { ...process.env, STATE_DIRECTORY: stateDirectory },
  });
  const exited = once(child, 'exit').then(([code]) => assert.equal(code, 0, 'the application has failed'));
  const costs = async (): Promise<Costs> => {
    child.send('');
    return (await once(child, 'message'))[0];
  };
  const shown = (): number => [...revenue].reduce((sum, [, row]) => sum + row.orders, 0);
  for (let i = 1; shown() !== orders; i++) {
    await sleep(20);
    if (i % 1_500 !== 0) continue;
    const { peakMiB, cpuSeconds } = await costs();
    console.error(
      `${shown()} of ${orders} orders, ${Math.round(peakMiB)} MiB, ${Math.round(cpuSeconds)} CPU seconds`,
    );
  }
  const shownMs = performance.now() - startMs;
  let last = await costs();
  for (let quiet = 0; quiet < 3;) {
    await sleep(300);
    const before = last.recordsProcessed;
    last = await costs();
    const isIdle = last.tasks.every(({ lag, isRefreshing }) => lag === 0 && !isRefreshing);
    quiet = isIdle && last.recordsProcessed === before ? quiet + 1 : 0;
  }
  child.disconnect();
  await exited;
  return { ...last, shownMs };
}

async function judge(): Promise<void> {
  const rowsOf = async (text: string) => (await db.query({ text, rowMode: 'array' })).rows;
  assert.deepEqual(
    [...revenue].map(([country, row]) => [country, row.orders, row.total]).sort(),
    (await rowsOf(`SELECT country, count(*)::int, sum(price) FROM ${SALES} GROUP BY 1`)).sort(),
  );
  assert.deepEqual(
    Array.from({ length: 10 }, (_, i) => [leaders.get(`${i + 1}`)?.key]),
    await rowsOf('SELECT id::text COLLATE "C" FROM orders ORDER BY price DESC, 1 LIMIT 10'),
  );
  // No order is ever updated, so each has exactly one record.
  const consumer = client.consumer({ from: 'earliest', value: json<Sale>() });
  await consumer.assign('own-orders');
  let checksum = 0;
  for await (const { key, value } of consumer.untilEnd()) {
    const text = `${Buffer.from(key ?? '')} ${value?.price} ${value?.name} ${value?.country}`;
    checksum += Number.parseInt(hash('md5', text).slice(0, 7), 16);
  }
  await consumer.close();
  const text = "concat_ws(' ', customer || '/' || o.id, price, name, country)";
  assert.deepEqual(
    [[`${checksum}`]],
    await rowsOf(`SELECT sum(('x' || left(md5(${text}), 7))::bit(28)::int) FROM ${SALES}`),
  );
}

async function measure(rows: number): Promise<void> {
  await db.query(`INSERT INTO customers SELECT i, left(md5(i::text), 8), 'C' || chr(65 + i % 26)
    FROM generate_series(${customers + 1}, ${rows / 10}) i`);
  customers = rows / 10;
  const added = rows - orders;
  while (orders < rows) await addOrders(Math.min(STEP_ROWS, rows - orders));
  const report = (figures: Record<string, number>): void => {
    for (const [name, figure] of Object.entries(figures))
      console.log(`${rows} rows: ${name}: ${Math.round(figure)}`);
  };
  const load = await run();
  report({
    'peak memory, MiB': load.peakMiB,
    'state per row, bytes': (load.stateDiskBytes ?? load.stateBytes) / rows,
    'CPU time per row, µs': (1e6 * load.cpuSeconds) / added,
    'longest stall, ms': load.stallMs,
  });
  await addOrders(1);
  const restart = await run();
  await judge();
  report({
    'restart to the first update, ms': restart.shownMs,
    'restart, CPU ms': 1_000 * restart.cpuSeconds,
    'restart, kB read': restart.bytesRead / 1_000,
  });
  rmSync(stateDirectory, { recursive: true, force: true });
  await addOrders(1);
  const restore = await run();
  await judge();
  report({
    'restore, CPU seconds': restore.cpuSeconds,
    'restore, bytes read per row': restore.bytesRead / rows,
    'restore, peak memory, MiB': restore.peakMiB,
  });
}

try {
  for (const rows of [ROWS / 10, ROWS]) await measure(rows);
} finally {
  await Promise.all([source.remove(), client.close(), db.end()]);
  await postgres.stop();
}
process.exit();
