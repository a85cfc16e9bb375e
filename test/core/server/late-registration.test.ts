import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { BrokerRegistration } from '../../../src/core/protocol/messages/broker-registration.ts';

test('a broker that re-registers does not report an unclean shutdown again', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const configs = { flush: 'os' };
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 2, configs }));
  const active = () => cluster.nodes.find(({ node }) => node?.controller.active)?.node;
  const image = () => active()?.store.image;
  const partition = () => image()?.topicByName('t')?.partitions[0];
  const inSync = (...ids: number[]) =>
    world.runUntil(() => [...(partition()?.isr ?? [])].sort().join() === ids.sort().join(), 20_000);
  const [id = 0, other = 0] = partition()?.replicas ?? [];

  cluster.kill(cluster.member(id), 'power');
  expect(await inSync(other)).toBe(true);
  cluster.start(cluster.member(id));
  expect(await inSync(id, other)).toBe(true);
  cluster.kill(cluster.member(other), 'process');
  expect(await inSync(id)).toBe(true);

  // A delayed registration from the previous process arrives now.
  const { directoryId = '', listeners = [] } = image()?.brokers.get(id) ?? {};
  const { controller, clusterId = '', config } = active() ?? expect.fail('no controller');
  const late = controller.handle(BrokerRegistration, {
    brokerId: id,
    clusterId,
    incarnationId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    directoryId,
    rack: null,
    listeners: [...listeners],
    cleanShutdown: true,
    catalogueVersion: config.catalogueVersion,
  });
  await world.settle(late);
  expect(partition()?.leader).toBe(-1);
  expect(await world.runUntil(() => partition()?.leader === id, 10_000)).toBe(true);
});
