/** What each kind of change becomes in the topic. */
import { describe, expect, test } from 'vitest';
import { json } from '../../../src/client/node.ts';
import { source } from '../../../src/connectors/sources/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { failure, holdCommits, LARGE, PLAIN, readTopic, useServers } from './support.ts';

const FULL = 'ALTER TABLE t REPLICA IDENTITY FULL;';
const TEXTS = 'CREATE TABLE t (id int PRIMARY KEY, n int, body text);';
const rows = (count: number) => `INSERT INTO t SELECT i, 0 FROM generate_series(1, ${count}) i;`;

describe.skipIf(!hasPostgres)('the PostgreSQL source (needs PostgreSQL)', () => {
  const servers = useServers();
  const { fixture } = servers;

  test('a snapshot is followed by inserts, updates, key changes and deletes', async () => {
    const f = await fixture(PLAIN + rows(1));
    await f.follow();
    await f.sql(
      'INSERT INTO t VALUES (2, NULL); UPDATE t SET n = 5 WHERE id = 1; UPDATE t SET id = 3 WHERE id = 1; DELETE FROM t WHERE id = 2',
    );
    expect(await f.entries()).toEqual([
      ['1', { id: 1, n: 0 }],
      ['2', { id: 2, n: null }],
      ['1', { id: 1, n: 5 }],
      ['1', null],
      ['3', { id: 3, n: 5 }],
      ['2', null],
    ]);
    const table = f.client.table(`${f.name}.public.t`, { value: json() });
    await expect.poll(() => table.get('3')).toEqual({ id: 3, n: 5 });
  });

  test('with REPLICA IDENTITY FULL, the key is the primary key, and unchanged TOAST values survive a key change', async () => {
    const f = await fixture(`${TEXTS}${FULL} INSERT INTO t VALUES (1, 0, ${LARGE})`);
    await f.follow();
    await f.sql('UPDATE t SET n = 1; UPDATE t SET id = 2');
    expect((await f.records()).map(({ key }) => key)).toEqual(['1', '1', '1', '2']);
    await f.expectMirror();
  });

  test('a missing TOAST value stops the source on request, and is otherwise read from the table', async () => {
    const f = await fixture(`${TEXTS}${FULL} INSERT INTO t VALUES (1, 0, ${LARGE})`);
    const { done } = await f.follow({ onRejectedRow: 'stop' });
    await f.sql(`ALTER TABLE t REPLICA IDENTITY DEFAULT; UPDATE t SET n = 1; ${FULL}`);
    await expect(done).rejects.toMatchObject(failure('ROW_REJECTED', 'body: PostgreSQL did not log'));
    await f.start({ onRejectedRow: 'dead-letter' });
    await f.expectMirror();
    expect(await f.records()).toHaveLength(2);
  });

  test('placeholders appear on request, also for arrays and bytes', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, a text, b text[], c bytea); INSERT INTO t VALUES (1, ${LARGE}, ARRAY[${LARGE}], ${LARGE}::bytea)`,
    );
    await f.follow({ format: 'debezium', tables: [{ table: 't', unchangedToast: 'placeholder' }] });
    await f.sql('UPDATE t SET id = 1');
    const a = '__debezium_unavailable_value';
    expect((await f.entries())[1]?.[1]).toMatchObject({ op: 'u', after: { a, b: [a], c: btoa(a) } });
  });

  test('a key template follows its owner, and an excluded column stays hidden under a new name', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, "Owner" text NOT NULL, card text); ${FULL} INSERT INTO t VALUES (1, 'a/b', 'secret')`,
    );
    await f.follow({ tables: [{ table: 't', key: '{Owner}/{id}', exclude: ['card'] }] });
    await f.sql(`ALTER TABLE t RENAME card TO pan; UPDATE t SET "Owner" = 'a'`);
    await f.caughtUp();
    await f.stop();
    await f.start();
    await f.sql('UPDATE t SET id = 1');
    expect(await f.entries()).toEqual([
      ['a%2Fb/1', { id: 1, Owner: 'a/b' }],
      ['a%2Fb/1', null],
      ['a/1', { id: 1, Owner: 'a' }],
      ['a/1', { id: 1, Owner: 'a' }],
    ]);
    await f.logged('no column card');
    await expect(f.start({ tables: [{ table: 't', exclude: ['crad'] }] })).rejects.toMatchObject(
      failure('DATABASE_NOT_READY', 'no column crad'),
    );
  });

  test('TRUNCATE deletes each key once, including those of its own transaction', async () => {
    const f = await fixture(
      `${PLAIN}${rows(20)} CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)`,
    );
    await f.follow({ partitions: 3, tables: ['t', { table: 'u', onTruncate: 'skip' }] });
    await f.sql(
      `DELETE FROM t WHERE id = 9; BEGIN; INSERT INTO t VALUES (21); TRUNCATE t, u; ${rows(2)} COMMIT`,
    );
    await f.expectMirror();
    expect((await f.records()).filter(({ value }) => value === null)).toHaveLength(21);
    expect(await f.entries('public.u')).toEqual([['1', { id: 1 }]]);
  });

  const PARTITIONED = `CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); ${FULL}
    CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10); ALTER TABLE low REPLICA IDENTITY FULL; ${rows(3)}`;
  const HIGH = 'CREATE TABLE high PARTITION OF t DEFAULT; UPDATE t SET id = 11 WHERE id = 1;';

  test('partitions share a topic, and a new snapshot repairs a truncated one', async () => {
    const f = await fixture(PARTITIONED);
    await f.follow();
    await f.sql(HIGH);
    await f.expectMirror();
    await f.stop();
    await f.sql('TRUNCATE low; ALTER TABLE high REPLICA IDENTITY FULL');
    await f.start({ tables: [{ table: 't', snapshotVersion: 2 }] });
    await f.expectMirror();
  });

  test('a partition without the identity of its parent yields no false nulls', async () => {
    const f = await fixture(PARTITIONED, { format: 'debezium' });
    await f.follow();
    await f.sql(`${HIGH} DELETE FROM high`);
    const events = (await f.records()).map(({ value }) => JSON.parse(value ?? '{}'));
    expect(events.filter(({ op }) => op === 'd').map(({ before }) => before)).toEqual([
      { id: 1, n: 0 },
      { id: 11 },
    ]);
  });

  test('a backlog keeps the columns of its time', async () => {
    const f = await fixture(PLAIN + rows(1));
    await f.follow();
    await f.stop();
    await f.sql(`ALTER TABLE t ADD a int DEFAULT 7; INSERT INTO t VALUES (2, 0); ALTER TABLE t RENAME a TO b;
      ALTER TABLE t DROP n, ALTER b TYPE numeric(5, 1); INSERT INTO t VALUES (3)`);
    await f.start();
    expect((await f.entries()).map(([, row]) => row)).toEqual([
      { id: 1, n: 0 },
      { id: 2, n: 0, a: 7 },
      { id: 3, b: '7.0' },
      ...[1, 2, 3].map((id) => ({ id, b: '7.0' })),
    ]);
  });

  test('a renamed primary key, a recreated table and an altered composite type are followed', async () => {
    const f = await fixture(PLAIN + rows(3));
    await f.follow();
    await f.sql('ALTER TABLE t RENAME id TO key; INSERT INTO t VALUES (4, 4)');
    await f.expectMirror();
    await f.stop();
    await f.sql(
      `DROP TABLE t; CREATE TYPE pair AS (a int); CREATE TABLE t (id int PRIMARY KEY, p pair); ${FULL}`,
    );
    await f.follow();
    await f.sql('INSERT INTO t VALUES (1, ROW(1))');
    await f.expectMirror();
    await f.sql('ALTER TYPE pair ADD ATTRIBUTE b int; UPDATE t SET p.b = 2');
    await f.expectMirror();
  });

  test("the database's settings do not change values, in a snapshot or in a change", async () => {
    const f =
      await fixture(`CREATE TABLE t (id int PRIMARY KEY, f float8, at timestamptz, i interval, b bytea, s text); ${FULL}
      INSERT INTO t VALUES (1, 0.30000000000000004, '2024-02-01 00:00:00.000001Z', '1 mon -2 days', '\\x00ff', U&'\\FEFFa')`);
    const settings = [
      'extra_float_digits = 0',
      'DateStyle = German',
      'IntervalStyle = sql_standard',
      "TimeZone = 'Asia/Kolkata'",
      'bytea_output = escape',
    ];
    await f.sql(settings.map((setting) => `ALTER DATABASE ${f.name} SET ${setting};`).join(''));
    await f.follow();
    await f.sql('UPDATE t SET id = 1');
    const row = {
      id: 1,
      f: 0.1 + 0.2,
      at: '2024-02-01T00:00:00.000001Z',
      i: 'P1M-2D',
      b: '\\x00ff',
      s: '\uFEFFa',
    };
    expect(await f.entries()).toEqual([
      ['1', row],
      ['1', row],
    ]);
  });

  test('a table that is added later gets a snapshot, which includes a transaction that was open', async () => {
    const f = await fixture(
      `${PLAIN}${rows(1)} CREATE TABLE u (a text, b int, PRIMARY KEY (b, a)); INSERT INTO u SELECT i, i % 3 FROM generate_series(1, 20) i`,
    );
    await f.follow();
    await f.stop();
    const open = await f.connect();
    await open.query("BEGIN; INSERT INTO u VALUES ('early', 0)");
    await f.start({ tables: ['t', 'u'], snapshotRowsMax: 3 });
    await f.sql('UPDATE t SET n = 1');
    await expect.poll(() => readTopic(f.client, `${f.name}.public.t`)).toHaveLength(2);
    await open.query('COMMIT');
    await f.expectMirror('u');
    expect(await f.records()).toHaveLength(2);
  });

  test('a snapshot resumes without repeating a row', async () => {
    const f = await fixture(PLAIN + rows(3000));
    await f.start({ snapshotRowsMax: 1 });
    await expect.poll(async () => (await f.meter.scrape()).body).toMatch(/snapshot_rows\{.*\} [1-9]/);
    // The metric counts a chunk before its transaction commits.
    await expect.poll(async () => (await f.state()).tables[0]?.snapshot?.rows).toBeGreaterThan(0);
    await f.stop();
    await f.start({ snapshotRowsMax: 1000 });
    expect((await f.records()).map(({ key }) => Number(key))).toEqual(
      Array.from({ length: 3000 }, (_, i) => i + 1),
    );
    await f.logged('Resuming a snapshot');
  });

  test('a snapshot does not undo a change that was streamed before queries could see it', async () => {
    const f = await fixture(PLAIN + rows(60), { snapshotRowsMax: 1 });
    const release = await holdCommits(f);
    const writer = await f.connect();
    await f.start();
    await expect
      .poll(async () => (await f.state()).tables[0]?.snapshot?.rows, { interval: 1 })
      .toBeGreaterThan(0);
    const update = writer.query('SET synchronous_commit = on; UPDATE t SET n = 1 WHERE id = 60');
    await expect.poll(() => f.log.join()).toMatch(/Snapshot complete|waiting for a commit/);
    await release();
    await update;
    await f.expectMirror();
  });

  test.each([
    ['while the source runs', false, ''],
    ['in a backlog', true, ''],
    ['in a backlog that also drops it', true, 'ALTER TABLE t DROP old'],
  ])('an excluded column stays hidden if another takes its name %s', async (_, isStopped, last) => {
    const f = await fixture(TEXTS);
    const config = { tables: [{ table: 't', exclude: ['body'] }] };
    await f.follow(config);
    if (isStopped) await f.stop();
    await f.sql(`ALTER TABLE t RENAME body TO old; ALTER TABLE t ADD body text; ${FULL}
      INSERT INTO t VALUES (1, 1, 'secret', 'secret'); ${last}`);
    if (isStopped) await f.start(config);
    expect(new Set((await f.records()).map(({ value }) => value))).toEqual(new Set(['{"id":1,"n":1}']));
  });

  test('an excluded column stays hidden if it takes the name, type and position of another', async () => {
    const f = await fixture('CREATE TABLE t (id int PRIMARY KEY, n int, pin int)');
    await f.follow({ tables: [{ table: 't', exclude: ['pin'] }] });
    await f.sql(`ALTER TABLE t DROP n; ALTER TABLE t RENAME pin TO n; ALTER TABLE t ADD pin int;
      INSERT INTO t VALUES (1, 42, 0)`);
    expect(new Set((await f.records()).map(({ value }) => value))).toEqual(new Set(['{"id":1}']));
  });

  const SECRETS = `CREATE TABLE t (id int PRIMARY KEY, gone int, pub text, sec text, last text); ${FULL}`;
  const WITHOUT_SEC = { tables: [{ table: 't', exclude: ['sec'] }] };
  const rename = (from: string, to: string) => `ALTER TABLE t RENAME ${from} TO ${to};`;
  const swap = (name: string) => rename('sec', 'tmp') + rename(name, 'sec') + rename('tmp', name);
  const DROP_GONE = 'ALTER TABLE t DROP gone;';

  test.each([
    ['an earlier column', '', swap('pub'), swap('pub')],
    ['a later column, behind a dropped one', DROP_GONE, swap('last'), swap('last')],
    ['the key', '', swap('id'), swap('id')],
    ['another column, and is then dropped', '', swap('pub'), `${swap('pub')} ALTER TABLE t DROP sec`],
    [
      'no other column',
      DROP_GONE,
      `${rename('sec', 'old')} ALTER TABLE t ADD sec text;`,
      `ALTER TABLE t DROP sec; ${rename('old', 'sec')}`,
    ],
  ])('an excluded column stays hidden if it briefly has the name of %s', async (_, setup, change, undo) => {
    const f = await fixture(SECRETS + setup);
    await f.follow(WITHOUT_SEC);
    await f.sql(`${change} INSERT INTO t VALUES (1, ${setup ? '' : '0,'} 'a', 'secret', 'z'); ${undo}`);
    await expect
      .poll(async () => (await f.entries()).at(-1))
      .toMatchObject(['1', { id: 1, pub: 'a', last: 'z' }]);
    expect(JSON.stringify(await f.entries())).not.toContain('secret');
  });

  test.each([
    ['dropped', '', DROP_GONE],
    ['replaced', '', `${DROP_GONE} ALTER TABLE t ADD gone int`],
    ['renamed', DROP_GONE, rename('sec', 'old')],
  ])('a backlog keeps the neighbors of an excluded column if a column is %s', async (_, setup, change) => {
    const f = await fixture(SECRETS + setup);
    await f.follow(WITHOUT_SEC);
    await f.sql(`INSERT INTO t (id, pub, sec, last) VALUES (1, 'a', 'secret', 'z'); ${change}`);
    expect((await f.entries())[0]).toMatchObject(['1', { pub: 'a', last: 'z' }]);
  });

  test('an excluded column stays hidden under its new name if the table is rebuilt', async () => {
    const f = await fixture(`${SECRETS} INSERT INTO t VALUES (1, 0, 'a', 'secret', 'z')`);
    await f.follow(WITHOUT_SEC);
    await f.sql(swap('pub'));
    for (const id of [2, 3]) {
      await expect.poll(async () => (await f.entries()).at(-1)?.[1]).not.toHaveProperty('pub');
      await f.sql(`CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u SELECT * FROM t;
        INSERT INTO u VALUES (${id}, 0, 'a', 'secret', 'z'); DROP TABLE t; ALTER TABLE u RENAME TO t`);
      await expect.poll(async () => (await f.entries()).at(-1)?.[0]).toBe(`${id}`);
    }
    expect(JSON.stringify(await f.entries())).not.toContain('secret');
  });

  test('a source reconnects after an excluded column was dropped', async () => {
    const f = await fixture(TEXTS);
    await f.follow({ tables: [{ table: 't', exclude: ['body'] }] });
    await f.sql('ALTER TABLE t DROP body');
    await f.sql(
      'SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()',
    );
    await f.sql('INSERT INTO t VALUES (1, 1)');
    await f.expectMirror();
  });

  test('an excluded column that was dropped stays out of the backlog', async () => {
    const f = await fixture(TEXTS);
    await f.follow({ tables: [{ table: 't', exclude: ['body'] }] });
    await f.stop();
    await f.sql("INSERT INTO t VALUES (1, 1, 'secret'); ALTER TABLE t DROP body");
    await f.start({ tables: ['t'] });
    expect(JSON.stringify(await f.records())).not.toContain('secret');
    await f.sql("ALTER TABLE t ADD body text; UPDATE t SET body = 'public'");
    await f.expectMirror();
  });

  test('an excluded column that was renamed and dropped stays out of the backlog', async () => {
    const f = await fixture(TEXTS + FULL);
    await f.follow({ tables: [{ table: 't', exclude: ['body'] }] });
    await f.stop();
    await f.sql(
      "ALTER TABLE t RENAME body TO old; INSERT INTO t VALUES (1, 1, 'secret'); ALTER TABLE t DROP old",
    );
    await f.start({ tables: ['t'] });
    expect(JSON.stringify(await f.records())).not.toContain('secret');
    await f.expectMirror();
    expect((await f.state()).tables[0]?.hidden).toEqual([]);
  });

  const NEW_ID = `BEGIN; ALTER TABLE t ADD uuid uuid NOT NULL DEFAULT gen_random_uuid(); ALTER TABLE t DROP id;
    ALTER TABLE t RENAME uuid TO id; ALTER TABLE t ADD PRIMARY KEY (id); COMMIT`;

  test.each([
    ['replaced while the source runs', false, NEW_ID, '{id}'],
    ['replaced in a backlog', true, NEW_ID, '{id}'],
    ['rewritten with the same type', true, 'ALTER TABLE t ALTER id TYPE int USING id + 10', '{id}'],
    ['retyped outside the primary key', true, 'ALTER TABLE t ALTER n TYPE bool USING n > 0', '{n}/{id}'],
  ])('a key column that is %s causes a new snapshot', async (_, isStopped, migration, key) => {
    const f = await fixture(`${PLAIN}${FULL}${rows(2)} ALTER TABLE t ALTER n SET NOT NULL`);
    await f.follow({ tables: [{ table: 't', key }] });
    if (isStopped) await f.stop();
    await f.sql(`INSERT INTO t VALUES (3, 3); ${migration}; DELETE FROM t WHERE ctid = '(0,1)'`);
    if (isStopped) await f.start();
    await f.expectMirror();
  });

  test('neither maintenance nor the state of an earlier release causes a new snapshot', async () => {
    const f = await fixture(PLAIN + rows(2));
    await f.follow();
    await f.stop();
    await f.sql(`VACUUM FULL t; REINDEX TABLE CONCURRENTLY t; CLUSTER t USING t_pkey; TRUNCATE t`);
    await f.start();
    await f.caughtUp();
    await f.stop();
    const value = JSON.stringify({ version: 1, ...(await f.state()) }, (name, each) =>
      ['key', 'shape', 'owner'].includes(name) ? undefined : each,
    );
    await f.client.producer().send({ topic: `${f.name}.source-state`, key: 'state', value });
    await f.start();
    await f.caughtUp();
    expect(f.log.filter((line) => line.includes('Starting a snapshot'))).toHaveLength(1);
  });

  test('a repeated snapshot also deletes the stale keys of a backlog', async () => {
    const f = await fixture(PARTITIONED);
    await f.follow();
    await f.stop();
    await f.sql('INSERT INTO t VALUES (4, 4); TRUNCATE low');
    await f.start({ tables: [{ table: 't', snapshotVersion: 2 }] });
    await f.expectMirror();
  });

  test('a repeated snapshot after adding partitions deletes only the rows that are gone', async () => {
    const f = await fixture(PLAIN + rows(20), { partitions: 2 });
    const topic = `${f.name}.public.t`;
    await f.follow();
    await f.stop();
    await f.client.admin().createPartitions(topic, 5);
    await f.sql(`ALTER PUBLICATION ${f.slot} DROP TABLE t; DELETE FROM t WHERE id > 15`);
    // The metadata of a new client has all partitions.
    await using client = servers.cluster.client();
    await source(client, f.config);
    await f.caughtUp();
    const deleted = (await readTopic(client, topic)).filter(({ value }) => value === null);
    expect(deleted.map(({ key }) => key).sort()).toEqual(['16', '17', '18', '19', '20']);
  });

  test('a running source follows a replaced or renamed attribute of a composite type', async () => {
    const f = await fixture(
      `CREATE TYPE pair AS (a int, b int); CREATE TABLE t (id int PRIMARY KEY, p pair); ${FULL}`,
    );
    await f.follow();
    await f.sql('INSERT INTO t VALUES (1)');
    await f.caughtUp();
    for (const change of ['DROP ATTRIBUTE b, ADD ATTRIBUTE c int', 'RENAME ATTRIBUTE a TO d']) {
      await f.sql(`ALTER TYPE pair ${change}; UPDATE t SET p = ROW(1, 2)`);
      await f.expectMirror();
    }
  });

  test('a locked partition postpones the snapshot, but not the changes of other tables', async () => {
    const f = await fixture(`${PARTITIONED} CREATE TABLE u (id int PRIMARY KEY)`, { tables: ['t', 'u'] });
    await f.sql(
      'CREATE TABLE high PARTITION OF t DEFAULT; ALTER TABLE high REPLICA IDENTITY FULL; INSERT INTO t SELECT generate_series(10, 150)',
    );
    const locker = await f.connect();
    await f.start({ snapshotRowsMax: 1 });
    await expect
      .poll(async () => (await f.state()).tables[0]?.snapshot?.rows, { interval: 1 })
      .toBeGreaterThan(0);
    await locker.query('BEGIN; LOCK high');
    await f.expectStale({ 'public.t': 'locked' });
    await f.sql('INSERT INTO u VALUES (1)');
    await expect.poll(() => readTopic(f.client, `${f.name}.public.u`)).toHaveLength(1);
    await locker.query('COMMIT');
    await f.expectMirror();
  });

  test('a snapshot starts over if its key is retyped', async () => {
    const f = await fixture(PLAIN + rows(300));
    await f.start({ snapshotRowsMax: 10 });
    const db = await f.connect();
    await expect
      .poll(async () => (await f.state()).tables[0]?.snapshot?.rows, { interval: 1 })
      .toBeGreaterThan(0);
    await db.query('ALTER TABLE t ALTER id TYPE text');
    await f.expectMirror();
  });

  test('a topic that is deleted while the source runs gets a new snapshot, and holds up no other', async () => {
    const f = await fixture(`${PLAIN}${rows(2)} CREATE TABLE u (id int PRIMARY KEY)`, { tables: ['t', 'u'] });
    await f.follow();
    await f.client.admin().deleteTopics([`${f.name}.public.t`]);
    await f.sql('INSERT INTO t VALUES (3); INSERT INTO u VALUES (1)');
    await f.expectMirror('u');
    await f.expectMirror();
  }, 45_000);

  test('the rows format warns about a topic whose records expire', async () => {
    const f = await fixture(PLAIN);
    await f.client.admin().createTopic({ name: `${f.name}.public.t` });
    await f.start();
    expect(f.log.join()).toContain('cleanup.policy=compact');
  });

  test('a new topic keeps every live key, and a TRUNCATE warns if retention has removed some', async () => {
    const f = await fixture(PLAIN + rows(2), { format: 'debezium' });
    const [admin, topic] = [f.client.admin(), `${f.name}.public.t`];
    await f.follow();
    const configs = await admin.describeConfigs({ topic });
    expect(Object.fromEntries(configs.map(({ name, value }) => [name, value]))).toMatchObject({
      'cleanup.policy': 'compact',
      'min.compaction.lag.ms': '604800000',
      'delete.retention.ms': '604800000',
    });
    await admin.alterConfigs({ topic }, { 'cleanup.policy': 'delete' });
    await f.sql(`TRUNCATE t; ${rows(2)}`);
    await f.caughtUp();
    expect(f.log.join()).not.toContain('cleanup.policy=compact');
    await admin.deleteRecords([{ topic, partition: 0, offset: 1 }]);
    await f.sql('TRUNCATE t');
    await f.logged('cleanup.policy=compact');
  });

  test('the rows format rejects a JSON array whose dimensions would look like JSON', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, j jsonb[]); ${FULL} INSERT INTO t VALUES (1, '{{1},{2}}')`,
    );
    await expect(f.follow({ onRejectedRow: 'stop' })).rejects.toMatchObject(
      failure('ROW_REJECTED', 'several dimensions'),
    );
  });

  test('a captured table that comes to need REPLICA IDENTITY FULL causes only a warning', async () => {
    const f = await fixture(PARTITIONED);
    await f.follow();
    await f.stop();
    await f.sql(`ALTER TABLE t ADD note text; ${HIGH} UPDATE t SET note = 'a'`);
    await f.start();
    await f.expectMirror();
    await f.logged('ALTER TABLE public.high REPLICA IDENTITY FULL');
    await f.expectStale({});
  });

  test.each([
    ['ALTER TABLE t RENAME id TO key', {}, 3],
    [`ALTER TABLE t ALTER n SET NOT NULL; ${FULL}`, { key: '{n}/{id}' }, 2],
  ])('a new snapshot replaces a backlog that lacks the new key: %s', async (migration, keys, letters) => {
    const f = await fixture(PLAIN + rows(2));
    await f.follow();
    await f.stop();
    await f.sql(
      `INSERT INTO t VALUES (3, 0); DELETE FROM t WHERE id = 3; UPDATE t SET n = 1 WHERE id = 1; ${migration}`,
    );
    await f.start({ tables: [{ table: 't', ...keys }] });
    await f.expectMirror();
    expect(await f.records('dead-letters')).toHaveLength(letters);
  });

  test('a JSON null does not become SQL NULL unless that is allowed', async () => {
    const f = await fixture(
      `CREATE TABLE t (id int PRIMARY KEY, j jsonb); ${FULL} INSERT INTO t VALUES (1, 'null')`,
    );
    await expect(f.follow({ onRejectedRow: 'stop' })).rejects.toMatchObject(
      failure('ROW_REJECTED', 'jsonNull: allow'),
    );
    await f.start({ jsonNull: 'allow' });
    await f.expectMirror();
  });

  test('a backlog keeps the form of values whose types were dropped', async () => {
    const f = await fixture(
      `CREATE TYPE e AS ENUM ('a'); CREATE DOMAIN d AS int; CREATE TABLE t (id int PRIMARY KEY, es e[], n d); ${FULL}`,
    );
    await f.follow();
    await f.stop();
    await f.sql(
      "INSERT INTO t VALUES (1, '{a}', 1); ALTER TABLE t ALTER es TYPE text[], ALTER n TYPE int; DROP TYPE e, d",
    );
    await f.start();
    await f.expectMirror();
  });

  test('during a snapshot, no placeholder precedes the value that it stands for', async () => {
    const f = await fixture(`${TEXTS} INSERT INTO t SELECT i, 0, ${LARGE} FROM generate_series(1, 12) i`);
    const db = await f.connect();
    await f.start({
      format: 'debezium',
      snapshotRowsMax: 2,
      tables: [{ table: 't', unchangedToast: 'placeholder' }],
    });
    for (let n = 0; n < 10; n++) await Promise.all([db.query('UPDATE t SET n = n + 1'), f.state()]);
    const after = (await f.records()).map(({ value }) => JSON.parse(value ?? '').after);
    for (let id = 1; id <= 12; id++) {
      const versions = after.filter((row) => row.id === id);
      expect(versions[0].body).toHaveLength(12_800);
      expect(versions.map(({ n }) => n).reverse()).toEqual(versions.map((_, at) => 10 - at));
    }
  });

  test('a generated column is the same in snapshots and changes, and never makes updates fail', async () => {
    const f = await fixture(
      `${PLAIN}${FULL}${rows(1)} ALTER TABLE t ADD g int GENERATED ALWAYS AS (id * 2) STORED`,
    );
    const isReplicated = Number(await f.sql('SHOW server_version_num')) >= 180_000;
    if (isReplicated) {
      await f.sql('ALTER TABLE t ADD v int GENERATED ALWAYS AS (id) VIRTUAL');
      await expect(f.start()).rejects.toMatchObject(failure('DATABASE_NOT_READY', 'virtual column'));
      await f.sql('UPDATE t SET n = 0; ALTER TABLE t DROP v');
    }
    await f.follow();
    await f.sql('UPDATE t SET n = 1');
    expect(await f.entries()).toEqual([0, 1].map((n) => ['1', { id: 1, n, ...(isReplicated && { g: 2 }) }]));
    expect(f.log.join().includes('generated column g')).toBe(!isReplicated);
  });

  test('a deleted topic gets a new snapshot', async () => {
    const f = await fixture(PLAIN + rows(2));
    await f.follow();
    await f.stop();
    await f.client.admin().deleteTopics([`${f.name}.public.t`]);
    await f.start();
    await f.expectMirror();
  });

  test('a key of an extension type outside the search path keeps its order', async () => {
    const f =
      await fixture(`CREATE SCHEMA ext; CREATE EXTENSION citext SCHEMA ext; CREATE TABLE t (id ext.citext PRIMARY KEY);
      INSERT INTO t VALUES ('a'), ('B'), ('c'), ('D')`);
    await f.start({ snapshotRowsMax: 1 });
    await f.expectMirror();
  });

  test('a running source notices that its table has left the publication', async () => {
    const unpublished = await fixture(PLAIN + rows(2));
    await unpublished.follow();
    await unpublished.sql(
      `ALTER PUBLICATION ${unpublished.slot} DROP TABLE t; UPDATE t SET id = 3 WHERE id = 1`,
    );
    await expect
      .poll(() => unpublished.log.filter((line) => line.includes('Snapshot complete')))
      .toHaveLength(2);
    await unpublished.expectMirror();
  });
});
