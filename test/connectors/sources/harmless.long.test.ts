/** Neither what the source creates nor what it advises makes the application's statements fail. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { checkSource, removeSource, resyncSource } from '../../../src/connectors/sources/index.ts';
import { hasPostgres, Postgres, upgradePrograms } from '../../counterparts/postgres.ts';
import { Fixture, failure, LARGE, PLAIN, useServers } from './support.ts';

const WRITES = 'UPDATE t SET n = n + 1; DELETE FROM t WHERE n > 1000;';

/** Runs the SQL that the check prints for its problems. */
async function followAdvice(f: Fixture): Promise<void> {
  const message = await checkSource(f.config).then(() => '', String);
  await f.sql(message.match(/^ {4}.*/gm)?.join('\n') ?? '');
}

describe.skipIf(!hasPostgres)('a source as a guest of the database (needs PostgreSQL)', () => {
  const servers = useServers();
  const { fixture } = servers;

  const SHAPES = {
    'a primary key': 'CREATE TABLE t (id int PRIMARY KEY, n int);',
    'a text column': 'CREATE TABLE t (id int PRIMARY KEY, n int, body text);',
    'a unique index': 'CREATE TABLE t (id int NOT NULL, n int); CREATE UNIQUE INDEX t_id ON t (id);',
    'an identity index':
      'CREATE TABLE t (id int NOT NULL, n int); CREATE UNIQUE INDEX t_id ON t (id); ALTER TABLE t REPLICA IDENTITY USING INDEX t_id;',
  };

  test.each(Object.entries(SHAPES))(
    'after the advice for %s, no migration of a role that does not own the source fails',
    async (_, schema) => {
      const f = await fixture(`${schema} INSERT INTO t VALUES (1, 1), (2, 2);`);
      const [app, cdc] = [`${f.name}_app`, `${f.name}_cdc`];
      await f.sql(
        `CREATE ROLE ${app}; CREATE ROLE ${cdc} LOGIN; ALTER TABLE t OWNER TO ${app}; GRANT ALL ON SCHEMA public TO ${app}`,
      );
      f.config = { ...f.config, url: f.url.replace('postgres@', `${cdc}@`), edition: 2027 };
      await expect(checkSource(f.config)).rejects.toThrow('may not create the guard');
      await followAdvice(f);
      await f.follow();
      await f.stop();
      const isVirtualKnown = Number(await f.sql('SHOW server_version_num')) >= 180_000;
      await f.sql(`SET ROLE ${app}; CREATE TEMP TABLE scratch (n int);
        BEGIN; ALTER TABLE t DROP CONSTRAINT IF EXISTS t_pkey; DROP INDEX IF EXISTS t_id; ${WRITES}
        ALTER TABLE t ADD PRIMARY KEY (id); ${WRITES} COMMIT;
        ALTER TABLE t ADD s int GENERATED ALWAYS AS (id) STORED; ${WRITES}
        ${isVirtualKnown ? `ALTER TABLE t ADD v int GENERATED ALWAYS AS (id); ${WRITES} ALTER TABLE t DROP v;` : ''}
        ALTER TABLE t DROP s; ALTER TABLE t REPLICA IDENTITY NOTHING; ${WRITES} ALTER TABLE t REPLICA IDENTITY DEFAULT`);
      await f.start();
      await f.expectMirror();
      await f.sql(
        `SET ROLE ${app}; ALTER TABLE ONLY "public"."t"\nSET UNLOGGED; ${WRITES} ALTER TABLE t SET LOGGED`,
      );
      const [stale] = await f.expectStale({ 'public.t': 'publication' });
      await f.sql(stale?.repair.match(/^ {4}.*/gm)?.join('') ?? '');
      await f.expectMirror();
    },
  );

  test('a table can be made unlogged in any words, and no other is unpublished for it', async () => {
    const statements = [
      "DO $$ BEGIN EXECUTE format('alter table %I set %s', 'a b', 'unlogged'); END $$",
      'CREATE SCHEMA s; CREATE TABLE s.t (); ALTER TABLE s.t SET UNLOGGED',
      'ALTER TABLE b ADD m int, SET /* ; */ UNLOGGED',
      'ALTER TABLE t ADD m int \\; ALTER TABLE IF EXISTS public.at SET UNLOGGED',
    ];
    const others = ['a b', 'b', 'at'].map((name) => `CREATE TABLE "${name}" (id int PRIMARY KEY);`);
    const f = await fixture(PLAIN + others.join(''), { tables: ['*'] });
    await f.follow();
    await f.stop();
    await f.sql(statements.join(';'));
    expect(await f.sql('SELECT prrelid::regclass FROM pg_publication_rel')).toEqual(['t']);
  });

  test('neither a migration nor a repair waits for another migration', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1, 1); CREATE TABLE u (id int PRIMARY KEY)`, {
      tables: ['t', 'u'],
    });
    await f.follow();
    await (await f.connect()).query('BEGIN; ALTER TABLE u DROP CONSTRAINT u_pkey');
    await f.sql(`ALTER TABLE t DROP CONSTRAINT t_pkey; ${WRITES} ALTER TABLE t ADD PRIMARY KEY (id)`);
    await f.expectMirror();
  });

  test('a partition without a key takes writes at once', async () => {
    const f = await fixture(`CREATE TABLE t (id int NOT NULL, n int) PARTITION BY RANGE (id);
      CREATE TABLE a PARTITION OF t (PRIMARY KEY (id)) FOR VALUES FROM (0) TO (10); INSERT INTO t VALUES (1, 1)`);
    await f.follow();
    await f.sql(`CREATE TABLE b PARTITION OF t DEFAULT; INSERT INTO t VALUES (11, 1); ${WRITES}`);
    const [stale] = await f.expectStale({ 'public.t': 'replica-identity' });
    await f.sql(stale?.repair.match(/^ {4}.*/gm)?.join('') ?? '');
    await f.expectMirror();
  });

  test('without the guard, a running source unpublishes such a table', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1, 1)`, { guard: false });
    await f.follow();
    expect(await f.sql('SELECT evtname FROM pg_event_trigger')).toEqual([]);
    await f.sql('ALTER TABLE t DROP CONSTRAINT t_pkey');
    await expect.poll(() => f.sql('SELECT prrelid FROM pg_publication_rel')).toEqual([]);
    await f.sql(`${WRITES} ALTER TABLE t ADD PRIMARY KEY (id)`);
    await f.expectMirror();
  });

  test('an existing publication gets a guard only on request, and --remove leaves nothing', async () => {
    const f = await fixture(PLAIN, { guard: false });
    const objects = () =>
      f.sql(`SELECT evtname FROM pg_event_trigger UNION ALL SELECT pubname FROM pg_publication
        UNION ALL SELECT nspname FROM pg_namespace WHERE nspname LIKE 'odradek%'`);
    await f.follow();
    await f.stop();
    await f.follow({ guard: undefined });
    await f.logged('Set guard: true');
    expect(await objects()).toEqual([f.slot]);
    await f.stop();
    await f.follow({ guard: true });
    expect(await objects()).toHaveLength(5);
    await f.stop();
    await removeSource(f.config);
    expect(await objects()).toEqual([]);
  });

  test('a table that is locked at the start is published later, and the lock never waits for the source', async () => {
    const f = await fixture(`${PLAIN} CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)`);
    await f.follow();
    await f.stop();
    const migration = await f.connect();
    await migration.query('BEGIN; LOCK u');
    await f.start({ tables: ['t', 'u'] });
    await f.expectStale({ 'public.u': 'locked' });
    await migration.query('ALTER TABLE u DROP CONSTRAINT u_pkey; COMMIT');
    await f.expectStale({ 'public.u': 'replica-identity' });
    await f.sql('UPDATE u SET id = 2');
  });

  test.skipIf(!upgradePrograms)(
    'writes go on after pg_upgrade, and a resync repairs the topics (needs PostgreSQL 18 too)',
    async () => {
      const old = await Postgres.startInstalled();
      onTestFinished(() => old.stop());
      const generated = 'id int PRIMARY KEY, n int, body text, g int GENERATED ALWAYS AS (id) STORED';
      const f = await new Fixture(old, servers.cluster.client(), { tables: ['t', 'u'] }).create(
        `CREATE TABLE t (${generated}); CREATE TABLE u (${generated}); ALTER TABLE u REPLICA IDENTITY FULL;
      INSERT INTO t VALUES (1, 1, ${LARGE}); INSERT INTO u VALUES (1, 1, '')`,
        false,
      );
      await followAdvice(f);
      await f.follow();
      await f.logged('After an upgrade to PostgreSQL 18, updates and deletes of public.u would fail');
      await f.stop();
      await old.upgrade();
      await expect(checkSource(f.config)).rejects.toThrow('publish_generated_columns = stored');
      await f.sql(WRITES);
      await expect(f.start()).rejects.toMatchObject(failure('POSITION_LOST', 'belongs to the database'));
      await f.sql('UPDATE u SET n = 2');
      await resyncSource(f.client, f.config);
      await f.start();
      await f.sql(WRITES);
      await f.expectMirror('t');
      await f.expectMirror('u');
    },
  );
});
