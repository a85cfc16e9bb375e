/**
 * The CPU time of a mirror of 500 idle topics with 3 partitions each, and of the copy of a backlog.
 * The source is the Kafka listener of an Odradek node. BEFORE=PATH also measures another build's `bin/odradek`.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { table } from '../../src/cli/output.ts';
import { bytes, Odradek } from '../../src/client/node.ts';
import { buildsBefore } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const [TOPICS, PARTITIONS] = [500, 3];
const [WARM_UP_SECONDS, IDLE_SECONDS] = [15, 30];
const [RECORDS, RECORD_BYTES] = [30_000, 10_000];
const COPY_ROUNDS = 4;
const TICKS_PER_SECOND = 100;

async function startSide() {
  const { cluster } = await temporaryCluster([], 1);
  await cluster.up();
  return { cluster, client: new Odradek({ bootstrap: cluster.bootstrap }) };
}

const [source, target] = [await startSide(), await startSide()];
const admin = target.client.admin();
let running: ChildProcess | undefined;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));
process.prependListener('exit', () => running?.kill('SIGKILL'));

function cpuSeconds({ pid }: ChildProcess): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
    .slice(11);
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}

async function untilCopied(topics: number): Promise<void> {
  for (; ; await sleep(500)) {
    const [mirror] = await admin.describeMirrors();
    const current = mirror?.topics.filter(({ state, lagSeconds }) => state === 'mirroring' && lagSeconds < 3);
    if (current?.length === topics) return;
  }
}

/** Returns the CPU seconds and the wall seconds of `measured`, in a mirror that has got through `prepare`. */
async function measure(program: string, topic: string, prepare: () => unknown, measured: () => unknown) {
  const clusters = [`--from=${source.cluster.kafkaBootstrap}`, `--bootstrap=${target.cluster.bootstrap}`];
  const selection = [`--topic=${topic}`, `--name=${topic.replace('*', '')}`];
  running = spawn(process.execPath, [program, 'mirror', 'run', ...clusters, ...selection], {
    stdio: 'ignore',
  });
  await prepare();
  const [cpu, startMs] = [cpuSeconds(running), performance.now()];
  await measured();
  const result = { cpu: cpuSeconds(running) - cpu, wall: (performance.now() - startMs) / 1000 };
  running.kill('SIGTERM');
  await once(running, 'exit');
  return result;
}

const backlog = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'backlog', partition }));
async function untilRecords(wanted: number): Promise<void> {
  for (; ; await sleep(50)) {
    const ends = await admin.listOffsets(backlog, 'latest').catch(() => []);
    if (ends.reduce((sum, { offset }) => sum + offset, 0) >= wanted) return;
  }
}

await source.client.admin().createTopic({ name: 'backlog', partitions: PARTITIONS });
const producer = source.client.producer({ value: bytes });
const value = new Uint8Array(RECORD_BYTES);
for (let sent = 0; sent < RECORDS; sent += 300)
  await producer.sendMany(
    Array.from({ length: 300 }, (_, n) => ({ ...backlog[n % PARTITIONS], topic: 'backlog', value })),
  );

const programs = [...buildsBefore(), 'bin/odradek'];
const copies = programs.map((): { cpu: number; wall: number }[] => []);
for (let round = 0; round < COPY_ROUNDS; round++)
  for (const [index, program] of programs.entries()) {
    const warm = () => untilRecords(RECORDS / 10);
    copies[index]?.push(await measure(program, 'backlog', warm, () => untilRecords(RECORDS)));
    await admin.deleteTopics(['backlog']);
  }

for (let first = 0; first < TOPICS; first += 50)
  await source.client
    .admin()
    .createTopics(
      Array.from({ length: 50 }, (_, n) => ({ name: `idle${first + n}`, partitions: PARTITIONS })),
    );
const rows = [];
for (const [index, program] of programs.entries()) {
  const warm = () => untilCopied(TOPICS).then(() => sleep(WARM_UP_SECONDS * 1000));
  const idle = await measure(program, 'idle*', warm, () => sleep(IDLE_SECONDS * 1000));
  const rates = (kind: 'cpu' | 'wall') =>
    copies[index]?.map((copy) => Math.round((0.9 * RECORDS * RECORD_BYTES) / 1e6 / copy[kind])).join(' ');
  rows.push([program, ((100 * idle.cpu) / idle.wall).toFixed(1), rates('cpu'), rates('wall')]);
}
console.log(table(['PROGRAM', 'IDLE, % OF A CORE', 'MB PER CPU SECOND', 'MB/S'], rows));
process.exit(0);
