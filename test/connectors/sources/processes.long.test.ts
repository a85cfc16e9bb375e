/** The built command, with real kills. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import * as fc from 'fast-check';
import pg from 'pg';
import { describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../../src/client/node.ts';
import { outbox } from '../../../src/connectors/outbox/index.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { run } from '../../compat/support.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { bullMqOn } from '../../integrations/bullmq/support.ts';
import { SinkProcess } from '../sinks/sink-process.ts';
import { ALL_COLUMNS, createTable, statements, TYPES } from './random-changes.ts';
import { type Fixture, PLAIN, readTopic, useServers } from './support.ts';

describe.skipIf(!hasPostgres)('odradek source postgres (needs PostgreSQL)', () => {
  const servers = useServers(3);

  async function launch(f: Fixture, awaited: string, cluster = servers.cluster): Promise<SinkProcess> {
    const process = new SinkProcess('postgres', String(cluster.bootstrap), f.config, {}, 'source');
    onTestFinished(() => process.remove());
    await expect.poll(() => process.log).toContain(awaited);
    return process;
  }

  test('random transactions arrive once and in order through kills, and the sink rebuilds equal tables', async () => {
    const { cluster, postgres } = servers;
    const tables = ['plain', 'events'];
    const f = await servers.fixture(
      `${TYPES} ${tables.map((name) => `${createTable(name, ALL_COLUMNS)} CREATE TABLE ${name}_copy (LIKE ${name} INCLUDING ALL);`).join('')}
      CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)`,
      {
        tables: ['plain', { table: 'events', format: 'debezium' }, { table: 'counter', snapshotVersion: 0 }],
        outbox: { topics: ['counts'], queues: ['count-jobs', 'count-bull'] },
        times: 'iso',
        partitions: 3,
        snapshotRowsMax: 3,
        transactionChangesMax: 7,
      },
    );
    const statement = fc.oneof(...tables.map((name) => statements(name, ALL_COLUMNS)));
    const first = await f.connect();
    for (const each of await fc.sample(statement, { numRuns: 400 })) await first.query(each);
    const source = await launch(f, 'is active');

    const pool = new pg.Pool({ connectionString: f.url })
      .on('error', () => {})
      .on('connect', (db) => db.on('error', () => {}));
    onTestFinished(() => pool.end());
    const transactions = (await fc.sample(fc.array(statement, { maxLength: 6 }), { numRuns: 600 })).entries();
    /** Runs transactions on three connections. Each that commits increments the counter. */
    const load = (connections: pg.PoolClient[]) =>
      Promise.all(
        connections.map(async (db) => {
          try {
            await db.query("SET deadlock_timeout = '20ms'");
            for (let left = 20; left > 0; left--) {
              const [index, queries] = transactions.next().value ?? [0, []];
              try {
                await db.query('BEGIN');
                for (const query of queries) await db.query(query);
                const [{ n }] = (await db.query('UPDATE counter SET n = n + 1 RETURNING n')).rows;
                await outbox(db).send({ topic: 'counts', key: 'a', value: { n } });
                await outbox(db).add('count-jobs', { n });
                await outbox(db).bullmq('count-bull').add('count', { n });
                await db.query(index % 7 === 0 ? 'ROLLBACK' : 'COMMIT');
              } catch {
                await db.query('ROLLBACK');
              }
            }
          } catch {
            // PostgreSQL was killed.
          }
          db.release(true);
        }),
      );
    const killSource = () => source.end('SIGKILL').then(() => source.start());
    const killNode = async (node = cluster.controller) => {
      await node.kill();
      await node.start();
      await cluster.untilHealthy();
    };
    const faults = [
      killSource,
      () => postgres.restart(),
      killNode,
      killSource,
      () => killNode(cluster.leaderOf(`${f.name}.source-state`)),
      killSource,
      () => killNode(cluster.leaderOf('count-bull.status')),
    ];
    for (const [index, fault] of faults.entries()) {
      const connections = await Promise.all([1, 2, 3].map(() => pool.connect()));
      const before = (await f.state()).position?.lsn;
      const loading = load(connections);
      await expect
        .poll(async () => (await f.state()).position?.lsn !== before || source.log, { interval: 5 })
        .toBe(true);
      await Promise.all([fault(), loading]);
      // On a busy machine, the backlog of all faults together outlasts one wait.
      if (index % 3 === 2) await f.caughtUp();
    }
    await f.caughtUp();

    const count = Number(await f.sql('SELECT n FROM counter'));
    expect(count).toBeGreaterThan(100);
    for (const topic of [`${f.name}.public.counter`, 'counts', 'count-jobs'])
      expect((await readTopic(f.client, topic)).map(({ value }) => JSON.parse(value ?? '').n)).toEqual(
        Array.from({ length: count }, (_, i) => i + 1),
      );
    const bull = bullMqOn(() => ({ bootstrap: cluster.bootstrap })).queue('count-bull');
    await expect
      .poll(async () => (await bull.getWaiting()).map(({ id, data }) => [id, data.n]))
      .toEqual(Array.from({ length: count }, (_, i) => [`${i + 1}`, i + 1]));
    for (const name of tables) {
      const live = [...new Map(await f.entries(`public.${name}`))].filter(([, value]) => value !== null);
      expect(live.map(([key]) => key?.replace(/\D/g, '')).sort()).toEqual(
        (await f.sql(`SELECT id FROM ${name}`)).sort(),
      );
      const topics = `${f.name}.public.${name}`;
      const table = `${name}_copy`;
      const copying = await sink(f.client, {
        kind: 'postgres',
        url: f.url,
        topics,
        group: name,
        table,
        mode: 'upsert',
        ...(name === 'events' && { unwrap: 'debezium' }),
      });
      const differences = `SELECT id, a.key, left(a.value, 80), left(b.value, 80) FROM (SELECT id, (json_each_text(to_json(r))).* FROM ${name} r) a
        FULL JOIN (SELECT id, (json_each_text(to_json(r))).* FROM ${table} r) b USING (id, key) WHERE a.value IS DISTINCT FROM b.value LIMIT 5`;
      await Promise.race([
        copying.done,
        (async () => await expect.poll(() => f.sql(differences), { interval: 300 }).toEqual([]))(),
      ]);
      await copying.stop();
    }
    expect(await source.end('SIGTERM')).toBe(0);
  });

  test('a standby replaces an instance that froze within a transaction, and the zombie writes nothing', async () => {
    const f = await servers.fixture(PLAIN, { sessionTimeoutMs: 3000, transactionChangesMax: 200 });
    const zombie = await launch(f, 'Snapshot complete');
    await launch(f, 'waits as a standby');
    await f.sql('INSERT INTO t SELECT generate_series(1, 10000)');
    await expect.poll(() => zombie.log, { interval: 1 }).toContain('Committing a part');
    zombie.signal('SIGSTOP');
    await f.sql('INSERT INTO t VALUES (10001)');
    await f.caughtUp();
    zombie.signal('SIGCONT');
    await expect.poll(() => zombie.log).toContain('waits as a standby');
    expect((await f.records()).map(({ key }) => Number(key))).toEqual(
      Array.from({ length: 10_001 }, (_, i) => i + 1),
    );
  });

  test('SIGTERM stops a source while the cluster is down', async () => {
    const cluster = await startCluster();
    onTestFinished(() => cluster.stop());
    const f = await servers.fixture(PLAIN);
    const source = await launch(f, 'Snapshot complete', cluster);
    await cluster.node(1).kill();
    const [end] = await f.sql('INSERT INTO t VALUES (1); SELECT pg_current_wal_lsn()');
    await expect.poll(() => f.sql(`SELECT sent_lsn >= '${end}' FROM pg_stat_replication`)).toEqual(['t']);
    expect(await source.end('SIGTERM')).toBe(0);
  }, 25_000);

  test('--check prints SQL, odradek dev runs the source and starts over, and --remove needs no cluster', async () => {
    const f = await servers.fixture('CREATE TABLE t (id int PRIMARY KEY, body text)', {
      outbox: { topics: ['greetings'] },
    });
    const dir = mkdtempSync(join(tmpdir(), 'odradek-source-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const file = join(dir, 'source.yaml');
    writeFileSync(file, JSON.stringify(f.config));
    const command = (flag: string) => run('bin/odradek', ['source', 'postgres', '--config', file, flag]);
    const fix = '\n    ALTER TABLE public.t REPLICA IDENTITY FULL;\n';
    expect(await command('--check')).toMatchObject({ status: 1, stderr: expect.stringContaining(fix) });
    const noTable = { status: 2, stderr: expect.stringContaining('requires the key outbox.table') };
    expect(await command('--outbox-sql')).toMatchObject(noTable);
    const port = await freeBasePort(3);
    const settings = [
      `port=${port + 1}`,
      `kafka.port=${port + 2}`,
      `registry.port=${port + 3}`,
      `dataDir=${dir}/data`,
    ];
    const args = ['dev', '--json', '--source', file, ...settings.flatMap((each) => ['--set', each])];
    expect(await run('bin/odradek', args)).toMatchObject({ status: 1, stderr: expect.stringContaining(fix) });
    await f.sql(fix);

    const dev = spawn(resolve('bin/odradek'), args);
    onTestFinished(() => void dev.kill('SIGKILL'));
    for await (const line of createInterface(dev.stdout)) if (line.includes('"source"')) break;
    await outbox(await f.connect(), { requireTransaction: false }).send({
      topic: 'greetings',
      key: 'a',
      value: 1,
    });
    const client = new Odradek({ bootstrap: `ws://127.0.0.1:${port + 1}` });
    await expect.poll(() => client.get('greetings', 'a')).toMatchObject({ value: '1' });
    await client.close();
    dev.kill('SIGINT');
    expect(await once(dev, 'exit')).toEqual([0, null]);

    rmSync(`${dir}/data`, { recursive: true });
    expect(await run('bin/odradek', args)).toMatchObject({ stderr: expect.stringContaining('--resync') });
    const again = spawn(resolve('bin/odradek'), [...args, '--resync']);
    const exit = once(again, 'exit');
    onTestFinished(() => void again.kill('SIGKILL'));
    for await (const line of createInterface(again.stdout)) if (line.includes('"source"')) break;
    again.kill('SIGINT');
    expect(await exit).toEqual([0, null]);
    expect(await command('--remove')).toMatchObject({ status: 0 });
    expect(await f.sql('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
  });
});
