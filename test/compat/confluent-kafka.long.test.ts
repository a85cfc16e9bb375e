import { afterAll, beforeAll, expect, test } from 'vitest';
import { pythonWith } from './client-packages.ts';
import { type CompatCluster, run, startCluster } from './support.ts';

// Tests Python's confluent-kafka, which wraps librdkafka, against three node processes.
const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');

let cluster: CompatCluster;
beforeAll(async () => {
  if (python) cluster = await startCluster();
}, 60_000);
afterAll(() => cluster?.stop());

test.skipIf(!python).each(['classic', 'consumer'])(
  'callbacks report commits, and static members keep their partitions (group.protocol=%s)',
  async (protocol) => {
    await cluster.client.admin().createTopic({ name: protocol, partitions: 2, replicationFactor: 3 });
    const producer = cluster.client.producer();
    const places = [0, 1].flatMap((partition) => [0, 1, 2, 3, 4].map((offset) => [partition, offset]));
    for (const [partition = 0, offset] of places)
      await producer.send({ topic: protocol, partition, value: `${offset}` });
    await producer.close();
    const script = 'test/compat/members/confluent_kafka_callbacks.py';
    const { stdout, stderr } = await run(python ?? '', [script, cluster.kafka, protocol, protocol]);
    expect(JSON.parse(stdout || JSON.stringify(stderr))).toEqual({
      read: places,
      commits: [
        [null, [0, 1].map((partition) => [partition, 5])],
        ['UNKNOWN_TOPIC_OR_PART', [[9, 5]]],
      ],
      shared: [[0], [1]],
      keptByStatic: true,
      described: ['STABLE', protocol.toUpperCase(), 2],
    });
  },
  90_000,
);
