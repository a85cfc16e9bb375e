/** An outbox message is delivered, or its caller is told. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type OutboxOptions, outbox } from '../../../src/connectors/outbox/index.ts';
import { checkSource, type SourceConfig } from '../../../src/connectors/sources/index.ts';
import { migrationOf } from '../../../src/connectors/sources/table-outbox/schema.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { useWarnings } from './outbox-warnings.ts';
import { Fixture, failure, PLAIN, readTopic, useServers } from './support.ts';
import { delivered } from './table-outbox-support.ts';

const TABLE = migrationOf('outbox');
const STRICT = { requireSource: true };

describe.skipIf(!hasPostgres)('the destination of an outbox message (needs PostgreSQL)', () => {
  const servers = useServers();
  const warnings = useWarnings();

  async function fixture(schema: string, keys?: SourceConfig['outbox'], tables: string[] = []) {
    const f = await servers.fixture(PLAIN + schema, { tables });
    if (keys) f.config.outbox = { topics: [`${f.name}.events`], queues: [`${f.name}.jobs`], ...keys };
    return f;
  }

  /** Commits a row, a record and a job. */
  async function commit(f: Fixture, options?: OutboxOptions, role = 'postgres'): Promise<void> {
    const db = await f.connect();
    await db.query(`SET ROLE ${role}; BEGIN`);
    try {
      await outbox(db, options).send({ topic: `${f.name}.events`, value: 'é' });
      await outbox(db, options).add(`${f.name}.jobs`, 'é');
    } finally {
      await db.query('RESET ROLE; INSERT INTO t SELECT count(*) FROM t').catch(() => {});
      await db.query('COMMIT');
    }
  }

  const rowsOf = async (f: Fixture, table = 'outbox') => Number(await f.sql(`SELECT count(*) FROM ${table}`));

  async function expectDelivered(f: Fixture): Promise<void> {
    for (const topic of ['events', 'jobs'])
      expect((await readTopic(f.client, `${f.name}.${topic}`)).map(({ value }) => value)).toEqual(['"é"']);
  }

  /** The default commits and warns, and `requireSource` rejects before the commit. */
  async function expectTold(f: Fixture, cause: string, options: OutboxOptions = {}, role?: string) {
    const before = await rowsOf(f, 't');
    await commit(f, options, role);
    expect(warnings.take()).toEqual([expect.stringContaining(cause)]);
    await expect(commit(f, { ...options, ...STRICT }, role)).rejects.toMatchObject(
      failure('INVALID_CONFIG', cause),
    );
    expect(await rowsOf(f, 't')).toBe(before + 1);
  }

  async function createSlot(f: Fixture, name: string): Promise<void> {
    await f.sql(`SELECT pg_create_logical_replication_slot('${name}', 'pgoutput')`);
    onTestFinished(async () => void (await f.sql(`SELECT pg_drop_replication_slot('${name}')`)));
  }

  test.each([{}, STRICT, { requireTransaction: true }])(
    'a call with %j reaches a source that has only a table',
    async (options) => {
      const f = await fixture(TABLE, { table: 'outbox' });
      await f.start();
      await commit(f, options);
      await delivered(f);
      await expectDelivered(f);
      expect(warnings.take()).toEqual([]);
    },
  );

  test.each([{}, { table: 'outbox' }, { table: 'outbox', ...STRICT }])(
    'a call with %j waits in the table for the first start of its source, and warns',
    async (options) => {
      const f = await fixture(TABLE, { table: 'outbox' }, ['t']);
      await commit(f, options);
      expect(warnings.take()).toEqual([expect.stringMatching(/no source is connected to .*outbox/)]);
      await f.follow();
      await delivered(f);
      await f.caughtUp();
      await expectDelivered(f);
    },
  );

  test('a table that no source reads causes a warning, although a source reads another', async () => {
    const f = await fixture(`${TABLE}\n${migrationOf('other')}`, { table: 'outbox' });
    await f.start();
    await commit(f, { table: 'outbox' });
    await commit(f, { table: 'other' });
    expect(warnings.take()).toEqual([expect.stringMatching(/no source is connected to .*other/)]);
    await expectTold(f, 'no replication slot');
    expect([await rowsOf(f), await rowsOf(f, 'other')]).toEqual([2, 2]);
  });

  test('without a slot in this database, the warning recurs once a minute', async () => {
    await createSlot(await fixture('', {}), 'elsewhere');
    const f = await fixture('', {});
    await expectTold(f, 'no replication slot');
    await commit(f);
    expect(warnings.take()).toEqual([]);
    warnings.advance(60_000);
    await commit(f);
    expect(warnings.take()).toEqual([expect.stringContaining('"count":4')]);
    await f.start();
    warnings.advance(60_000);
    await commit(f, STRICT);
    await f.caughtUp();
    await expectDelivered(f);
    expect(warnings.take()).toEqual([]);
  });

  test('a call that names a prefix stays in the WAL', async () => {
    const f = await fixture(TABLE, { table: 'outbox' });
    await expectTold(f, 'no replication slot', { prefix: 'odradek' });
    expect(await rowsOf(f)).toBe(0);
  });

  test('a slot that is still being created delivers nothing', async () => {
    const f = await fixture('', {});
    const blocker = await f.connect();
    await blocker.query('BEGIN; SELECT txid_current()');
    const started = f.start();
    await expect.poll(() => f.sql(`SELECT 1 FROM pg_replication_slots`)).toEqual(['1']);
    await expectTold(f, 'still being created');
    await blocker.query('COMMIT');
    await started;
  });

  test.each([
    ['wal_level is not logical', "ALTER SYSTEM SET wal_level = 'replica'", ''],
    [
      'invalidated',
      "SELECT pg_create_logical_replication_slot('s', 'pgoutput'); ALTER SYSTEM SET max_slot_wal_keep_size = 0",
      'INSERT INTO t VALUES (-1); SELECT pg_switch_wal(); CHECKPOINT; DELETE FROM t; SELECT pg_switch_wal(); CHECKPOINT',
    ],
  ])('the caller is told: %s', async (cause, setting, afterRestart) => {
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    const f = await new Fixture(postgres, servers.cluster.client(), {}).create(PLAIN + setting, false);
    await postgres.restart('SIGINT');
    await f.sql(afterRestart);
    await expectTold(f, cause);
    await f.sql(TABLE);
    await commit(f, STRICT);
    expect(await rowsOf(f)).toBe(2);
  });

  test.each([
    ['no outbox', undefined],
    ['another prefix', { prefix: 'other' }],
  ])('the slot of a source with %s does not count, until its config changes', async (_, keys) => {
    const f = await fixture('', keys, ['t']);
    await f.follow();
    await expectTold(f, 'no outbox, or another outbox.prefix');
    await f.logged('No source delivers the outbox messages with this prefix');
    await f.caughtUp();
    await f.stop();
    await f.sql(TABLE);
    await commit(f);
    expect(await rowsOf(f)).toBe(2);
    warnings.take();
    await f.start({ outbox: { topics: [`${f.name}.events`], queues: [`${f.name}.jobs`] } });
    await commit(f, STRICT);
    await f.caughtUp();
    await expectDelivered(f);
    expect([await rowsOf(f), warnings.take()]).toEqual([2, []]);
  });

  test('a source with tables and an outbox table keeps delivering from the WAL, also after a stop', async () => {
    const f = await fixture(TABLE, { table: 'outbox' }, ['t']);
    await f.follow();
    await f.stop();
    await commit(f, STRICT);
    await f.start();
    await f.caughtUp();
    await expectDelivered(f);
    expect([await rowsOf(f), warnings.take()]).toEqual([0, []]);
  });

  test('a slot without a declaration, as of an earlier release or Debezium, is trusted', async () => {
    const f = await fixture(TABLE, undefined, ['t']);
    await f.follow();
    await createSlot(f, 'debezium');
    await commit(f, STRICT);
    await commit(f, { prefix: 'other', ...STRICT });
    await f.caughtUp();
    expect([await rowsOf(f), warnings.take()]).toEqual([0, []]);
    expect(f.log.join()).not.toContain('No source delivers');
  });

  test('a source that cannot declare its prefix reports the messages that it skips', async () => {
    const f = await fixture('', undefined, ['t']);
    await f.sql(`CREATE PUBLICATION ${f.slot}; COMMENT ON PUBLICATION ${f.slot} IS 'Ask Ada'`);
    await f.follow();
    await f.sql("SELECT pg_logical_emit_message(true, 'heartbeat', 'not for an outbox')");
    await commit(f);
    await f.caughtUp();
    expect(warnings.take()).toEqual([]);
    expect(f.log.filter((line) => line.includes('No source delivers'))).toHaveLength(1);
    expect((await f.meter.scrape()).body).toMatch(/unread_messages_total\{.*\} 2/);
    expect(await f.sql('SELECT obj_description(oid) FROM pg_publication')).toContain('Ask Ada');
  });

  test('only a table that the role may write, and whose owner it can trust, is chosen', async () => {
    const f = await fixture(`${migrationOf('odradek.outbox')}\nCREATE ROLE app; CREATE ROLE stranger`, {});
    const expectSkipped = async (sql: string) => {
      await f.sql(sql);
      warnings.advance(60_000);
      await expectTold(f, 'no replication slot', {}, 'app');
    };
    await expectSkipped('GRANT INSERT (message) ON odradek.outbox TO app');
    await expectSkipped('GRANT USAGE ON SCHEMA odradek TO app; REVOKE INSERT ON odradek.outbox FROM app');
    await expectSkipped(
      'GRANT INSERT (message) ON odradek.outbox TO app; ALTER TABLE odradek.outbox ENABLE ROW LEVEL SECURITY',
    );
    // The owner could add a trigger, which would run with the privileges of the caller.
    await expectSkipped('ALTER TABLE odradek.outbox DISABLE ROW LEVEL SECURITY, OWNER TO stranger');
    await f.sql(`ALTER DATABASE ${f.name} OWNER TO stranger`);
    await commit(f, {}, 'app');
    expect(await rowsOf(f, 'odradek.outbox')).toBe(2);
  });

  test('a role needs no access to pg_database, and to no catalog with requireSource: false', async () => {
    const f = await fixture(TABLE, { table: 'outbox' }, ['t']);
    await f.follow();
    await f.sql(
      `CREATE ROLE ${f.name}; GRANT INSERT ON outbox TO ${f.name}; REVOKE SELECT ON pg_database FROM PUBLIC`,
    );
    await commit(f, STRICT, f.name);
    await f.caughtUp();
    await expectDelivered(f);
    await commit(f, { table: 'outbox' }, f.name);
    await f.sql('REVOKE SELECT ON pg_description, pg_publication, pg_locks FROM PUBLIC');
    warnings.advance(60_000);
    for (const table of [{}, { table: 'outbox' }])
      await commit(f, { ...table, requireSource: false }, f.name);
    await delivered(f);
    await f.caughtUp();
    expect(await readTopic(f.client, `${f.name}.jobs`)).toHaveLength(4);
    expect(warnings.take()).toEqual([]);
  });

  test('a source that does not own its publication has the administrator declare its prefix', async () => {
    const f = await fixture('', undefined, ['t']);
    await f.sql(`CREATE ROLE ${f.name} LOGIN REPLICATION; GRANT SELECT ON t TO ${f.name}`);
    f.config = { ...f.config, url: f.url.replace('postgres@', `${f.name}@`) };
    const { message } = await checkSource(f.config).catch((error) => error);
    await f.sql(message.match(/^ {4}.*/gm).join('\n'));
    await f.follow();
    await expectTold(f, 'no outbox, or another outbox.prefix');
    await f.stop();
    await f.sql(`COMMENT ON PUBLICATION ${f.slot} IS NULL`);
    await f.start();
    await f.logged('does not tell outbox()');
  });

  test('a read-only transaction is not aborted by an insert', async () => {
    const f = await fixture(TABLE, {});
    const db = await f.connect();
    await db.query('BEGIN READ ONLY');
    await outbox(db).add('jobs', 1);
    expect((await db.query('COMMIT')).command).toBe('COMMIT');
    expect(warnings.take()).toEqual([expect.stringContaining('no replication slot')]);
  });

  test('a statement that is queued next does not overtake a message that goes to the table', async () => {
    const f = await fixture(TABLE, {});
    const db = await f.connect();
    const add = () => outbox(db).add('jobs', 1);
    const run = (sql: string) => db.query(sql);
    await Promise.all([
      ...[run('BEGIN'), add(), run('ROLLBACK')],
      ...[run('BEGIN; SAVEPOINT a'), add(), run('ROLLBACK TO a'), add(), add()],
      ...[run('INSERT INTO t SELECT count(*), txid_current() FROM outbox'), run('COMMIT')],
    ]);
    expect(await f.sql('SELECT t.id, xid = n FROM outbox, t')).toEqual(['2|t', '2|t']);
  });

  test('a ROLLBACK that overtakes the insert of another driver discards the message', async () => {
    const f = await fixture(TABLE, {});
    const db = await f.connect();
    const query = (text: string, [message]: string[]) => db.query(text, [message]);
    for (const end of ['ROLLBACK', 'COMMIT']) {
      await db.query('BEGIN');
      await Promise.all([outbox({ query }).add('jobs', end), db.query(end)]);
    }
    expect(await f.sql("SELECT message::json ->> 'value' FROM outbox")).toEqual(['COMMIT']);
  });

  test('a query function that returns no rows is reported, and cannot meet requireSource', async () => {
    const f = await fixture('', {});
    await f.start();
    const db = await f.connect();
    const query = vi.fn(async (text: string, [message]: string[]) => void (await db.query(text, [message])));
    await db.query('BEGIN');
    await outbox({ query }).send({ topic: `${f.name}.events`, value: 'é' });
    warnings.advance(60_000);
    await outbox({ query }).add(`${f.name}.jobs`, 'é');
    await db.query('COMMIT; BEGIN');
    expect(query).toHaveBeenCalledTimes(2);
    expect(warnings.take()).toEqual(Array(2).fill(expect.stringContaining('does not return')));
    await expect(outbox({ query }, STRICT).add('jobs', 1)).rejects.toMatchObject(
      failure('INVALID_CONFIG', 'does not return'),
    );
    expect((await db.query('COMMIT')).command).toBe('ROLLBACK');
    await f.caughtUp();
    await expectDelivered(f);
  });
});
