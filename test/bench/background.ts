/**
 * `make bench ONLY=background`: measures the cost of background work. Compares produce latency with and
 * without compaction, and the duration of a throttled reassignment with its theoretical minimum. Exits with 1
 * if a goal is missed.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { percentile } from '../../chaos/real/pauses.ts';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { LOG_METRICS } from '../../src/core/storage/log/metrics.ts';
import { numberSetting } from './settings.ts';

const NODES = 4;
const MEBIBYTE = 2 ** 20;
const SLOWER_MAX = 1.3;
const TABLE_BYTES = 384 * MEBIBYTE;
const MOVED_BYTES = numberSetting('MEBIBYTES', 1024) * MEBIBYTE;
const COPY_RATE = numberSetting('RATE', 16) * MEBIBYTE;
const PARTITIONS = 8;
const VALUE = new Uint8Array(1000).fill(1);
const KEYS = 50_000;
const CHUNK = 1000;
const PACED_SECONDS = 12;
const PACED_RATE = 500;

const sleep = (delayMs: number) => new Promise<void>((resolve) => setTimeout(resolve, delayMs));
process.env.ODRADEK_LIMITS_COMPACTION_CHECK_MS = '1000';
const dir = mkdtempSync(join(tmpdir(), 'odradek-background-'));
const cluster = LocalCluster.create(dir, { nodes: NODES, basePort: await freeBasePort(NODES) });
let client: Odradek | undefined;
try {
  await cluster.up();
  client = new Odradek({ bootstrap: cluster.bootstrap });
  await compaction(client);
  await moving(client);
  console.log(
    `load of the machine: ${loadavg()
      .map((load) => load.toFixed(1))
      .join(', ')}`,
  );
} finally {
  await client?.close();
  await Promise.all(cluster.nodes.map((node) => node.end('kill')));
  rmSync(dir, { recursive: true, force: true });
}

async function compaction(by: Odradek): Promise<void> {
  const admin = by.admin();
  const held = {
    'cleanup.policy': 'compact',
    'segment.bytes': `${32 * MEBIBYTE}`,
    'min.cleanable.dirty.ratio': '1',
  };
  await admin.createTopic({ name: 'table', partitions: 3, replicationFactor: 3, configs: held });
  await admin.createTopic({ name: 'paced', partitions: 3, replicationFactor: 3 });
  await fill(by, 'table', TABLE_BYTES);
  await paced(by);
  const calmMs = await paced(by);
  const before = await compactedBytes();
  await admin.alterConfigs('table', { 'min.cleanable.dirty.ratio': '0.01' });
  while ((await compactedBytes()) === before) await sleep(100);
  const busyMs = await paced(by);
  const ratio = busyMs / calmMs;
  console.log(
    `send to acknowledgement, p99: ${calmMs.toFixed(1)} ms, and ${busyMs.toFixed(1)} ms while logs are compacted ` +
      `(${Math.round(((await compactedBytes()) - before) / MEBIBYTE)} MiB of them): ${verdict(ratio, SLOWER_MAX)}`,
  );
}

async function moving(by: Odradek): Promise<void> {
  const admin = by.admin();
  await admin.createTopic({ name: 'moved', partitions: PARTITIONS, replicationFactor: 1 });
  const place = (node: number) =>
    Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'moved', partition, replicas: [node] }));
  const untilThere = async () => {
    while ((await admin.listPartitionReassignments()).length > 0) await sleep(100);
  };
  await admin.alterPartitionReassignments(place(1));
  await untilThere();
  await fill(by, 'moved', MOVED_BYTES);
  await admin.alterConfigs({ broker: NODES }, { 'follower.replication.throttled.rate': COPY_RATE });
  const startedMs = performance.now();
  await admin.alterPartitionReassignments(place(NODES));
  await untilThere();
  const seconds = (performance.now() - startedMs) / 1000;
  const ratio = seconds / (MOVED_BYTES / COPY_RATE);
  console.log(
    `${MOVED_BYTES / MEBIBYTE} MiB moved at ${COPY_RATE / MEBIBYTE} MiB/s in ${seconds.toFixed(1)} s, ` +
      `against the time that the bytes take: ${verdict(ratio, 1.1)}`,
  );
}

async function fill(by: Odradek, topic: string, bytes: number): Promise<void> {
  const producer = by.producer({ batchBytes: 500_000 });
  for (let sent = 0; sent * VALUE.length < bytes; sent += CHUNK) {
    await producer.ready();
    const records = Array.from({ length: CHUNK }, (_, i) => ({
      topic,
      key: `${(sent + i) % KEYS}`,
      value: VALUE,
    }));
    producer.sendMany(records).catch((error: unknown) => {
      throw error;
    });
  }
  await producer.close();
}

/** Sends records one by one at a steady pace; returns the 99th percentile of the time to their acknowledgement. */
async function paced(by: Odradek): Promise<number> {
  const producer = by.producer({ lingerMs: 0 });
  const tookMs: number[] = [];
  const sent: Promise<void>[] = [];
  const startMs = performance.now();
  for (let i = 0; i < PACED_SECONDS * PACED_RATE; i++) {
    await sleep(Math.max(0, startMs + (i * 1000) / PACED_RATE - performance.now()));
    const sentMs = performance.now();
    sent.push(
      producer
        .send({ topic: 'paced', value: VALUE })
        .then(() => void tookMs.push(performance.now() - sentMs)),
    );
  }
  await Promise.all(sent);
  await producer.close();
  return percentile(tookMs, 0.99);
}

/** The bytes that all nodes have compacted so far. */
async function compactedBytes(): Promise<number> {
  const { name } = LOG_METRICS.compactionReadBytes;
  const values = cluster.nodes.map(async ({ url }) => {
    const text = await (await fetch(`${url.replace('ws', 'http')}/metrics`)).text();
    return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1] ?? 0);
  });
  return (await Promise.all(values)).reduce((sum, value) => sum + value, 0);
}

function verdict(ratio: number, goal: number): string {
  const isMissed = ratio > goal;
  if (isMissed) process.exitCode = 1;
  return `${ratio.toFixed(2)} times, goal ${goal}${isMissed ? ': MISSED' : ''}`;
}
