/** What the source knows about commits and snapshots reaches a streams application. PostgreSQL is the judge. */

import { beforeAll, expect, test } from 'vitest';
import { progressTopicOf, TIME_HEADER } from '../../../src/core/protocol/reading/progress.ts';
import { count, type StreamsApp, streams, tumbling } from '../../../src/streams/index.ts';
import { type Fixture, PLAIN, readTopic, useServers } from './support.ts';

const servers = useServers();

// An automatic ANALYZE takes a transaction id, which would look like a write of the source.
beforeAll(async () => {
  await servers.postgres.sql('ALTER SYSTEM SET autovacuum = off; SELECT pg_reload_conf()');
});

type Row = { id: number; n: number };

/** Runs an application that writes `NAME-out`, and returns a function that reads that topic. */
async function launch(f: Fixture, define: (app: StreamsApp, out: string) => void) {
  const out = `${f.name}-out`;
  await f.client.admin().createTopic({ name: out, partitions: 1 });
  const app = streams(f.client, { applicationId: f.name, views: true, idleTimeoutMs: 300 });
  define(app, out);
  void app.run();
  const read = async () => (await readTopic(f.client, out)).map(({ value }) => JSON.parse(value ?? 'null'));
  return { app, read };
}

const stampsOf = async (f: Fixture) =>
  (await f.records()).map(({ headers }) => {
    const [, time, kind] = (headers[TIME_HEADER] ?? '').split(' ');
    return { time: Number(time), kind };
  });

test.each(['rows', 'debezium'] as const)(
  'each transaction has a time of its own in the format %s',
  async (format) => {
    const f = await servers.fixture(`${PLAIN} INSERT INTO t VALUES (0, 0)`, {
      format,
      transactionChangesMax: 2,
    });
    await f.follow();
    await f.stop();
    const startMs = Date.now();
    await f.sql('INSERT INTO t SELECT i, i FROM generate_series(1, 5) i');
    await f.sql('UPDATE t SET n = 9 WHERE id = 1');
    // The commit record of a replicated transaction has the time that its origin claims.
    const connection = await f.connect();
    await connection.query(
      `SELECT pg_replication_origin_create('${f.name}'), pg_replication_origin_session_setup('${f.name}')`,
    );
    await connection.query(
      "BEGIN; SELECT pg_replication_origin_xact_setup('0/1', '2020-01-01'); INSERT INTO t VALUES (6, 6); COMMIT",
    );
    await f.sql('TRUNCATE t');
    const endMs = Date.now() + 1;
    await f.start();
    const [row, ...changes] = await stampsOf(f);
    expect(row.kind).toBe('s');
    const times = [...new Set(changes.map(({ time }) => time))];
    expect(times.map((each) => changes.filter(({ time }) => time === each).length)).toEqual([5, 1, 1, 7]);
    const [first, second, replicated, last] = times;
    expect([
      row.time < first,
      startMs <= first,
      first < second,
      replicated < last,
      last <= endMs,
    ]).not.toContain(false);
    expect(Math.round(1000 * (replicated - second))).toBe(1);
  },
);

test('a payment gets the price at its commit, after an outage of the source', async () => {
  const f = await servers.fixture(
    `CREATE TABLE prices (id int PRIMARY KEY, n int); CREATE TABLE payments (id int PRIMARY KEY, n int);
    INSERT INTO prices VALUES (0, 100)`,
    { tables: ['prices', 'payments'], partitions: 2 },
  );
  await f.follow();
  const { app, read } = await launch(f, (app, out) =>
    app
      .stream<Row>(`${f.name}.public.payments`)
      .keyBy(() => 0)
      .join('priced', app.table<Row>(`${f.name}.public.prices`), (payment, price) => price.n - payment.n)
      .to(out),
  );
  const connection = await f.connect();
  const pay = (from: number) =>
    connection.query(`DO $$ BEGIN SET synchronous_commit = off; FOR i IN ${from}..${from + 99} LOOP
      INSERT INTO payments SELECT i, n FROM prices; COMMIT; UPDATE prices SET n = n + 1; COMMIT; END LOOP; END $$`);
  await pay(0);
  await expect.poll(read).toEqual(Array(100).fill(0));
  await f.stop();
  await pay(100);
  await f.start();
  await expect.poll(read).toEqual(Array(200).fill(0));
  expect(app.metrics()).toMatchObject({ joinMisses: 0, recordsLate: 0 });
});

