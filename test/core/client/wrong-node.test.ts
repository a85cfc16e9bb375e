import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { DescribeLogDirs } from '../../../src/core/protocol/messages/describe-log-dirs.ts';
import { simulated } from './support/simulated.ts';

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

/** A link to node 3, as after the addresses of two nodes were swapped. */
async function linkToNode3() {
  const { world, cluster, program } = await simulated(3);
  const { runtime, nodes } = program('app').client.internalCluster();
  const link = runtime.openLink(
    cluster.bootstrap[2] ?? '',
    () => {},
    () => true,
    nodes,
  );
  const send = (nodeId?: number) => link.send(DescribeLogDirs, { topics: null }, { timeoutMs: 5000, nodeId });
  return { world, send };
}

const WRONG_NODE = { code: 'BROKER_NOT_AVAILABLE', message: expect.stringContaining('node 3, not node 2') };

test('an open connection serves no request that is meant for another node', async () => {
  const { world, send } = await linkToNode3();
  await world.settle(send());
  await expect(world.settle(send(2))).rejects.toMatchObject(WRONG_NODE);
  await world.settle(send(3));
});

test('every request that waits for a handshake is checked, not only the last', async () => {
  const { world, send } = await linkToNode3();
  const [first] = await world.settle(Promise.allSettled([send(2), send(3)]));
  expect(first).toMatchObject({ reason: WRONG_NODE });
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
