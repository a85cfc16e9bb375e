/** Views go from PostgreSQL through streams to a page and to sinks. PostgreSQL's own result of each query is the judge. */

import { expect } from 'vitest';
import { json, type Table } from '../../../src/client/live/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import {
  removeSource,
  replaySource,
  type SourceConfig,
  source,
} from '../../../src/connectors/sources/index.ts';
import { count, min, type StreamsBuilder, streams, sum } from '../../../src/streams/index.ts';
import { startDatabase } from '../database.ts';
import { END_USER_CONFIG, grantOwnKeys, openPage } from '../end-users.ts';
import { sameRows } from '../ledger.ts';
import { MARKER } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

type Row = { id: number; customer: string; cents: number };

const TABLES = ['orders', 'payments', 'prices'];
const INPUTS = TABLES.map((table) => `shop.public.${table}`);
const SCHEMA = [...TABLES, 'large'].map(
  (table) => `
    CREATE TABLE ${table} (id int PRIMARY KEY, customer text NOT NULL, cents int NOT NULL);
    ALTER TABLE ${table} REPLICA IDENTITY FULL;`,
);

const TOTALS = `SELECT customer || '/total' AS key, json_build_object('orders', count(*), 'cents', sum(cents)) FROM orders GROUP BY 1`;

/** The query of each view, whose first column is the key. */
const VIEWS = {
  totals: TOTALS,
  plain: TOTALS,
  large: `SELECT customer || '/' || id AS key, to_json(orders) FROM orders WHERE cents >= 500`,
  owned: `SELECT customer || '/' || id AS key, cents FROM payments`,
  paid: 'SELECT id::text AS key, orders.cents FROM payments JOIN orders USING (id)',
  priced: 'SELECT id::text AS key, cents FROM payments',
};
const NAMES = Object.keys(VIEWS) as (keyof typeof VIEWS)[];
const ON_PAGE = ['totals', 'large', 'owned'] as const;
const IN_SINKS = {
  totals: `SELECT name, json_build_object('orders', orders, 'cents', cents) FROM totals`,
  large: `SELECT customer || '/' || id, to_json(large) FROM large`,
};

function defineViews(app: StreamsBuilder): void {
  const [orders, payments, prices] = INPUTS.map((topic) => app.captured<Row>(topic));
  const ownerAndId = ({ customer, id }: Row) => `${customer}/${id}`;
  orders
    .groupBy(({ customer }) => `${customer}/total`)
    .aggregate('totals', { orders: count(), cents: sum(({ cents }) => cents) })
    .to('totals');
  orders
    .filter(({ cents }) => cents >= 500)
    .keyBy('large', ownerAndId)
    .to('large');
  payments
    .keyBy('owned', ownerAndId)
    .map(({ cents }) => cents)
    .to('owned');
  payments.join('paid', orders, (_, order) => order.cents, { on: ({ id }) => id }).to('paid');
  // A payment has the price that its product had at the time. Its later changes see higher prices.
  app
    .capturedStream<Row>(INPUTS[1])
    .keyBy(() => 0)
    .join('priced', prices, ({ id }, { cents }) => ({ id, cents }))
    .groupBy(({ id }) => id)
    .aggregate(
      'lowest',
      min(({ cents }) => cents),
    )
    .to('priced');
}

/** An application without the option `views` must keep working with the source's topics. */
function defineReleasedTotals(app: StreamsBuilder): void {
  app
    .table<Row>(INPUTS[0])
    .groupBy(({ customer }) => `${customer}/total`)
    .aggregate('totals', { orders: count(), cents: sum(({ cents }) => cents) })
    .filter(({ orders }) => orders > 0)
    .to('plain');
}

/** Each item raises the price, adds an order and pays it. It also changes, moves or deletes earlier orders. */
const transactionsOf = (n: number) => `
  BEGIN;
  UPDATE prices SET cents = cents + 1;
  COMMIT;
  BEGIN;
  INSERT INTO orders VALUES (${n}, '${n % 12 === 2 ? 'eve' : n % 3 === 0 ? 'bob' : 'ada'}', ${100 * (n % 10)});
  INSERT INTO payments SELECT ${n}, orders.customer, prices.cents FROM orders, prices WHERE orders.id = ${n};
  UPDATE orders SET cents = 900 - cents WHERE id = ${n - 1} AND id % 4 = 0;
  UPDATE orders SET customer = 'bob' WHERE id = ${n - 4} AND id % 6 = 1;
  UPDATE payments SET customer = 'bob' WHERE id = ${n - 4} AND id % 6 = 1;
  DELETE FROM orders WHERE id = ${n - 2} AND id % 6 = 2;
  COMMIT;`;

async function createViews(site: Site): Promise<void> {
  await site.admin.createTopics(
    NAMES.map((name) => ({ name, partitions: 2, configs: { 'cleanup.policy': 'compact' } })),
  );
  await grantOwnKeys(site, ON_PAGE);
}

