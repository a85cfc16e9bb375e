/** A declared shop with every kind of part. `apply` creates all of its resources and grants, and PostgreSQL is the judge. */

import { expect } from 'vitest';
import { applyApp } from '../../../src/app/apply/apply.ts';
import { prepareDatabase } from '../../../src/app/apply/database.ts';
import { planLines } from '../../../src/app/apply/plan-text.ts';
import { type AppOptions, defineApp, typed } from '../../../src/app/index.ts';
import type { Table } from '../../../src/client/live/node.ts';
import { replaySource, type SourceConfig } from '../../../src/connectors/sources/index.ts';
import { startDatabase } from '../database.ts';
import { END_USER_CONFIG, openPage } from '../end-users.ts';
import { listed, sameRows } from '../ledger.ts';
import { MARKER } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

type Order = { id: number; customer: string; cents: number };

const SHOP = { name: 'shop', edition: 2027 } as const;
const SCHEMA = `
  CREATE TABLE orders (id int PRIMARY KEY, customer text NOT NULL, cents int NOT NULL, confirmed bool NOT NULL DEFAULT false);
  ALTER TABLE orders REPLICA IDENTITY FULL;
  CREATE TABLE sales (id int PRIMARY KEY, customer text NOT NULL, cents int NOT NULL);
  CREATE TABLE report (record_key text PRIMARY KEY, orders int, cents int);`;

const declareShop = (options: Pick<AppOptions, 'database' | 'client'>, partitions: number) =>
  defineApp({ ...SHOP, ...options })
    .table('orders', {
      value: typed<Order>(),
      columns: ['id', 'customer', 'cents'],
      key: '{customer}/{id}',
      partitions,
      endUsers: 'own',
    })
    .topic('sales', { value: typed<Order>(), partitions })
    .queue('emails', { value: typed<number>(), partitions, attempts: 5 })
    .schedule('greetings', { queue: 'emails', cron: '0 0 29 2 *', value: -1 })
    .outbox({ topics: ['sales'], queues: ['emails'] })
    .view(
      'revenue',
      ({ sales }, { sum }) =>
        sales
          .groupBy(({ customer }) => customer)
          .aggregate(
            'sums',
            sum(({ cents }) => cents),
          ),
      { partitions: 1, endUsers: 'all' },
    )
    .view(
      'spending',
      ({ orders }, { count, sum }) =>
        orders
          .groupBy(({ customer }) => customer)
          .aggregate('totals', { orders: count(), cents: sum(({ cents }) => cents) }),
      { partitions: 1 },
    )
    .view('balances', ({ spending }) => spending.map(({ cents }) => 10_000 - cents), {
      partitions: 1,
      endUsers: 'own',
    })
    .sink('report', { from: 'spending', postgres: { onLostRecords: 'rebuild' } });

/** What Ada's page must show. The first column is the key. */
const ON_PAGE = {
  orders: `SELECT 'ada/' || id, json_build_object('id', id, 'customer', customer, 'cents', cents) FROM orders WHERE customer = 'ada'`,
  revenue: 'SELECT customer, sum(cents)::int FROM sales GROUP BY 1',
  balances: `SELECT customer, 10000 - sum(cents)::int FROM orders WHERE customer = 'ada' GROUP BY 1`,
};
const REPORT = 'SELECT record_key, ARRAY[orders, cents] FROM report';
const SPENDING = 'SELECT customer, ARRAY[count(*), sum(cents)]::int[] FROM orders GROUP BY 1';

const commits = (n: number) => n % 6 !== 4;
const orderOf = (id: number): Order => ({
  id,
  customer: id % 12 === 1 ? 'eve' : id % 3 === 0 ? 'bob' : 'ada',
  cents: 100 + id,
});

/** Each item places an order. It also moves or cancels earlier ones, including all of Eve's and some of the previous batch. */
const statementsOf = ({ id, customer, cents }: Order) => `
  INSERT INTO orders VALUES (${id}, '${customer}', ${cents});
  INSERT INTO sales VALUES (${id}, '${customer}', ${cents});
  UPDATE orders SET customer = 'bob' WHERE id = ${id - 3} AND id % 6 = 2;
  DELETE FROM orders WHERE (id = ${id - 2} AND id % 6 = 1) OR (id = ${id - 12} AND id % 6 = 5);`;

const { oauthBearer, ...security } = END_USER_CONFIG.security;

