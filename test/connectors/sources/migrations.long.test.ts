/** A migration that changes contents without a change for each row causes a new snapshot, and others cause none. */
import { describe, expect, test } from 'vitest';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Fixture, useServers } from './support.ts';

const table = (
  name: string,
): string => `CREATE TYPE ${name}_mood AS ENUM ('sad', 'ok'); CREATE TYPE ${name}_pair AS (a int);
  CREATE TABLE ${name} (id int PRIMARY KEY, n int, word varchar(9), mood ${name}_mood, pair ${name}_pair);
  INSERT INTO ${name} SELECT i, i, 'w', 'sad', ROW(i)::${name}_pair FROM generate_series(1, 4) i;`;
const partitioned = (
  name: string,
): string => `CREATE TABLE ${name} (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
  CREATE TABLE ${name}_a PARTITION OF ${name} FOR VALUES FROM (0) TO (3);
  CREATE TABLE ${name}_b PARTITION OF ${name} FOR VALUES FROM (3) TO (10);
  INSERT INTO ${name} SELECT i, i FROM generate_series(1, 4) i;`;

const NEW = 'CREATE TABLE @_c (LIKE @ INCLUDING ALL);';
const ATTACH = 'ALTER TABLE @ ATTACH PARTITION @_c FOR VALUES FROM (10) TO (20);';
const TOUCH = 'UPDATE @ SET n = 0 WHERE id = 1;';

/** Each case has a table of its own, which `@` stands for. */
const CHANGING: Record<string, string> = {
  with_default: 'ALTER TABLE @ ADD b bool DEFAULT true',
  dropped_default: 'ALTER TABLE @ ADD b bool DEFAULT true; ALTER TABLE @ ALTER b DROP DEFAULT; VACUUM FULL @',
  volatile: 'ALTER TABLE @ ADD b serial',
  dropped: 'ALTER TABLE @ DROP word',
  renamed: 'ALTER TABLE @ RENAME word TO other',
  retyped: 'ALTER TABLE @ ALTER n TYPE text',
  recomputed: 'ALTER TABLE @ ALTER n TYPE int USING n + 1',
  filled: 'ALTER TABLE @ ADD b int; ALTER TABLE @ ALTER b TYPE int USING id',
  renamed_back: `BEGIN; ALTER TABLE @ RENAME word TO x; ${TOUCH} ALTER TABLE @ RENAME x TO word; COMMIT`,
  passing:
    'BEGIN; ALTER TABLE @ ADD b int; UPDATE @ SET b = 1; ALTER TABLE @ DROP b; ALTER TABLE @ ADD b int; COMMIT',
  label: "ALTER TYPE @_mood RENAME VALUE 'sad' TO 'blue'",
  label_back: `BEGIN; ALTER TYPE @_mood RENAME VALUE 'sad' TO 'x'; ${TOUCH} ALTER TYPE @_mood RENAME VALUE 'x' TO 'sad'; COMMIT`,
  new_label:
    "ALTER TYPE @_mood ADD VALUE 'x'; UPDATE @ SET mood = 'x'; ALTER TYPE @_mood RENAME VALUE 'x' TO 'y'",
  attribute: 'ALTER TYPE @_pair RENAME ATTRIBUTE a TO b',
  swapped: `BEGIN; ${NEW} INSERT INTO @_c (id) VALUES (9); ALTER TABLE @ RENAME TO @_old; ALTER TABLE @_c RENAME TO @; COMMIT`,
  unlogged: 'ALTER TABLE @ SET UNLOGGED; DELETE FROM @ WHERE id = 1; ALTER TABLE @ SET LOGGED',
  p_attached: `BEGIN; ${NEW} INSERT INTO @_c VALUES (11, 1); ${ATTACH} COMMIT`,
  p_dropped: 'DROP TABLE @_a',
  p_truncated: 'TRUNCATE @_a',
  p_reattached: `BEGIN; ALTER TABLE @ DETACH PARTITION @_a; UPDATE @_a SET n = 0;
    ALTER TABLE @ ATTACH PARTITION @_a FOR VALUES FROM (0) TO (3); COMMIT`,
  p_passing: `${NEW} ${ATTACH} INSERT INTO @ VALUES (11, 1); ALTER TABLE @ DETACH PARTITION @_c`,
  p_level: `BEGIN; CREATE TABLE @_c (LIKE @ INCLUDING ALL) PARTITION BY RANGE (id); CREATE TABLE @_d PARTITION OF @_c DEFAULT;
    INSERT INTO @_c VALUES (11, 1); ${ATTACH} COMMIT`,
  p_default: 'ALTER TABLE @ ADD b int DEFAULT 1',
};

