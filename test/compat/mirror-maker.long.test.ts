/** MirrorMaker 2 moves a topic and its consumer group from Apache Kafka to Odradek, and back. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Admin, ConfigResourceTypes, Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ApacheKafka } from '../counterparts/apache-kafka.ts';
import { documentedSettings } from '../counterparts/documented.ts';
import { JavaProcess, QUICK_JVM } from '../counterparts/java.ts';
import { propertiesOf } from '../counterparts/properties.ts';
import { connectClassPath, hasJava, kafkaClassPath } from './kafka-jars.ts';
import { KafkaTools, ToolsJvm } from './kafka-tools.ts';
import { runOncePerOffset } from './kafkajs-reader.ts';
import { type CompatCluster, leaderOf, startCluster } from './support.ts';

const PARTITIONS = 3;
const RECORDS = 1000;
/** Timestamps start a day ago, to show that mirroring preserves them. */
const FIRST_MS = Date.now() - 24 * 3_600_000;
const RETENTION_MS = '604800001';
const FETCH_TIMEOUT_MS = 300_000;
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 120_000, interval: 200 });

/** The migration of a topic, and of the consumer group with the same name, between two clusters. */
class Move {
  readonly #topic: string;
  readonly #from: Kafka;
  readonly #to: Kafka;
  readonly #consumeOld: (records: number) => Promise<unknown>;
  #written = 0;

