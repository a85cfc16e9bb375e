import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';

async function started(overrides: Partial<NodeConfigInput> = {}) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, overrides);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  return { world, cluster, client };
}

/** Starts a cluster in which node 3 has just returned and lags by `megabytes` in each of ten partitions. */
async function withOneBehind(megabytes: number, bytesPerMs: number) {
  const { world, cluster, client } = await started();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 10, replicationFactor: 3 }));
  const away = cluster.member(3);
  cluster.kill(away, 'process');
  const producer = client.producer({ compression: 'none' });
  for (let i = 0; i < 10 * megabytes; i++) {
    const sent = producer.send({ topic: 't', partition: i % 10, value: new Uint8Array(1_000_000) });
    await world.settle(sent, 20_000);
  }
  world.network.conditions.bytesPerMs = bytesPerMs;
  cluster.start(away);
  const isInSync = () => {
    const topic = cluster.member(1).node?.store.image.topicByName('t');
    return topic?.partitions.every(({ isr }) => isr.length === 3) ?? false;
  };
  return { world, client, isInSync };
}

test('a batch that the leader accepts is replicated, however small the fetch size', async () => {
  const { world, client } = await started({ limits: { fetchBytesMax: 64 * 1024 } });
  const configs = { 'min.insync.replicas': '3' };
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 3, configs }));
  const producer = client.producer({ compression: 'none' });
  const sent = producer.send({ topic: 't', value: new Uint8Array(500_000) });
  expect(await world.settle(sent, 5_000)).toMatchObject({ offset: 0 });
});

test('a follower catches up over a link too slow for a full response', async () => {
  const { world, isInSync } = await withOneBehind(1, 500);
  expect(await world.runUntil(isInSync, 120_000)).toBe(true);
});

test('a follower catches up over a link on which a single batch takes ten seconds', async () => {
  const { world, isInSync } = await withOneBehind(1, 100);
  expect(await world.runUntil(isInSync, 300_000)).toBe(true);
});

test('a follower catches up while topics are continuously created', async () => {
  const { world, client, isInSync } = await withOneBehind(2, 5_000);
  for (let i = 0; !isInSync() && i < 60; i++) {
    const created = client.admin().createTopic({ name: `x${i}`, partitions: 3, replicationFactor: 2 });
    await world.settle(created, 20_000);
    await world.run(world.nowMs + 300);
  }
  expect(isInSync()).toBe(true);
});

test.each([
  ['was away is sent entries', 100_000, false],
  ['has a new disk is sent a snapshot', 700, true],
])('a node that %s also over a link that takes seconds for a megabyte', async (_, entries, isWiped) => {
  const { world, cluster } = await started({ limits: { raftSnapshotEntries: entries } });
  const leader = cluster.nodes.find(({ node }) => node?.controller.active) ?? expect.fail('nobody leads');
  const away = cluster.nodes.find((member) => member !== leader) ?? expect.fail('there is one node');
  const { controller, raft } = leader.node ?? expect.fail('it is down');
  if (isWiped) cluster.wipe(away);
  else cluster.kill(away, 'process');
  const at = { topicId: 'AAAAAAAAAAAAAAAAAAAAAA', offset: 0, leaderEpoch: -1, commitTimestampMs: 0 };
  const proposals = Array.from({ length: 1_500 }, (_, partition) => {
    const commits = [{ ...at, partition, metadata: 'x'.repeat(1_500) }];
    return controller.propose([{ type: 'GroupOffsets', groupId: 'g', commits }]);
  });
  await world.settle(Promise.all(proposals));
  world.network.conditions.bytesPerMs = 150;
  cluster.start(away);
  const isCaughtUp = () => {
    const { voters = [], observers = [] } = raft.describe() ?? {};
    return [...voters, ...observers].some(({ id, matchIndex }) => id === away.id && matchIndex > 1_500);
  };
  expect(await world.runUntil(isCaughtUp, 60_000)).toBe(true);
});
