/** No connection resolves a name that another role controls, and the user's own objects keep their search path. */
import pg from 'pg';
import { describe, expect, onTestFinished, test } from 'vitest';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { checkSource, removeSource, resyncSource } from '../../../src/connectors/sources/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { hasPgBouncer, startPgBouncer } from '../../counterparts/pgbouncer.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { sinkRecord } from '../sinks/records.ts';
import { LARGE, PLAIN, useServers } from '../sources/support.ts';
import { delivered, tableSql } from '../sources/table-outbox-support.ts';
import { shadowBuiltIns } from './shadows.ts';
import { forward, openSink, openSource, startProxy } from './support.ts';

const TYPES = `CREATE EXTENSION citext; CREATE DOMAIN email AS citext; CREATE TYPE mood AS ENUM ('sad', 'glad');`;

describe.skipIf(!hasPostgres)('names in SQL (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test('a source calls no rival in a check, a snapshot, a reread, a resync or a removal', async () => {
    const f = await fixture(
      `${TYPES} CREATE TABLE t (id email PRIMARY KEY, n int, body text);
      INSERT INTO t VALUES ('a', 1, ${LARGE}), ('B', 1, ''), ('c', 1, ''), ('D', 1, ${LARGE});
      CREATE TABLE mixed (m mood, e email, id int, n int, body text, PRIMARY KEY (m, e, id));
      INSERT INTO mixed SELECT m, e, id, 1, ${LARGE}
        FROM unnest('{sad,glad}'::mood[]) m, unnest('{a,B,c}'::text[]) e, generate_series(1, 3) id;
      CREATE TABLE keyless (n int, body text); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (1, ''), (2, '')`,
      {
        tables: ['t', 'mixed', 'keyless'].map((table) => ({ table, unchangedToast: 'reread' })),
        snapshotRowsMax: 2,
      },
    );
    const { url, wasCalled } = await shadowBuiltIns(f);
    f.config = { ...f.config, url };
    await checkSource(f.config);
    await f.follow();
    await f.sql('UPDATE t SET n = 2; UPDATE mixed SET n = 2 WHERE id = 2; DELETE FROM keyless WHERE n = 1');
    for (const table of ['t', 'mixed', 'keyless']) await f.expectMirror(table);
    await f.stop();
    // A migration runs the guard with its own search path.
    await f.postgres.sql('ALTER TABLE t ADD m int \\; ALTER TABLE keyless SET UNLOGGED', url);
    await resyncSource(f.client, f.config);
    await removeSource(f.config);
    expect(await wasCalled()).toBe(false);
  });

  test('the probes for a primary, a pooler and a busy server call no rival', async () => {
    const f = await fixture(PLAIN);
    const { wasCalled } = await shadowBuiltIns(f);
    const proxy = await startProxy(f.postgres.port);
    proxy.toClient = (chunk, client) => {
      const at = chunk.indexOf('K\0\0\0\x0c');
      if (at >= 0) chunk.writeInt32BE(-1, at + 5);
      forward(chunk, client);
    };
    const url = `postgres://${f.name}@${proxy.address},${proxy.address}/${f.name}`;
    expect(await (await openSource({ url })).isBusy()).toBe(false);
    expect(await wasCalled()).toBe(false);
  });

  test('the printed SQL and the source of an outbox table call no rival, and its triggers keep their path', async () => {
    const f = await fixture('CREATE TABLE archive (event text)', {
      tables: [],
      outbox: { table: 'outbox', topics: ['events'], retentionMs: 0 },
    });
    const { url, wasCalled } = await shadowBuiltIns(f);
    f.config = { ...f.config, url };
    await f.postgres.sql(await tableSql(f.config), url);
    expect(await checkSource(f.config)).toEqual([]);
    await f.sql(`CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO archive VALUES (TG_OP); RETURN NULL; END';
      CREATE TRIGGER keep AFTER UPDATE OF delivered_at OR DELETE ON outbox FOR EACH ROW EXECUTE FUNCTION keep();
      INSERT INTO outbox (message) VALUES ('{"topic": "events", "value": 1}')`);
    await f.start();
    await delivered(f);
    await expect.poll(() => f.sql('SELECT event FROM archive')).toEqual(['UPDATE', 'DELETE']);
    expect(await wasCalled()).toBe(false);
  });

  test.each([
    ['int', 'public.t'],
    ['citext', 't'],
  ])('beside a key of the type %s, a regclass is %s in snapshots and changes', async (type, text) => {
    const f = await fixture(
      `${TYPES} CREATE TABLE t (id ${type} PRIMARY KEY, r regclass); INSERT INTO t VALUES ('1', 't')`,
      { tables: [{ table: 't', unchangedToast: 'reread' }] },
    );
    await f.follow();
    await f.sql("INSERT INTO t VALUES ('2', 't')");
    expect((await f.entries()).map(([, row]) => row)).toMatchObject([{ r: text }, { r: text }]);
  });

  test('a sink calls no rival, and triggers, defaults and domains keep their path', async () => {
    const f = await fixture(`${TYPES} CREATE TABLE audit (id int);
      CREATE FUNCTION one() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
      CREATE FUNCTION indirect() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN one(); END';
      CREATE DOMAIN small AS numeric(3, 1) CHECK (VALUE >= indirect());
      CREATE TABLE orders (id email, m mood, n small, d int DEFAULT indirect(), j jsonb, a text[], c varchar(3), k text, PRIMARY KEY (id, m));
      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (1); RETURN NULL; END';
      CREATE TRIGGER note AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION note()`);
    const { url, wasCalled } = await shadowBuiltIns(f);
    for (const keyColumn of [undefined, 'k']) {
      const sink = await openSink({ url, mode: 'upsert', keys: 'json', keyColumn });
      const row = (id: string, more = ''): [string, string] => [
        `{"id":"${id}","m":"sad"}`,
        `{"id":"${id}","m":"sad","n":1.5,"j":{},"a":["x"]${more}}`,
      ];
      const rejected = await sink.write(row('a'), row('b'), row('c', ',"c":"long"'), [row('b')[0], null]);
      expect(rejected).toEqual([expect.stringContaining('c: ')]);
      expect(await f.sql('SELECT id, d FROM orders; TRUNCATE orders')).toEqual(['a|1']);
    }
    expect(await f.sql('SELECT count(*) FROM audit')).toEqual(['4']);
    const created = await openSink({ url, table: 'x'.repeat(70) });
    expect(await created.write('{"a":"text","b":true}', '{"c":{}}')).toEqual([]);
    expect(await wasCalled()).toBe(false);
  });

  test('a copy calls no rival when it follows a migration and defers a record', async () => {
    const f = await fixture('');
    const { url, wasCalled } = await shadowBuiltIns(f);
    const settings = checkedSettings(postgres.keys, { topics: 'orders', group: 'copy', url, mode: 'copy' });
    const store = await postgres.open(settings, silentLogger);
    onTestFinished(() => store.close());
    const partition = {
      topic: 'orders',
      partition: 0,
      topicId: 'id',
      metadata: null,
      commit: async () => {},
    };
    let offset = 0;
    const write = (key: string, value: string, columns: string) => {
      const headers = [{ key: 'odradek.columns', value: Buffer.from(`rows;${columns}`) }];
      return store.write(partition, [sinkRecord({ offset: offset++, key, value, headers })]);
    };
    await store.position?.(partition);
    await write('1', '{"id":1,"n":1}', '1;int4,int4;0');
    await write('2', '{"id":2,"n":"two"}', '2;int4,text;1');
    await write('3', '{"id":3,"n":3}', '1;int4,int4;0');
    await store.position?.(partition);
    const reasons = async () => {
      await store.retryDeferred?.(partition);
      return f.sql("SELECT id FROM orders ORDER BY id; SELECT 'deferred' FROM odradek_deferred");
    };
    await expect.poll(reasons).toEqual(['1', '2', 'deferred']);
    await write('3', '{"id":3,"n":"three"}', '2;int4,text;1');
    await expect.poll(reasons).toEqual(['1', '2', '3']);
    expect(await wasCalled()).toBe(false);
  });

  test('an unqualified table of a sink is the first in the search path, also beyond the first schema', async () => {
    const f = await fixture(
      `CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE b.orders (n int); CREATE TABLE orders (n int)`,
    );
    await f.sql(`ALTER DATABASE ${f.name} SET search_path = a, b, public`);
    await (await openSink({ url: f.url })).write('{"n":1}');
    expect(await f.sql('SELECT n FROM b.orders; SELECT next_offset FROM a.odradek_positions')).toEqual([
      '1',
      '1',
    ]);
  });

  test.skipIf(!hasPgBouncer)("behind a pooler, another client's temporary table gets no rows", async () => {
    const f = await fixture('CREATE TABLE orders (n int)');
    const pooler = await startPgBouncer(f.postgres, f.name, ['default_pool_size = 1']);
    onTestFinished(pooler.stop);
    const url = pooler.url('transaction');
    const other = new pg.Client(url);
    await other.connect();
    onTestFinished(() => other.end());
    await other.query('CREATE TEMP TABLE orders (n int)');
    await (await openSink({ url })).write('{"n":1}');
    expect(await f.sql('SELECT n FROM orders')).toEqual(['1']);
    expect((await other.query('SHOW search_path')).rows).toEqual([{ search_path: '"$user", public' }]);
  });
});
