/** A key that added partitions have moved stays deleted, although its older value remains in another partition. */

import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { TableOptions } from '../../../src/live/client/options.ts';

const KEYS = Array.from({ length: 10 }, (_, number) => `user${number}`);
const COMPACTED = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': 1000, 'delete.retention.ms': 1000 };

/** Writes the keys, adds a partition and deletes the keys. */
async function deletedAfterGrowth(configs: Record<string, string>) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, { limits: { compactionCheckMs: 1000 } });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const admin = machine.client().admin();
  const send = (records: readonly { key: string; value: string | null; partition?: number }[]) =>
    world.settle(
      machine
        .client()
        .producer()
        .sendMany(records.map((record) => ({ topic: 't', ...record }))),
    );
  await world.settle(admin.createTopic({ name: 't', partitions: 1, configs: { ...COMPACTED, ...configs } }));
  await send(KEYS.map((key) => ({ key, value: 'old' })));
  await world.settle(admin.createPartitions('t', 2));
  await world.run(world.nowMs + 500);
  await send(KEYS.map((key) => ({ key, value: null })));
  return {
    send,
    keepTombstones: (value: string) => world.settle(admin.alterConfigs('t', { 'keep.tombstones': value })),
    /** Loads a live table, and returns its keys. */
    async tableKeys(options: TableOptions<string>) {
      const table = machine.client().table('t', options);
      await world.settle(table.ready);
      table.close();
      return [...table].map(([key]) => key);
    },
    /** Lets the tombstones expire, and counts the keys that have a value. */
    async visible() {
      for (const value of ['1', '2']) {
        await send([0, 1].map((partition) => ({ partition, key: 'other', value })));
        await world.run(world.nowMs + 5000);
      }
      const client = machine.client();
      return (await world.settle(Promise.all(KEYS.map((key) => client.get('t', key))))).filter(Boolean)
        .length;
    },
  };
}

test.each(['true', 'false'])(
  'a topic with key.index.enable=%s keeps its tombstones, until the config is reset',
  async (isIndexed) => {
    const { visible, keepTombstones, send } = await deletedAfterGrowth({ 'key.index.enable': isIndexed });
    expect(await visible()).toBe(0);
    await keepTombstones('false');
    expect(await visible()).toBe(6);
    await send(KEYS.flatMap((key) => [0, 1].map((partition) => ({ key, partition, value: null }))));
    expect(await visible()).toBe(0);
  },
);

test('a live table keeps the moved keys deleted, with or without a filter', async () => {
  const { visible, tableKeys } = await deletedAfterGrowth({});
  expect(await visible()).toBe(0);
  expect(await tableKeys({})).toEqual(['other']);
  expect(await tableKeys({ keys: KEYS })).toEqual([]);
  expect(await tableKeys({ keyPrefix: 'user' })).toEqual([]);
});
