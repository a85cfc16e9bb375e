import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

test('hundreds of long-polling consumers on one client delay neither heartbeats nor sends', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 1, { voters: ['1@n1:7001'] });
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  const readers = Array.from({ length: 400 }, () => client.consumer());
  await world.settle(Promise.all(readers.map((each) => each.assign([{ topic: 't', partition: 0 }]))));
  const member = client.consumer({ group: 'g' });
  const losses: unknown[] = [];
  member.on('lost', (event) => losses.push(event));
  member.subscribe('t');
  await world.settle(member.poll(10_000));
  expect(losses).toEqual([]);
  const beganMs = world.nowMs;
  await world.settle(client.producer().send({ topic: 't', value: 'v' }));
  expect(world.nowMs - beganMs).toBeLessThan(100);
});
