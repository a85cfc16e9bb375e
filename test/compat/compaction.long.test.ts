/** Kafka's clients and tools read compacted logs, which have offset gaps within and between batches. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QUICK_JVM } from '../counterparts/java.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { ToolsJvm } from './kafka-tools.ts';
import { type CompatCluster, hasKcat, run, startCluster } from './support.ts';

const TOPIC = 'compacted';
const KEYS = 40;
const RECORDS = 4000;
/** The cleaner looks for work every 15 seconds. */
const COMPACTED = { timeout: 60_000, interval: 1000 };

let cluster: CompatCluster;
/** The latest value of each key that was not deleted. */
const newest = new Map<string, string>();

beforeAll(async () => {
  cluster = await startCluster(1);
  const configs = {
    'cleanup.policy': 'compact',
    'segment.bytes': '20000',
    'min.cleanable.dirty.ratio': '0.01',
  };
  await cluster.client.admin().createTopic({ name: TOPIC, configs });
  for (const compression of ['none', 'gzip'] as const) {
    const producer = cluster.client.producer({ compression, batchBytes: 500 });
    for (let i = 0; i < RECORDS / 2; i++) {
      const key = `key ${i % KEYS}`;
      const value = i % 7 === 0 ? null : `${compression} ${i}`;
      void producer.send({ topic: TOPIC, partition: 0, key, value });
      newest.delete(key);
      if (value !== null) newest.set(key, value);
    }
    await producer.close();
  }
}, 60_000);
afterAll(() => cluster?.stop());

test('compaction shrinks the topic automatically', async () => {
  const sizeBytes = () => segments().reduce((sum, segment) => sum + segment.sizeBytes, 0);
  await expect.poll(sizeBytes, COMPACTED).toBeLessThan(sizeBytes() / 2);
}, 90_000);

/** Returns the segment files of the only partition. */
function segments(): { readonly path: string; readonly sizeBytes: number }[] {
  const logs = join(cluster.local.node(1).dataDir, 'log');
  const directory = join(logs, readdirSync(logs).find((name) => name.endsWith('-0')) ?? '');
  const paths = readdirSync(directory).filter((name) => name.endsWith('.log'));
  return paths.map((name) => ({
    path: join(directory, name),
    sizeBytes: statSync(join(directory, name)).size,
  }));
}

/** The number of records that are left. */
async function countLeft(): Promise<number> {
  const consumer = cluster.client.consumer({ autoOffsetReset: 'earliest' });
  await consumer.assign([{ topic: TOPIC, partition: 0 }]);
  let count = 0;
  while ((await consumer.position({ topic: TOPIC, partition: 0 })) < RECORDS)
    count += (await consumer.poll(1000)).length;
  await consumer.close();
  return count;
}

function newestIn(records: readonly (readonly [string, string | null])[]): Map<string, string> {
  const found = new Map<string, string>();
  for (const [key, value] of records) {
    found.delete(key);
    if (value !== null) found.set(key, value);
  }
  return found;
}

test.skipIf(!hasKcat)('kcat (needs kcat)', async () => {
  const { stdout } = await run('kcat', [
    '-b',
    cluster.kafka,
    '-C',
    '-t',
    TOPIC,
    '-e',
    '-q',
    '-Z',
    '-f',
    '%k\t%s\n',
  ]);
  const lines = stdout
    .trimEnd()
    .split('\n')
    .map((line) => line.split('\t') as [string, string]);
  expect(lines.length).toBeLessThan(RECORDS / 2);
  expect(newestIn(lines.map(([key, value]) => [key, value === 'NULL' ? null : value]))).toEqual(newest);
});

test('kafkajs', async () => {
  const kafka = new Kafka({ brokers: cluster.kafka.split(','), logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: 'kafkajs', maxBytesPerPartition: 1000, maxWaitTimeInMs: 100 });
  const records: [string, string | null][] = [];
  let last = -1;
  await consumer.connect();
  await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      records.push([String(message.key), message.value && String(message.value)]);
      last = Number(message.offset);
    },
  });
  await expect.poll(() => last, { timeout: 30_000 }).toBe(RECORDS - 1);
  await consumer.disconnect();
  expect(newestIn(records)).toEqual(newest);
}, 60_000);

test.skipIf(!hasJava)(
  'the console consumer and kafka-dump-log (need java and maven)',
  async () => {
    kafkaClassPath();
    const jvm = new ToolsJvm({ java: QUICK_JVM });
    try {
      const read = await jvm.run(
        'org.apache.kafka.tools.consumer.ConsoleConsumer',
        ...['--bootstrap-server', cluster.kafka, '--topic', TOPIC, '--from-beginning'],
        ...['--max-messages', `${await countLeft()}`, '--property', 'print.key=true'],
      );
      const lines = read.split('\n').filter((line) => line.startsWith('key '));
      const records = lines.map((line) => line.split('\t') as [string, string]);
      expect(newestIn(records.map(([key, value]) => [key, value === 'null' ? null : value]))).toEqual(newest);

      const files = segments().map(({ path }) => path);
      const dumped = await jvm.run(
        'org.apache.kafka.tools.DumpLogSegments',
        ...['--files', files.join(','), '--deep-iteration'],
      );
      expect(dumped).toContain('count: 0');
      expect(dumped).toContain('isvalid: true');
      expect(dumped).not.toContain('isvalid: false');
    } finally {
      jvm.close();
    }
  },
  300_000,
);
