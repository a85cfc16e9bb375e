/** A PostgreSQL sink rebuilds the table from the topic of a source, or stops with a remedy. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fileKeys } from '../../../src/connectors/sinks/files/settings.ts';
import { FileStore } from '../../../src/connectors/sinks/files/store.ts';
import { preview, type SinkConfig, sink } from '../../../src/connectors/sinks/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { MemoryObjectStore } from '../sinks/files/support.ts';
import { sinkRecord } from '../sinks/records.ts';
import { ALL_COLUMNS, createTable, statements, TYPES } from './random-changes.ts';
import { type Fixture, LARGE, PLAIN, readTopic, useServers } from './support.ts';

type Keys = Partial<Extract<SinkConfig, { kind: 'postgres' }>>;

const FORMATS = ['rows', 'debezium'] as const;
const MODES = ['upsert', 'copy'] as const;
const FULL = 'ALTER TABLE t REPLICA IDENTITY FULL;';
const LIKE = 'CREATE TABLE copy (LIKE t INCLUDING ALL, odradek_key uuid UNIQUE);';
const ORDERS = `CREATE TABLE t (id text PRIMARY KEY, owner text NOT NULL); ${FULL} CREATE TABLE copy (LIKE t);
  INSERT INTO t VALUES ('1', 'ada'), ('2/%2F', 'a/b%2F'), ('3', ''), ('4', 'bob');`;

const startSink = (f: Fixture, keys: Keys = {}) =>
  sink(
    f.client,
    {
      kind: 'postgres',
      url: f.url,
      topics: `${f.name}.public.t`,
      group: `${f.name}-${keys.table ?? 'copy'}`,
      table: 'copy',
      mode: 'upsert',
      ...keys,
    },
    { meter: f.meter },
  );

/** Compares the text of each column of `t`, which distinguishes SQL NULL from JSON null, and 1.0 from 1.00. */
async function expectCopy(f: Fixture, done: Promise<void>, copy = 'copy', skipped = ''): Promise<void> {
  const columns = await f.sql(
    `SELECT quote_ident(attname) FROM pg_attribute
      WHERE attrelid = 't'::regclass AND attnum > 0 AND NOT attisdropped AND attname <> '${skipped}'`,
  );
  const rowsOf = (table: string) => f.sql(`SELECT ROW(${columns})::text FROM ${table} ORDER BY 1`);
  const rows = await rowsOf('t');
  const wait = async () => await expect.poll(() => rowsOf(copy).catch(String)).toEqual(rows);
  await Promise.race([done, wait()]);
}

const expectDeferred = async (f: Fixture, reasons: unknown[]) =>
  await expect
    .poll(() => f.sql('SELECT DISTINCT reason FROM odradek_deferred ORDER BY 1').catch(() => []))
    .toEqual(reasons);

const typesOf = (f: Fixture, table: string) =>
  f.sql(`SELECT attname || ' ' || format_type(atttypid, atttypmod) FROM pg_attribute
    WHERE attrelid = '${table}'::regclass AND attnum > 0 AND NOT attisdropped AND attname <> 'odradek_key' ORDER BY 1`);

/** Runs a migration while the source is stopped, and waits for the snapshot that follows it. */
async function migrate(f: Fixture, migration: string, keys = {}): Promise<void> {
  await f.caughtUp();
  await f.stop();
  await f.sql(migration);
  await f.follow({ tables: [{ table: 't', ...keys }] });
}

