/**
 * Copies the same topic from one Apache Kafka node to one Odradek node, with `odradek mirror` and with MirrorMaker 2.
 * The backlog has a million uncompressed records of 1,000 bytes, and its first 30% warm the process up. The lag is
 * the time from the producer's timestamp until a consumer of the target has the record.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { table } from '../../src/cli/output.ts';
import { bytes, Odradek } from '../../src/client/node.ts';
import { connectClassPath } from '../compat/kafka-jars.ts';
import { ToolsJvm } from '../compat/kafka-tools.ts';
import { ApacheKafka } from '../counterparts/apache-kafka.ts';
import { documentedSettings } from '../counterparts/documented.ts';
import { propertiesOf } from '../counterparts/properties.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const TOPIC = 'events';
const PARTITIONS = Array.from({ length: 6 }, (_, partition) => ({ topic: TOPIC, partition }));
const RECORDS = 1_000_000;
const RECORD_BYTES = 1_000;
const RATE = 5_000;
const [PACED_SECONDS, WARM_UP_SECONDS] = [15, 3];
/** A single stall of 120 ms decides the p99 of one window, so the table shows the spread of several. */
const WINDOWS = 3;
const TICKS_PER_SECOND = 100;

const { cluster, dir } = await temporaryCluster([], 1);
await cluster.up();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const admin = client.admin();
const jvm = new ToolsJvm();
const kafka = await ApacheKafka.start({ parent: dir, jvm, nodes: 1 });
let running: ChildProcess | undefined;
let written = 0;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));
process.prependListener('exit', () => {
  running?.kill('SIGKILL');
  jvm.close();
  void kafka.stop();
});

async function produce(records: number, rate: number): Promise<void> {
  await kafka.tools.run(
    'org.apache.kafka.tools.ProducerPerformance',
    `--topic=${TOPIC}`,
    `--num-records=${records}`,
    `--record-size=${RECORD_BYTES}`,
    `--throughput=${rate}`,
  );
  written += records;
}

/** Waits until the target has this many records, and returns what the process has used so far. */
async function usageAt(child: ChildProcess, wanted: number) {
  for (; child.exitCode === null; await sleep(50)) {
    const ends = await admin.listOffsets(PARTITIONS, 'latest').catch(() => []);
    const records = ends.reduce((sum, { offset }) => sum + offset, 0);
    if (records < wanted) continue;
    const [user, system] = readFileSync(`/proc/${child.pid}/stat`, 'utf8')
      .replace(/^.*\) /, '')
      .split(' ')
      .slice(11);
    const peakKib = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1];
    return {
      records,
      seconds: performance.now() / 1000,
      cpuSeconds: (Number(user) + Number(system)) / TICKS_PER_SECOND,
      peakMib: Number(peakKib) / 1024,
    };
  }
  throw new Error(`${child.spawnfile} has exited with status ${child.exitCode}`);
}

async function lagsMs(): Promise<number[]> {
  // Kafka does not sync its log. The kernel's writeback of that backlog would stall the target, which shares the disk.
  execFileSync('sync', ['--file-system', dir]);
  await using consumer = client.consumer({ value: bytes, autoOffsetReset: 'latest' });
  await consumer.assign(PARTITIONS);
  await Promise.all(PARTITIONS.map((partition) => consumer.position(partition)));
  const producing = produce(RATE * PACED_SECONDS, RATE);
  const lags: number[] = [];
  while (lags.length < RATE * PACED_SECONDS)
    for (const { timestamp } of await consumer.poll(100)) lags.push(Date.now() - timestamp);
  await producing;
  return lags.slice(RATE * WARM_UP_SECONDS).sort((a, b) => a - b);
}

async function measure(command: string, args: readonly string[]): Promise<(number | string)[]> {
  running = spawn(command, args, { stdio: 'ignore' });
  const tenth = await usageAt(running, 0.1 * RECORDS);
  const warm = await usageAt(running, 0.3 * RECORDS);
  const all = await usageAt(running, written);
  const windows: number[][] = [];
  while (windows.length < WINDOWS) windows.push(await lagsMs());
  const lagsAt = (share: number) => windows.map((lags) => lags[Math.floor(share * lags.length)]).join(' / ');
  running.kill('SIGKILL');
  await once(running, 'exit');
  await admin.deleteTopics([TOPIC]);
  const megabytes = ((all.records - warm.records) * RECORD_BYTES) / 1e6;
  const usage = [
    megabytes / (all.cpuSeconds - warm.cpuSeconds),
    megabytes / (all.seconds - warm.seconds),
    tenth.peakMib,
    all.peakMib,
  ];
  return [...usage.map(Math.round), lagsAt(0.5), lagsAt(0.99)];
}

await kafka.tools.run(
  'org.apache.kafka.tools.TopicCommand',
  '--create',
  `--topic=${TOPIC}`,
  `--partitions=${PARTITIONS.length}`,
);
await produce(RECORDS, -1);
const own = await measure(process.execPath, [
  'bin/odradek',
  'mirror',
  'run',
  `--from=${kafka.bootstrap}`,
  `--bootstrap=${cluster.bootstrap}`,
]);
console.error(`odradek mirror is done (${own.join(', ')}); starting MirrorMaker 2`);
const file = join(dir, 'move.properties');
// MirrorMaker runs at least once, which is its default and its cheaper mode, with the heap of its start script.
writeFileSync(
  file,
  propertiesOf({
    ...documentedSettings('move.properties'),
    'from.bootstrap.servers': kafka.bootstrap,
    'to.bootstrap.servers': cluster.kafkaBootstrap,
    'to.exactly.once.source.support': 'disabled',
  }),
);
const peer = await measure('java', [
  '-Xms256M',
  '-Xmx2G',
  '-cp',
  connectClassPath(),
  'org.apache.kafka.connect.mirror.MirrorMaker',
  file,
]);
const titles = [
  'MB per CPU second',
  'MB/s',
  'Peak memory after 100 MB, MiB',
  'Peak memory after 1,000 MB, MiB',
  'Lag at 5,000 records/s, p50, ms',
  'Lag at 5,000 records/s, p99, ms',
];
console.log(
  table(
    ['', 'odradek mirror', 'MirrorMaker 2'],
    titles.map((title, i) => [title, own[i], peer[i]]),
  ),
);
process.exit(0);
