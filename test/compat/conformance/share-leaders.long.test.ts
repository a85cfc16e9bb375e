/** Java's share consumer in its default acquire mode, which joins the responses of several leaders. */
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasJava } from '../kafka-jars.ts';
import { ShareMembers } from '../share/share-members.ts';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const DRAIN_MS_MAX = 25_000;
const LIMIT = 3;

// Kafka's leaders do not coordinate their last attempts.
describe.runIf(hasJava && !IS_KAFKA)('with three leaders, all good records are processed', () => {
  let brokers: Brokers;
  let members: ShareMembers;
  beforeAll(async () => {
    members = ShareMembers.java();
    brokers = await startBrokers({ nodes: 3 });
  }, START_TIMEOUT_MS);
  afterAll(() => {
    members?.kill();
    return brokers?.stop();
  });

  test.each(['releases', 'closes'])('if a consumer %s after a poll with a bad record', async (topic) => {
    const { tools, bootstrap } = brokers;
    await tools.run('org.apache.kafka.tools.TopicCommand', '--create', '--topic', topic, '--partitions', '3');
    const configs = `share.auto.offset.reset=earliest,share.retry.backoff.ms=0,share.delivery.count.limit=${LIMIT}`;
    await tools.run(
      'org.apache.kafka.tools.ConfigCommand',
      '--alter',
      '--group',
      topic,
      '--add-config',
      configs,
    );
    // Each partition has its bad record at another offset, so that it meets good records of the others.
    const values = Array.from({ length: 9 }, (_, n) => `${n % 4 === 0 ? 'bad' : 'good'} row ${n}`);
    const good = values.filter((value) => value.startsWith('good'));
    const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING });
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    await producer.send({ topic, messages: values.map((value, n) => ({ value, partition: n % 3 })) });
    await producer.disconnect();

    const join = () => members.join(bootstrap, topic, { 'fetch.max.wait.ms': '100' });
    let member = await join();
    const stored: string[] = [];
    for (
      const endMs = performance.now() + DRAIN_MS_MAX;
      stored.length < good.length && performance.now() < endMs;
    ) {
      const polled = await member.poll();
      if (polled.length === 0) continue;
      const isGood = polled.every(({ value }) => good.includes(value));
      if (isGood) stored.push(...polled.map(({ value }) => value));
      if (isGood || topic === 'releases')
        expect(await member.commit(isGood ? 'ACCEPT' : 'RELEASE')).toEqual([]);
      else {
        await member.close();
        member = await join();
      }
    }
    await member.close();
    expect(stored.sort()).toEqual(good);
  });
});
