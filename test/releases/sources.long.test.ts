/** Today's source takes over from that of an earlier release, with the same config. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import type * as clients from '../../src/client/node.ts';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { sink } from '../../src/connectors/sinks/index.ts';
import * as sources from '../../src/connectors/sources/index.ts';
import { type Fixture, failure, PLAIN, readTopic, useServers } from '../connectors/sources/support.ts';
import { hasPostgres } from '../counterparts/postgres.ts';
import { builtRelease, entryPointsOf, hasCommit } from './checkout.ts';

/** The last release that repaired nothing by itself, and the first one that did. */
const MANUAL = 'b49bbf1d';
const AUTOMATIC = 'f02b889a';

const PARTITIONED = `CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id);
  CREATE TABLE t_old PARTITION OF t FOR VALUES FROM (1) TO (101);
  CREATE TABLE t_new PARTITION OF t FOR VALUES FROM (101) TO (1000);
  INSERT INTO t SELECT generate_series(1, 200); CREATE TABLE copy (id int PRIMARY KEY);`;
const FIFTY = `${PLAIN} INSERT INTO t SELECT generate_series(1, 50); CREATE TABLE copy (id int);`;
const JSON_COLUMN = 'CREATE TABLE t (id int PRIMARY KEY, j jsonb); ALTER TABLE t REPLICA IDENTITY FULL;';
const OUTBOX = { outbox: { topics: ['events'] } };

const canRun = hasPostgres && hasCommit(MANUAL) && hasCommit(AUTOMATIC);

