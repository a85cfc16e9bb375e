import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import * as z from 'zod';
import { defineApp, typed } from '../../src/app/index.ts';
import { silentLogger } from '../../src/client/cluster/rpc.ts';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { SourceError } from '../../src/connectors/sources/errors.ts';
import { source } from '../../src/connectors/sources/index.ts';
import { startApp } from '../../src/testing/index.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

test('a source that cannot reach its database stops during its start', async () => {
  const { root } = await securedCluster();
  const stop = new AbortController();
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `postgres://me@127.0.0.1:${(server.address() as AddressInfo).port}/shop`;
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