  constructor(topic: string, [from, to]: readonly [string, string], jvm: ToolsJvm) {
    this.#topic = topic;
    const clientOf = (bootstrap: string) =>
      new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING });
    [this.#from, this.#to] = [clientOf(from), clientOf(to)];
    // The console consumer commits exactly the records that it has read.
    const consumer = 'org.apache.kafka.tools.consumer.ConsoleConsumer';
    const args = ['--topic', topic, '--group', topic, '--consumer-property', 'auto.offset.reset=earliest'];
    this.#consumeOld = (records) =>
      new KafkaTools(from, jvm).run(consumer, ...args, '--max-messages', `${records}`);
  }

  /** Creates the topic in the source cluster. */
  async create(configs: Readonly<Record<string, string>>): Promise<void> {
    const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }));
    const topic = { topic: this.#topic, numPartitions: PARTITIONS, configEntries };
    await asAdmin(this.#from, (admin) => admin.createTopics({ topics: [topic] }));
  }

  async write(): Promise<void> {
    const producer = this.#from.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    const messages = Array.from({ length: RECORDS }, () => {
      const n = this.#written++;
      return { key: `${n % 100}`, value: `${n}`, headers: { trace: `t${n}` }, timestamp: `${FIRST_MS + n}` };
    });
    await producer.send({ topic: this.#topic, messages });
    await producer.disconnect();
  }

  /** Consumes everything in the source cluster, and waits until the group's offsets are mirrored. */
  async readOld(): Promise<void> {
    await this.#consumeOld(this.#written);
    const offsets = async () => {
      const request = { groupId: this.#topic, topics: [this.#topic] };
      const [response] = await asAdmin(this.#to, (admin) => admin.fetchOffsets(request));
      return response?.partitions.filter(({ offset }) => Number(offset) > 0);
    };
    await eventually(offsets).toHaveLength(PARTITIONS);
  }

  /** Resumes the group in the target cluster, and returns the number of records that it reads to catch up. */
  async readNew(): Promise<number> {
    return (await this.#read(this.#to, this.#topic, this.#written - RECORDS)).length;
  }

  async compare(): Promise<void> {
    const [from, to] = await Promise.all([this.#from, this.#to].map((each) => this.#read(each, 'reader', 0)));
    expect(to).toEqual(from);
    const type = ConfigResourceTypes.TOPIC;
    const resources = [{ type, name: this.#topic, configNames: ['retention.ms'] }];
    const described = await asAdmin(this.#to, (admin) =>
      admin.describeConfigs({ resources, includeSynonyms: false }),
    );
    expect(described.resources[0]?.configEntries[0]?.configValue).toBe(RETENTION_MS);
  }

  /**
   * Consumes in a group until it has seen all records from number `first` on. Returns them in partition
   * order.
   */
  async #read(kafka: Kafka, groupId: string, first: number): Promise<string[]> {
    const missing = new Set(Array.from({ length: this.#written - first }, (_, index) => `${first + index}`));
    const read: string[][] = Array.from({ length: PARTITIONS }, () => []);
    const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
    await consumer.connect();
    await consumer.subscribe({ topic: this.#topic, fromBeginning: true });
    await runOncePerOffset(consumer, ({ partition, message: { key, value, timestamp, headers } }) => {
      read[partition]?.push([partition, key, value, timestamp, headers?.trace].join());
      missing.delete(`${value}`);
    });
    await eventually(() => missing.size).toBe(0);
    await consumer.disconnect();
    return read.flat();
  }
}

async function asAdmin<Answer>(kafka: Kafka, ask: (admin: Admin) => Promise<Answer>): Promise<Answer> {
  const admin = kafka.admin();
  await admin.connect();
  try {
    return await ask(admin);
  } finally {
    await admin.disconnect();
  }
}

describe.skipIf(!hasJava)('MirrorMaker 2 (needs java and maven)', () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-mirror-'));
  let mirror: JavaProcess;
  let jvm: ToolsJvm;
  let kafka: ApacheKafka;
  let cluster: CompatCluster;

  beforeAll(async () => {
    kafkaClassPath();
    connectClassPath();
    const java = QUICK_JVM;
    jvm = new ToolsJvm({ java });
    const settings = {
      'group.initial.rebalance.delay.ms': '0',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
    };
    [kafka, cluster] = await Promise.all([
      ApacheKafka.start({ parent: dir, jvm, nodes: 1, java, settings }),
      startCluster(),
    ]);
  }, FETCH_TIMEOUT_MS);

  afterAll(async () => {
    jvm?.close();
    await mirror?.kill();
    await kafka?.stop();
    await cluster?.stop();
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  });

  /** Starts MirrorMaker with the documented config for one topic, and the reverse direction for another. */
  function startMirror(topicIn: string, topicOut: string): JavaProcess {
    const file = join(dir, 'move.properties');
    const wayIn = documentedSettings('move.properties');
    const exchanged = (key: string) =>
      key.replace(/\b(from|to)\b/g, (name) => (name === 'to' ? 'from' : 'to'));
    const wayOut = Object.fromEntries(Object.entries(wayIn).map(([key, value]) => [exchanged(key), value]));
    const often = ['sync.group.offsets', 'emit.checkpoints', 'refresh.groups'];
    const settings = {
      ...wayOut,
      ...wayIn,
      'from.bootstrap.servers': kafka.bootstrap,
      'to.bootstrap.servers': cluster.kafka,
      'from->to.topics': topicIn,
      'from->to.groups': topicIn,
      'to->from.topics': topicOut,
      'to->from.groups': topicOut,
      ...Object.fromEntries(often.map((key) => [`${key}.interval.seconds`, '1'])),
    };
    writeFileSync(file, propertiesOf(settings));
    return new JavaProcess(connectClassPath(), ['org.apache.kafka.connect.mirror.MirrorMaker', file]);
  }

  test('topics and their groups move in and out, while a leader is killed', async () => {
    const orders = new Move('orders', [kafka.bootstrap, cluster.kafka], jvm);
    const invoices = new Move('invoices', [cluster.kafka, kafka.bootstrap], jvm);
    const moves = [orders, invoices];
    await orders.create({ 'retention.ms': RETENTION_MS });
    // Apache Kafka has no such config as `flush`.
    await invoices.create({ 'retention.ms': RETENTION_MS, flush: 'os' });
    for (const move of moves) await move.write();
    mirror = startMirror('orders', 'invoices');
    for (const move of moves) await move.readOld();
    const leader = await leaderOf(cluster, 'orders');
    await leader.end('kill');
    for (const move of moves) await move.write();
    await cluster.local.start(leader.id);
    for (const move of moves) {
      expect(await move.readNew()).toBeLessThan(2 * RECORDS);
      await move.compare();
    }
  }, 300_000);
});
