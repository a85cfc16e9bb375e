import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';

test('a client that has reached the wrong node says so, and reconnects as soon as DNS is right', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  await world.settle(
    new ClientMachine(world, 'admin', cluster.bootstrap)
      .client()
      .admin()
      .createTopic({ name: 't', partitions: 3 }),
  );
  // The nodes keep their open connections, so only a new client is misled.
  const refresh = world.network.names.rotateAddresses(['n1', 'n2', 'n3']);
  const client = new ClientMachine(world, 'app', cluster.bootstrap).client();
  const reasons: string[] = [];
  client.on('disconnected', ({ reason }) => reasons.push(reason));
  const sent = client
    .producer()
    .sendMany([0, 1, 2].map((partition) => ({ topic: 't', partition, value: '' })));
  await world.run(world.nowMs + 300);
  expect(reasons[0]).toMatch(/^ws:\/\/n\d:7001 belongs to node \d, not node \d$/);
  refresh();
  const refreshedMs = world.nowMs;
  await world.settle(sent);
  expect(world.nowMs - refreshedMs).toBeLessThan(1000);
});

test('the admin client prefers a node that knows the controller, and falls back to one that does not', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', cluster.bootstrap).client().admin();
  const fenced = async () =>
    (await world.settle(admin.describeCluster())).brokers.map(({ isFenced }) => isFenced);
  world.network.cut('n3', ['n1', 'n2']);
  await world.run(world.nowMs + 6000);
  for (let count = 0; count < 20; count++) expect(await fenced()).toEqual([false, false, true]);
  cluster.member(2).machine.pause();
  await world.run(world.nowMs + 3000);
  const startMs = world.nowMs;
  expect((await world.settle(admin.describeCluster())).controllerId).toBeUndefined();
  expect(world.nowMs - startMs).toBeLessThan(1000);
});

test('a broker that has lost only its link to the controller is named, and is not believed', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 4);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', cluster.bootstrap).client().admin();
  world.network.cut('n4', cluster.controller?.machine.name ?? '');
  await world.run(world.nowMs + 10_000);
  for (let count = 0; count < 20; count++)
    expect((await world.settle(admin.describeCluster())).brokers[3]).toMatchObject({
      isFenced: true,
      degradation: 'Node 4 is running, but its heartbeats do not reach the controller.',
    });
});