test.each(['as-of', 'loaded'] as const)(
  'orders find their customers (%s), whose snapshot ends last',
  async (table) => {
    const f = await servers.fixture(
      `CREATE TABLE orders (id int PRIMARY KEY, n int); CREATE TABLE customers (id int PRIMARY KEY, n int);
    INSERT INTO orders SELECT i, i % 10 FROM generate_series(1, 100) i;
    INSERT INTO customers SELECT i, 1 FROM generate_series(0, 9) i`,
      { tables: ['orders', 'customers'], partitions: 2 },
    );
    await f.start({ tables: ['orders'] });
    await f.caughtUp();
    await f.stop();
    // The snapshot of an added table waits for its writers.
    const writer = await f.connect();
    await writer.query('BEGIN; UPDATE customers SET n = 1 WHERE id = 0');
    await f.start({ tables: ['orders', 'customers'] });
    const { app, read } = await launch(f, (app, out) =>
      app
        .stream<Row>(`${f.name}.public.orders`)
        .keyBy(({ n }) => n)
        .leftJoin('named', app.table<Row>(`${f.name}.public.customers`), (_, customer) => customer?.n ?? 0, {
          table,
        })
        .to(out),
    );
    await expect.poll(() => app.metrics().recordsProcessed).toBe(100);
    const { commits } = app.metrics();
    await expect.poll(() => app.metrics().commits).toBeGreaterThan(commits + 2);
    await writer.query('COMMIT');
    await expect.poll(read).toEqual(Array(100).fill(1));
  },
);

test('hourly windows count every row of a snapshot in key order, and of a repair none twice', async () => {
  const f = await servers.fixture(
    `CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n int);
    INSERT INTO t (n) SELECT i % 11 FROM generate_series(1, 2200) i`,
    { partitions: 2, snapshotRowsMax: 100 },
  );
  await f.start();
  const { app, read } = await launch(f, (app, out) =>
    app
      .stream<Row>(`${f.name}.public.t`, { timestamp: ({ n }) => n * 3_600_000 })
      .groupBy(() => 'all')
      .window(tumbling({ hours: 1 }))
      .aggregate('hourly', count())
      .final()
      .map(({ value }) => value)
      .to(out),
  );
  await expect.poll(read).toEqual(Array(10).fill(200));
  expect(app.metrics().recordsLate).toBe(0);
  await f.stop();
  await f.follow({ tables: [{ table: 't', snapshotVersion: 2 }] });
  await expect.poll(() => app.metrics().recordsLate).toBe(2000);
  expect(await read()).toHaveLength(10);
});

test('an idle database closes windows without a write of its own, also after its progress topic was lost', async () => {
  const f = await servers.fixture(PLAIN, { partitions: 2 });
  await f.follow();
  const { read } = await launch(f, (app, out) =>
    app
      .stream<Row>(`${f.name}.public.t`)
      .groupBy(() => 'all')
      .window(tumbling({ ms: 200 }))
      .aggregate('recent', count())
      .final()
      .map(({ value }) => value)
      .to(out),
  );
  const nextXid = () => f.sql('SELECT pg_snapshot_xmax(pg_current_snapshot())');
  await f.sql('INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)');
  const xid = await nextXid();
  await expect.poll(read).toEqual([3]);
  expect(await nextXid()).toEqual(xid);
  await f.stop();
  await f.client.admin().deleteTopics([progressTopicOf(f.name)]);
  await f.sql('INSERT INTO t VALUES (4, 4)');
  await f.start();
  await expect.poll(read).toEqual([3, 1]);
});
