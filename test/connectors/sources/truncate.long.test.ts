/** The tombstones of a large TRUNCATE hold up no other change, and still delete each old key exactly once. */
import { describe, expect, test } from 'vitest';
import { string } from '../../../src/client/node.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Fixture, PLAIN, readTopic, useServers } from './support.ts';

/** More than a small topic has, and than one batch of a sweep. */
const ROWS = 10_100;
const FILL = `INSERT INTO t SELECT i, 0 FROM generate_series(1, ${ROWS}) i;`;
const SCHEMA = `${PLAIN} CREATE TABLE u (id int PRIMARY KEY);`;

/** An open transaction in the topic keeps the source from reading it to its end. Returns the release. */
async function holdTopic(f: Fixture): Promise<() => Promise<void>> {
  const producer = f.client.producer({ transactionalId: `${f.name}.holder`, transactionTimeoutMs: 600_000 });
  await producer.begin();
  await producer.send({ topic: `${f.name}.public.t`, partition: 0, key: 'held', value: '' });
  return () => producer.abort();
}

async function expectOtherTable(f: Fixture, id: number): Promise<void> {
  await f.sql(`INSERT INTO u VALUES (${id})`);
  await expect.poll(() => readTopic(f.client, `${f.name}.public.u`)).toHaveLength(id);
}

/** Returns the values of `n` by key, except for keys with only their first row and one tombstone. */
async function histories(f: Fixture): Promise<Record<string, string>> {
  const all: Record<string, string> = {};
  for (const { key, value } of await f.records())
    all[`${key}`] = `${all[`${key}`] ?? ''}${value === null ? '-' : JSON.parse(value).n}`;
  expect(Object.keys(all)).toHaveLength(ROWS);
  return Object.fromEntries(Object.entries(all).filter(([, history]) => history !== '0-'));
}

async function isInSnapshot({ client, name }: Fixture): Promise<boolean> {
  const progress = await client.get(`${name}.stream-progress`, `topic ${name}.public.t 0`, { value: string });
  return JSON.parse(progress?.value ?? '').source.isInSnapshot;
}

describe.skipIf(!hasPostgres)('a large TRUNCATE (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test.each([1, 0])(
    'survives a restart and another TRUNCATE with snapshotVersion: %i',
    async (snapshotVersion) => {
      const f = await fixture(SCHEMA, { tables: [{ table: 't', snapshotVersion }, 'u'], partitions: 2 });
      await f.follow({ truncateWaitMs: 200 });
      await f.sql(FILL);
      await f.caughtUp();
      const release = await holdTopic(f);
      await f.sql('BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 1), (2, 1); COMMIT');
      await expectOtherTable(f, 1);
      await f.stop();
      await f.start();
      await expectOtherTable(f, 2);
      await f.sql('TRUNCATE t; INSERT INTO t VALUES (2, 2), (3, 2), (4, 2); DELETE FROM t WHERE id = 4');
      await expectOtherTable(f, 3);
      expect(await isInSnapshot(f)).toBe(true);
      await release();
      expect(await histories(f)).toEqual({ 1: '01-', 2: '012', 3: '02', 4: '02-' });
      await expect.poll(() => isInSnapshot(f)).toBe(false);
    },
  );

  test('is completed after a stop between its tombstones, even if the table is dropped', async () => {
    const f = await fixture(SCHEMA + FILL, { truncateWaitMs: 0 });
    const running = await f.follow();
    // This line precedes the commit of the last batch.
    f.onLog = (line) => line === 'TRUNCATE complete' && void running.stop();
    await f.sql('TRUNCATE t');
    await running.done;
    await f.stop();
    await f.sql('DROP TABLE t');
    await f.start();
    expect(await histories(f)).toEqual({});
  });

  test('is completed by a snapshot that would not have deleted any key', async () => {
    const f = await fixture(SCHEMA, { tables: ['u'], truncateWaitMs: 0 });
    await f.follow();
    await f.stop();
    await f.sql(`ALTER PUBLICATION ${f.slot} ADD TABLE t`);
    // The first snapshot waits for this writer.
    const writer = await f.connect();
    await writer.query('BEGIN; INSERT INTO t VALUES (1, 0)');
    await f.start({ tables: ['t', 'u'] });
    await f.sql(FILL.replace('(1,', '(2,'));
    await writer.query('TRUNCATE t; COMMIT');
    await f.logged('follow in the background');
    await f.expectMirror();
  });

  test('is completed if the table is dropped during a later snapshot', async () => {
    const f = await fixture(SCHEMA + FILL, { truncateWaitMs: 0 });
    await f.follow();
    const release = await holdTopic(f);
    await f.sql('BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 1); COMMIT');
    await expect.poll(() => isInSnapshot(f)).toBe(true);
    await f.stop();
    // The snapshot waits for this writer.
    const writer = await f.connect();
    await writer.query('BEGIN; INSERT INTO t VALUES (2, 2)');
    await f.start({ tables: [{ table: 't', snapshotVersion: 2 }] });
    await f.expectStale({ 'public.t': 'locked' });
    await f.stop();
    await writer.query('DROP TABLE t; COMMIT');
    await release();
    await f.start();
    const liveKeys = async () => {
      const records = await readTopic(f.client, `${f.name}.public.t`);
      const rows = new Map(records.map(({ key, value }) => [key, value]));
      return [...rows.keys()].filter((key) => rows.get(key)).slice(0, 3);
    };
    await expect.poll(liveKeys).toEqual(['1', '2']);
    await expect.poll(async () => (await f.state()).tables[0]).not.toHaveProperty('truncatedBelow');
  });

  test('stays in its transaction while the time suffices', async () => {
    const f = await fixture(SCHEMA + FILL, { transactionTimeoutMs: 600_000 });
    await f.follow();
    await f.sql('BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 1); COMMIT');
    expect(await histories(f)).toEqual({ 1: '0-1' });
  });
});