describe.skipIf(!canRun)('a source after an upgrade (needs PostgreSQL and the git history)', () => {
  const servers = useServers();
  const { fixture } = servers;

  /** Runs the source of a release until its snapshots are complete. */
  async function runRelease(commit: string, f: Fixture): Promise<void> {
    const dir = await builtRelease(commit);
    const load = (entry: string) =>
      import(pathToFileURL(join(dir, entryPointsOf(dir).get(entry)?.default ?? '')).href);
    const { Odradek }: typeof clients = await load('odradek');
    const { source }: typeof sources = await load('odradek/sources');
    const client = new Odradek({ bootstrap: servers.cluster.bootstrap });
    onTestFinished(() => client.close());
    const running = await source(client, f.config);
    await Promise.race([running.done, f.caughtUp()]);
    await running.stop();
    await f.stop();
  }

  async function takeOver(commits: string[], ...parameters: Parameters<typeof fixture>) {
    const f = await fixture(...parameters);
    for (const commit of commits) await runRelease(commit, f);
    const { done } = await f.follow();
    return { f, done };
  }

  async function restart(f: Fixture, changes: Partial<sources.SourceConfig> = {}) {
    await f.stop();
    return f.follow(changes);
  }

  const startSink = (f: Fixture, keys: { mode: 'insert' | 'upsert'; columns?: string[] }) =>
    sink(f.client, {
      kind: 'postgres',
      url: f.url,
      topics: `${f.name}.public.t`,
      group: f.name,
      table: 'copy',
      ...keys,
    });

  /** Inserts a row after all snapshots, and counts the sink's rows once that one has arrived. */
  async function countCopiesWith(f: Fixture, id: number): Promise<number> {
    await f.caughtUp();
    await f.sql(`INSERT INTO t VALUES (${id})`);
    await expect.poll(() => f.sql(`SELECT id FROM copy WHERE id = ${id}`)).toEqual([`${id}`]);
    return Number(await f.sql('SELECT count(*) FROM copy'));
  }

  const publishedTables = (f: Fixture) => f.sql('SELECT tablename FROM pg_publication_tables ORDER BY 1');

  describe(`from ${MANUAL}`, () => {
    test.each(['DROP TABLE t_old', 'ALTER TABLE t DETACH PARTITION t_old'])(
      "%s leaves a sink's archive alone, and is reported until the source opts in",
      async (migration) => {
        const { f } = await takeOver([MANUAL], PARTITIONED);
        await startSink(f, { mode: 'upsert' });
        await restart(f);
        await f.sql(migration);
        const [stale] = await f.expectStale({ 'public.t': 'migration' });
        expect(await countCopiesWith(f, 201)).toBe(201);
        expect(stale?.repair).toMatch(/snapshotVersion.*onMigration: snapshot.*onTruncate: skip/);
        await f.logged('The table is stale. The topic differs from public.t: a partition was detached');
        expect((await f.meter.scrape()).body).toMatch(/odradek_source_stale_tables{.*cause="migration"} 1/);
        await restart(f);
        expect(await countCopiesWith(f, 202)).toBe(202);

        const onTruncate = migration.startsWith('DROP') ? 'skip' : 'delete';
        await restart(f, { onMigration: 'snapshot', tables: [{ table: 't', onTruncate }] });
        await f.expectStale({});
        expect(await countCopiesWith(f, 203)).toBe(onTruncate === 'skip' ? 203 : 103);
      },
    );

    test('a column with a default repeats no row in an insert sink', async () => {
      const { f } = await takeOver([MANUAL], FIFTY);
      await startSink(f, { mode: 'insert', columns: ['id'] });
      await f.sql('ALTER TABLE t ADD later int DEFAULT 7');
      await f.expectStale({ 'public.t': 'migration' });
      expect(await countCopiesWith(f, 51)).toBe(51);
      await restart(f, { tables: [{ table: 't', snapshotVersion: 2 }] });
      await f.expectStale({});
      await f.expectMirror();
    });

    test('a JSON null stops it, until onRejectedRow is set', async () => {
      const { f, done } = await takeOver([MANUAL], JSON_COLUMN);
      await f.sql("INSERT INTO t VALUES (1, 'null')");
      await expect(done).rejects.toMatchObject(failure('ROW_REJECTED', 'JSON null'));
      await restart(f, { onRejectedRow: 'dead-letter' });
      await f.expectStale({ 'public.t': 'rejected-row' });
    });

    test('a source that does not know BullMQ jobs or receipts keeps them as dead letters', async () => {
      const f = await fixture(PLAIN, { outbox: { queues: ['newer'] } });
      await runRelease(MANUAL, f);
      const messages = outbox(await f.connect(), { requireTransaction: false });
      await messages.bullmq('newer').add('a', 1);
      await messages.addWithReceipt('newer', 2);
      await runRelease(MANUAL, f);
      const letters = await readTopic(f.client, `${f.name}.dead-letters`);
      expect(letters.map(({ value }) => JSON.parse(value ?? '').value)).toEqual([1, 2]);
    });

    test('a lost slot stops an outbox, until onSlotLost is set', async () => {
      const { f } = await takeOver([MANUAL], PLAIN, OUTBOX);
      await f.stop();
      await f.sql(`SELECT pg_drop_replication_slot('${f.slot}')`);
      await expect(f.start()).rejects.toMatchObject(failure('POSITION_LOST', 'was dropped'));
      await restart(f, { onSlotLost: 'recreate' });
      expect((await f.status()).gap).toBeDefined();
    });

    test('the defaults outlast --remove and --resync, and apply to an added table', async () => {
      const { f } = await takeOver([MANUAL], `${PLAIN} CREATE TABLE u (id int PRIMARY KEY);`, OUTBOX);
      await f.stop();
      await sources.removeSource(f.config);
      await sources.resyncSource(f.client, f.config);
      await f.follow({ tables: ['t', 'u'] });
      await f.sql('ALTER TABLE u ADD later int DEFAULT 7');
      await f.expectStale({ 'public.u': 'migration' });
      expect(await f.sql('SELECT evtname FROM pg_event_trigger')).toEqual([]);
      await restart(f, { guard: true });
      expect(await f.sql('SELECT evtname FROM pg_event_trigger')).toContain(f.slot);
    });

    test('a renamed table stops it and loses no change, until onMigration is set', async () => {
      const { f, done } = await takeOver([MANUAL], PARTITIONED);
      const missing = failure('DATABASE_NOT_READY', 'public.t does not exist');
      await f.sql('DROP TABLE t_old; ALTER TABLE t RENAME TO away');
      await f.expectStale({ 'public.t': 'missing' });
      expect(await publishedTables(f)).toEqual(['away']);
      await expect(done).rejects.toMatchObject(missing);
      await expect(restart(f)).rejects.toMatchObject(missing);
      await f.sql('INSERT INTO away VALUES (201); ALTER TABLE away RENAME TO t');
      await restart(f);
      expect(await f.entries()).toEqual(
        Array.from({ length: 201 }, (_, at) => [`${at + 1}`, { id: at + 1 }]),
      );
      await f.stop();
      await f.sql('DROP TABLE t');
      await f.follow({ onMigration: 'stale' });
      await f.expectStale({ 'public.t': 'missing' });
    });

    test('a topic that rejects records stops it, even with onRejectedRow: dead-letter', async () => {
      const { f, done } = await takeOver([MANUAL], PLAIN, { onRejectedRow: 'dead-letter' });
      const validate = (value: string) =>
        f.client
          .admin()
          .alterConfigs({ topic: `${f.name}.public.t` }, { 'confluent.value.schema.validation': value });
      await validate('true');
      await f.sql('INSERT INTO t VALUES (1, 2)');
      await expect(done).rejects.toMatchObject({ code: 'CLUSTER_REJECTS' });
      await validate('false');
      await restart(f);
      expect(await f.entries()).toEqual([['1', { id: 1, n: 2 }]]);
    });

    test('a table without a replica identity is reported, and its inserts still arrive', async () => {
      const { f } = await takeOver([MANUAL], PLAIN);
      await f.sql('ALTER TABLE t REPLICA IDENTITY NOTHING');
      await f.expectStale({ 'public.t': 'replica-identity' });
      await restart(f);
      await f.sql('INSERT INTO t VALUES (1, 2)');
      expect(await f.entries()).toEqual([['1', { id: 1, n: 2 }]]);
    });
  });

  describe.each([
    ['created', [AUTOMATIC]],
    ['converted', [MANUAL, AUTOMATIC]],
  ])(`that ${AUTOMATIC} has %s`, (_, commits) => {
    test('repairs its topic, skips a rejected row and replaces its slot', async () => {
      const schema = `${PARTITIONED} ${JSON_COLUMN.replaceAll(' t ', ' u ')}`;
      const { f } = await takeOver(commits, schema, { ...OUTBOX, tables: ['t', 'u'] });
      await startSink(f, { mode: 'upsert' });
      await f.sql("DROP TABLE t_old; INSERT INTO u VALUES (1, 'null')");
      await f.logged('a partition was detached or dropped');
      await f.expectStale({ 'public.u': 'rejected-row' });
      expect(await countCopiesWith(f, 201)).toBe(101);
      await f.stop();
      await f.sql(`SELECT pg_drop_replication_slot('${f.slot}')`);
      await f.follow();
      expect((await f.status()).gap).toBeDefined();
    });
  });

  test(`${AUTOMATIC} can continue from the state of today`, async () => {
    const { f } = await takeOver([MANUAL], FIFTY);
    await f.stop();
    await f.sql('INSERT INTO t VALUES (51)');
    await runRelease(AUTOMATIC, f);
    expect(await readTopic(f.client, `${f.name}.public.t`)).toHaveLength(51);
  });

  describe(`a config that started on ${MANUAL} also starts for the first time`, () => {
    /** Starts the release, and then today's source under another name. */
    async function startBoth(...parameters: Parameters<typeof fixture>): Promise<Fixture> {
      const [earlier, f] = [await fixture(...parameters), await fixture(...parameters)];
      await runRelease(MANUAL, earlier);
      await sources.checkSource(f.config);
      await f.follow();
      return f;
    }

    test('with the parent of an inheriting table', async () => {
      const f = await startBoth(`${PLAIN} CREATE TABLE child () INHERITS (t);`);
      await f.expectStale({ 'public.t': 'inherited' });
      await f.sql('INSERT INTO t VALUES (1); INSERT INTO child VALUES (2)');
      await f.expectMirror('t', 'SELECT to_json(r) FROM ONLY t r');
    });

    test('with a partition whose replica identity is another index', async () => {
      const f = await startBoth(`CREATE TABLE t (id int NOT NULL, n int NOT NULL) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF t DEFAULT; CREATE UNIQUE INDEX by_id ON t (id); CREATE UNIQUE INDEX by_n ON part (n);
        ALTER TABLE t REPLICA IDENTITY USING INDEX by_id; ALTER TABLE part REPLICA IDENTITY USING INDEX by_n`);
      await f.expectStale({ 'public.t': 'replica-identity' });
      await f.sql('INSERT INTO t VALUES (1, 2)');
      await f.expectMirror();
    });

    test('with a * in the name of a table that has a topic', async () => {
      const f = await startBoth(
        'CREATE TABLE "t*" (id int PRIMARY KEY); CREATE TABLE t2 (id int PRIMARY KEY);',
        { tables: [{ table: 't*', topic: 'star' }] },
      );
      expect(await publishedTables(f)).toEqual(['t*']);
    });

    test('with a unique column whose type is in a schema that the role may not use', async () => {
      await servers.postgres.sql('CREATE ROLE app LOGIN REPLICATION');
      const schema = `CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions;
        CREATE TABLE t (id int PRIMARY KEY, email extensions.citext UNIQUE); INSERT INTO t VALUES (1, 'A@b');
        ALTER TABLE t REPLICA IDENTITY FULL, OWNER TO app;`;
      const asApp = async () => {
        const f = await fixture(schema);
        await f.sql(`GRANT CREATE ON DATABASE ${f.name} TO app`);
        f.config = { ...f.config, url: f.url.replace('postgres@', 'app@') };
        return f;
      };
      await runRelease(MANUAL, await asApp());
      const f = await asApp();
      await f.follow();
      await f.expectMirror();
    });
  });
});
