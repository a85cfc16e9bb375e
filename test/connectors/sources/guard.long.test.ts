/** The guard acts only on real changes, and the check proves that it can act. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { checkSource, removeSource } from '../../../src/connectors/sources/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Fixture, failure, PLAIN, useServers } from './support.ts';

const UNLOG = 'ALTER TABLE t SET UNLOGGED';
const ALTER = 'ALTER TABLE t ALTER n SET STATISTICS 10';
const sqlOf = (text: string): string => text.match(/^ {4}.*/gm)?.join('\n') ?? expect.fail(text);
const membership = (f: Fixture): Promise<string[]> => f.sql('SELECT oid, prrelid FROM pg_publication_rel');

/** Each is sent as one message, by the owner of `public.t`. */
const HARMLESS = [
  `-- ${UNLOG};\n${ALTER}`,
  `${ALTER} -- , SET UNLOGGED`,
  `/* a /* nested */ ; ${UNLOG}; */ ${ALTER}`,
  `SELECT '; ${UNLOG};'; ${ALTER}`,
  `SELECT E'\\'; ${UNLOG};', 'it''s; ${UNLOG};'; ${ALTER}`,
  `SELECT $$; ${UNLOG};$$, $a$ $$; ${UNLOG}; $b$ $a$; ${ALTER}`,
  `SELECT 1 AS "; ${UNLOG};"; ${ALTER}`,
  `ALTER TABLE t ADD CHECK ('' <> ', SET UNLOGGED, ')`,
  `ALTER TABLE t ADD "set unlogged" int`,
  `DO $$ BEGIN IF false THEN ${UNLOG}; END IF; ${ALTER}; END $$`,
  `DO $$ BEGIN EXECUTE E'-- ${UNLOG};\\n${ALTER}'; END $$`,
  `CREATE PROCEDURE later() LANGUAGE plpgsql AS $$ BEGIN NULL; ${UNLOG}; END $$; ${ALTER}`,
  `CREATE TABLE "T" (); ALTER TABLE "T" SET UNLOGGED`,
  `CREATE TABLE own.t (); ${ALTER}; SET search_path = own; ${UNLOG}; RESET search_path; ${ALTER}; DROP TABLE own.t`,
  `${ALTER}; COMMIT; CREATE TEMP TABLE u (); SET search_path = own; CREATE TABLE t (); ${UNLOG}; DROP TABLE t; RESET search_path`,
  `ALTER TABLE t RENAME TO old; CREATE TABLE t (); ${UNLOG}; DROP TABLE t; ALTER TABLE old RENAME TO t`,
  `BEGIN; ${UNLOG}; ROLLBACK`,
  'ALTER TABLE t SET LOGGED',
];

const REAL = [
  UNLOG,
  'alter table if exists only ( "public" . T ) set/**/unlogged',
  'ALTER TABLE t * SET UNLOGGED, ADD a numeric(3, 1)',
  `ALTER TABLE t ADD b text DEFAULT ';--', SET UNLOGGED`,
  `SELECT '\\', 1 AS a$$, $$'$$; /* ' */ ${ALTER}; -- '\n${UNLOG}; ${ALTER}`,
  `${ALTER}; COMMIT; ${UNLOG}`,
  `BEGIN; ${ALTER}; ${ALTER}; ROLLBACK; ${UNLOG}`,
  `BEGIN; SAVEPOINT a; ROLLBACK TO a; ${ALTER}; ${ALTER}; ${UNLOG}; COMMIT`,
  `DO $$ BEGIN ${ALTER}; ALTER TABLE "t"\nSET UNLOGGED; END $$`,
  `${ALTER}; DO $$ BEGIN EXECUTE '${ALTER}; ${UNLOG}'; END $$; ${ALTER}`,
  `${ALTER}; DO $$ BEGIN EXECUTE '${ALTER}; ${ALTER} -- unlogged'; END $$; ${UNLOG}`,
];

