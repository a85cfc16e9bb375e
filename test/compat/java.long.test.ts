/** Apache Kafka's own command-line tools, unmodified, against a three-node cluster of real processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { QUICK_JVM } from '../counterparts/java.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { ToolsJvm } from './kafka-tools.ts';
import { run } from './support.ts';

const NODES = 3;
const PARTITIONS = 3;
const RECORDS = 20_000;
const RECORD_BYTES = 100;
const FETCH_TIMEOUT_MS = 300_000;

describe.skipIf(!hasJava)("Apache Kafka's tools (needs java and maven)", () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-java-'));
  let cluster: LocalCluster;
  let client: Odradek;
  let jvm: ToolsJvm;

  beforeAll(async () => {
    jvm = new ToolsJvm({ java: QUICK_JVM });
    cluster = LocalCluster.create(dir, { nodes: NODES, basePort: await freeBasePort(NODES) });
    await cluster.up();
    client = new Odradek({ bootstrap: cluster.bootstrap });
  }, FETCH_TIMEOUT_MS);

  afterAll(async () => {
    jvm.close();
    await client.close();
    await Promise.all(cluster.nodes.map((node) => node.end('kill')));
    rmSync(dir, { recursive: true, force: true });
  });

  const tool = (name: string, ...args: string[]) => jvm.run(`org.apache.kafka.tools.${name}`, ...args);

  // The console tools run concurrently or read standard input, so each has its own JVM.
  const java = (mainClass: string, args: readonly string[], input = '') =>
    run('java', [...QUICK_JVM, '-cp', kafkaClassPath(), mainClass, ...args], input);

  async function consoleConsumer(...args: string[]): Promise<string> {
    const { status, stdout, stderr } = await java('org.apache.kafka.tools.consumer.ConsoleConsumer', args);
    if (status !== 0) throw new Error(`ConsoleConsumer: ${stdout}${stderr}`);
    return stdout;
  }

  const toServer = () => ['--bootstrap-server', cluster.kafkaBootstrap];

  const topicOf = (name: string, configs: Record<string, string> = {}) =>
    client.admin().createTopic({ name, partitions: PARTITIONS, replicationFactor: NODES, configs });

  function perfTest(topic: string, ...properties: string[]): Promise<string> {
    const amount = ['--num-records', `${RECORDS}`, '--record-size', `${RECORD_BYTES}`, '--throughput', '-1'];
    const config = [`bootstrap.servers=${cluster.kafkaBootstrap}`, ...properties];
    return tool('ProducerPerformance', '--topic', topic, ...amount, '--producer-props', ...config);
  }

  /** Runs kafka-get-offsets and returns the offsets by partition. */
  async function getOffsets(topic: string, ...args: string[]): Promise<Map<number, number>> {
    const output = await tool('GetOffsetShell', ...[...toServer(), '--topic', topic], ...args);
    const lines = output.trim().split('\n');
    return new Map(lines.map((line) => [Number(line.split(':').at(-2)), Number(line.split(':').at(-1))]));
  }

  const total = (offsets: ReadonlyMap<number, number>) =>
    [...offsets.values()].reduce((sum, offset) => sum + offset, 0);

  async function readAll(topic: string): Promise<Uint8Array[]> {
    const consumer = client.consumer({ from: 'earliest' });
    consumer.assign(Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition })));
    const values: Uint8Array[] = [];
    while (values.length < RECORDS) {
      for (const { value } of await consumer.poll(10_000)) if (value) values.push(value);
    }
    await consumer.close();
    return values;
  }

  test.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'])(
    'kafka-producer-perf-test with %s: all is acknowledged, counted and read',
    async (compression) => {
      const topic = `perf-${compression}`;
      await topicOf(topic);
      expect(await perfTest(topic, 'acks=all', `compression.type=${compression}`)).toContain(
        `${RECORDS} records sent`,
      );
      const offsets = await getOffsets(topic);
      expect([...offsets.keys()].sort()).toEqual([0, 1, 2]);
      expect(total(offsets)).toBe(RECORDS);
      const values = await readAll(topic);
      expect(values).toHaveLength(RECORDS);
      expect(values.every(({ length }) => length === RECORD_BYTES)).toBe(true);
    },
  );

  test.each(['0', '1'])('kafka-producer-perf-test with acks=%s', async (acks) => {
    const topic = `perf-acks-${acks}`;
    await topicOf(topic);
    await perfTest(topic, `acks=${acks}`, 'enable.idempotence=false');
    expect(await readAll(topic)).toHaveLength(RECORDS);
  });

  test('kafka-get-offsets: earliest, latest, by timestamp and of the largest timestamp', async () => {
    // Disable retention, because the records' timestamps are decades old.
    await topicOf('times', { 'retention.ms': '-1' });
    const producer = client.producer();
    const send = (timestamp: number) =>
      producer.send({ topic: 'times', partition: 0, value: 'x', timestamp });
    for (const timestamp of [1000, 2000, 5000, 3000]) await send(timestamp);
    const at = async (time: string) =>
      (await getOffsets('times', '--partitions', '0', '--time', time)).get(0);
    expect(await at('earliest')).toBe(0);
    expect(await at('latest')).toBe(4);
    expect(await at('1001')).toBe(1);
    expect(await at('max-timestamp')).toBe(2);
    expect(await at('earliest-local')).toBe(0);
  });

  test('kafka-console-consumer, itself in a group, reads offsets and members from __consumer_offsets', async () => {
    await topicOf('committed');
    const consumer = client.consumer({ group: 'by-java', autoCommit: false });
    consumer.subscribe('committed');
    while (consumer.assignment().length === 0) await consumer.poll(100);
    await consumer.commitSync([{ topic: 'committed', partition: 1, offset: 0 }]);
    const read = (formatter: string) =>
      consoleConsumer(
        ...[...toServer(), '--topic', '__consumer_offsets', '--group', formatter, '--from-beginning'],
        ...['--formatter', `org.apache.kafka.tools.consumer.${formatter}`, '--max-messages', '2'],
        // Otherwise the consumer would read its own commits.
        ...['--command-property', 'enable.auto.commit=false'],
      );
    const [offsets, members] = await Promise.all(
      ['OffsetsMessageFormatter', 'GroupMetadataMessageFormatter'].map(read),
    );
    expect(offsets).toContain('{"group":"by-java","topic":"committed","partition":1}');
    expect(members).toMatch(/"group":"by-java".*"protocolType":"consumer".*"members":\[\{"memberId"/);
    await consumer.close();
  });

  test('kafka-cluster shows the cluster id and the brokers', async () => {
    const { clusterId } = await client.admin().describeCluster();
    expect(await tool('ClusterTool', 'cluster-id', ...toServer())).toContain(clusterId);
    const endpoints = await tool('ClusterTool', 'list-endpoints', ...toServer());
    expect(endpoints.match(/unfenced/g)).toHaveLength(NODES);
  });

  test('kafka-console-consumer reads what kafka-console-producer wrote, also when the leader dies in between', async () => {
    await client.admin().createTopic({ name: 'console', replicationFactor: NODES });
    const lines = Array.from({ length: 100 }, (_, index) => `line ${index}`);
    const produce = (part: readonly string[]) =>
      java(
        'org.apache.kafka.tools.ConsoleProducer',
        [...toServer(), '--topic', 'console'],
        `${part.join('\n')}\n`,
      );
    await produce(lines.slice(0, 50));
    const reading = consoleConsumer(
      ...[...toServer(), '--topic', 'console', '--partition', '0', '--offset', 'earliest'],
      ...['--max-messages', `${lines.length}`],
    );
    const [topic] = await client.admin().describeTopics(['console']);
    const leader = cluster.node(topic?.partitions[0]?.leader ?? -1);
    await leader.end('kill');
    await produce(lines.slice(50));
    expect((await reading).trim().split('\n')).toEqual(lines);
    await cluster.start(leader.id);
  });
});
