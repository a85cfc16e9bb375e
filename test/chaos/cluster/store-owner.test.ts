import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { Coverage } from '../../../chaos/coverage.ts';
import { ClusterWatch } from '../../../chaos/invariants/index.ts';
import { TierWatch } from '../../../chaos/invariants/tier-watch.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { TIERED_NODE, TIERED_TOPIC } from '../../../chaos/workloads/core/tiers/index.ts';
import { storeOwner } from '../../../chaos/workloads/core/tiers/store-owner.ts';
import { Recorder } from '../../../chaos/workloads/recorder.ts';

async function withUpload() {
  const world = new SimWorld({ seed: 1 });
  const limits = { ...TIERED_NODE.limits, retentionCheckMs: 2000 };
  const cluster = new SimCluster(world, 3, { ...TIERED_NODE, limits });
  const watch = new ClusterWatch(cluster, []);
  const image = () => watch.images.image;
  const tiers = new TierWatch(cluster, image);
  const machine = (name: string) => new ClientMachine(world, name, cluster.bootstrap);
  const { objects } = cluster.objectStore;
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = machine('client').client();
  await world.settle(client.admin().createTopic({ name: 'gone', partitions: 1, configs: TIERED_TOPIC }));
  await world.settle(client.producer().send({ topic: 'gone', value: 'a' }));
  const segment = () => [...objects.keys()].find((name) => name.endsWith('.segment'));
  // The nodes claim and sweep a store only once its first upload is committed.
  expect(await world.runUntil(() => image().remoteStoreId !== '', 20_000)).toBe(true);
  const owners = `${segment()?.split('/', 2).join('/')}/owners`;
  return { world, cluster, image, tiers, machine, objects, client, segment, owners };
}

test('orphans count after a lost disk, and are deleted once the operator has confirmed the owner', async () => {
  const { world, cluster, image, tiers, machine, objects, client, segment, owners } = await withUpload();
  // Two processes of a lost disk have left claims.
  const claimedMs = cluster.clocks.trueMs;
  for (const run of ['first', 'second'])
    objects.set(`${owners}/lost.${run}.1.${claimedMs}.store`, { bytes: new Uint8Array(), modifiedMs: 0 });
  await world.settle(client.admin().deleteTopics(['gone']));
  await world.run(world.nowMs + 15_000);
  expect(tiers.waitingFor()).toEqual([`an orphan waits for the sweeper: ${segment()}`]);

  storeOwner({ world, cluster, image, machine, recorder: new Recorder(), coverage: new Coverage() }).stop();
  await world.runUntil(() => segment() === undefined, 30_000);
  expect(tiers.waitingFor()).toEqual([]);
});

test('the operator confirms nothing for a claim that an older disk does not explain', async () => {
  const { world, cluster, image, machine, objects, owners } = await withUpload();
  const coverage = new Coverage();
  const operator = storeOwner({ world, cluster, image, machine, recorder: new Recorder(), coverage });
  const confirmationsAfter = async (ms: number) => {
    await world.run(world.nowMs + ms);
    return coverage.counts['situation: owner of the store confirmed'] ?? 0;
  };
  const member = cluster.member(3);
  const snapshot = member.machine.disk.snapshot();
  cluster.kill(member, 'process');
  cluster.start(member);
  await world.run(world.nowMs + 8_000);
  cluster.replaceDisk(member, snapshot);
  coverage.note('fault', 'oldDisk');
  cluster.start(member);
  const { trueMs } = cluster.clocks;
  const unexplained = `${owners}/${image().brokers.get(1)?.directoryId}.other.1.${trueMs}.store`;
  objects.set(unexplained, { bytes: new Uint8Array(), modifiedMs: trueMs });
  operator.stop();
  expect(await confirmationsAfter(8_000)).toBe(0);
  objects.delete(unexplained);
  expect(await confirmationsAfter(3_000)).toBe(1);
});
