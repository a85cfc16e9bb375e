/** Changes that were committed to a table arrive, even if the catalog no longer has the table when they are read. */
import { describe, expect, test } from 'vitest';
import type { SourceConfig } from '../../../src/connectors/sources/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Fixture, LARGE, PLAIN, readTopic, useServers } from './support.ts';

const TABLE = 'CREATE TABLE @ (id int PRIMARY KEY, n int)';
const CHANGES =
  'INSERT INTO @ VALUES (1, 1), (2, 2); UPDATE @ SET n = 3 WHERE id = 1; DELETE FROM @ WHERE id = 2';

/** How each table is created, and what happens to it after its changes. */
const FATES: Record<string, readonly [string, string]> = {
  'public.kept': [TABLE, ''],
  'public.dropped': [TABLE, 'DROP TABLE @'],
  'public.renamed': [TABLE, 'ALTER TABLE @ RENAME TO other'],
  'public.moved': [TABLE, 'CREATE SCHEMA attic; ALTER TABLE @ SET SCHEMA attic'],
  'public.unlogged': [TABLE, 'ALTER TABLE @ SET UNLOGGED'],
  'public.keyless': [TABLE, 'DROP TABLE @; CREATE TABLE @ (other text)'],
  'public.recreated': [TABLE, `DROP TABLE @; ${TABLE}`],
  'public.parted': [
    `${TABLE} PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF @ DEFAULT`,
    'DROP TABLE @',
  ],
  'tenant.t': [
    'CREATE SCHEMA tenant; CREATE DOMAIN tenant.d AS int; CREATE TABLE @ (id tenant.d PRIMARY KEY, n int)',
    'DROP SCHEMA tenant CASCADE',
  ],
};

describe.skipIf(!hasPostgres)('the backlog of a table that is gone (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  async function afterBacklog(
    schema: string,
    backlog: string,
    config: Partial<SourceConfig> = {},
  ): Promise<Fixture> {
    const f = await fixture(schema, config);
    await f.follow();
    await f.stop();
    await f.sql(backlog);
    await f.start();
    return f;
  }

  test.each([
    ['rows', Object.keys(FATES), 4],
    ['debezium', ['public.*', 'tenant.*'], 5],
  ] as const)('arrives like that of any table in the %s format', async (format, tables, count) => {
    const forAll = (sqlOf: (fate: readonly [string, string]) => string) =>
      Object.entries(FATES)
        .map(([name, fate]) => sqlOf(fate).replaceAll('@', name))
        .join(';');
    const f = await afterBacklog(
      forAll(([create]) => create),
      forAll(([, fate]) => `${CHANGES}; ${fate}`),
      { format, tables: [...tables] },
    );
    await f.caughtUp();
    await f.stop();
    await f.start();
    await f.caughtUp();
    const read = async (name: string) =>
      (await readTopic(f.client, `${f.name}.${name}`)).map(({ key, value, headers }) => [
        key,
        value?.replace(/"source".*("op":"\w").*/, '$1'),
        headers['odradek.key'],
        Object.keys(headers),
      ]);
    const expected = await read('public.kept');
    expect(expected).toHaveLength(count);
    for (const name of Object.keys(FATES)) {
      const records = await read(name);
      // The snapshot of the new table deletes the remaining row.
      if (name === 'public.recreated') expect(records.pop()?.[1]).toBeUndefined();
      expect(records, name).toEqual(expected);
    }
  });

  test('includes a TRUNCATE, and a column whose type is gone too', async () => {
    const f = await afterBacklog(
      `${PLAIN} INSERT INTO t VALUES (1, 1)`,
      `TRUNCATE t; CREATE TYPE mood AS ENUM ('ok'); ALTER TABLE t DROP n, ADD m mood;
      INSERT INTO t VALUES (2, 'ok'); DROP TABLE t; DROP TYPE mood`,
    );
    expect(await f.entries()).toEqual([
      ['1', { id: 1, n: 1 }],
      ['1', null],
      ['2', { id: 2, m: 'ok' }],
    ]);
    await f.expectStale({ 'public.t': 'missing' });
  });

  test('reveals no excluded column under any name', async () => {
    const rename = (from: string, to: string) => `ALTER TABLE t RENAME ${from} TO ${to};`;
    const f = await afterBacklog(
      'CREATE TABLE t (id int PRIMARY KEY, n int, pin bigint)',
      `INSERT INTO t VALUES (1, 1, 42);
      ${rename('pin', 'old')} ALTER TABLE t ADD pin int; INSERT INTO t VALUES (2, 2, 42, 42);
      ALTER TABLE t DROP pin; ${rename('n', 'pin')} ${rename('old', 'n')} INSERT INTO t VALUES (3, 3, 42);
      ALTER TABLE t DROP pin; INSERT INTO t VALUES (4, 42); DROP TABLE t`,
      { tables: [{ table: 't', exclude: ['pin'] }] },
    );
    expect(await f.entries()).toEqual([
      ['1', { id: 1, n: 1 }],
      ['2', { id: 2, n: 2 }],
    ]);
    await f.logged('Skipping changes of public.t');
  });

  test('reveals no excluded column that has taken the name, type and position of another', async () => {
    const f = await afterBacklog(
      'CREATE TABLE t (id int PRIMARY KEY, n int, pin int)',
      `ALTER TABLE t DROP n; ALTER TABLE t RENAME pin TO n; ALTER TABLE t ADD pin int;
      INSERT INTO t VALUES (1, 42, 0); DROP TABLE t`,
      { tables: [{ table: 't', exclude: ['pin'] }] },
    );
    expect(await f.entries()).toEqual([]);
    await f.logged('Skipping changes of public.t');
  });

  test('stops a running source for a rejected row, but not its restart', async () => {
    const f = await fixture(
      'CREATE TABLE t (id int PRIMARY KEY, j jsonb); CREATE TABLE u (id int PRIMARY KEY)',
      {
        tables: [{ table: 't', unchangedToast: 'reread' }, 'u'],
        onRejectedRow: 'stop',
      },
    );
    const running = await f.follow();
    const stopped = running.done.catch((error: unknown) => error);
    // The new column makes the source read the catalog before the row of t.
    await f.sql(`BEGIN; ALTER TABLE u ADD n int; INSERT INTO u VALUES (1);
      INSERT INTO t VALUES (1, 'null'); DROP TABLE t; COMMIT`);
    await expect.poll(() => Promise.race([stopped, 'running'])).toMatchObject({ code: 'ROW_REJECTED' });
    await f.stop();
    await f.start();
    expect(await f.records('dead-letters')).toHaveLength(1);
  });

  test('has dead letters for the rows that can be neither corrected nor read again', async () => {
    const f = await afterBacklog(
      'CREATE TABLE t (id int PRIMARY KEY, j jsonb, body text)',
      `INSERT INTO t VALUES (1, 'null', ''), (2, '1', ${LARGE}); UPDATE t SET j = '2' WHERE id = 2; DROP TABLE t`,
      { tables: [{ table: 't', unchangedToast: 'reread' }], onRejectedRow: 'stop' },
    );
    const letters = async () =>
      (await readTopic(f.client, `${f.name}.dead-letters`)).map(({ value }) => JSON.parse(value ?? '').after);
    await expect.poll(letters).toEqual([
      { id: '1', j: 'null', body: '' },
      { id: '2', j: '2' },
    ]);
  });
});
