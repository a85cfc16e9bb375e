/** The outbox rejects or reports a call outside a transaction. test/compat/outbox.long.test.ts covers the other drivers. */
import pg from 'pg';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type OutboxOptions, type OutboxTransaction, outbox } from '../../../src/connectors/outbox/index.ts';
import { hasPgBouncer, startPgBouncer } from '../../counterparts/pgbouncer.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { useWarnings } from './outbox-warnings.ts';
import { failure, readTopic, useServers } from './support.ts';
import { createTable, delivered } from './table-outbox-support.ts';

const OUTSIDE = failure('INVALID_CONFIG', 'requireTransaction: false');

/** Hides the driver behind either protocol. Both bind exactly one parameter. */
const adaptersOf = (db: pg.Pool | pg.ClientBase): OutboxTransaction[] => [
  { query: (text, [message]) => db.query(text, [message]) },
  { query: (text, [value]) => db.query(text.replace('$1', `'${value}'`)) },
];

describe.skipIf(!hasPostgres)('the transaction of an outbox (needs PostgreSQL)', () => {
  const servers = useServers();
  const warnings = useWarnings();

  async function started(options: OutboxOptions, table = options.table) {
    const f = await servers.fixture('', { tables: [] });
    const topic = `${f.name}.events`;
    f.config.outbox = { topics: [topic], ...(table && { table }) };
    if (table) await createTable(f);
    await f.start();
    return {
      f,
      send: (db: OutboxTransaction, value: number, more = {}) =>
        outbox(db, { ...options, ...more }).send({ topic, value }),
      async values() {
        await (table ? delivered(f) : f.caughtUp());
        return (await readTopic(f.client, topic)).map(({ value }) => Number(value));
      },
    };
  }

  describe.each([undefined, 'outbox'])('by default, with a source whose table is %s', (table) => {
    test('a call without one is sent, with a warning unless requireTransaction is false', async () => {
      const { f, send, values } = await started({}, table);
      const db = await f.connect();
      const bouncer = hasPgBouncer ? await startPgBouncer(f.postgres, f.name, []) : undefined;
      const pool = new pg.Pool({ connectionString: bouncer?.url('transaction') ?? f.url });
      onTestFinished(() => pool.end().finally(() => bouncer?.stop()));
      const all = [db, pool, ...adaptersOf(db), ...adaptersOf(pool)];
      for (const each of all) {
        warnings.advance(60_000);
        await send(each, 1, { requireTransaction: false });
        expect(warnings.take()).toEqual([]);
        await send(each, 2);
        await send(each, 3);
        expect(warnings.take()).toEqual([expect.stringContaining('sent outside a transaction')]);
      }
      expect(await values()).toEqual(all.flatMap(() => [1, 2, 3]));
    });

    test('a call inside one causes no warning, and rolls back with it', async () => {
      const { f, send, values } = await started({}, table);
      const db = await f.connect();
      for (const each of [db, ...adaptersOf(db)])
        for (const [value, end] of ['ROLLBACK', 'COMMIT'].entries()) {
          await db.query('BEGIN');
          await send(each, value);
          await db.query(end);
        }
      await Promise.all([db.query('BEGIN'), send(db, 2), db.query('COMMIT')]);
      expect([await values(), warnings.take()]).toEqual([[1, 1, 1, 2], []]);
    });
  });

  test('by default, a WAL message needs one statement, unless the driver hides an empty transaction', async () => {
    const { f, send } = await started({});
    const db = await f.connect();
    await db.query('BEGIN');
    const query = vi.spyOn(db, 'query');
    await send(db, 1);
    await send(adaptersOf(db)[0], 2);
    expect(query).toHaveBeenCalledTimes(2);
    await db.query('COMMIT; BEGIN');
    await send(adaptersOf(db)[0], 3);
    expect(query).toHaveBeenCalledTimes(5);
  });

  test.each([{}, { table: 'outbox' }])('a query function may return nothing, with %j', async (options) => {
    const { f, send, values } = await started(options);
    const db = await f.connect();
    const silent: OutboxTransaction = {
      query: async (text, [message]) => void (await db.query(text, [message])),
    };
    await db.query('BEGIN');
    await send(silent, 1);
    await db.query('COMMIT');
    await send(silent, 2, options.table && { requireTransaction: false });
    await expect(send(silent, -1, { requireTransaction: true })).rejects.toMatchObject(OUTSIDE);
    expect(await values()).toEqual([1, 2]);
  });

  describe.each<[OutboxOptions, string | undefined]>([
    [{ requireTransaction: true }, undefined],
    [{ requireTransaction: true }, 'outbox'],
    [{ table: 'outbox' }, 'outbox'],
  ])('%j, with a source whose table is %s', (options, table) => {
    test('a call without one is rejected, also right behind a ROLLBACK', async () => {
      const { f, send, values } = await started(options, table);
      const db = await f.connect();
      for (const each of [db, ...adaptersOf(db)]) {
        await expect(send(each, -1)).rejects.toMatchObject(OUTSIDE);
        await db.query('BEGIN');
        await send(each, -2);
        await Promise.all([db.query('ROLLBACK'), expect(send(each, -3)).rejects.toMatchObject(OUTSIDE)]);
      }
      await send(db, 1, { requireTransaction: false });
      await Promise.all([db.query('BEGIN'), send(db, 2), db.query('COMMIT')]);
      expect(await values()).toEqual([1, 2]);
    });

    test('an idle pg client needs one statement, and any other driver two', async () => {
      const { f, send } = await started(options, table);
      const db = await f.connect();
      await db.query('BEGIN');
      const query = vi.spyOn(db, 'query');
      // A table that the call does not name costs one more.
      const more = table === options.table ? 0 : 1;
      await send(db, 1);
      expect(query).toHaveBeenCalledTimes(1 + more);
      await send(adaptersOf(db)[0], 2);
      expect(query).toHaveBeenCalledTimes(3 + 2 * more);
    });

    test.skipIf(!hasPgBouncer)('concurrent calls through PgBouncer are told apart', async () => {
      const { f, send, values } = await started(options, table);
      const bouncer = await startPgBouncer(f.postgres, f.name, ['default_pool_size = 2']);
      const pool = new pg.Pool({ connectionString: bouncer.url('transaction') });
      onTestFinished(() => pool.end().finally(() => bouncer.stop()));
      const inTransaction = async () => {
        const db = await pool.connect();
        await db.query('BEGIN');
        await Promise.all(adaptersOf(db).map((each) => send(each, 1)));
        await db.query('COMMIT');
        db.release();
      };
      const outside = () =>
        adaptersOf(pool).map((each) => expect(send(each, -1)).rejects.toMatchObject(OUTSIDE));
      await Promise.all(Array.from({ length: 20 }, () => [inTransaction(), ...outside()]).flat());
      await send(pool, 2, { requireTransaction: false });
      expect(await values()).toEqual([...Array(40).fill(1), 2]);
    });
  });
});
