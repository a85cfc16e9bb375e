import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import * as z from 'zod';
import { defineApp, typed } from '../../src/app/index.ts';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { ownMeter } from '../../src/connectors/runtime/endpoint.ts';
import { SourceError } from '../../src/connectors/sources/errors.ts';
import { checkSource, removeSource, type SourceConfig, source } from '../../src/connectors/sources/index.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { startApp } from '../../src/testing/index.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

/** Forwards connections to a port of this machine, or drops them while it is down. */
async function gateTo(port?: number) {
  const sockets: Socket[] = [];
  let isUp = true;
  const server = createServer((socket) => {
    if (!isUp || !port) return void socket.destroy();
    sockets.push(socket);
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => {});
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return {
    server,
    port: (server.address() as AddressInfo).port,
    set(state: 'up' | 'down') {
      isUp = state === 'up';
      for (const socket of sockets.splice(0)) socket.destroy();
    },
  };
}

const copyTo = (postgres: { url: string; retryMs?: number }) =>
  defineApp({ name: 'shop', edition: 2027 })
    .topic('events', { value: z.object({ n: z.int() }) })
    .sink('archive', { from: 'events', postgres });

test('a sink that cannot reach its store stops during its start, and fails it after retryMs', async () => {
  const { deploy, run, warnings } = await securedCluster();
  const { server, port } = await gateTo();
  const url = `postgres://me@127.0.0.1:${port}/shop`;
  const stop = new AbortController();
  server.once('connection', () => stop.abort());
  await expect(deploy(copyTo({ url }), { signal: stop.signal })).rejects.toMatchObject({ code: 'ABORTED' });
  // Each retry would have logged a warning.
  expect(warnings).toEqual([]);
  await expect(run(copyTo({ url, retryMs: 0 }))).rejects.toMatchObject({ code: 'PART_FAILED' });
});

test('a source that cannot reach its database stops during its start', async () => {
  const { root } = await securedCluster();
  const stop = new AbortController();
  const url = `postgres://me@127.0.0.1:${(await gateTo()).port}/shop`;
  const options = { signal: stop.signal, onState: () => stop.abort(), logger: silentLogger };
  const { done } = await source(root, { kind: 'postgres', name: 'shop', url, tables: ['pets'] }, options);
  await expect(done).resolves.toBeUndefined();
});

describe.skipIf(!hasPostgres)('an application with a database (needs PostgreSQL)', () => {
  let postgres: Postgres;
  let db: pg.Client;
  beforeAll(async () => {
    postgres = await Postgres.start();
    db = new pg.Client(postgres.url);
    await db.connect();
    await db.query(`CREATE TABLE people (id int PRIMARY KEY, city text); CREATE TABLE pets (id int PRIMARY KEY);
      INSERT INTO people VALUES (1, 'Prague'); INSERT INTO pets VALUES (7)`);
  });
  afterAll(async () => {
    await db?.end();
    await postgres?.stop();
  });
  const committed = async (write: () => Promise<unknown>) => {
    await db.query('BEGIN');
    await write();
    await db.query('COMMIT');
  };
  const leftovers = () =>
    postgres.sql(`SELECT * FROM (SELECT slot_name AS name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication
      UNION ALL SELECT nspname FROM pg_namespace) AS found WHERE name LIKE '%test%'`);
  const declared = () =>
    defineApp({ name: 'shop', edition: 2027, database: postgres.url })
      .table('people', { value: z.object({ id: z.int(), city: z.string() }) })
      .queue('mail', { value: z.string(), track: true })
      .worker('mail', ({ value }) => value)
      .outbox({ queues: ['mail'] });

  test('tests share the database in parallel, and leave nothing in it', async () => {
    const app = declared();
    const [a, b] = await Promise.all([
      startApp(app, { database: postgres.url }),
      startApp(app, { database: postgres.url }),
    ]);
    for (const shop of [a, b]) onTestFinished(() => shop.stop());
    expect(await leftovers()).toHaveLength(6);
    expect(() => app.outboxOf(db)).toThrow('several tests');
    await committed(() => a.outboxOf(db).add('mail', 'for a', { jobId: 'one' }));
    expect(await a.queues.mail.waitForJob('one')).toBe('for a');
    await a.cluster.node(1).kill();
    await a.stop();
    await committed(() => app.outboxOf(db).add('mail', 'for b'));
    await expect
      .poll(() => b.queues.mail.listJobs({ state: 'completed' }))
      .toMatchObject({ jobs: [{ result: 'for b' }] });
    await expect.poll(rowOf(b.tables.people, '1')).toEqual({ id: 1, city: 'Prague' });
    await b.close();
    expect(await leftovers()).toEqual([]);
  });

  test('a test uses no store and no cluster that it does not name', async () => {
    const app = declared()
      .topic('t', { value: z.int() })
      .sink('own', { from: 't', postgres: { url: postgres.url } });
    await expect(startApp(app)).rejects.toThrow('set the option database');
    // It makes no request, and so never connects.
    vi.stubEnv('ODRADEK_BOOTSTRAP', `ws://127.0.0.1:${postgres.port}`);
    const early = app.connect();
    vi.unstubAllEnvs();
    await expect(startApp(app, { only: [] })).rejects.toThrow('was called before');
    await early.close();
    const shop = await startApp(app, { only: ['workers', 'sinks'] });
    onTestFinished(() => shop.stop());
    expect(statesOf(shop)).toEqual(['mail running']);
    const ofServer = await app.run({ only: ['workers', 'sinks'] });
    onTestFinished(() => ofServer.close());
    expect(statesOf(ofServer)).toEqual(['mail running']);
  });

  test('a test drops what a killed one has left, and nothing else', async () => {
    const [killed, foreign] = ['startapp_test_0123456789ab', 'test_0123456789ab'];
    await db.query(`SELECT pg_create_logical_replication_slot('odradek_${killed}', 'pgoutput')`);
    await db.query(`CREATE PUBLICATION odradek_${killed}; CREATE SCHEMA ${killed}; CREATE SCHEMA ${foreign}`);
    onTestFinished(async () => void (await db.query(`DROP SCHEMA ${foreign}`)));
    const app = defineApp({ name: 'shop', edition: 2027 })
      .topic('t', { value: z.int() })
      .outbox({ topics: ['t'] });
    const first = await startApp(app, { database: postgres.url });
    onTestFinished(() => first.stop());
    await (await startApp(app, { database: postgres.url })).stop();
    await committed(() => first.outboxOf(db).send({ topic: 't', value: 1 }));
    await first.stop();
    expect(await leftovers()).toEqual([foreign]);
  });

  test('a sink comes back after an outage that outlasts retryMs', async () => {
    const { deploy, warnings } = await securedCluster();
    const gate = await gateTo(postgres.port);
    const meter = ownMeter();
    const url = postgres.url.replace(`:${postgres.port}`, `:${gate.port}`);
    const running = await deploy(copyTo({ url, retryMs: 100 }), { meter });
    const copied = () => postgres.sql('SELECT n FROM archive ORDER BY n');
    await running.topics.events.send({ value: { n: 1 } });
    await expect.poll(copied).toEqual(['1']);
    gate.set('down');
    await running.topics.events.send({ value: { n: 2 } });
    await expect.poll(() => warnings.join()).toMatch(/has failed|Cannot open the store/);
    expect(running.health()).toMatchObject({ ok: false, parts: [{ state: 'retrying' }] });
    gate.set('up');
    await expect.poll(copied).toEqual(['1', '2']);
    expect(running.health().ok).toBe(true);
    expect((await meter.scrape()).body.match(/^\w+lag\w*\{.*partition="0"/gm)).toHaveLength(1);
    await running.close();
    await running.done;
  });

  test.each([false, true])(
    'a late message for a pruned target does not hold up the outbox (deleted: %s)',
    async (deleteData) => {
      const { apply, deploy, root, warnings } = await securedCluster();
      const value = z.int();
      const v2 = defineApp({ name: 'shop', edition: 2027, database: postgres.url })
        .topic('kept', { value })
        .outbox({ topics: ['kept'], table: `odradek.pruned_${deleteData}` });
      const v1 = v2
        .topic('former', { value })
        .queue('sms', { value })
        .outbox({ topics: ['former'], queues: ['sms'] });
      await apply(v1);
      const running = await deploy(v2);
      async function deliver(n: number): Promise<void> {
        await committed(async () => {
          await v1.outboxOf(db).send({ topic: 'former', key: 'k', value: n });
          await v1.outboxOf(db).add('sms', n);
          await v1.outboxOf(db).send({ topic: 'kept', key: 'k', value: n });
        });
        await Promise.race([running.done, expect.poll(rowOf(running.topics.kept, 'k')).toBe(n)]);
      }
      await deliver(1);
      await expect.poll(() => root.get('former', 'k')).toMatchObject({ value: 1 });
      await apply(v2, { prune: true, deleteData });
      await deliver(2);
      expect(warnings.join()).toContain('is not in outbox.topics');
      expect(running.health().ok).toBe(true);
    },
  );

  test('changed and new views use a new column, although past rows lack it', async () => {
    const { deploy, root } = await securedCluster();
    await db.query(
      'CREATE TABLE tasks (id int PRIMARY KEY); INSERT INTO tasks SELECT generate_series(1, 100)',
    );
    const empty = defineApp({ name: 'shop', edition: 2027, database: postgres.url });
    const Task = z.object({ id: z.int() });
    const v1 = empty.table('tasks', { value: Task }).view('ranks', ({ tasks }) => tasks.map(() => 0));
    const v2 = empty
      .table('tasks', { value: Task.extend({ rank: z.int() }) })
      .view('ranks', ({ tasks }) => tasks.map(({ rank }) => rank))
      .view('total', ({ tasks }, { sum }) =>
        tasks
          .groupBy(() => 'all')
          .aggregate(
            'n',
            sum(({ rank }) => rank),
          ),
      );
    onTestFinished(() => removeSource(v1.sourceConfig() as SourceConfig));
    const old = await deploy(v1);
    await expect.poll(rowOf(old.views.ranks, '100')).toBe(0);
    await db.query(
      'DELETE FROM tasks WHERE id = 1; ALTER TABLE tasks ADD rank int; UPDATE tasks SET rank = 3',
    );
    await expect.poll(() => root.get('tasks', '100')).toMatchObject({ value: { rank: 3 } });
    const next = await deploy(v2);
    await Promise.race([next.done, expect.poll(rowOf(next.views.total, 'all')).toBe(297)]);
    await old.close();
    await Promise.race([next.done, expect.poll(rowOf(next.views.ranks, '100')).toBe(3)]);
  });

  test('a slot name that is taken on the server is reported with the remedy', async () => {
    await db.query("SELECT pg_create_physical_replication_slot('odradek_taken')");
    const app = defineApp({ name: 'taken', edition: 2027, database: postgres.url }).table('pets', {
      value: typed(),
    });
    await expect(checkSource(app.sourceConfig() as SourceConfig)).rejects.toMatchObject({
      advice: expect.stringContaining('application another name'),
    });
  });

  test('sourceName avoids the slot of another database, and cannot change once the source has run', async () => {
    const { apply, deploy, run } = await securedCluster();
    await db.query("SELECT pg_create_physical_replication_slot('odradek_shop')");
    const named = (sourceName?: string) =>
      defineApp({ name: 'shop', edition: 2027, database: { url: postgres.url, sourceName } }).table('pets', {
        value: typed(),
      });
    onTestFinished(async () => {
      await db.query("SELECT pg_drop_replication_slot('odradek_shop')");
    });
    await expect(deploy(named())).rejects.toThrow('belongs to another database');
    await expect(run(named('staging'))).rejects.toThrow('applied with the source shop');
    const running = await deploy(named('staging'));
    await expect.poll(rowOf(running.tables.pets, '7')).toEqual({ id: 7 });
    await expect(run(named())).rejects.toThrow('applied with the source staging');
    await expect(apply(named())).rejects.toThrow("sourceName: 'staging'");
    await running.close();
    const database = { url: postgres.url };
    await apply(defineApp({ name: 'shop', edition: 2027 }), { prune: true, deleteData: true, database });
    expect(
      await postgres.sql("SELECT 1 FROM pg_replication_slots WHERE slot_name = 'odradek_staging'"),
    ).toEqual([]);
  });

  test('a failed start leaves nothing either', async () => {
    await expect(
      startApp(declared().table('absent', { value: typed() }), { database: postgres.url }),
    ).rejects.toThrow('absent');
    // This fails the start at its last step, when the slot and the publication exist.
    const info = (_: object, message: string) => {
      if (message === 'The source is active') throw new SourceError('INVALID_CONFIG', 'too late');
    };
    const failing = defineApp({
      name: 'shop',
      edition: 2027,
      client: { logger: { ...silentLogger, info } },
    }).table('pets', { value: typed() });
    await expect(startApp(failing, { database: postgres.url }).then((shop) => shop.stop())).rejects.toThrow(
      /the source shop has failed.*too late/,
    );
    expect(await leftovers()).toEqual([]);
  });

  test('versions with other tables and outbox targets overlap, with only the grants of apply', async () => {
    const { deploy, run, root, warnings } = await securedCluster();
    const base = declared()
      .topic('direct', { value: z.int() })
      .view('cities', ({ people }, { count }) =>
        people.groupBy(({ city }) => city).aggregate('n', { n: count() }),
      )
      .sink('report', { from: 'cities', postgres: {} })
      .sink('replica', { from: 'people', postgres: {} });
    const v1 = base.topic('former', { value: z.int() }).outbox({ topics: ['former'] });
    const v2 = base
      .table('pets', { value: typed() })
      .topic('events', { value: z.int() })
      .queue('sms', { value: z.int() })
      .worker('sms', ({ value }) => value)
      .outbox({ topics: ['events'], queues: ['sms'] });
    const old = await deploy(v1);
    await expect.poll(() => postgres.sql('SELECT record_key, n FROM report')).toEqual(['Prague|1']);
    await expect(run(v1.outbox({ topics: ['direct'] }))).rejects.toThrow('outbox target direct');
    const next = await deploy(v2);
    expect([next.health().ok, statesOf(old).at(-1), statesOf(next).at(-1)]).toEqual([
      true,
      'shop running',
      'shop standby',
    ]);
    await committed(() => v2.outboxOf(db).send({ topic: 'events', key: 'k', value: 1 }));
    await committed(() => v2.outboxOf(db).add('sms', 2, { jobId: 'new' }));
    expect(await next.queues.sms.waitForJob('new')).toBe(2);
    await expect.poll(rowOf(next.topics.events, 'k')).toBe(1);

    await old.close();
    await committed(() => v1.outboxOf(db).send({ topic: 'former', key: 'k', value: 3 }));
    await db.query(`UPDATE people SET city = 'Brno'`);
    await expect.poll(() => root.get('former', 'k')).toMatchObject({ value: 3 });
    await expect.poll(rowOf(next.tables.pets, '7')).toEqual({ id: 7 });
    await expect
      .poll(() => postgres.sql('SELECT record_key FROM report; SELECT city FROM replica'))
      .toEqual(['Brno', 'Brno']);
    expect(warnings.filter((line) => /grant|AUTHORIZATION|may not/i.test(line))).toEqual([]);

    await committed(() =>
      outbox(db, { table: 'odradek.shop_outbox' }).send({ topic: 'direct', key: 'k', value: 1 }),
    );
    await expect.poll(() => warnings.join()).toContain('is not in outbox.topics');

    const back = await deploy(v1);
    await next.close();
    await db.query(`UPDATE people SET city = 'Prague'`);
    await expect.poll(rowOf(back.views.cities, 'Prague')).toEqual({ n: 1 });
    expect(back.health().ok).toBe(true);
  });
});
