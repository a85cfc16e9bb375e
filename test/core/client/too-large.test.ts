import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

const MIB = 2 ** 20;

test('a record above the request size limit is rejected, and batches that exceed it together are sent separately', async () => {
  const world = new SimWorld({ seed: 1 });
  const limits = { requestBytesMax: 8 * MIB };
  const cluster = new SimCluster(world, 1, { voters: ['1@n1:7001'], limits });
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: 't', partitions: 12, replicationFactor: 1 }));
  const producer = client.producer({ requestBytesMax: 64 * MIB });
  const beganMs = world.nowMs;
  const large = world.settle(producer.send({ topic: 't', partition: 0, value: new Uint8Array(8 * MIB) }));
  await expect(large).rejects.toMatchObject({ maybeWritten: false, cause: { code: 'MESSAGE_TOO_LARGE' } });
  expect(world.nowMs - beganMs).toBeLessThan(1_000);
  const value = new Uint8Array(1_000_000);
  const records = Array.from({ length: 24 }, (_, i) => ({ topic: 't', partition: i % 12, value }));
  const written = await world.settle(producer.sendMany(records));
  expect(written.map(({ offset }) => offset)).toEqual(records.map((_, i) => Math.floor(i / 12)));
});
