import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { string, type TransactionalProducer } from '../../../src/client/index.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { batch } from '../storage/log/support.ts';

const TOPIC = 'payments';

async function start() {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  await world.settle(client.admin().createTopic({ name: TOPIC, partitions: 1 }));
  return { world, cluster, client };
}

const pay = (producer: TransactionalProducer, value: string) =>
  producer.transaction((tx) => tx.send({ topic: TOPIC, partition: 0, value }));

test('a transaction whose marker was lost with the end of a log is aborted there', async () => {
  const { world, cluster, client } = await start();
  const producer = client.producer({ transactionalId: 'payer' });
  await world.settle(pay(producer, 'first'));
  const image = () => cluster.controller?.node?.store.image;
  const hasMarker = () => image()?.transactions.get('payer')?.state === 'CompleteCommit';
  await world.runUntil(hasMarker, 1_000);
  const { producerId = -1, producerEpoch = -1 } = image()?.transactions.get('payer') ?? {};
  const { id: topicId = '', partitions } = image()?.topicByName(TOPIC) ?? {};
  const leader = cluster.member(partitions?.[0]?.leader ?? -1).node;
  // Write a batch that the coordinator does not know about, as if its marker had been lost.
  const left = batch(['left'], { producerId, producerEpoch, baseSequence: 0, transactional: true });
  const written = leader?.replicas.produce(topicId, 0, [left], -1, 1000, {
    verification: { entry: undefined, hasOwnEpoch: true },
  });
  expect(await world.settle(Promise.resolve(written))).toMatchObject({ errorCode: ERROR_CODE.NONE });

  const isolationLevel = 'read_committed' as const;
  const consumer = client.consumer({ value: string, autoOffsetReset: 'earliest', isolationLevel });
  await world.settle(consumer.assign([{ topic: TOPIC, partition: 0 }]));
  const open = client.producer({ transactionalId: 'slow' });
  await world.settle(open.begin());
  await world.settle(open.send({ topic: TOPIC, partition: 0, value: 'slow' }));
  const values: (string | null)[] = [];
  const read = async () => {
    for (const { value } of await world.settle(consumer.poll(100))) values.push(value);
  };
  await world.run(world.nowMs + 30_000);
  await world.settle(open.commit());
  for (let polls = 0; polls < 5; polls += 1) await read();
  // A slow transaction that the coordinator knows about is not aborted.
  expect(values).toEqual(['first', 'slow']);
});
