/**
 * Measures the time from a commit in PostgreSQL to a page's table, on an otherwise idle system: through the source, a
 * foreign-key join and a group, with and without `consistent`. One node, three partitions, and one instance.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { json, Odradek } from '../../src/client/node.ts';
import { streams, sum } from '../../src/streams/index.ts';
import { SinkProcess } from '../connectors/sinks/sink-process.ts';
import { Postgres } from '../counterparts/postgres.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const PARTITIONS = 3;
const ORDERS = 1_000;
const WARM_UPS = 5;
const SAMPLES = numberSetting('ROUNDS', 50);
/** The pause before a sample varies, so that the commits do not fall into step with a timer. */
const PAUSE_MS = { min: 500, spread: 500 };
const TIMEOUT_MS = 120_000;
const TOPICS = { orders: 'shop.public.orders', customers: 'shop.public.customers' };

const { cluster } = await temporaryCluster([], 1);
await cluster.up();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const postgres = await Postgres.start();
const db = new pg.Client(postgres.url);
await db.connect();
await db.query(`CREATE TABLE customers (id int PRIMARY KEY, region text);
  ALTER TABLE customers REPLICA IDENTITY FULL;
  CREATE TABLE orders (id serial PRIMARY KEY, customer int, cents int);
  INSERT INTO customers SELECT i, 'eu' FROM generate_series(0, 99) i;
  INSERT INTO orders (customer, cents) SELECT i % 100, 1 FROM generate_series(1, ${ORDERS}) i`);
for (const name of Object.values(TOPICS))
  await client
    .admin()
    .createTopic({ name, partitions: PARTITIONS, configs: { 'cleanup.policy': 'compact' } });
const config = { name: 'shop', url: postgres.url, format: 'rows', tables: Object.keys(TOPICS) };
const source = new SinkProcess('postgres', cluster.bootstrap, config, {}, 'source');
let total = ORDERS;

async function measure(name: string, consistent: boolean): Promise<Record<string, number>> {
  console.log(`Measuring ${name}`);
  await client
    .admin()
    .createTopic({ name, partitions: PARTITIONS, configs: { 'cleanup.policy': 'compact' } });
  const app = streams(client, { applicationId: name, views: true, consistent });
  const customers = app.captured<{ region: string }>(TOPICS.customers);
  app
    .captured<{ customer: number; cents: number }>(TOPICS.orders)
    .join('located', customers, ({ cents }, { region }) => ({ cents, region }), {
      on: (order) => order.customer,
    })
    .groupBy(({ region }) => region)
    .aggregate(
      'revenue',
      sum(({ cents }) => cents),
    )
    .to(name);
  const running = app.run();
  const page = new Odradek({ bootstrap: cluster.bootstrap });
  const table = page.table(name, { value: json<number>() });
  const shown = (): Promise<unknown> =>
    Promise.race([
      new Promise<void>((resolve) => {
        const check = (): void => {
          if (table.get('eu') !== total) return;
          stop();
          resolve();
        };
        const stop = table.subscribe(check);
        queueMicrotask(check);
      }),
      running,
      sleep(TIMEOUT_MS).then(() =>
        Promise.reject(
          new Error(`the page does not show ${total}: ${JSON.stringify(app.metrics())}\n${source.log}`),
        ),
      ),
    ]);
  try {
    await shown();
    const samples: number[] = [];
    while (samples.length < WARM_UPS + SAMPLES) {
      await db.query(`BEGIN; INSERT INTO orders (customer, cents) VALUES (${total++ % 100}, 1)`);
      await sleep(PAUSE_MS.min + Math.random() * PAUSE_MS.spread);
      const startMs = performance.now();
      await Promise.all([db.query('COMMIT'), shown()]);
      samples.push(performance.now() - startMs);
    }
    const sorted = samples.slice(WARM_UPS).sort((a, b) => a - b);
    const percentile = (share: number): number =>
      Math.round(sorted[Math.floor(share * SAMPLES)] ?? Number.NaN);
    return { 'median ms': percentile(0.5), 'p90 ms': percentile(0.9) };
  } finally {
    await Promise.all([page.close(), app.close()]);
  }
}

try {
  console.table({ views: await measure('views', false), consistent: await measure('consistent', true) });
} finally {
  await Promise.all([source.remove(), client.close(), db.end()]);
  await postgres.stop();
}
process.exit();