describe.skipIf(!hasPostgres)('the guard (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  /** Returns a stopped source with a guard, and a connection of the role that owns its table. */
  async function guarded() {
    const f = await fixture(PLAIN);
    const app = `${f.name}_app`;
    await f.sql(`CREATE ROLE ${app}; ALTER TABLE t OWNER TO ${app}; GRANT ALL ON SCHEMA public TO ${app};
      CREATE SCHEMA own AUTHORIZATION ${app}`);
    await f.follow();
    await f.stop();
    const owner = await f.connect();
    await owner.query(`SET ROLE ${app}`);
    const warnings: unknown[] = [];
    owner.on(
      'notice',
      ({ severity, message }) =>
        severity === 'WARNING' && /odradek/.test(`${message}`) && warnings.push(message),
    );
    return { f, owner, warnings };
  }

  test('text that makes no captured table unlogged unpublishes nothing', async () => {
    const { f, owner, warnings } = await guarded();
    const before = await membership(f);
    for (const sql of HARMLESS) {
      await owner.query(sql);
      expect(await membership(f), sql).toEqual(before);
    }
    await owner.query('SET standard_conforming_strings = off');
    await owner.query(`SELECT '\\'; ${UNLOG};'; ${ALTER}`);
    expect(await membership(f)).toEqual(before);
    expect(warnings).toEqual([]);
  });

  test("the owner's SET UNLOGGED succeeds in any words, and keeps its search path", async () => {
    const { f, owner, warnings } = await guarded();
    for (const sql of REAL) {
      await expect(owner.query(sql), sql).resolves.toBeDefined();
      expect(await membership(f), sql).toEqual([]);
      await f.sql(`ALTER TABLE t SET LOGGED; ALTER PUBLICATION ${f.slot} ADD TABLE t`);
    }
    await owner.query(`BEGIN; ${UNLOG}`);
    expect((await owner.query('SHOW search_path')).rows).toEqual([{ search_path: '"$user", public' }]);
    await owner.query('ROLLBACK');
    expect(warnings).toEqual([]);
  });

  test('a role that does not own the table cannot unpublish it, except through a function of the owner', async () => {
    const { f, owner } = await guarded();
    await owner.query(`CREATE PROCEDURE unlog() LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN ${UNLOG}; END'`);
    const other = await f.connect();
    await other.query(`CREATE ROLE ${f.name}; CREATE SCHEMA AUTHORIZATION ${f.name}; GRANT ALL ON t TO ${f.name};
      SET SESSION AUTHORIZATION ${f.name}`);
    const before = await membership(f);
    const scratch = 'ALTER TABLE scratch ALTER n SET STATISTICS 10';
    for (const sql of [
      `CREATE TABLE t (); ${UNLOG}; DROP TABLE t`,
      `CREATE TEMP TABLE scratch (n int); ${scratch} -- ${UNLOG}`,
      `DO $$ BEGIN ${scratch.replace('ALTER n', `/* ${f.slot} unpublishes this table */ $&`)}; END $$`,
    ])
      await other.query(sql);
    for (const sql of [UNLOG, `${scratch}; COMMIT; ${UNLOG}`, `${scratch}; COMMIT; ROLLBACK; ${UNLOG}`])
      await expect(other.query(sql)).rejects.toThrow('must be owner');
    expect(await membership(f)).toEqual(before);
    await other.query('CALL unlog()');
    expect(await membership(f)).toEqual([]);
  });

  /** Installs the guard of f02b889a, which then holds the table `u`. */
  async function withFirstGuard(): Promise<Fixture> {
    const f = await fixture(`${PLAIN} CREATE TABLE u (id int PRIMARY KEY)`, {
      tables: ['t', 'u'],
      guard: false,
    });
    await f.follow();
    await f.stop();
    await f.sql(readFileSync('test/connectors/sources/first-guard.sql', 'utf8').replaceAll('NAME', f.name));
    f.config = { ...f.config, guard: undefined };
    return f;
  }

  async function expectCurrentGuard(f: Fixture): Promise<void> {
    await f.sql('ALTER TABLE u ADD PRIMARY KEY (id)');
    await (await f.connect()).query(`-- ${UNLOG};\n${ALTER}`);
    expect(
      await f.sql(`SELECT tablename FROM pg_publication_tables WHERE pubname = '${f.slot}' ORDER BY 1`),
    ).toEqual(['t', 'u']);
    expect((await checkSource(f.config)).join()).not.toContain('guard');
  }

  test('a superuser replaces the guard of an earlier release, which keeps the tables that it holds', async () => {
    const f = await withFirstGuard();
    expect((await checkSource(f.config)).join()).toContain('The source replaces it');
    await f.sql('ALTER TABLE u DROP CONSTRAINT u_pkey');
    await f.start();
    await f.stop();
    await expectCurrentGuard(f);
  });

  test('another role starts, and reports the SQL that replaces it', async () => {
    const f = await withFirstGuard();
    await f.sql(`CREATE ROLE ${f.name} LOGIN REPLICATION; GRANT SELECT ON t, u TO ${f.name}`);
    await f.start({ url: f.url.replace('postgres@', `${f.name}@`), guard: true });
    await f.logged('The guard is outdated');
    await f.stop();
    const warning = (await checkSource(f.config)).find((each) => each.includes('outdated'));
    await f.sql(`ALTER TABLE u DROP CONSTRAINT u_pkey; ${sqlOf(warning ?? '')}`);
    await expectCurrentGuard(f);
  });

  test.each<[string, (f: Fixture) => string]>([
    [
      'its owner lacks privileges',
      ({
        name,
        slot,
      }) => `CREATE ROLE ${name}_admin; ALTER FUNCTION odradek_guards.${slot} OWNER TO ${name}_admin;
        ALTER PUBLICATION "odradek-${name}" OWNER TO ${name}_admin; ALTER PUBLICATION ${slot} OWNER TO ${name};
        REVOKE ALL ON SCHEMA public FROM PUBLIC; GRANT USAGE ON SCHEMA public TO ${name}_app, ${name}`,
    ],
    ['a trigger is disabled', ({ name }) => `ALTER EVENT TRIGGER "odradek-${name}" DISABLE`],
    ['a trigger fires only on replicas', ({ slot }) => `ALTER EVENT TRIGGER ${slot} ENABLE REPLICA`],
    ['a trigger is dropped', ({ name }) => `DROP EVENT TRIGGER "odradek-${name}"`],
    ['it runs as the caller', ({ slot }) => `ALTER FUNCTION odradek_guards.${slot} SECURITY INVOKER`],
    ['its publication is dropped', ({ name }) => `DROP PUBLICATION "odradek-${name}"`],
  ])('the check fails if %s, a start warns, and the advice helps', async (_, damage) => {
    const { f, owner, warnings } = await guarded();
    await f.sql(`CREATE ROLE ${f.name} LOGIN REPLICATION; GRANT SELECT ON t TO ${f.name}; ${damage(f)}`);
    await f.start({ url: f.url.replace('postgres@', `${f.name}@`), guard: true });
    await f.logged('The guard cannot act');
    await f.stop();
    await checkSource({ ...f.config, guard: false });
    const error = await checkSource(f.config).catch((cause) => cause);
    expect(error).toMatchObject(failure('DATABASE_NOT_READY', 'The guard cannot act'));
    await f.sql(sqlOf(error.message));
    await checkSource(f.config);
    await owner.query(
      `ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET n = 1; ALTER TABLE t ADD PRIMARY KEY (id); ${UNLOG}`,
    );
    expect(warnings).toEqual([]);
  });

  test("a superuser's check fails for a disabled guard, although a start may replace it", async () => {
    const { f } = await guarded();
    await f.sql(`ALTER EVENT TRIGGER ${f.slot} DISABLE`);
    for (const guard of [undefined, true])
      await expect(checkSource({ ...f.config, guard })).rejects.toMatchObject(
        failure('DATABASE_NOT_READY', 'The guard cannot act'),
      );
  });

  test('--remove drops a disabled guard too', async () => {
    const { f } = await guarded();
    await f.sql(`ALTER EVENT TRIGGER ${f.slot} DISABLE`);
    await removeSource(f.config);
    expect(
      await f.sql('SELECT evtname FROM pg_event_trigger UNION ALL SELECT pubname FROM pg_publication'),
    ).toEqual([]);
  });
});
