/** A PostgreSQL sink rebuilds the table from the topic of a source, or stops with a remedy. */

import { describe, expect, test } from 'vitest';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { type Fixture, useServers } from './support.ts';

const FULL = 'ALTER TABLE t REPLICA IDENTITY FULL;';
const ORDERS = `CREATE TABLE t (id text PRIMARY KEY, owner text NOT NULL); ${FULL} CREATE TABLE copy (LIKE t);
  INSERT INTO t VALUES ('1', 'ada'), ('2/%2F', 'a/b%2F'), ('3', ''), ('4', 'bob');`;

const startSink = (f: Fixture) =>
  sink(f.client, {
    kind: 'postgres',
    url: f.url,
    topics: `${f.name}.public.t`,
    group: f.name,
    table: 'copy',
    mode: 'upsert',
    ...(f.config.format === 'debezium' && { unwrap: 'debezium' }),
  });

async function expectCopy(f: Fixture, done: Promise<void>): Promise<void> {
  const rowsOf = (table: string) => f.sql(`SELECT r::text FROM ${table} r ORDER BY 1`);
  const rows = await rowsOf('t');
  await Promise.race([done, (async () => await expect.poll(() => rowsOf('copy')).toEqual(rows))()]);
}

describe.skipIf(!hasPostgres)('a table through a source and a sink (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test.each(['rows', 'debezium'] as const)(
    'deletes, key changes and TRUNCATE arrive with a key template in the %s format',
    async (format) => {
      const f = await fixture(`${ORDERS} ALTER TABLE copy ADD PRIMARY KEY (id, owner)`, { format });
      await f.follow({ partitions: 3, tables: [{ table: 't', key: '(o).{owner}/+{id}$' }] });
      const { done } = await startSink(f);
      await expectCopy(f, done);
      await f.sql("DELETE FROM t WHERE id IN ('2/%2F', '3'); UPDATE t SET owner = 'eve' WHERE id = '1'");
      await expectCopy(f, done);
      await f.sql("TRUNCATE t; INSERT INTO t VALUES ('4', 'ada')");
      await expectCopy(f, done);
    },
  );

  test('a sink rejects a delete if its primary key lacks a column of the key template', async () => {
    const f = await fixture(`${ORDERS} ALTER TABLE copy ADD PRIMARY KEY (id)`);
    await f.follow({ tables: [{ table: 't', key: '{owner}/{id}' }] });
    await f.sql("DELETE FROM t WHERE id = '1'");
    await expect((await startSink(f)).done).rejects.toThrow('primary key ("owner", "id")');
  });

  test('a sink can keep the whole text of a key template in a column of its own', async () => {
    const f = await fixture(`${ORDERS} ALTER TABLE copy ADD key text PRIMARY KEY`);
    await f.follow({ tables: [{ table: 't', key: '{owner}/{id}' }] });
    await f.sql("DELETE FROM t WHERE id <> '1'");
    await startSink(f);
    await expect.poll(() => f.sql('SELECT key FROM copy')).toEqual(['ada/1']);
  });

  test('the tombstones of retyped keys do not delete the same rows under their new keys', async () => {
    const f = await fixture(
      'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE copy (LIKE t INCLUDING ALL); INSERT INTO t VALUES (1)',
      { format: 'debezium' },
    );
    await f.follow();
    await f.stop();
    await f.sql('ALTER TABLE t ALTER id TYPE text');
    await f.start();
    expect((await f.records()).map(({ key }) => key)).toEqual(['{"id":1}', '{"id":"1"}', '{"id":1}']);
    await expect((await startSink(f)).done).rejects.toThrow('changed the form of its keys');
    expect(await f.sql('SELECT id FROM copy')).toEqual(['1']);
  });

  test('arrays of JSON and boxes, offsets with seconds and long numbers are exact', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, j jsonb[], b box[], z timetz, n numeric); ${FULL} CREATE TABLE copy (LIKE t INCLUDING ALL);
      INSERT INTO t VALUES (1, '{{1,"[2]"},{3,NULL}}', '{{(1,1),(0,0);(2,2),(0,0)};{(3,3),(0,0);NULL}}', '12:00+05:30:15', repeat('12', 6400)::numeric)`,
      { format: 'debezium' },
    );
    await f.follow();
    await expectCopy(f, (await startSink(f)).done);
  });
});
