/** Tests the share consumers of Java and Python, and Kafka's share group tools, against three node processes. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { string } from '../../src/client/node.ts';
import { QUICK_JVM } from '../counterparts/java.ts';
import type { Settings } from '../counterparts/properties.ts';
import { pythonWith } from './client-packages.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { KafkaTools } from './kafka-tools.ts';
import { type ShareMember, ShareMembers } from './share/share-members.ts';
import { type CompatCluster, run, startCluster } from './support.ts';

const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');

let cluster: CompatCluster;
let topics = 0;
beforeAll(async () => {
  cluster = await startCluster();
});
afterAll(() => cluster?.stop());

const numbers = (length: number) => Array.from({ length }, (_, n) => `${n}`);

/** Creates a topic with these values, and configures the share group of the same name. */
async function prepare(values: readonly string[], configs: Settings = {}, partitions = 1): Promise<string> {
  const name = `jobs-${topics++}`;
  const admin = cluster.client.admin();
  await admin.alterConfigs({ group: name }, { 'share.auto.offset.reset': 'earliest', ...configs });
  await admin.createTopic({ name, partitions });
  await send(name, values);
  return name;
}

/** The key of each record is the first character of its value. */
async function send(topic: string, values: readonly string[]): Promise<void> {
  await using producer = cluster.client.producer({ compression: 'lz4' });
  await producer.sendMany(
    values.map((value) => ({ topic, key: value.charAt(0), value, headers: { trace: value } })),
  );
}

async function acceptAll(member: ShareMember, count: number): Promise<string[]> {
  const values: string[] = [];
  while (values.length < count) {
    values.push(...(await member.receive()).map(({ value }) => value));
    expect(await member.commit('ACCEPT')).toEqual([]);
  }
  return values;
}

async function deadLetters(topic: string, count: number): Promise<Record<string, string | null>[]> {
  await using consumer = cluster.client.consumer({
    value: string,
    from: 'earliest',
    isolationLevel: 'read_committed',
  });
  await consumer.assign([{ topic, partition: 0 }]);
  const letters: Record<string, string | null>[] = [];
  while (letters.length < count) {
    for (const { value, headers } of await consumer.poll(1_000)) {
      const texts = headers.map((header) => [header.key, Buffer.from(header.value ?? []).toString()]);
      letters.push({ value, ...Object.fromEntries(texts) });
    }
  }
  return letters;
}

