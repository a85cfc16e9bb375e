/** The source neither skips changes nor endangers the database. */

import { SignJWT } from 'jose';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { checkSource, removeSource, resyncSource } from '../../../src/connectors/sources/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { Fixture, failure, PLAIN, readTopic, useServers } from './support.ts';

const range = (count: number) => Array.from({ length: count }, (_, i) => String(i + 1));

describe.skipIf(!hasPostgres)('the position of a source (needs PostgreSQL)', () => {
  const servers = useServers();
  const { fixture } = servers;

  test('a transaction with older rows, whose commit starts at the confirmed byte, arrives after a restart', async () => {
    const f = await fixture(PLAIN);
    await f.follow();
    const [early, late] = [await f.connect(), await f.connect()];
    await early.query('BEGIN; INSERT INTO t VALUES (2)');
    await late.query('INSERT INTO t VALUES (1)');
    await f.caughtUp();
    await f.stop();
    await early.query('COMMIT');
    await f.start();
    expect((await f.records()).map(({ key }) => key)).toEqual(['1', '2']);
  });

  test('a COPY, whose rows share LSNs, resumes in the middle', async () => {
    const f = await fixture(PLAIN, { transactionChangesMax: 70 });
    const running = await f.follow();
    let parts = 0;
    f.onLog = (line) => line.includes('a part') && ++parts === 3 && running.stop();
    await f.sql(`COPY t (id) FROM stdin;\n${range(500).join('\n')}\n\\.\n`);
    await running.done;
    expect([140, 210]).toContain((await f.state()).position?.partial?.changes);
    await f.start();
    expect((await f.records()).map(({ key }) => key)).toEqual(range(500));
  });

  test('no part of a transaction is visible if its last row is rejected', async () => {
    const f = await fixture(
      'CREATE TABLE t (id int PRIMARY KEY, a int[]); ALTER TABLE t REPLICA IDENTITY FULL',
    );
    const { done } = await f.follow({ onRejectedRow: 'stop' });
    await f.sql(
      "BEGIN; INSERT INTO t SELECT generate_series(1, 30000); INSERT INTO t VALUES (0, '[0:0]={1}'); COMMIT",
    );
    await expect(done).rejects.toMatchObject(failure('ROW_REJECTED', 'lower bound'));
    expect(await readTopic(f.client, `${f.name}.public.t`)).toEqual([]);
  });

  test.each([
    ['ahead of the stored position', "SELECT pg_replication_slot_advance('SLOT', pg_current_wal_lsn())"],
    [
      'recreated',
      "SELECT pg_drop_replication_slot('SLOT'); SELECT pg_create_logical_replication_slot('SLOT', 'pgoutput')",
    ],
    ['was dropped', "SELECT pg_drop_replication_slot('SLOT')"],
    ['the publication', 'DROP PUBLICATION SLOT; UPDATE t SET n = 9'],
    [
      'invalidated',
      `ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf(); ${'UPDATE t SET n = 9; SELECT pg_switch_wal(); CHECKPOINT;'.repeat(3)}
      ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()`,
    ],
  ])('a gap stops the source with "%s", and a resync repairs the topic', async (reason, damage) => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1), (2)`);
    await f.follow();
    await f.stop();
    await f.sql(`UPDATE t SET id = 3 WHERE id = 1; ${damage.replaceAll('SLOT', f.slot)}`);
    await expect(f.start()).rejects.toMatchObject(failure('POSITION_LOST', reason));
    // The other gaps show only against the stored position, which the check does not read.
    if (['invalidated', 'the publication'].includes(reason))
      await expect(checkSource(f.config)).rejects.toMatchObject(failure('POSITION_LOST', reason));
    await resyncSource(f.client, f.config);
    await f.start();
    await f.expectMirror();
  });

  test('writes to another database retain no WAL, and raise no false alarm at a restart', async () => {
    const f = await fixture(PLAIN);
    await f.follow();
    await f.postgres.sql('CREATE TABLE other AS SELECT generate_series(1, 100000)');
    const retained = async () => {
      await f.sql('CHECKPOINT');
      return Number(/retained_wal_bytes\{.*\} (\d+)/.exec((await f.meter.scrape()).body)?.[1]);
    };
    await expect.poll(retained, { interval: 200 }).toBeLessThan(500_000);
    await f.stop();
    await f.start();
    await f.sql('INSERT INTO t VALUES (1)');
    await f.expectMirror();
  });

  test('under backpressure, status updates continue but confirm nothing; a shutdown is not held up', async () => {
    const f = await fixture(PLAIN, { sessionTimeoutMs: 2000 });
    await f.follow();
    servers.cluster.node(1).pause();
    const [since, end] = await f.sql(
      'INSERT INTO t SELECT generate_series(1, 50000); SELECT now(); SELECT pg_current_wal_lsn()',
    );
    const status = `SELECT backend_start < '${since}' AND flush_lsn < '${end}' FROM pg_stat_replication WHERE reply_time > timestamptz '${since}' + '2.5 s'`;
    await expect.poll(() => f.sql(status), { interval: 250 }).toEqual(['t']);
    const restart = vi.fn(() => f.postgres.restart('SIGINT'));
    void restart();
    await expect.poll(() => restart).toHaveResolved();
    servers.cluster.node(1).resume();
    await f.sql('INSERT INTO t VALUES (0)');
    expect(await f.records()).toHaveLength(50_001);
  });

  test('a failover loses the slot before PostgreSQL 17, and keeps it from then on', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1)`);
    const standby = await f.postgres.standby();
    onTestFinished(() => standby.stop());
    await standby.sql('ALTER SYSTEM SET hot_standby_feedback = on; SELECT pg_reload_conf()');
    await f.follow();
    const hasFailover = Number(await f.sql('SHOW server_version_num')) >= 170_000;
    if (hasFailover) {
      await standby.sql('ALTER SYSTEM SET sync_replication_slots = on; SELECT pg_reload_conf()');
      // The standby keeps its copy of the slot only once the original has caught up with it.
      const synced = async () => {
        await f.sql('SELECT pg_log_standby_snapshot()');
        return standby.sql('SELECT slot_name FROM pg_replication_slots WHERE NOT temporary');
      };
      await expect.poll(synced, { interval: 300 }).toEqual([f.slot]);
    }
    await f.stop();
    const [end] = await f.sql('INSERT INTO t VALUES (2); SELECT pg_current_wal_lsn()');
    await expect.poll(() => standby.sql(`SELECT pg_last_wal_replay_lsn() >= '${end}'`)).toEqual(['t']);
    await standby.sql('SELECT pg_promote()');
    await f.sql("SELECT pg_drop_replication_slot('standby')");
    const url = standby.url.replace(/postgres$/, f.name);
    if (hasFailover) {
      await f.start({ url });
      await expect.poll(() => readTopic(f.client, `${f.name}.public.t`)).toHaveLength(2);
      await f.stop();
    } else {
      await expect(f.start({ url })).rejects.toMatchObject(failure('POSITION_LOST', 'lost in a failover'));
      await f.sql('INSERT INTO t SELECT generate_series(3, 100)');
      await f.start({ url: f.url });
      await f.caughtUp();
      await f.stop();
    }
    // The stored position is now on one branch of the history only.
    await expect(f.start({ url: hasFailover ? f.url : url })).rejects.toMatchObject(
      failure('POSITION_LOST', 'to a point before'),
    );
  });

  test.each([
    ['lacks a delivered change', 'INSERT INTO t VALUES (2)', ''],
    ['has a new change before the stored position', '', 'INSERT INTO t VALUES (3);'],
  ])('a restored disk snapshot that %s stops the source', async (_, undone, added) => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1)`);
    const filler = (rows: number) => `CREATE TABLE other AS SELECT generate_series(1, ${rows})`;
    await f.follow();
    await f.stop();
    const restore = await f.postgres.diskSnapshot();
    await f.start();
    await f.sql(`${filler(1000)}; ${undone}`);
    await f.caughtUp();
    await f.stop();
    await restore();
    await f.sql(added + filler(20_000));
    // The first failure must not confirm the position, or the second start would find nothing wrong.
    for (const _ of [1, 2])
      await expect(f.start().then(() => f.caughtUp())).rejects.toMatchObject(
        failure('POSITION_LOST', 'restored'),
      );
    await resyncSource(f.client, f.config);
    await f.start();
    await f.expectMirror();
  });

  test('a slot that falls back in a crash repeats nothing, and advances again', async () => {
    const f = await fixture(PLAIN);
    await f.follow();
    await f.sql('INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)');
    await f.caughtUp();
    await f.stop();
    const { position } = await f.state();
    await f.postgres.restart();
    await f.start();
    const confirmed = `SELECT confirmed_flush_lsn >= '${position?.lsn}' FROM pg_replication_slots WHERE slot_name = '${f.slot}'`;
    await expect.poll(() => f.sql(confirmed)).toEqual(['t']);
    expect((await f.records()).map(({ key }) => key)).toEqual(range(2));
  });

  test('the check explains a join table, a quoted name and a password that is not encoded', async () => {
    const f = await fixture(
      'CREATE TABLE "T" (a int NOT NULL, b int NOT NULL); CREATE UNIQUE INDEX "T_ab" ON "T" (a, b)',
    );
    const errorOf = (changes: object) => checkSource({ ...f.config, ...changes }).catch(String);
    expect(await errorOf({ tables: ['T'] })).toContain('ALTER TABLE public."T" REPLICA IDENTITY FULL;');
    expect(await errorOf({ tables: ['"T"'] })).toContain('without quotes');
    for (const password of ['p@localhost/x', '1/x==', '1#x', '1?x'])
      expect(await errorOf({ url: f.url.replace('postgres@', `localhost:${password}@`) })).toContain(
        'percent-encode',
      );
  });

  test('invalid text in a SQL_ASCII database is announced, and its remedy works', async () => {
    const f = await fixture('');
    await f.postgres.sql(
      `DROP DATABASE ${f.name}; CREATE DATABASE ${f.name} ENCODING SQL_ASCII TEMPLATE template0`,
    );
    await f.sql('CREATE TABLE t (id text PRIMARY KEY)');
    const { done } = await f.follow();
    await f.logged('SQL_ASCII');
    await f.sql("INSERT INTO t VALUES (E'caf\\351')");
    await expect(done).rejects.toMatchObject({ advice: expect.stringContaining('--remove') });
    await f.sql("UPDATE t SET id = 'cafe'");
    await removeSource(f.config);
    await resyncSource(f.client, f.config);
    await f.start();
    await f.expectMirror();
  });

  test('the check publishes nothing, and its SQL fixes every problem', async () => {
    const f =
      await fixture(`CREATE ROLE cdc LOGIN; CREATE SCHEMA "A b"; CREATE TABLE "A b"."order" (id int PRIMARY KEY, body text);
      CREATE UNLOGGED TABLE t (n int); INSERT INTO t VALUES (1); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE TABLE child (n int) INHERITS ("A b"."order");
      ALTER SYSTEM SET wal_level = replica`);
    await f.postgres.restart();
    await expect(f.start()).rejects.toMatchObject(failure('DATABASE_NOT_READY', 'no replica identity'));
    expect(await f.sql('SELECT count(*) FROM pg_publication')).toEqual(['0']);
    f.config = {
      ...f.config,
      url: f.url.replace('postgres@', 'cdc@'),
      tables: ['t', { table: 'A b.order', only: true }],
      guard: true,
    };
    const { message } = await checkSource(f.config).catch((error) => error);
    await f.sql(message.match(/^ {4}.*/gm).join('\n'));
    await f.postgres.restart();
    expect(await checkSource(f.config)).toEqual([
      expect.stringContaining('max_slot_wal_keep_size'),
      expect.stringContaining('public.t has no key'),
    ]);
    await f.follow();
    await f.sql('UPDATE t SET n = 2; UPDATE child SET n = 2');
    await f.expectMirror();
  });

  test('a role requires no privilege on an excluded column, and a new column does not stop it', async () => {
    const f = await fixture(
      `CREATE ROLE narrow LOGIN REPLICATION; CREATE TABLE t (id int PRIMARY KEY, "N" int, secret int);
      INSERT INTO t VALUES (1, 2, 3)`,
      { tables: [{ table: 't', exclude: ['secret'] }] },
    );
    f.config = { ...f.config, url: f.url.replace('postgres@', 'narrow@') };
    const { message } = await checkSource(f.config).catch((error) => error);
    expect(message).toContain('GRANT SELECT ("id", "N") ON public.t TO narrow');
    await f.sql(message.match(/^ {4}.*/gm).join('\n'));
    await f.follow();
    await f.stop();
    await f.sql('ALTER TABLE t ADD later int; UPDATE t SET later = 4');
    await f.start();
    expect(await f.entries()).toEqual([
      ['1', { id: 1, N: 2 }],
      ['1', { id: 1, N: 2, later: 4 }],
    ]);
    await f.logged('GRANT SELECT ("later")');
  });

  test('a standby takes over, and only a stopped source can be removed', async () => {
    const f = await fixture(PLAIN);
    const first = await f.follow();
    await f.start();
    await f.logged('waits as a standby');
    await expect(removeSource(f.config)).rejects.toMatchObject({ code: 'SOURCE_RUNNING' });
    await first.stop();
    await f.sql('INSERT INTO t VALUES (1)');
    expect(await f.records()).toHaveLength(1);
    await f.stop();
    await removeSource(f.config);
    expect(
      await f.sql('SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication'),
    ).toEqual([]);
  });

  test('a slot that is still being created is reported with the SQL that cancels it', async () => {
    const f = await fixture(PLAIN);
    await (await f.connect()).query('BEGIN; SELECT pg_current_xact_id()');
    const starting = f.start();
    await expect
      .poll(() => f.sql(`SELECT 1 FROM pg_replication_slots WHERE slot_name = '${f.slot}'`))
      .toEqual(['1']);
    await f.client.close();
    await starting;
    const { advice } = await removeSource(f.config).catch((error) => error);
    await f.sql(advice.match(/SELECT.*/)[0]);
    await removeSource(f.config);
  });

  test('missing ACLs stop the source, and the documented ones suffice', async () => {
    const secret = 's'.repeat(64);
    const security = {
      acls: true,
      superUsers: ['User:admin'],
      clusterSecret: 'c'.repeat(64),
      oauthBearer: { secret, expectedAudience: ['odradek'] },
    };
    const cluster = await startCluster({ config: { security } });
    onTestFinished(() => cluster.stop());
    const clientOf = (sub: string) => {
      const jwt = new SignJWT({ sub, aud: 'odradek' })
        .setProtectedHeader({ alg: 'HS256' })
        .setExpirationTime('1h');
      return cluster.client({ sasl: { token: () => jwt.sign(Buffer.from(secret)) } });
    };
    const f = await new Fixture(servers.postgres, clientOf('cdc'), {}).create(
      `${PLAIN} INSERT INTO t VALUES (1)`,
    );
    await expect(f.start()).rejects.toMatchObject(failure('CLUSTER_REJECTS', 'source-state'));
    const allow = { permission: 'allow', principal: 'User:cdc' } as const;
    await clientOf('admin')
      .admin()
      .createAcls([
        ...(['read', 'write', 'create', 'describeConfigs'] as const).map(
          (operation) =>
            ({ ...allow, operation, resource: 'topic', name: `${f.name}.`, pattern: 'prefixed' }) as const,
        ),
        { ...allow, operation: 'write', resource: 'transactionalId', name: `${f.name}.source` },
      ]);
    await f.follow();
    await f.sql('TRUNCATE t; INSERT INTO t VALUES (2)');
    await f.expectMirror();
  });
});
