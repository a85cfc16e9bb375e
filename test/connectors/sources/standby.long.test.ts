/** With `standbyMirror`, a source continues on a standby cluster after a forced promotion, and loses and repeats nothing. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { type SourceConfig, source } from '../../../src/connectors/sources/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { runMirror } from '../../../src/mirrors/runner/mirror.ts';
import { promote } from '../../../src/mirrors/runner/promote.ts';
import { RemoteCluster } from '../../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../../src/mirrors/runner/standby/follower.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { Fixture, PLAIN, readTopic, useServers } from './support.ts';
import { createTable, delivered } from './table-outbox-support.ts';

const ALL = { include: ['*'], exclude: [] };

describe.skipIf(!hasPostgres)('a source with a standby cluster (needs PostgreSQL)', () => {
  const servers = useServers();

  async function setUp(config: Partial<SourceConfig>) {
    const [primary, standby] = await Promise.all([startCluster(), startCluster()]);
    onTestFinished(async () => void (await Promise.all([primary.stop(), standby.stop()])));
    const f = await new Fixture(servers.postgres, primary.client(), {
      standbyMirror: 'default',
      ...config,
    }).create(PLAIN);
    const remote = (cluster: TestCluster) =>
      new RemoteCluster([cluster.bootstrap], standby.client().internalCluster().runtime);
    const link = () => ({ target: remote(standby), name: 'default' });
    return {
      f,
      primary,
      standby,
      /** Returns a function that stops the mirror. */
      startMirror() {
        const stopping = new AbortController();
        const running = runMirror({
          ...link(),
          source: remote(primary),
          holder: 'test',
          topics: ALL,
          groups: ALL,
          standby: STANDBY_DEFAULTS,
          logger: silentLogger,
          signal: stopping.signal,
        });
        const stop = () => {
          stopping.abort();
          return running;
        };
        onTestFinished(stop);
        return stop;
      },
      force: () => promote({ ...link(), source: undefined, timeoutMs: 10_000 }),
      /** Waits until the slot has passed everything that the database has now. */
      async confirmed() {
        const [end] = await f.sql('SELECT pg_current_wal_flush_lsn()');
        const query = `SELECT confirmed_flush_lsn >= '${end}' FROM pg_replication_slots WHERE slot_name = '${f.slot}'`;
        await f.whileRunning(async () => await expect.poll(() => f.sql(query)).toEqual(['t']));
      },
      gauge: async (name: string) =>
        Number(
          new RegExp(`^odradek_source_standby_${name}\\S* (\\d+)`, 'm').exec(
            (await f.meter.scrape()).body,
          )?.[1],
        ),
    };
  }

  test('every change and every outbox message arrives exactly once', async () => {
    const outbox = { topics: ['wal', 'table'], table: 'outbox' };
    const { f, primary, standby, startMirror, force, confirmed, gauge } = await setUp({ outbox });
    await createTable(f);
    const message = (topic: string, n: number) => `'${JSON.stringify({ topic, value: n })}'`;
    const commit = (n: number) =>
      f.sql(`INSERT INTO t VALUES (${n}, ${n}); INSERT INTO outbox (message) VALUES (${message('table', n)});
        SELECT pg_logical_emit_message(true, 'odradek', ${message('wal', n)}::text)`);
    await f.follow();
    const stopMirror = startMirror();
    await commit(1);
    await delivered(f);
    await confirmed();
    await stopMirror();
    await commit(2);
    await f.caughtUp();
    // A restart replays the WAL that the slot has kept, and must neither write nor confirm it.
    await f.stop();
    await f.start();
    await commit(3);
    await f.caughtUp();
    await delivered(f);
    expect(await readTopic(f.client, 'wal')).toHaveLength(3);
    expect(await gauge('held_wal_bytes')).toBeGreaterThan(0);
    await f.stop();
    await primary.stop();

    await force();
    const client = standby.client();
    expect(await readTopic(client, 'wal')).toHaveLength(1);
    const resumed = await source(client, f.config);
    onTestFinished(() => resumed.stop());
    await commit(4);
    const topics = ['wal', 'table', `${f.name}.public.t`];
    const values = () =>
      Promise.all(
        topics.map(async (topic) =>
          (await readTopic(client, topic)).map(({ value }) => JSON.parse(value ?? '')),
        ),
      );
    const all = [1, 2, 3, 4];
    await expect.poll(values).toEqual([all, all, all.map((n) => ({ id: n, n }))]);
    await resumed.stop();
  });

  test('without its standby, the slot keeps only standbyWalBytesMax, and the source says so', async () => {
    const { f, startMirror, confirmed, gauge } = await setUp({ standbyWalBytesMax: 200_000 });
    await f.follow();
    await f.logged('The slot is waiting for the standby cluster');
    await f.sql('INSERT INTO t SELECT n, n FROM generate_series(1, 5000) n');
    await f.logged('Releasing WAL that the standby cluster lacks');
    expect(await gauge('released')).toBe(1);
    expect(await gauge('held_wal_bytes')).toBeLessThanOrEqual(200_000);
    startMirror();
    await f.logged('The standby cluster has caught up');
    expect(await gauge('released')).toBe(0);
    await confirmed();
  });
});