for (const [language, isAvailable, start] of [
  ['Java', hasJava, () => ShareMembers.java()],
  ['Python', python !== undefined, () => ShareMembers.python(python ?? '')],
] as const) {
  describe.runIf(isAvailable).concurrent(`the share consumer of ${language}`, () => {
    let members: ShareMembers;
    beforeAll(() => {
      members = start();
    }, 600_000);
    afterAll(() => members?.kill());
    const join = (topic: string, settings?: Settings) => members.join(cluster.kafka, topic, settings);

    test('acknowledges implicitly on all leaders, and a later member gets only new records', async () => {
      const topic = await prepare(numbers(3_000), {}, 6);
      const first = await join(topic, { 'share.acknowledgement.mode': 'implicit' });
      const values: string[] = [];
      while (values.length < 3_000) values.push(...(await first.receive()).map(({ value }) => value));
      expect(await first.commit()).toEqual([]);
      await first.close();
      expect(values.sort()).toEqual(numbers(3_000).sort());
      await send(topic, numbers(10));
      expect((await acceptAll(await join(topic), 10)).sort()).toEqual(numbers(10));
    });

    test('retries after the backoff, and dead letters keep their value and headers', async () => {
      const dead = `dlq.${language}`;
      const configs = { 'errors.deadletterqueue.group.enable': 'true' };
      await cluster.client.admin().createTopic({ name: dead, partitions: 1, configs });
      const topic = await prepare(['good', 'flaky', 'bad'], {
        'errors.deadletterqueue.topic.name': dead,
        'share.delivery.count.limit': '2',
        'share.retry.backoff.ms': '2000',
        'share.retry.backoff.jitter': '0',
      });
      const member = await join(topic);
      expect(await member.receive()).toHaveLength(3);
      const releasedMs = Date.now();
      expect(await member.commit('ACCEPT', 'RELEASE', 'REJECT')).toEqual([]);
      expect(await member.receive()).toEqual([{ value: 'flaky', count: 2 }]);
      expect(Date.now() - releasedMs).toBeGreaterThanOrEqual(2_000);
      expect(await member.commit('RELEASE')).toEqual([]);
      const letter = (value: string, offset: number, count: number) =>
        expect.objectContaining({
          value,
          trace: value,
          '__dlq.errors.topic': topic,
          '__dlq.errors.offset': `${offset}`,
          '__dlq.errors.delivery.count': `${count}`,
        });
      expect(await deadLetters(dead, 2)).toEqual(
        expect.arrayContaining([letter('bad', 2, 1), letter('flaky', 1, 2)]),
      );
    });

    test('a held record does not stall its partition, and a close costs it an attempt', async () => {
      const topic = await prepare(['held'], { 'share.record.lock.duration.ms': '60000' });
      // Java 4.4 may fetch once more while it holds records. This limits that fetch to the spare record.
      const single = { 'share.acquire.mode': 'record_limit', 'max.poll.records': '1' };
      const holder = await join(topic, language === 'Java' ? single : {});
      await holder.receive();
      await send(topic, ['spare', ...numbers(5_000)]);
      const other = await join(topic);
      const values: string[] = [];
      while (values.at(-1) !== '4999') values.push(...(await acceptAll(other, 1)));
      expect(values.filter((value) => value !== 'spare')).toEqual(numbers(5_000));
      await holder.close();
      expect(await other.receive()).toContainEqual({ value: 'held', count: 2 });
    });

    test('an expired lock passes the record on, and the late acknowledgement fails', async () => {
      const topic = await prepare(['slow'], { 'share.record.lock.duration.ms': '2000' });
      const slow = await join(topic);
      await slow.receive();
      const [again] = await (await join(topic)).receive();
      expect(again?.count).toBeGreaterThan(1);
      expect(await slow.commit('ACCEPT')).toEqual(['INVALID_RECORD_STATE']);
    });

    test('gets one record per key at a time with share.order.by=key, also across a retry', async () => {
      const member = await join(await prepare(['a1', 'a2', 'b1', 'b2', 'a3'], { 'share.order.by': 'key' }));
      expect(await member.receive()).toMatchObject([{ value: 'a1' }, { value: 'b1' }]);
      expect(await member.commit('RELEASE', 'ACCEPT')).toEqual([]);
      expect((await acceptAll(member, 4)).filter((value) => value !== 'b2')).toEqual(['a1', 'a2', 'a3']);
    });

    test('works on a job queue, including its delayed jobs', async () => {
      const queue = cluster.client.queue(`queue-${language}`, { value: string });
      await queue.configure({ attempts: 3 });
      await queue.add('now');
      await queue.add('later', { delayMs: 500 });
      expect(await acceptAll(await join(queue.name), 2)).toEqual(['now', 'later']);
    });

    test('finishes tracked jobs, which are immediate, delayed, released or rejected', async ({ expect }) => {
      const queue = cluster.client.queue(`tracked-${language}`, { value: string });
      await queue.configure({ attempts: 2, backoff: { type: 'fixed', delayMs: 0 } });
      const member = await join(queue.name);
      for (const [jobId, delayMs, acknowledgements, state] of [
        ['now', 0, ['ACCEPT'], 'completed'],
        ['later', 300, ['ACCEPT'], 'completed'],
        ['released', 300, ['RELEASE', 'ACCEPT'], 'completed'],
        ['exhausted', 0, ['RELEASE', 'RELEASE'], 'failed'],
        ['rejected', 300, ['REJECT'], 'failed'],
      ] as const) {
        await queue.add(jobId, { jobId, delayMs });
        for (const [at, type] of acknowledgements.entries()) {
          expect(await member.receive()).toEqual([{ value: jobId, count: at + 1 }]);
          expect(await member.commit(type)).toEqual([]);
        }
        await expect.poll(() => queue.getJob(jobId)).toMatchObject({ id: jobId, state, value: jobId });
      }
      expect(await queue.retry('rejected')).toBe(true);
      expect(await acceptAll(member, 1)).toEqual(['rejected']);
      await expect.poll(() => queue.countJobs()).toMatchObject({ completed: 4, failed: 1, waiting: 0 });
    });

    test('gets tracked jobs by their numeric priority', async ({ expect }) => {
      const queue = cluster.client.queue(`numbered-${language}`, { value: string });
      await queue.configure({ attempts: 2 });
      for (const priority of [1, 40, 20, 30]) await queue.add(`${priority}`, { priority });
      await queue.add('delayed', { priority: 50, delayMs: 3_600_000, jobId: 'delayed' });
      const member = await join(`${queue.name}.low`, { 'group.id': queue.name });
      expect(await acceptAll(member, 4)).toEqual(['1', '20', '30', '40']);
      await queue.updateJob('delayed', { delayMs: 300 });
      expect(await acceptAll(member, 1)).toEqual(['delayed']);
      await expect.poll(() => queue.countJobs()).toMatchObject({ completed: 5 });
    });

    test('skips aborted records with read_committed', async () => {
      const topic = await prepare(['first'], { 'share.isolation.level': 'read_committed' });
      await using producer = cluster.client.producer({ transactionalId: topic });
      const aborted = producer.transaction(async (transaction) => {
        await transaction.send({ topic, value: 'aborted' });
        throw new Error('abort');
      });
      await expect(aborted).rejects.toThrow('abort');
      await producer.transaction((transaction) => transaction.send({ topic, value: 'last' }));
      expect(await acceptAll(await join(topic), 2)).toEqual(['first', 'last']);
    });

    test.runIf(python)("receives a record that Python's producer has delayed", async () => {
      const topic = await prepare([], { 'share.isolation.level': 'read_committed' });
      const name = `${topic}.delayed`;
      await cluster.client.admin().createTopic({ name, partitions: 1, configs: { 'delay.targets': topic } });
      const member = await join(topic);
      const startMs = Date.now();
      const args = ['test/compat/share/delay_record.py', cluster.kafka, name, '3000'];
      expect(await run(python ?? '', args)).toMatchObject({ status: 0 });
      expect(await member.receive()).toEqual([{ value: 'reminder', count: 1 }]);
      expect(Date.now() - startMs).toBeGreaterThanOrEqual(3_000);
    });

    // librdkafka implements neither the strict record limit (KIP-1206) nor renewals (KIP-1222).
    if (language !== 'Java') return;

    test('gets part of a batch with record_limit, and keeps it beyond the lock duration by renewing', async () => {
      const lockMs = 6_000;
      const topic = await prepare(numbers(10), { 'share.record.lock.duration.ms': `${lockMs}` });
      const member = await join(topic, { 'share.acquire.mode': 'record_limit', 'max.poll.records': '2' });
      const held = numbers(2).map((value) => ({ value, count: 1 }));
      expect(await member.receive()).toEqual(held);
      for (const expiryMs = Date.now() + lockMs; Date.now() < expiryMs; await sleep(500)) {
        expect(await member.commit('RENEW')).toEqual([]);
        expect(await member.receive()).toEqual(held);
      }
      expect(await member.commit('ACCEPT')).toEqual([]);
    });
  });
}

