/** Records of an idle partition are erased from the files of every replica, without another write. */

import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

const COMPACTED = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': 3000 };
/** The lag, and two checks of the cleaner at its default interval. */
const ERASURE_MS = 3000 + 2 * 15_000 + 1000;

async function started(configs: Record<string, string | number>, limits = {}) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, { limits });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, configs }));
  const producer = client.producer();
  return {
    pass: (ms: number) => world.run(world.nowMs + ms),
    /** Sends the records in one batch. */
    send: (...records: [key: string, value: string | null][]) =>
      world.settle(Promise.all(records.map(([key, value]) => producer.send({ topic: 't', key, value })))),
    /** Counts the nodes that have `text` in any file. */
    copiesOf: (text: string) =>
      cluster.nodes.filter(({ machine: { disk } }) =>
        [...disk.files().keys()].some((path) => Buffer.from(disk.peek(path) ?? []).includes(text)),
      ).length,
    async restart(how: 'stop' | 'power') {
      for (const member of cluster.nodes) {
        if (how === 'stop') cluster.stop(member);
        else cluster.kill(member, how);
        await world.runUntil(() => member.node === undefined, 10_000);
        cluster.start(member);
        await world.runUntil(() => cluster.isReady, 10_000);
      }
    },
  };
}

test.each([{ 'segment.ms': 3000 }, {}])('max.compaction.lag.ms erases an old value with %o', async (more) => {
  const { send, pass, copiesOf } = await started({ ...COMPACTED, ...more });
  await send(['ada', 'old address']);
  await send(['ada', 'new address']);
  expect(copiesOf('old address')).toBe(3);
  await pass(ERASURE_MS);
  expect([copiesOf('old address'), copiesOf('new address')]).toEqual([0, 3]);
});

test('a value is erased if its replacement or tombstone is in the same, last batch', async () => {
  const { send, pass, copiesOf } = await started(COMPACTED);
  await send(['ada', 'old address'], ['bob', 'old phone'], ['ada', 'new address'], ['bob', null]);
  await pass(ERASURE_MS);
  expect(['old address', 'old phone', 'new address'].map(copiesOf)).toEqual([0, 0, 3]);
});

test.each([false, true])(
  'a tombstone is erased after delete.retention.ms (restart: %s)',
  async (restarts) => {
    const configs = { ...COMPACTED, 'delete.retention.ms': 30_000 };
    const { send, pass, copiesOf, restart } = await started(configs, { compactionCheckMs: 1000 });
    await send(['ada@example.net', 'address']);
    await send(['ada@example.net', null], ['bob', 'phone']);
    await pass(12_000);
    if (restarts) await restart('stop');
    expect(['address', 'ada@example.net'].map(copiesOf)).toEqual([0, 3]);
    await pass(25_000);
    expect(['ada@example.net', 'phone'].map(copiesOf)).toEqual([0, 3]);
  },
);

test.each(['stop', 'power'] as const)('a restart (%s) does not postpone the erasure', async (how) => {
  const configs = { ...COMPACTED, 'max.compaction.lag.ms': 30_000 };
  const { send, pass, copiesOf, restart } = await started(configs, { compactionCheckMs: 1000 });
  await send(['ada', 'old address']);
  await send(['ada', 'new address']);
  await pass(20_000);
  await restart(how);
  expect(copiesOf('old address')).toBe(3);
  await pass(13_000);
  expect([copiesOf('old address'), copiesOf('new address')]).toEqual([0, 3]);
});

test('retention.ms erases the active segment', async () => {
  const { send, pass, copiesOf } = await started({ 'retention.ms': 3000 }, { retentionCheckMs: 1000 });
  await send(['ada', 'old address']);
  expect(copiesOf('old address')).toBe(3);
  await pass(5000);
  expect(copiesOf('old address')).toBe(0);
});
