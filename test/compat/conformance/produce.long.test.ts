/** A topic's `compression.type`, timestamps in nanoseconds, and log levels at run time. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { COMPRESSION } from '../../../src/core/protocol/codecs/compression.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { ListConfigResources } from '../../../src/core/protocol/messages/list-config-resources.ts';
import { ATTRIBUTE, readBatchHeader, splitBatches } from '../../../src/core/protocol/records/record-batch.ts';
import { fetchOf } from '../../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { pythonWith } from '../client-packages.ts';
import { hasJava } from '../kafka-jars.ts';
import { hasKcat, run } from '../support.ts';
import { type Brokers, IS_KAFKA, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
const canRun = hasJava && hasKcat && python !== undefined;
const TOOLS = 'org.apache.kafka.tools';

let brokers: Brokers;
let peer: KafkaPeer;

beforeAll(async () => {
  if (!canRun) return;
  brokers = await startBrokers();
  peer = new KafkaPeer(brokers.bootstrap);
}, START_TIMEOUT_MS);

afterAll(() => {
  peer?.close();
  return brokers?.stop();
});

const createTopic = (name: string, config: string) =>
  brokers.tools.run(
    `${TOOLS}.TopicCommand`,
    '--create',
    '--topic',
    name,
    '--partitions',
    '1',
    '--config',
    config,
  );

/** Sends `[value, timestamp]` pairs with librdkafka, and returns the error or the timestamp of each. */
async function produce(topic: string, config: object, records: readonly (readonly [string, string])[]) {
  const script = `
import json, sys
from confluent_kafka import Producer
topic, config, records = json.loads(sys.argv[1])
producer, results = Producer(config), []
report = lambda error, message: results.append(error.name() if error else message.timestamp()[1])
producer.list_topics(topic)
if 'transactional.id' in config:
    producer.init_transactions()
    producer.begin_transaction()
for value, timestamp in records:
    producer.produce(topic, value, partition=0, timestamp=int(timestamp), on_delivery=report)
producer.flush()
if 'transactional.id' in config:
    producer.commit_transaction()
print(json.dumps(results))`;
  const input = JSON.stringify([topic, { 'bootstrap.servers': brokers.bootstrap, ...config }, records]);
  const { status, stdout, stderr } = await run(python ?? '', ['-c', script, input]);
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout) as (string | number)[];
}

const kcat = async (topic: string, format: string, count: number) =>
  (await run('kcat', ['-b', brokers.bootstrap, '-Cq', '-t', topic, '-c', String(count), '-f', format]))
    .stdout;

const java = (topic: string, count: number, ...args: string[]) =>
  brokers.tools.run(
    `${TOOLS}.consumer.ConsoleConsumer`,
    ...[
      '--topic',
      topic,
      '--partition',
      '0',
      '--offset',
      'earliest',
      '--max-messages',
      String(count),
      ...args,
    ],
  );

test.skipIf(!canRun).each([
  ['gzip', { 'enable.idempotence': true }, COMPRESSION.gzip],
  ['snappy', { 'compression.type': 'lz4' }, COMPRESSION.snappy],
  ['lz4', { 'transactional.id': 'writer' }, COMPRESSION.lz4],
  ['zstd', { 'enable.idempotence': true, 'compression.type': 'gzip' }, COMPRESSION.zstd],
  ['uncompressed', { 'compression.type': 'zstd' }, COMPRESSION.none],
  ['producer', { 'compression.type': 'snappy' }, COMPRESSION.snappy],
])(
  'compression.type=%s decides the stored codec, and Java and kcat read the records',
  async (type, config, codec) => {
    await createTopic(type, `compression.type=${type}`);
    const values = Array.from({ length: 100 }, (_, n) => `record ${n} `.repeat(40));
    await produce(
      type,
      { ...config, 'batch.num.messages': 10 },
      values.map((value) => [value, '0']),
    );
    const lines = values.map((value) => `${value}\n`).join('');
    expect(await kcat(type, '%s\n', values.length)).toBe(lines);
    expect(await java(type, values.length)).toContain(lines);
    const { responses } = await peer.call(Fetch, 11, fetchOf(type, 0));
    const codecs = splitBatches(Buffer.concat(responses[0]?.partitions[0]?.records ?? []))
      .map((batch) => readBatchHeader(batch).attributes)
      .filter((attributes) => (attributes & ATTRIBUTE.control) === 0)
      .map((attributes) => attributes & ATTRIBUTE.compressionMask);
    expect(new Set(codecs)).toEqual(new Set([codec]));
  },
);

test.skipIf(!canRun)(
  'LogAppendTime replaces timestamps in nanoseconds, and CreateTime rejects them',
  async () => {
    await createTopic('appended', 'message.timestamp.type=LogAppendTime');
    await createTopic('created', 'message.timestamp.type=CreateTime');
    const startMs = Date.now();
    const [nanoseconds, milliseconds] = [
      ['a', `${startMs}000000`],
      ['b', `${startMs}`],
    ] as const;
    const times = [
      ...(await produce('appended', {}, [nanoseconds, nanoseconds])),
      ...(await produce('appended', { 'linger.ms': 100 }, [milliseconds, nanoseconds])),
    ];
    expect(times.filter((time) => Number(time) >= startMs && Number(time) <= Date.now())).toHaveLength(4);
    expect(await kcat('appended', '%T ', 4)).toBe(`${times.join(' ')} `);
    const printed = await java('appended', 4, '--formatter-property', 'print.timestamp=true');
    expect(printed.match(/(?<=LogAppendTime:)\d+/g)).toEqual(times.map(String));
    expect(await produce('created', {}, [nanoseconds])).toEqual(['INVALID_TIMESTAMP']);
  },
);

// The test's Apache Kafka runs without Log4j, and then has no loggers.
test.skipIf(!canRun || IS_KAFKA)('kafka-configs describes, sets and deletes log levels', async () => {
  const listed = await peer.call(ListConfigResources, 1, { resourceTypes: [8] });
  expect(listed.configResources).toEqual([{ resourceType: 8, resourceName: '1' }]);
  const component = 'replication';
  const configs = (...args: string[]) =>
    brokers.tools.run(
      `${TOOLS}.ConfigCommand`,
      '--entity-type',
      'broker-loggers',
      '--entity-name',
      '1',
      ...args,
    );
  await configs('--alter', '--add-config', `root=ERROR,${component}=WARN`);
  const described = await configs('--describe');
  expect(described).toContain('root=ERROR');
  expect(described).toContain(`${component}=WARN`);
  await configs('--alter', '--delete-config', component);
  expect(await configs('--describe')).toContain(`${component}=ERROR`);
  await expect(configs('--alter', '--add-config', 'root=LOUD')).rejects.toThrow(
    'InvalidConfigurationException',
  );
  await expect(configs('--alter', '--delete-config', 'root')).rejects.toThrow('InvalidRequestException');
});
