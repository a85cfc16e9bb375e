import { setTimeout as sleep } from 'node:timers/promises';
import { type Admin, type Consumer, Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type CompatCluster, startCluster } from './support.ts';

// Tests the consumer groups and group administration of kafkajs 2.2.4 against three node processes.
const PARTITIONS = 6;
const RECORDS = 60;
const EACH = RECORDS / PARTITIONS;

let cluster: CompatCluster;
let kafka: Kafka;
let admin: Admin;
beforeAll(async () => {
  cluster = await startCluster();
  kafka = new Kafka({ brokers: cluster.kafka.split(','), logLevel: logLevel.NOTHING });
  admin = kafka.admin();
  await admin.connect();
}, 60_000);
afterAll(async () => {
  await admin?.disconnect();
  await cluster?.stop();
});

async function topicWithRecords(topic: string): Promise<void> {
  await cluster.client.admin().createTopic({ name: topic, partitions: PARTITIONS, replicationFactor: 3 });
  await write(topic);
}

async function write(topic: string): Promise<void> {
  const producer = cluster.client.producer();
  const records = Array.from({ length: RECORDS }, (_, i) => ({
    topic,
    partition: i % PARTITIONS,
    value: `${i}`,
  }));
  await producer.sendMany(records);
  await producer.close();
}

/** Starts a member that appends "PARTITION@OFFSET" to `read` for each record. */
async function join(groupId: string, topic: string, read: string[]): Promise<Consumer> {
  const consumer = kafka.consumer({ groupId, heartbeatInterval: 200, maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => void read.push(`${partition}@${message.offset}`),
  });
  return consumer;
}

const until = async (isTrue: () => boolean | Promise<boolean>): Promise<void> => {
  while (!(await isTrue())) await sleep(50);
};

const committedOf = async (groupId: string, topic: string, resolveOffsets = false): Promise<string[]> => {
  const [found] = await admin.fetchOffsets({ groupId, topics: [topic], resolveOffsets });
  return (found?.partitions ?? []).map(({ offset }) => offset);
};
const all = (offset: string): string[] => new Array(PARTITIONS).fill(offset);

test('kafkajs members share partitions, seek, and leave during a rebalance', async () => {
  await topicWithRecords('shared');
  const read: string[] = [];
  const first = await join('g', 'shared', read);
  await until(() => read.length === RECORDS);
  first.seek({ topic: 'shared', partition: 0, offset: '8' });
  await until(() => read.length === RECORDS + 2);
  expect(read.slice(RECORDS)).toEqual(['0@8', '0@9']);

  await write('shared');
  await until(() => read.length === 2 * RECORDS + 2);

  const second = join('g', 'shared', read);
  // On a slow machine the rebalance may be over before it is seen.
  await until(async () => {
    const [group] = (await admin.describeGroups(['g'])).groups;
    return group?.state === 'PreparingRebalance' || group?.members.length === 2;
  });
  await first.disconnect();
  await write('shared');
  await until(() => new Set(read).size === 3 * RECORDS);
  await (await second).disconnect();
  expect(await committedOf('g', 'shared')).toEqual(all(`${3 * EACH}`));
}, 60_000);

test('a paused partition delivers no records until it is resumed', async () => {
  const topic = 'paused';
  // Both partitions are on one broker, so every fetch would cover both if neither were paused.
  const replicaAssignment = [0, 1].map((partition) => ({ partition, replicas: [1] }));
  await admin.createTopics({ topics: [{ topic, replicaAssignment }] });
  await using producer = cluster.client.producer();
  const read: string[] = [];
  const consumer = await join(topic, topic, read);
  const roundTrip = async (partition: number) => {
    const { offset } = await producer.send({ topic, partition, value: 'marker' });
    await until(() => read.includes(`${partition}@${offset}`));
  };
  await roundTrip(0);

  consumer.pause([{ topic, partitions: [0] }]);
  // Complete the fetch that was sent before the pause.
  await roundTrip(1);
  await producer.send({ topic, partition: 0, value: 'held back' });
  // The second marker shows that the whole response with the first one has been processed.
  await roundTrip(1);
  await roundTrip(1);
  expect(read).toEqual(['0@0', '1@0', '1@1', '1@2']);

  consumer.resume([{ topic, partitions: [0] }]);
  await until(() => read.includes('0@1'));
  await consumer.disconnect();
}, 60_000);

test('the kafkajs admin manages groups and their offsets', async () => {
  await topicWithRecords('kept');
  const consumer = await join('kept', 'kept', []);
  await until(async () => (await committedOf('kept', 'kept')).every((offset) => offset === `${EACH}`));
  expect((await admin.listGroups()).groups).toContainEqual({ groupId: 'kept', protocolType: 'consumer' });
  const { groups } = await admin.describeGroups(['kept', 'none']);
  expect(groups).toMatchObject([
    { state: 'Stable', protocol: 'RoundRobinAssigner', members: [{ clientId: 'kafkajs' }] },
    { state: 'Dead', members: [] },
  ]);
  await expect(admin.deleteGroups(['kept'])).rejects.toMatchObject({
    groups: [{ error: { type: 'NON_EMPTY_GROUP' } }],
  });
  await consumer.disconnect();

  const kept = { groupId: 'kept', topic: 'kept' };
  await admin.setOffsets({ ...kept, partitions: [{ partition: 0, offset: '3' }] });
  expect(await committedOf('kept', 'kept')).toEqual(['3', ...all(`${EACH}`).slice(1)]);
  await admin.resetOffsets({ ...kept, earliest: true });
  expect(await committedOf('kept', 'kept', true)).toEqual(all('0'));
  await admin.resetOffsets({ ...kept, earliest: false });
  expect(await committedOf('kept', 'kept', true)).toEqual(all(`${EACH}`));
  await admin.deleteGroups(['kept']);
  expect((await admin.listGroups()).groups).not.toContainEqual(expect.objectContaining({ groupId: 'kept' }));
}, 60_000);