testRow('pipeline', {
  inputs: INPUTS,
  needsPostgres: true,
  config: END_USER_CONFIG,
  grants: [
    { user: 'cdc', role: 'source', name: 'shop' },
    { user: 'visits', role: 'streams', name: 'visits', read: INPUTS, write: NAMES },
    { user: 'released', role: 'streams', name: 'released', read: [INPUTS[0]], write: ['plain'] },
    ...Object.keys(IN_SINKS).map(
      (view) => ({ user: 'sink', role: 'sink', name: view, read: [view] }) as const,
    ),
  ],
  exceptions: { tracing: 'The changes of a table have no trace context.' },
  async create() {
    const { url, pool, rows } = await startDatabase(`${SCHEMA.join('')}
      ALTER TABLE large DROP CONSTRAINT large_pkey, ADD PRIMARY KEY (customer, id);
      CREATE TABLE totals (name text PRIMARY KEY, orders int, cents int);
      INSERT INTO prices VALUES (0, '', 100);`);
    const tables = ['prices', { table: 'orders', key: '{customer}/{id}' }, 'payments'];
    const config: SourceConfig = {
      kind: 'postgres',
      name: 'shop',
      url,
      format: 'rows',
      partitions: 2,
      tables,
      // A snapshot after a restore would have the lost payments, but not the prices of their time.
      walRetentionMs: 3_600_000,
    };
    let page: Table<unknown>[];
    let stopReleased: () => Promise<unknown>;
    const removeViews = async ({ admin }: Site) => {
      await admin.resetStreamsGroup('visits');
      await admin.resetStreamsGroup('released');
      await admin.deleteTopics(NAMES);
      await pool.query('TRUNCATE totals, large');
    };
    return {
      setUp: createViews,

      startWriter: () => (n) => pool.query(transactionsOf(n)),

      async startReaders(site) {
        const capture = await source(site.client('cdc'), { ...config, ...site.sourceOptions });
        site.run('the source', capture.done, () => capture.stop());
        const app = streams(site.client('visits'), { applicationId: 'visits' });
        defineViews(app);
        site.run('the application', app.run(), () => app.close());
        const released = streams(site.client('released'), { applicationId: 'released', views: false });
        defineReleasedTotals(released);
        stopReleased = () => released.close();
        site.run('the application without views', released.run(), stopReleased);
        for (const view of Object.keys(IN_SINKS)) {
          const running = await sink(site.client('sink'), {
            kind: 'postgres',
            topics: view,
            group: view,
            url,
            mode: 'upsert',
            // A replay need not repeat a row that has existed only for a while, so it may get no tombstone.
            onLostRecords: 'rebuild',
          });
          site.run(`the sink of ${view}`, running.done, () => running.stop());
        }
        const client = openPage(site, 'ada');
        page = ON_PAGE.map((view) => client.table(view, { keyPrefix: 'ada/', value: json() }));
        await Promise.all(page.map(({ ready }) => ready));
      },

      async check(site) {
        const problems: string[] = [];
        for (const [at, view] of ON_PAGE.entries()) {
          const own = await rows<string>(`SELECT * FROM (${VIEWS[view]}) AS view WHERE key LIKE 'ada/%'`);
          problems.push(...sameRows(`${view} on the page`, page[at], own));
        }
        for (const view of ['totals', 'large'] as const)
          problems.push(
            ...sameRows(`${view} in the sink`, await rows(IN_SINKS[view]), await rows(VIEWS[view])),
          );
        // Reading topics takes CPU time from an application that is still catching up.
        if (problems.length > 0) return problems;
        for (const view of ['paid', 'priced', 'plain'] as const) {
          const records = (await site.read(view)).map(({ key, value }) => [`${key}`, value] as const);
          const present = [...new Map(records)].filter(([, value]) => value !== null);
          problems.push(...sameRows(view, present, await rows(VIEWS[view])));
        }
        return problems;
      },

      afterRestore: (site) => replaySource(site.client('cdc'), config),

      async afterNewPartitions(site) {
        await removeViews(site);
        await createViews(site);
      },

      async addPerson(site) {
        await pool.query(`INSERT INTO orders VALUES (-100, '${MARKER}', 900)`);
        await expect.poll(() => rows('SELECT id FROM large WHERE id = -100')).toHaveLength(1);
        const total = async () => (await site.client().get('plain', `${MARKER}/total`))?.value ?? null;
        await expect.poll(total).not.toBeNull();
        const erase = async () => {
          await pool.query('DELETE FROM orders WHERE id = -100');
          await expect.poll(total).toBeNull();
          // Without the option `views`, the key of an empty group stays until a reset.
          await stopReleased();
          await site.admin.resetStreamsGroup('released');
        };
        return { marker: MARKER, erase };
      },

      async remove(site) {
        await removeSource(config);
        await removeViews(site);
        const topics = (await site.admin.listTopics()).map(({ name }) => name);
        await site.admin.deleteTopics(topics.filter((name) => name.startsWith('shop.')));
        await pool.query('TRUNCATE orders, payments');
      },
    };
  },
});