describe.runIf(hasJava)("Kafka's tools", () => {
  let tools: KafkaTools;
  beforeAll(() => {
    tools = new KafkaTools(cluster.kafka);
  }, 600_000);
  afterAll(() => tools?.close());
  const tool = async (name: string, args: string) =>
    (await tools.run(name, ...args.split(' '))).replace(/ +/g, ' ');
  const shareGroups = (args: string) => tool('org.apache.kafka.tools.consumer.group.ShareGroupCommand', args);

  test('kafka-configs sets, shows and validates group configs', async () => {
    const configs = (args: string) =>
      tool('org.apache.kafka.tools.ConfigCommand', `--group configured ${args}`);
    await configs('--alter --add-config share.delivery.count.limit=8,share.retry.backoff.ms=250');
    await expect.poll(() => configs('--describe')).toContain('share.retry.backoff.ms=250');
    expect(await configs('--describe --all')).toContain('share.record.lock.duration.ms=30000');
    await expect(configs('--alter --add-config share.delivery.count.limit=0')).rejects.toThrow(
      /InvalidConfiguration/,
    );
  });

  test('kafka-console-share-consumer prints and acknowledges records', async () => {
    const topic = await prepare(['one', 'two']);
    // This tool installs a shutdown hook, so it gets its own JVM.
    const java = [
      ...QUICK_JVM,
      '-cp',
      kafkaClassPath(),
      'org.apache.kafka.tools.consumer.ConsoleShareConsumer',
    ];
    const args = `--bootstrap-server ${cluster.kafka} --topic ${topic} --group ${topic} --max-messages 2 --timeout-ms 30000`;
    expect(await run('java', [...java, ...args.split(' ')])).toMatchObject({
      status: 0,
      stdout: 'one\ntwo\n',
    });
    await expect.poll(() => shareGroups(`--describe --group ${topic}`)).toContain(`${topic} 0 2 0`);
  });

  test('kafka-share-consumer-perf-test reads a topic with several members', async () => {
    const topic = await prepare(numbers(20_000), {}, 3);
    const args = `--topic ${topic} --group ${topic} --num-records 20000 --threads 2 --timeout 40000`;
    expect(await tool('org.apache.kafka.tools.ShareConsumerPerformance', args)).toMatch(/, 20000, \d+$/m);
  });

  test('kafka-share-groups lists, describes, resets and deletes', async () => {
    const topic = await prepare(numbers(5));
    const group = (args: string) => shareGroups(`--group ${topic} ${args}`);
    const member = cluster.client.shareConsumer({ group: topic, topics: [topic] });
    const records = await member.poll(20_000);
    await Promise.all(records.filter(({ offset }) => offset !== 2).map((record) => member.accept(record)));
    expect(await shareGroups('--list --state')).toContain(`${topic} Stable`);
    expect(await tool('org.apache.kafka.tools.GroupsCommand', '--list')).toContain(`${topic} Share share`);
    expect(await group('--describe --state')).toContain('Stable 1');
    expect(await group('--describe --members')).toContain(`${topic}:0`);
    // The columns are partition, start offset and lag.
    expect(await group('--describe')).toContain(`${topic} 0 2 1`);
    expect(await group('--delete').catch(String)).toMatch(/not EMPTY/i);
    await member.close();

    await group(`--reset-offsets --topic ${topic} --to-earliest --execute`);
    await expect.poll(() => group('--describe')).toContain(`${topic} 0 0 5`);
    const again = cluster.client.shareConsumer({ group: topic, topics: [topic] });
    expect(await again.poll(20_000)).toHaveLength(5);
    await again.close();
    expect(await group(`--delete-offsets --topic ${topic}`)).toContain('Successful');
    expect(await group('--describe')).not.toContain(`${topic} 0`);
    expect(await group('--delete')).toContain('was successful');
    await expect.poll(async () => (await shareGroups('--list')).split('\n')).not.toContain(topic);
  });
});

test.runIf(python)(
  "the guide's Python worker runs each job once, although a batch outlasts the lock",
  async () => {
    const queue = cluster.client.queue('emails');
    await queue.configure({ lockDurationMs: 2_000 });
    await queue.addMany(numbers(400).map((value) => ({ value })));
    const [, example = ''] =
      /```python\n(.*?)```/s.exec(readFileSync('docs/guides/share-groups.md', 'utf8')) ?? [];
    const send = `import os, time
seen = set()
def send(value):
    if value in seen: os._exit(1)
    seen.add(value)
    time.sleep(0.01)
`;
    const script = `${send}${example.replace(/127\.0\.0\.1:9091[^"]*/, cluster.kafka)}        if len(seen) == 400: break`;
    expect(await run(python ?? '', ['-c', script])).toMatchObject({ status: 0 });
    expect(await queue.describe()).toMatchObject({ waiting: 0, running: 0, retrying: 0 });
  },
);
