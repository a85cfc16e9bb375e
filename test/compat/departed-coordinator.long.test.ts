/** Clients that cache their coordinator keep working when its node shuts down gracefully and stays down. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Metadata } from '../../src/core/protocol/messages/metadata.ts';
import { metadataOf } from '../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';
import { pythonWith } from './client-packages.ts';
import { type CompatCluster, startCluster } from './support.ts';
import { pythonProducer, type StepwiseProducer } from './transactions/producers.ts';

const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
const TOPIC = 'orders';

let cluster: CompatCluster;
beforeAll(async () => {
  cluster = await startCluster();
  await cluster.client.admin().createTopic({ name: TOPIC, replicationFactor: 3 });
}, 120_000);
afterAll(() => cluster?.stop());

async function transaction(producer: StepwiseProducer, group: string, offset: number): Promise<void> {
  await producer.step('begin');
  await producer.step('send', TOPIC, 0, 'value');
  await producer.step('offset', group, TOPIC, 0, offset);
  await producer.step('commit');
  expect(await cluster.client.admin().fetchOffsets(group)).toMatchObject([{ offset }]);
}

test.skipIf(!python)(
  'librdkafka sends offsets to a transaction while the stopped coordinator is still listed, and after it is gone',
  async () => {
    const [busy, idle] = [
      pythonProducer(python ?? '')(cluster.kafka, 'busy'),
      pythonProducer(python ?? '')(cluster.kafka, 'idle'),
    ];
    for (const [group, producer] of Object.entries({ busy, idle })) {
      await producer.step('init');
      await transaction(producer, group, 1);
    }
    const { leaderId } = await cluster.client.admin().describeQuorum();
    const peer = new KafkaPeer(cluster.kafka.split(',')[leaderId % 3] ?? '');
    onTestFinished(() => peer.close());
    await cluster.local.node(leaderId).end('stop');

    const { brokers, topics } = await peer.call(Metadata, 12, metadataOf(TOPIC));
    expect(brokers).toHaveLength(3);
    expect(topics[0]?.partitions[0]?.offlineReplicas).toEqual([leaderId]);
    await transaction(busy, 'busy', 2);

    // librdkafka retires a broker that is missing from the metadata, but keeps it as the group's coordinator.
    await idle.step('brokers', 2);
    await transaction(idle, 'idle', 2);
    await Promise.all([busy.close(), idle.close()]);
  },
  60_000,
);