const HARMLESS: Record<string, string> = {
  nullable: 'ALTER TABLE @ ADD b int; ALTER TABLE @ ALTER b SET DEFAULT 1',
  widened: 'ALTER TABLE @ ALTER word TYPE varchar(20); ALTER TABLE @ ALTER word TYPE text',
  constrained: 'ALTER TABLE @ ALTER n SET NOT NULL; CREATE UNIQUE INDEX ON @ (n)',
  maintained: 'VACUUM FULL @; REINDEX TABLE @; ANALYZE @',
  label: "ALTER TYPE @_mood ADD VALUE 'x' BEFORE 'ok'; UPDATE @ SET mood = 'x' WHERE id = 2",
  p_created: 'CREATE TABLE @_c PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (11, 1)',
  p_empty: NEW + ATTACH,
};

describe.skipIf(!hasPostgres)('migrations under a source (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  async function migrated(cases: Record<string, string>, isStopped: boolean): Promise<Fixture> {
    const tables = Object.keys(cases);
    const schema = tables.map((name) => (name.startsWith('p_') ? partitioned(name) : table(name)));
    const f = await fixture(schema.join(''), { tables, unchangedToast: 'reread' });
    await f.follow();
    if (isStopped) await f.stop();
    await f.sql(tables.map((name) => `${cases[name]};`.replaceAll('@', name)).join('\n'));
    if (isStopped) await f.start();
    return f;
  }

  test.each([false, true])('each topic equals its table again; stopped: %s', async (isStopped) => {
    const f = await migrated(CHANGING, isStopped);
    for (const name of Object.keys(CHANGING)) await f.expectMirror(name);
    await f.expectStale({});
    await f.logged('the column b was added with values');
    expect((await f.meter.scrape()).body).toMatch(/repairs_total\{.*with_default.*\} 1/);
  });

  test.each([false, true])('harmless migrations cause no snapshot; stopped: %s', async (isStopped) => {
    const f = await migrated({ ...HARMLESS, last: 'ALTER TABLE @ DROP n' }, isStopped);
    await f.expectMirror('last');
    expect(f.log.filter((line) => /Starting a snapshot.*reason/.test(line))).toEqual([
      expect.stringContaining('public.last'),
    ]);
  });

  test('onMigration: stale only reports the table, until snapshotVersion changes', async () => {
    const f = await fixture(table('t'), { unchangedToast: 'reread', onMigration: 'stale' });
    await f.follow();
    await f.sql('ALTER TABLE t ADD b bool DEFAULT true');
    await f.expectStale({ 'public.t': 'migration' });
    await f.stop();
    await f.start();
    const [stale] = await f.expectStale({ 'public.t': 'migration' });
    expect(stale?.repair).toContain('snapshotVersion');
    expect(await f.records()).toHaveLength(4);
    await f.stop();
    await f.start({ tables: [{ table: 't', snapshotVersion: 2 }] });
    await f.expectMirror();
    await f.expectStale({});
  });

  test('a table without snapshots gets a warning instead of a repair', async () => {
    const f = await fixture(partitioned('t'), { tables: [{ table: 't', snapshotVersion: 0 }] });
    await f.follow();
    await f.sql('DROP TABLE t_a');
    await f.logged('prevents a repair');
    expect(await f.records()).toEqual([]);
  });

  test('a topic with onTruncate: skip keeps its rows through a dropped partition and a repair', async () => {
    const f = await fixture(partitioned('t'), { tables: [{ table: 't', onTruncate: 'skip' }] });
    await f.follow();
    await f.sql('DROP TABLE t_a; ALTER TABLE t ADD b int DEFAULT 1');
    await expect.poll(async () => (await f.entries()).map(([key]) => key).join('')).toBe('123434');
  });

  test('a parent of inheriting tables is reported, unless they are captured too or only is set', async () => {
    const f =
      await fixture(`CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE t_a (PRIMARY KEY (id)) INHERITS (t);
      INSERT INTO t_a VALUES (1)`);
    await f.start();
    await f.expectStale({ 'public.t': 'inherited' });
    await f.stop();
    await f.follow({ tables: ['t', 't_a'] });
    await f.expectMirror('t_a');
    await f.sql('CREATE TABLE t_b () INHERITS (t); INSERT INTO t_b VALUES (2); DELETE FROM t_b');
    await f.expectStale({ 'public.t': 'inherited' });
    await f.stop();
    await f.start({ tables: [{ table: 't', only: true }] });
    await f.expectStale({});
  });
});
