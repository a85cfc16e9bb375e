/** A real source, streams and the PostgreSQL sink agree on which row a key means. */

import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { type SinkConfig, sink } from '../../../src/connectors/sinks/index.ts';
import { count, mean, type StreamsApp, session, streams } from '../../../src/streams/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { ALL_COLUMNS, createTable, statements, TYPES } from '../sources/random-changes.ts';
import { type Fixture, LARGE, readTopic, useServers } from '../sources/support.ts';

interface Order {
  readonly id: number;
  readonly owner: string;
  readonly n: number;
}

const ORDERS = `CREATE TABLE t (id int PRIMARY KEY, owner text NOT NULL, n int NOT NULL); ALTER TABLE t REPLICA IDENTITY FULL;
  INSERT INTO t SELECT i, (ARRAY['ada', 'a/b', 'cy'])[i % 3 + 1], i FROM generate_series(1, 12) i;`;
const TEMPLATE = { tables: [{ table: 't', key: '{owner}/{id}' }], partitions: 3 };

/** Runs an application and its sinks. Each output has a table of the same name. */
function pipeline(f: Fixture) {
  const failures: Promise<unknown>[] = [];
  const topic = (name: string) => `${f.name}-${name}`;
  return {
    topic,
    input: `${f.name}.public.t`,
    async create(...names: string[]): Promise<void> {
      await f.client.admin().createTopics(names.map((name) => ({ name: topic(name), partitions: 3 })));
    },
    run(views: boolean, build: (app: StreamsApp) => void): StreamsApp {
      const app = streams(f.client, { applicationId: `${f.name}-app`, views });
      build(app);
      failures.push(app.run().then(() => new Promise(() => {})));
      onTestFinished(() => app.close());
      return app;
    },
    async sink(table: string, keys: Partial<Extract<SinkConfig, { kind: 'postgres' }>> = {}): Promise<void> {
      const config = {
        kind: 'postgres',
        url: f.url,
        topics: topic(table),
        group: topic(table),
        table,
        mode: 'upsert',
        ...keys,
      } as const;
      const running = await sink(f.client, config, { meter: f.meter });
      failures.push(running.done);
      onTestFinished(() => running.stop());
    },
    async expectRows(query: string, expected: string | string[]): Promise<void> {
      const rows = typeof expected === 'string' ? await f.sql(expected) : expected;
      const wait = async () =>
        await expect.poll(() => f.sql(query).catch(String), { timeout: 20_000 }).toEqual(rows);
      await Promise.race([...failures, wait()]);
    },
  };
}