testRow('shop', {
  inputs: ['orders', 'sales', 'emails'],
  needsPostgres: true,
  config: { security: { ...security, issuers: { customers: { ...oauthBearer, endUsersOnly: true } } } },
  grants: [],
  users: ['shop'],
  async create(ledger) {
    const { url, pool, rows } = await startDatabase(SCHEMA);
    let partitions = 2;
    let isDevelopment = true;
    let page: { name: string; query: string; table: Table<unknown> }[];

    const appAt = (site: Site) => {
      const client = site.tracing ? { tracing: site.tracing } : {};
      const database = { url, walRetentionMs: 3_600_000, ...site.sourceOptions };
      return declareShop({ database, client }, partitions).worker(
        'emails',
        async ({ value: n }) => {
          ledger.ran(n);
          await pool.query('UPDATE orders SET confirmed = true WHERE id = $1', [n]);
        },
        { concurrency: 4 },
      );
    };
    const apply = async (site: Site) =>
      applyApp(site.client(), await appAt(site).describe(), { issuer: 'customers' });
    const deploy = async (site: Site) => {
      const app = appAt(site);
      await prepareDatabase(await app.describe(), app.sourceConfig());
      await apply(site);
    };

    async function checkJobs({ admin }: Site): Promise<string[]> {
      const sales = (await rows<number>('SELECT id FROM sales')).map(([id]) => id);
      const { completed, schedules } = await admin.describeQueue('emails');
      const problems = [
        ...listed('unconfirmed orders', await rows('SELECT id FROM orders WHERE NOT confirmed')),
        ...ledger.atLeastOnce('jobs', ledger.startedItems, commits),
        ...sameRows(
          'counts',
          Object.entries({ completed, schedules }),
          Object.entries({ completed: sales.length, schedules: 1 }),
        ),
      ];
      if (problems.length === 0) for (const n of sales) if (!ledger.isFinal(n)) ledger.finished(n);
      return problems;
    }

    /** `apply` repairs what it finds, so a repeated check would miss it. The ledger keeps it. */
    async function checkApply(site: Site): Promise<void> {
      const plan = await apply(site);
      if (plan.steps.length > 0) ledger.problems.add(`apply made changes: ${planLines(plan).join(' ')}`);
    }

    return {
      setUp(site) {
        isDevelopment = false;
        return deploy(site);
      },

      startWriter(site) {
        const app = appAt(site);
        return async (n) => {
          const order = orderOf(n);
          const db = await pool.connect();
          try {
            await db.query(`BEGIN; ${statementsOf(order)}`);
            await app.outboxOf(db).send({ topic: 'sales', key: `${n}`, value: order });
            await app.outboxOf(db).add('emails', n, { jobId: `${order.customer}/${n}` });
            await db.query(commits(n) ? 'COMMIT' : 'ROLLBACK');
          } finally {
            db.release();
          }
        };
      },

      async startReaders(site) {
        // In development there is no operator: `odradek dev FILE` applies the declaration before it runs it.
        if (isDevelopment) await deploy(site);
        const running = await appAt(site).run({ client: site.options('shop') });
        site.run('the shop', running.done, () => running.close());
        const client = openPage(site, 'ada');
        // Only the grants keep the rows of others from the page, except on a development node, which has no ACLs.
        page = Object.entries(ON_PAGE).map(([name, query]) => ({
          name,
          query,
          table: client.table(name, isDevelopment && name !== 'revenue' ? { keyPrefix: 'ada' } : {}),
        }));
        await Promise.all(page.map(({ table }) => table.ready));
      },

      async check(site) {
        const problems = sameRows('the report', await rows(REPORT), await rows(SPENDING));
        for (const { name, query, table } of page)
          problems.push(...sameRows(`${name} on the page`, table, await rows(query)));
        // Requests take CPU time from an application that is still catching up.
        if (problems.length === 0) problems.push(...(await checkJobs(site)));
        if (problems.length === 0) await checkApply(site);
        return problems;
      },

      afterDrift: apply,

      afterRestore: (site) => replaySource(site.client('shop'), appAt(site).sourceConfig() as SourceConfig),

      // A moved key has records in two partitions, so the table is captured again, and its view starts over.
      async afterNewPartitions(site) {
        partitions = (await site.admin.describeTopics(['orders']))[0].partitions.length;
        await site.admin.deleteTopics(['orders']);
        await site.admin.resetStreamsGroup('shop.spending.view');
        await apply(site);
      },

      async addPerson() {
        await pool.query(`INSERT INTO orders VALUES (-100, '${MARKER}', 900, true)`);
        await expect.poll(() => rows(`${REPORT} WHERE record_key = '${MARKER}'`)).toHaveLength(1);
        return { marker: MARKER, erase: () => pool.query('DELETE FROM orders WHERE id = -100') };
      },

      async remove(site) {
        await applyApp(site.client(), await defineApp(SHOP).describe(), {
          prune: true,
          deleteData: true,
          database: { url },
        });
        const names = (await site.admin.listTopics()).map(({ name }) => name);
        expect(names.filter((name) => !name.startsWith('_'))).toEqual([]);
        expect(await rows('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
        await pool.query('TRUNCATE orders, sales, report; DROP TABLE odradek.shop_outbox');
      },
    };
  },
});
