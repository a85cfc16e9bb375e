import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

test('a leader with a corrupt old segment resigns and is rebuilt before a consumer reads it', async () => {
  const world = new SimWorld({ seed: 4 });
  const cluster = new SimCluster(world, 3, { limits: { scrubIntervalMs: 60_000 } });
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', configs: { 'segment.bytes': '1024' } }));
  const producer = client.producer({ compression: 'none', acks: 'all' });
  for (let i = 0; i < 10; i++) await world.settle(producer.send({ topic: 't', value: 'x'.repeat(500) }));

  const topic = () => cluster.controller?.node?.store.image.topicByName('t') ?? expect.fail('no topic');
  const [partition] = topic().partitions;
  const leader = cluster.member(partition?.leader ?? 0);
  const path = `data/log/${topic().id}-0/${'0'.repeat(20)}.log`;
  const { disk } = leader.machine;
  const before = disk.peek(path);
  disk.rot(path, 200);
  const isLedElsewhere = () => topic().partitions[0]?.leader !== leader.id;
  expect(await world.runUntil(isLedElsewhere, 90_000)).toBe(true);
  await world.settle(producer.send({ topic: 't', value: 'goes on' }), 2_000);
  expect(await world.runUntil(() => topic().partitions[0]?.isr.length === 3, 10_000)).toBe(true);
  expect(disk.peek(path)).toEqual(before);
});
