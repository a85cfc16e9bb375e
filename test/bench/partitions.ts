/**
 * `make bench ONLY=partitions [PARTITIONS=10000] [PROFILES=dir]`: measures restart and failover times of
 * three nodes with many partitions and replication factor 3. Exits with 1 if a goal is missed.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { numberSetting, setting } from './settings.ts';

const NODES = 3;
const PARTITIONS_PER_TOPIC = 1000;
const START_GOAL_MS = 10_000;
const FAILOVER_GOAL_MS = 1000;
const POLL_MS = 50;
const WRITTEN_AT_ONCE = 500;
/** Far beyond the goal, so that a busy machine still gets a figure. */
const START_TIMEOUT_MS = 300_000;
/** Uses a RAM disk if available, so that the results reflect the nodes and not their shared disk. */
const ROOT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

interface PartitionState {
  readonly topic: string;
  readonly partition: number;
  readonly leader: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
}

const count = numberSetting('PARTITIONS', 10_000);
const profiles = setting('PROFILES') || undefined;
if (profiles) process.execArgv.push('--cpu-prof', `--cpu-prof-dir=${profiles}`);

const dir = mkdtempSync(join(ROOT, 'odradek-partitions-'));
const cluster = LocalCluster.create(dir, { nodes: NODES, basePort: await freeBasePort(NODES) });
const topics = Array.from({ length: Math.ceil(count / PARTITIONS_PER_TOPIC) }, (_, index) => ({
  name: `wide-${index}`,
  partitions: Math.min(PARTITIONS_PER_TOPIC, count - index * PARTITIONS_PER_TOPIC),
}));
let client: Odradek | undefined;
try {
  await cluster.up();
  client = new Odradek({ bootstrap: cluster.bootstrap });
  const created = await timed(async () => {
    for (const topic of topics) await client?.admin().createTopic({ ...topic, replicationFactor: NODES });
    await untilWhole(client);
  });
  console.log(`${count} partitions created: ${seconds(created.ms)}`);
  console.log(`a record to each of them: ${seconds(await writeInTurn(client, await places(client)))}`);
  await client.close();
  await cluster.down();

  const lines = logLines();
  const started = await timed(async () => {
    await Promise.all(cluster.nodes.map((node) => node.spawn()));
    const deadlineMs = Date.now() + START_TIMEOUT_MS;
    await Promise.all(cluster.nodes.map((node) => node.untilReady(deadlineMs)));
  });
  client = new Odradek({ bootstrap: cluster.bootstrap });
  const led = await timed(() => untilLed(client));
  const all = await places(client);
  const writtenMs = await writeInTurn(client, all);
  report('stopped nodes started, every partition led', started.ms + led.ms, START_GOAL_MS);
  console.log(`  of which until the nodes are ready: ${seconds(started.ms)}`);
  console.log(`  then a record to each partition: ${seconds(writtenMs)}`);
  console.log(`  lines in the logs: ${logLines() - lines}`);

  const kills: number[] = [];
  for (const victim of [...cluster.nodes, ...cluster.nodes])
    kills.push(await killAndRevive(client, victim.id));
  const sorted = kills.toSorted((a, b) => a - b);
  report(
    'partitions of a killed node written again, median',
    sorted[sorted.length >> 1] ?? 0,
    FAILOVER_GOAL_MS,
  );
  console.log(
    `load of the machine: ${loadavg()
      .map((load) => load.toFixed(1))
      .join(', ')}`,
  );
  if (profiles) await cluster.down();
} finally {
  await client?.close();
  await Promise.all(cluster.nodes.map((node) => node.end('kill')));
  rmSync(dir, { recursive: true, force: true });
}

/** Kills a node once the leaders are balanced. Returns the time until each partition that it led has acknowledged a record. */
async function killAndRevive(by: Odradek, victim: number): Promise<number> {
  await until(by, ({ leader, isr, replicas }) => isr.length === NODES && leader === replicas[0]);
  const lost = (await places(by)).filter(({ leader }) => leader === victim);
  // The first write is not measured, because leader changes may still be in progress.
  await write(by, lost);
  const calm = await write(by, lost);
  const { leaderId } = await by.admin().describeQuorum();
  const lines = logLines();
  await cluster.node(victim).end('kill');
  const again = await write(by, lost);
  const who = `node ${victim}${victim === leaderId ? ', the active controller,' : ''}`;
  console.log(`${who} killed: its ${lost.length} partitions written again after ${seconds(again.ms)}`);
  console.log(`  half of them after ${seconds(again.halfMs)}; all without a kill: ${seconds(calm.ms)}`);
  console.log(`  lines in the logs: ${logLines() - lines}`);
  const back = await timed(async () => {
    await cluster.start(victim);
    await untilWhole(by);
  });
  console.log(`  back in all in-sync replicas after ${seconds(back.ms)}`);
  return again.ms;
}

/** Sends a record to each of the partitions, some hundreds at a time. Returns how long that took. */
async function writeInTurn(by: Odradek, to: readonly PartitionState[]): Promise<number> {
  let ms = 0;
  for (let from = 0; from < to.length; from += WRITTEN_AT_ONCE)
    ms += (await write(by, to.slice(from, from + WRITTEN_AT_ONCE))).ms;
  return ms;
}

/** Sends a record to each of the partitions, all at once. */
async function write(by: Odradek, to: readonly PartitionState[]): Promise<{ ms: number; halfMs: number }> {
  const producer = by.producer({ lingerMs: 0 });
  const startedMs = performance.now();
  const ackedMs: number[] = [];
  await Promise.all(
    to.map(async ({ topic, partition }) => {
      await producer.send({ topic, partition, value: 'x' });
      ackedMs.push(performance.now() - startedMs);
    }),
  );
  await producer.close();
  return { ms: ackedMs.at(-1) ?? 0, halfMs: ackedMs[ackedMs.length >> 1] ?? 0 };
}

async function places(of: Odradek | undefined): Promise<PartitionState[]> {
  const described = (await of?.admin().describeTopics(topics.map(({ name }) => name))) ?? [];
  return described.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition, leader = -1, replicas, isr }) => ({
      topic,
      partition,
      leader,
      replicas,
      isr,
    })),
  );
}

function untilLed(of: Odradek | undefined): Promise<void> {
  return until(of, ({ leader }) => leader >= 0);
}

function untilWhole(of: Odradek | undefined): Promise<void> {
  return until(of, ({ isr }) => isr.length === NODES);
}

async function until(of: Odradek | undefined, holds: (place: PartitionState) => boolean): Promise<void> {
  for (;;) {
    const all = await places(of);
    if (all.length === count && all.every(holds)) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

async function timed(act: () => Promise<void>): Promise<{ readonly ms: number }> {
  const startedMs = performance.now();
  await act();
  return { ms: performance.now() - startedMs };
}

function report(what: string, ms: number, goalMs: number): void {
  const isMissed = ms > goalMs;
  if (isMissed) process.exitCode = 1;
  console.log(`${what}: ${seconds(ms)}, goal ${seconds(goalMs)}${isMissed ? ': MISSED' : ''}`);
}

function logLines(): number {
  return cluster.nodes.reduce(
    (sum, { logFile }) => sum + readFileSync(logFile, 'utf8').split('\n').length - 1,
    0,
  );
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`;
}