describe.skipIf(!hasPostgres)('a table through a source and a sink (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test.each(FORMATS)(
    'deletes, key changes and TRUNCATE arrive with a key template in the %s format',
    async (format) => {
      const f = await fixture(`${ORDERS} ALTER TABLE copy ADD PRIMARY KEY (id, owner)`, { format });
      await f.follow({ partitions: 3, tables: [{ table: 't', key: '(o).{owner}/+{id}$' }] });
      const { done } = await startSink(f, format === 'debezium' ? { unwrap: 'debezium' } : {});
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

  test('a dropped copy returns with all rows', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1), (2)`);
    await f.follow();
    const { done } = await startSink(f, { mode: 'copy' });
    await expectCopy(f, done);
    await f.sql('DROP TABLE copy; INSERT INTO t VALUES (3)');
    await expectCopy(f, done);
  });

  test('a sink with another role gets the grant for the table of positions', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1)`);
    await f.follow();
    await expectCopy(f, (await startSink(f, { mode: 'copy' })).done);
    await f.sql(`CREATE ROLE ${f.name} LOGIN; GRANT ALL ON SCHEMA public TO ${f.name}`);
    const keys: Keys = { mode: 'copy', table: 'second', url: f.url.replace('postgres@', `${f.name}@`) };
    const message = await (await startSink(f, keys)).done.catch(String);
    await f.sql(/GRANT .*;/.exec(message ?? '')?.[0] ?? expect.fail(`${message}`));
    await expectCopy(f, (await startSink(f, keys)).done, 'second');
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
    await expect((await startSink(f, { unwrap: 'debezium' })).done).rejects.toThrow(
      /changed the form of its keys.*mode: copy/,
    );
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

  test.each(FORMATS)('random values of all types arrive in the %s format', async (format) => {
    // The rows format does not keep the white space of `json`, and a copy has a composite type as `jsonb`.
    const { json, ...columns } = ALL_COLUMNS;
    const f = await fixture(
      `${TYPES} ${createTable('t', columns)} ${LIKE} CREATE TABLE own (LIKE copy INCLUDING ALL)`,
      {
        format,
        partitions: 3,
      },
    );
    const db = await f.connect();
    await f.follow();
    for (const each of await fc.sample(statements('t', columns), { numRuns: 200 })) await db.query(each);
    await expectCopy(f, (await startSink(f)).done);
    await expectCopy(f, (await startSink(f, { mode: 'copy', table: 'own' })).done, 'own');
    await expectCopy(f, (await startSink(f, { mode: 'copy', table: 'made' })).done, 'made', 'pair');
    const made = await typesOf(f, 'made');
    expect((await typesOf(f, 't')).filter((type) => !made.includes(type))).toEqual([
      'amount amount',
      'mood mood',
      'pair pair',
    ]);
    expect(made).toEqual(expect.arrayContaining(['amount bigint', 'mood text', 'pair jsonb']));
  });

  test.each([
    ['rows', 'a, b'],
    ['rows', 'b'],
    ['debezium', 'a, b'],
  ] as const)(
    'deletes need neither keys nor unwrap in the %s format with the key (%s)',
    async (format, key) => {
      const f = await fixture(
        `CREATE TABLE t (a int, b text, PRIMARY KEY (${key})); ${LIKE} INSERT INTO t VALUES (1, 'x'), (2, '{"y"'), (3, 'z')`,
        { format },
      );
      await f.follow();
      const { done } = await startSink(f);
      await expectCopy(f, done);
      await f.sql('DELETE FROM t WHERE a < 3');
      await expectCopy(f, done);
      await f.sql('TRUNCATE t');
      await expectCopy(f, done);
    },
  );

  test('epoch times of every precision arrive, also near 1970, in keys and in wider columns', async () => {
    const columns = [0, 3, 4, 6].map((n) => `s${n} timestamp(${n}), t${n} time(${n})`);
    const row = (at: string) => `('${at}', '${at}', '{"${at}"}', ${Array(8).fill(`'${at}'`)})`;
    const f = await fixture(
      `CREATE TABLE t (id timestamp PRIMARY KEY, d date, l timestamp[], ${columns}); ${FULL} ${LIKE}
      ALTER TABLE copy ALTER s3 TYPE timestamp, ALTER t0 TYPE time;
      INSERT INTO t VALUES ${['1970-01-01 00:00:01.234567', '1969-12-31 23:59:58', '2024-02-29 00:01'].map(row)}`,
      { format: 'debezium' },
    );
    await f.follow();
    const { done } = await startSink(f, { unwrap: 'debezium' });
    await expectCopy(f, done);
    await f.sql("DELETE FROM t WHERE id < '1970-01-01'; UPDATE t SET s3 = '294276-01-01'");
    await expectCopy(f, done);
    await f.sql('TRUNCATE t');
    await expectCopy(f, done);
  });

  test.each(MODES)('JSON null differs from SQL NULL in mode: %s', async (mode) => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, a jsonb NOT NULL, b json, c jsonb[]); ${FULL} ${LIKE}
      INSERT INTO t VALUES (1, 'null', 'null', '{"null",NULL}'), (2, '[null]', NULL, '{"[null]",NULL}')`,
      { jsonNull: 'allow' },
    );
    await f.follow();
    const { done } = await startSink(f, { mode });
    await f.sql("UPDATE t SET a = 'null'");
    await expectCopy(f, done);
  });

  test.each(MODES)('generated and identity columns arrive in mode: %s', async (mode) => {
    const f = await fixture(
      `CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, serial int GENERATED ALWAYS AS IDENTITY,
        n int, twice int GENERATED ALWAYS AS (2 * n) STORED); ${LIKE} INSERT INTO t (n) VALUES (1), (2), (3)`,
    );
    await f.follow();
    const { done } = await startSink(f, { mode });
    await f.sql('UPDATE t SET n = 7 WHERE id = 1; UPDATE t SET serial = DEFAULT WHERE id = 2');
    await expectCopy(f, done);
  });

  test.each([
    ['upsert', 'citext', "'Key' || i", 'lower(id)'],
    ['copy', 'citext', "'Key' || i", 'lower(id)'],
    ['upsert', 'numeric', 'i + 0.0', 'id + 0.00'],
    ['upsert', 'text COLLATE loose', "'Key' || i", 'lower(id)'],
  ] as const)('in mode: %s, a key of %s changes to an equal one', async (mode, type, before, after) => {
    const f = await fixture(
      `CREATE EXTENSION citext; CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
      CREATE TABLE t (id ${type} PRIMARY KEY, n int); ${FULL} ${LIKE} INSERT INTO t SELECT ${before}, i FROM generate_series(1, 50) i`,
      { partitions: 3 },
    );
    await f.follow();
    await f.sql(`UPDATE t SET id = ${after}`);
    await f.caughtUp();
    await expectCopy(f, (await startSink(f, { mode, batchRecords: 10 })).done);
    await expectDeferred(f, []);
  });

  test.each(MODES)('unique values move between rows and partitions in mode: %s', async (mode) => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE DEFERRABLE); ${LIKE} INSERT INTO t SELECT i, i FROM generate_series(1, 30) i`,
      { partitions: 3 },
    );
    await f.follow();
    const first = await startSink(f, { mode });
    await expectCopy(f, first.done);
    await first.stop();
    // Rows exchange their values, so each waits for another.
    await f.sql('UPDATE t SET u = -u; UPDATE t SET u = 31 + u');
    await f.caughtUp();
    await expectCopy(f, (await startSink(f, { mode, batchRecords: 20 })).done);
    await expectDeferred(f, []);
  });

  test('an upsert sink rejects a conflict if it has dead letters, or may not create a table', async () => {
    const f = await fixture(
      `${PLAIN} ${LIKE} ALTER TABLE copy ADD UNIQUE (n); INSERT INTO t VALUES (1, 0), (2, 0); CREATE TABLE own (LIKE copy INCLUDING ALL)`,
    );
    await f.follow();
    const deadLetterTopic = `${f.name}.rejected`;
    await f.client.admin().createTopic({ name: deadLetterTopic, partitions: 1 });
    await startSink(f, { deadLetterTopic });
    await expect.poll(async () => (await readTopic(f.client, deadLetterTopic)).length).toBe(1);
    await f.sql(`CREATE ROLE ${f.name} LOGIN PASSWORD 'x'; GRANT ALL ON own, odradek_positions TO ${f.name}`);
    const url = Object.assign(new URL(f.url), { username: f.name, password: 'x' }).href;
    await expect((await startSink(f, { table: 'own', url })).done).rejects.toThrow('duplicate key');
  });

  test('an upsert sink without unwrap still stores whole events in a table that it creates', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (1, 2)`, { format: 'debezium' });
    await f.follow();
    await startSink(f, { keys: 'json', primaryKey: ['id'] });
    await expect
      .poll(() => f.sql('SELECT after FROM copy WHERE id = 1').catch(String))
      .toEqual(['{"n": 2, "id": 1}']);
  });

  test.each(FORMATS)('the file and OpenSearch sinks accept the records of the %s format', async (format) => {
    const f = await fixture(
      `${TYPES} ${createTable('t', ALL_COLUMNS)} CREATE TABLE u (id text PRIMARY KEY)`,
      { format, tables: ['t', 'u'] },
    );
    const db = await f.connect();
    await f.follow();
    for (const each of await fc.sample(statements('t', ALL_COLUMNS), { numRuns: 100 })) await db.query(each);
    await f.sql("INSERT INTO u VALUES (''), (repeat('x', 600)); DELETE FROM u; TRUNCATE t");
    await f.caughtUp();
    const topics = ['t', 'u'].map((table) => `${f.name}.public.${table}`);
    const common = { topics, group: f.name, ...(format === 'debezium' && { unwrap: 'debezium' as const }) };
    let output = '';
    for await (const part of preview(f.client, {
      kind: 'opensearch',
      url: 'http://127.0.0.1',
      mode: 'upsert',
      ...common,
    }))
      output += part;
    expect(output).not.toContain('rejected: ');
    const [id] = /"sha256:\w+"/.exec(output) ?? [];
    expect(output).toContain(`{"delete":{"_index":"${topics[1]}","_id":${id}`);
    for (const file of ['json', 'parquet'])
      for (const topic of topics) {
        const settings = checkedSettings(fileKeys, { ...common, format: file });
        const objects = new MemoryObjectStore();
        const store = await FileStore.open(objects, settings, silentLogger);
        const records = (await readTopic(f.client, topic)).map(({ key, value }, offset) =>
          sinkRecord({ key, value, topic, offset }, { ...common, keys: settings.keys as 'text' | 'json' }),
        );
        const partition = { topic, topicId: 'id', partition: 0, metadata: null, commit: async () => {} };
        await store.position(partition);
        expect((await store.write(partition, records)).rejected ?? []).toEqual([]);
        await store.finish(partition);
        expect(objects.files.size).toBeGreaterThan(0);
      }
  });

  test('an upsert sink follows a swap to a bigint key', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY); ${LIKE} INSERT INTO t VALUES (1), (2), (3)`,
    );
    await f.follow();
    const swap = `CREATE TABLE next (id bigint PRIMARY KEY); INSERT INTO next SELECT id FROM t WHERE id > 1;
      DROP TABLE t; ALTER TABLE next RENAME TO t`;
    await migrate(f, swap);
    await expectCopy(f, (await startSink(f)).done);
  });

  test.each(MODES)('a key change with a placeholder arrives in mode: %s', async (mode) => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, n int, big text); ${LIKE} INSERT INTO t VALUES (1, 0, ${LARGE}), (2, 0, ${LARGE})`,
      { format: 'debezium' },
    );
    await f.follow({ tables: [{ table: 't', unchangedToast: 'placeholder' }] });
    const { done } = await startSink(f, { mode });
    await f.sql("UPDATE t SET n = 1; INSERT INTO t VALUES (4, 0, '__debezium_unavailable_value')");
    await expectCopy(f, done);
    await f.sql('UPDATE t SET id = 3 WHERE id = 1; UPDATE t SET n = 2');
    await expectCopy(f, done);
    await expectDeferred(f, []);
  });

  const MIGRATIONS = [
    'ALTER TABLE t ADD flag boolean NOT NULL DEFAULT true, DROP gone',
    'ALTER TABLE t ALTER n TYPE bigint USING n * 2, ALTER at TYPE timestamp(6), ALTER word TYPE int USING length(word)',
    'ALTER TABLE t RENAME id TO ident',
    "ALTER TABLE t ALTER ident TYPE text USING 'k' || ident",
    'ALTER TABLE t DROP ident, ADD PRIMARY KEY (u)',
  ];
  const MIGRATED = `CREATE TABLE t (id int PRIMARY KEY, u int NOT NULL UNIQUE, n int, at timestamp(3), word text, gone int); ${FULL}
    INSERT INTO t SELECT i, i, i, now(), 'w' || i, i FROM generate_series(1, 20) i;`;

  test.each(FORMATS)('copies follow migrations in the %s format', async (format) => {
    const like = (name: string) => LIKE.replace('copy', name);
    const f = await fixture(MIGRATED + like('early') + like('late'), { format, partitions: 3 });
    const start = async (table: string) => (await startSink(f, { mode: 'copy', table })).done;
    const applyTo = (table: string, migration: string) => f.sql(migration.replace(' t ', ` ${table} `));
    await f.follow();
    const done = Promise.race(['made', 'early', 'late'].map(start));
    for (const [at, migration] of MIGRATIONS.entries()) {
      await applyTo('early', migration);
      await f.sql('UPDATE t SET n = n + 1');
      await migrate(f, `${migration}; DELETE FROM t WHERE u = ${at + 1}`);
      await expectCopy(f, done, 'made');
      expect(await typesOf(f, 'made')).toEqual(await typesOf(f, 't'));
      await applyTo('late', migration);
    }
    await f.sql('ALTER TABLE t ADD note date; UPDATE t SET note = now() WHERE u = 20');
    await expectDeferred(
      f,
      ['early', 'late'].map((table) => expect.stringContaining(`note: the table "${table}"`)),
    );
    await f.sql('ALTER TABLE early ADD note date; ALTER TABLE late ADD note date');
    await f.sql(like('fresh'));
    const all = Promise.race([done, start('fresh'), start('remade')]);
    for (const table of ['made', 'early', 'late', 'fresh', 'remade']) await expectCopy(f, all, table);
    await expectDeferred(f, []);
    expect(await f.sql("SELECT indexdef FROM pg_indexes WHERE tablename = 'made' ORDER BY 1")).toEqual([
      expect.stringContaining('(u)'),
      expect.stringContaining('(odradek_key)'),
    ]);
  });

  test.each([
    ['rows', 'a unique index', 'CREATE UNIQUE INDEX ON t (a)', {}],
    ['rows', 'configured columns', FULL, { primaryKey: ['a'] }],
    ['rows', 'all columns', FULL, {}],
    ['debezium', 'all columns', FULL, {}],
  ] as const)(
    'a table without a primary key arrives in the %s format, keyed by %s',
    async (format, _, setup, keys) => {
      const f = await fixture(
        `CREATE TABLE t (a int NOT NULL, b text, c timestamp); ${setup}; ${FULL}
      INSERT INTO t VALUES (1, NULL, NULL), (2, ${LARGE}, '1970-01-01 00:00:01'), (3, '', NULL)`,
        { format, partitions: 3 },
      );
      await f.follow({
        tables: [{ table: 't', ...('primaryKey' in keys && { primaryKey: [...keys.primaryKey] }) }],
      });
      const { done } = await startSink(f, { mode: 'copy' });
      await expectCopy(f, done);
      await f.sql(
        'DELETE FROM t WHERE a = 1; UPDATE t SET c = NULL, a = 4 WHERE a = 2; UPDATE t SET b = NULL WHERE a = 3',
      );
      await expectCopy(f, done);
    },
  );

  test('a copy follows a change of the key template', async () => {
    const f = await fixture(ORDERS, { partitions: 3 });
    await f.follow();
    const { done } = await startSink(f, { mode: 'copy', table: 'made' });
    await migrate(f, "DELETE FROM t WHERE id = '1'", { key: '{owner}/{id}' });
    await f.sql("UPDATE t SET owner = 'eve' WHERE id = '4'");
    await expectCopy(f, done, 'made');
  });

  test('records without column types wait for a snapshot, also through a restart', async () => {
    const f = await fixture('CREATE TABLE t (id int PRIMARY KEY)');
    await f.follow();
    await using producer = f.client.producer();
    for (const key of ['1', '2'])
      await producer.send({ topic: `${f.name}.public.t`, key, value: `{"id":${key}}` });
    const first = await startSink(f, { mode: 'copy' });
    await expectDeferred(f, [expect.stringContaining('snapshotVersion')]);
    await expect
      .poll(async () => (await f.meter.scrape()).body)
      .toMatch(/odradek_sink_deferred_records\{.*\} 2/);
    await first.stop();
    await migrate(f, 'INSERT INTO t VALUES (1)', { snapshotVersion: 2 });
    await expectCopy(f, (await startSink(f, { mode: 'copy' })).done);
    await expectDeferred(f, []);
  });

  test('mode: copy names the column that a table lacks', async () => {
    const f = await fixture(ORDERS);
    await f.follow();
    await expect((await startSink(f, { mode: 'copy' })).done).rejects.toThrow(
      'ALTER TABLE "copy" ADD COLUMN odradek_key uuid UNIQUE',
    );
  });
});
