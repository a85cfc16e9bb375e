import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { Coverage } from '../../../chaos/coverage.ts';
import { ClusterWatch } from '../../../chaos/invariants/index.ts';
import { TierWatch } from '../../../chaos/invariants/tier-watch.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { Recorder } from '../../../chaos/workloads/recorder.ts';
import { TIERED_NODE, TIERED_TOPIC } from '../../../chaos/workloads/tiers/index.ts';
import { storeOwner } from '../../../chaos/workloads/tiers/store-owner.ts';

test('orphans count after a lost disk, and are deleted once the operator has confirmed the owner', async () => {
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

  // Two processes of a lost disk have left claims.
  const owners = `${segment()?.split('/', 2).join('/')}/owners`;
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
