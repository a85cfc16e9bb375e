import { expect, test, vi } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

async function started() {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 1);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'admin', cluster.bootstrap).client();
  const set = (broker: number | 'all', configs: Record<string, string | null>) =>
    world.settle(client.admin().alterConfigs({ broker }, configs));
  const logs = () => cluster.member(1).node?.logs ?? expect.unreachable();
  return { world, cluster, client, set, logs };
}

test('log.cleaner.backoff.ms takes effect at once, outlasts a restart, and can be reset', async () => {
  const { world, cluster, set, logs } = await started();
  const runsIn = async (forMs: number): Promise<number> => {
    const compact = vi.spyOn(logs(), 'compact');
    compact.mockClear();
    await world.run(world.nowMs + forMs);
    return compact.mock.calls.length;
  };
  await set('all', { 'log.cleaner.backoff.ms': '1000' });
  expect(await runsIn(3500)).toBe(3);
  await set(1, { 'log.cleaner.backoff.ms': '0' });
  expect(await runsIn(550)).toBe(5);
  await set(1, { 'log.cleaner.backoff.ms': '9223372036854775807' });
  cluster.kill(cluster.member(1), 'process');
  cluster.start(cluster.member(1));
  await world.runUntil(() => cluster.isReady, 10_000);
  expect(await runsIn(16_000)).toBe(0);
  for (const broker of ['all', 1] as const) await set(broker, { 'log.cleaner.backoff.ms': null });
  expect(await runsIn(16_000)).toBe(1);
  await expect(set(1, { 'log.cleaner.backoff.ms': '-1' })).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});

test('log.cleaner.io.max.bytes.per.second limits compaction', async () => {
  const { world, client, set, logs } = await started();
  await set('all', { 'log.cleaner.backoff.ms': '9999999', 'log.cleaner.threads': '4' });
  const compactionMs = async (name: string, rate: string): Promise<number> => {
    await set('all', { 'log.cleaner.io.max.bytes.per.second': rate });
    const configs = { 'cleanup.policy': 'compact', 'segment.bytes': 2 ** 20 };
    await world.settle(client.admin().createTopic({ name, partitions: 1, replicationFactor: 1, configs }));
    const producer = client.producer();
    for (let n = 0; n < 5; n++)
      await world.settle(producer.send({ topic: name, key: 'k', value: 'x'.repeat(500_000) }));
    await world.run(world.nowMs + 1000);
    const startMs = world.nowMs;
    await world.settle(logs().compact(Date.now()));
    return world.nowMs - startMs;
  };
  expect(await compactionMs('fast', '1.7976931348623157E308')).toBeLessThan(500);
  expect(await compactionMs('slow', '2000000')).toBeGreaterThan(1000);
});
