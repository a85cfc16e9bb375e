import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startBin } from '../../cli/support/bin.ts';
import { type CompatCluster, leaderOf, startCluster } from '../../compat/support.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';

const BATCH = 50;
/** The number of records between injected faults. */
const STAGE = 1_500;

describe.skipIf(!hasPostgres)('two processes of one sink (needs PostgreSQL)', () => {
  let cluster: CompatCluster;
  let server: Postgres;
  let dir: string;
  const sinks: ReturnType<typeof startBin>[] = [];

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'odradek-sink-'));
    [server, cluster] = await Promise.all([Postgres.start(), startCluster()]);
  }, 120_000);

  afterAll(async () => {
    for (const { child } of sinks) child.kill('SIGKILL');
    await cluster?.stop();
    await server?.stop();
    await rm(dir, { recursive: true, force: true });
  });

  test('the table holds every record exactly once despite killed processes', {
    timeout: 180_000,
  }, async () => {
    const configs = { 'min.insync.replicas': '2' };
    await cluster.client
      .admin()
      .createTopic({ name: 'orders', partitions: 4, replicationFactor: 3, configs });
    const config = join(dir, 'sink.yaml');
    // JSON is valid YAML.
    writeFileSync(config, JSON.stringify({ topics: 'orders', group: 'to-postgres', url: server.url }));
    const start = () => {
      const args = ['sink', 'postgres', '--config', config, '--bootstrap', cluster.bootstrap];
      sinks.push(startBin('odradek', args));
    };
    const rows = async () => Number((await server.sql('SELECT count(*) FROM orders'))[0]);
    const producer = cluster.client.producer();
    let sent = 0;
    /** Produces records while the sinks run, and injects the fault `strike` halfway. */
    const stage = async (strike: () => unknown) => {
      const end = sent + STAGE;
      let struck: unknown;
      while (sent < end) {
        if (sent === end - STAGE / 2) struck = strike();
        const records = Array.from({ length: BATCH }, (_, i) => ({
          topic: 'orders',
          key: `${sent + i}`,
          value: `{"id":${sent + i},"cents":${(sent + i) * 3}}`,
        }));
        await producer.sendMany(records);
        sent += BATCH;
      }
      await struck;
    };
    start();
    start();
    await stage(() => {});
    await expect.poll(rows, { timeout: 60_000 }).toBeGreaterThan(0);
    await stage(() => sinks[0]?.child.kill('SIGKILL'));
    start();
    const leader = await leaderOf(cluster, 'orders');
    await stage(() => leader.signal('SIGKILL'));
    await stage(() => server.restart());
    await cluster.local.start(leader.id);
    await stage(() => sinks[1]?.child.kill('SIGTERM'));
    await expect.poll(rows, { timeout: 90_000 }).toBeGreaterThanOrEqual(sent);
    sinks[2]?.child.kill('SIGTERM');
    const [, second, third] = await Promise.all(sinks.map(({ ended }) => ended));
    expect([second?.status, third?.status], `${second?.stderr}\n${third?.stderr}`).toEqual([0, 0]);
    const summary = 'SELECT count(*), count(DISTINCT id), min(id), max(id), sum(cents - 3 * id) FROM orders';
    expect(await server.sql(summary)).toEqual([`${sent}|${sent}|0|${sent - 1}|0`]);
  });
});