describe.skipIf(!hasPostgres)('keys from a source through streams to a sink (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test('a filter and a count of a table with a key template delete their rows', async () => {
    const f = await fixture(
      `${ORDERS} CREATE TABLE big (LIKE t, PRIMARY KEY (owner, id)); CREATE TABLE counts (owner text PRIMARY KEY, n int)`,
      TEMPLATE,
    );
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('big', 'counts')]);
    p.run(false, (app) => {
      const orders = app.table<Order>(p.input);
      orders.filter(({ n }) => n > 4).to(p.topic('big'));
      orders
        .groupBy(({ owner }) => owner)
        .aggregate('counts', { n: count() })
        .filter(({ n }) => n > 0)
        .to(p.topic('counts'));
    });
    await Promise.all([p.sink('big'), p.sink('counts')]);
    for (const change of [
      'SELECT',
      "UPDATE t SET n = 0 WHERE id IN (6, 7); DELETE FROM t WHERE owner = 'cy'",
    ]) {
      await f.sql(change);
      await p.expectRows('SELECT * FROM big ORDER BY id', 'SELECT * FROM t WHERE n > 4 ORDER BY id');
      await p.expectRows(
        'SELECT * FROM counts ORDER BY 1',
        'SELECT owner, count(*) FROM t GROUP BY 1 ORDER BY 1',
      );
    }
  });

  test('merged sessions leave one row, and a delete that finds none is counted', async () => {
    const f = await fixture(
      'CREATE TABLE sessions (key text, start bigint, "end" bigint, value int, PRIMARY KEY (key, start)); CREATE TABLE plain (id text PRIMARY KEY)',
    );
    const p = pipeline(f);
    await p.create('clicks', 'sessions', 'plain');
    p.run(false, (app) =>
      app
        .stream<number>(p.topic('clicks'), { timestamp: (time) => time })
        .groupByKey()
        .window(session({ ms: 10, grace: 100 }))
        .aggregate('sessions', count())
        .updates()
        .to(p.topic('sessions')),
    );
    await Promise.all([p.sink('sessions'), p.sink('plain')]);
    await f.client
      .producer()
      .sendMany([
        ...['20', '5', '12'].map((value) => ({ topic: p.topic('clicks'), key: 'a@b', value })),
        ...['{"id":"7"}', null].map((value) => ({ topic: p.topic('plain'), key: 'ada/7', value })),
      ]);
    await p.expectRows('SELECT * FROM sessions', ['a@b|5|20|3']);
    await expect
      .poll(async () => (await f.meter.scrape()).body)
      .toContain(`odradek_sink_unmatched_deletes_total{topic="${p.topic('plain')}"} 1`);
  });

  test('a join with the average of its own group starts beside a second grouping', async () => {
    const f = await fixture(ORDERS, { partitions: 2 });
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('above', 'counts')]);
    p.run(false, (app) => {
      const lines = app.table<Order>(p.input);
      lines
        .groupBy(({ n }) => n % 2)
        .aggregate('a-counts', count())
        .to(p.topic('counts'));
      const means = lines
        .groupBy(({ owner }) => owner)
        .aggregate(
          'means',
          mean(({ n }) => n),
        );
      lines
        .join('above', means, ({ id, n }, average) => (n > average ? { id } : null), {
          on: ({ owner }) => owner,
        })
        .to(p.topic('above'));
    });
    await p.sink('above', { primaryKey: ['id'] });
    await p.expectRows(
      'SELECT * FROM above ORDER BY 1',
      'SELECT id FROM t WHERE n > (SELECT avg(n) FROM t u WHERE u.owner = t.owner) ORDER BY 1',
    );
  });

  test('views of a captured table follow moves, new primary keys, TRUNCATE and a narrower filter', async () => {
    const f = await fixture(
      `${ORDERS} CREATE TABLE owners (name text PRIMARY KEY, note text); INSERT INTO owners VALUES ('ada', ${LARGE}), ('a/b', 'x'), ('cy', 'y');
      ALTER TABLE owners ADD rank int DEFAULT 0; CREATE TABLE pairs (id int, owner text, size int, PRIMARY KEY (owner, id))`,
      {
        ...TEMPLATE,
        format: 'debezium',
        tables: [...TEMPLATE.tables, { table: 'owners', unchangedToast: 'placeholder' }],
      },
    );
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('pairs')]);
    const deploy = (min: number) =>
      p.run(true, (app) => {
        const owners = app.captured<{ note: string; rank: number }>(`${f.name}.public.owners`);
        app
          .captured<Order>(p.input)
          .join(
            'named',
            owners,
            ({ id, owner }, { note, rank }) => ({ id, owner, size: note.length + rank }),
            { on: ({ owner }) => owner },
          )
          .keyBy('owned', ({ owner, id }) => `${owner}/${id}`)
          .filter(({ id }) => id >= min)
          .to(p.topic('pairs'));
      });
    const expectView = async (min: number) => {
      for (const table of ['pairs', 'by_id'])
        await p.expectRows(
          `SELECT id, owner, size FROM ${table} ORDER BY 1`,
          `SELECT id, owner, length(note) + rank FROM t JOIN owners ON name = owner WHERE id >= ${min} ORDER BY 1`,
        );
    };
    const first = deploy(0);
    await Promise.all([
      p.sink('pairs'),
      p.sink('by_id', { topics: p.topic('pairs'), primaryKey: ['id'], keyColumn: 'record_key' }),
    ]);
    await expectView(0);
    await f.sql(
      "UPDATE t SET owner = 'cy' WHERE id < 9; UPDATE t SET owner = 'ada' WHERE id < 6; UPDATE t SET id = 20 WHERE id = 12; UPDATE owners SET rank = 1",
    );
    await expectView(0);
    await first.close();
    deploy(4);
    await expectView(4);
    await f.sql("TRUNCATE t; INSERT INTO t VALUES (5, 'a/b', 0)");
    await expectView(4);
  });

  test('null groups, composite groups and the sessions of a null group delete their rows', async () => {
    const f = await fixture(`${ORDERS} CREATE TABLE scalar (owner text UNIQUE NULLS NOT DISTINCT, n int);
      CREATE TABLE sessions (key text, start bigint, "end" bigint, value int, UNIQUE NULLS NOT DISTINCT (key, start))`);
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('scalar', 'composite', 'clicks', 'sessions')]);
    const groupOf = ({ owner }: Order) => (owner === 'cy' ? null : owner);
    p.run(true, (app) => {
      const orders = app.captured<Order>(p.input);
      orders.groupBy(groupOf).aggregate('scalar', { n: count() }).to(p.topic('scalar'));
      orders
        .groupBy((order) => ({ owner: groupOf(order), odd: order.n % 2 }))
        .aggregate('composite', { n: count() })
        .to(p.topic('composite'));
      app
        .stream<number>(p.topic('clicks'), { timestamp: (time) => time })
        .groupBy(() => null)
        .window(session({ ms: 10, grace: 100 }))
        .aggregate('sessions', count())
        .updates()
        .to(p.topic('sessions'));
    });
    await Promise.all([
      p.sink('scalar', { primaryKey: ['owner'] }),
      p.sink('composite', { keyColumn: 'k' }),
      p.sink('sessions', { primaryKey: ['key', 'start'] }),
    ]);
    await f.client
      .producer()
      .sendMany(['20', '5', '12'].map((value) => ({ topic: p.topic('clicks'), key: 'a', value })));
    for (const change of ['SELECT', "DELETE FROM t WHERE owner = 'cy'"]) {
      await f.sql(change);
      await p.expectRows(
        'SELECT n FROM scalar ORDER BY 1',
        'SELECT count(*) FROM t GROUP BY owner ORDER BY 1',
      );
      await p.expectRows(
        'SELECT n FROM composite ORDER BY 1',
        'SELECT count(*) FROM t GROUP BY owner, n % 2 ORDER BY 1',
      );
    }
    await p.expectRows('SELECT start, "end", value FROM sessions', ['5|20|3']);
  });

  test('an application reports a citext column of the source, also under a domain', async () => {
    const f = await fixture(
      `CREATE EXTENSION citext; CREATE DOMAIN email AS citext; CREATE TABLE t (id int PRIMARY KEY, a citext, b email, c text);
      ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 'Ada', 'Ada', 'Ada')`,
      { tables: ['t'] },
    );
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('out')]);
    const app = p.run(true, (app) => app.captured(p.input).to(p.topic('out')));
    await expect.poll(() => app.metrics().columnsAmbiguous).toBe(2);
  });

  test('with keyColumn, a row that changes its record key survives any order of the partitions', async () => {
    const f = await fixture('CREATE TABLE moved (id int PRIMARY KEY, k text UNIQUE)');
    const p = pipeline(f);
    await p.create('moved');
    await p.sink('moved', { keyColumn: 'k' });
    const producer = f.client.producer();
    const send = (partition: number, key: string, id?: number) =>
      producer.send({
        topic: p.topic('moved'),
        partition,
        key,
        value: id === undefined ? null : `{"id":${id}}`,
      });
    const expectRows = (...rows: string[]) => p.expectRows('SELECT * FROM moved ORDER BY 1', rows);
    await send(1, 'bob/7', 7);
    await expectRows('7|bob/7');
    await Promise.all([send(0, 'ada/7', 7), send(0, 'ada/7'), send(0, 'x', 1), send(0, 'y', 2)]);
    await expectRows('1|x', '2|y', '7|bob/7');
    await Promise.all([send(0, 'cy/7', 7), send(0, 'x', 2), send(0, 'y', 1), send(0, 'z', 3)]);
    await p.expectRows('SELECT k FROM moved WHERE id = 3', ['z']);
    await send(1, 'bob/7');
    await expectRows('1|y', '2|x', '3|z', '7|cy/7');
  });

  test('a captured table has the same rows in both formats, for all column types', async () => {
    const f = await fixture(
      `${TYPES} ${createTable('t', ALL_COLUMNS)} CREATE TABLE u (LIKE t INCLUDING ALL); ALTER TABLE u REPLICA IDENTITY FULL`,
      {
        tables: [{ table: 't' }, { table: 'u', format: 'debezium' }],
        jsonNull: 'allow',
      },
    );
    const connection = await f.connect();
    for (const query of await fc.sample(statements('t', ALL_COLUMNS), { numRuns: 120, seed: 1 }))
      await connection.query(query);
    await f.sql('INSERT INTO u SELECT * FROM t');
    const p = pipeline(f);
    await Promise.all([f.follow(), p.create('t', 'u')]);
    p.run(false, (app) => {
      for (const name of ['t', 'u']) app.capturedStream(`${f.name}.public.${name}`).to(p.topic(name));
    });
    const rowsOf = async (name: string) =>
      Object.fromEntries(
        (await readTopic(f.client, p.topic(name))).map(({ key, value }) => [key, JSON.parse(value ?? '')]),
      );
    const total = (await f.records()).length;
    expect(total).toBeGreaterThan(3);
    for (const name of ['t', 'u'])
      await expect.poll(async () => Object.keys(await rowsOf(name)).length, { timeout: 10_000 }).toBe(total);
    expect(await rowsOf('u')).toEqual(await rowsOf('t'));
  });
});
