/**
 * `make table [UPDATES=10000000]` updates 100,000 keys in a compacted topic while nodes are killed and
 * partitions are reassigned. It then reads the topic, and exits with 1 unless every key has its latest value.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek, string } from '../../src/client/node.ts';

const UPDATES = Number(process.argv[2] || 10_000_000);
const KEYS = 100_000;
const NODES = 4;
const PARTITIONS = 6;
const BATCH = 1_000;
/** Every 50th update is a tombstone. */
const DELETES = 50;
const FAULT_MS = 4_000;
const TOPIC = 'table';
const CONFIGS = {
  'cleanup.policy': 'compact',
  'min.insync.replicas': '2',
  'segment.bytes': `${2 ** 20}`,
  'min.cleanable.dirty.ratio': '0.2',
  'delete.retention.ms': '1000',
};

const dir = mkdtempSync(join(tmpdir(), 'odradek-table-'));
const cluster = LocalCluster.create(dir, { nodes: NODES, basePort: await freeBasePort(NODES) });
process.on('exit', () => {
  for (const node of cluster.nodes) node.signal('SIGKILL');
  rmSync(dir, { recursive: true, force: true, maxRetries: 20 });
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
await cluster.up();

const client = new Odradek({ bootstrap: cluster.bootstrap });
const admin = client.admin();
await admin.createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3, configs: CONFIGS });

/** The number of each key's last update, or 0 if the key is deleted. */
const written = new Float64Array(KEYS);
const counts = { kills: 0, moves: 0 };
let isWriting = true;
const startedMs = performance.now();
const faults = injectFaults();
await write();
isWriting = false;
await faults;
const seconds = (performance.now() - startedMs) / 1000;
console.log(
  `${UPDATES} updates in ${seconds.toFixed(0)} s, ${counts.kills} nodes killed, ${counts.moves} partitions sent to other nodes`,
);

const { table, records } = await read();
console.log(
  `${records} records are left of them, in ${((await bytesOfTopic()) / 2 ** 20).toFixed(0)} MiB on all nodes`,
);
const wrong = Array.from(written.keys()).filter((key) => (table.get(`${key}`) ?? 0) !== written[key]);
for (const key of wrong.slice(0, 10))
  console.log(`key ${key}: written last ${written[key]}, read ${table.get(`${key}`) ?? 'nothing'}`);
console.log(
  wrong.length === 0 ? `all ${KEYS} keys have their latest value` : `${wrong.length} keys are wrong`,
);
process.exit(wrong.length === 0 ? 0 : 1);

async function write(): Promise<void> {
  const producer = client.producer({ compression: 'lz4', deliveryTimeoutMs: 300_000 });
  const waiting = new Set<Promise<unknown>>();
  let reportedMs = performance.now();
  for (let update = 1; update <= UPDATES; update += BATCH) {
    const batch = Array.from({ length: Math.min(BATCH, UPDATES - update + 1) }, (_, index) => {
      const number = update + index;
      const key = Math.floor(Math.random() * KEYS);
      const isDeleted = number % DELETES === 0;
      written[key] = isDeleted ? 0 : number;
      return { topic: TOPIC, key: `${key}`, value: isDeleted ? null : `${number}` };
    });
    await producer.ready();
    const sending: Promise<unknown> = producer.sendMany(batch).then(() => waiting.delete(sending));
    waiting.add(sending);
    if (performance.now() - reportedMs < 10_000) continue;
    reportedMs = performance.now();
    console.log(`${update} updates, ${counts.kills} kills, ${counts.moves} moves`);
  }
  await Promise.all(waiting);
  await producer.close();
}

/** Repeatedly kills a node, reassigns two partitions and restarts the node. */
async function injectFaults(): Promise<void> {
  for (let round = 0; isWriting; round++) {
    await sleep(FAULT_MS);
    const node = cluster.node(1 + (round % NODES));
    await node.end('kill');
    counts.kills++;
    const moving = [round % PARTITIONS, (round + 3) % PARTITIONS];
    const replicas = [1, 2, 3].map((step) => 1 + ((round + step) % NODES));
    const results = await admin
      .alterPartitionReassignments(moving.map((partition) => ({ topic: TOPIC, partition, replicas })))
      .catch(() => []); // There may briefly be no controller.
    counts.moves += results.filter(({ error }) => !error).length;
    await sleep(FAULT_MS / 2);
    await cluster.start(node.id);
  }
}

/** Rebuilds the table by reading the topic from the start. */
async function read(): Promise<{ table: Map<string, number>; records: number }> {
  const table = new Map<string, number>();
  const consumer = client.consumer({ key: string, value: string, from: 'earliest' });
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }));
  const ends = await admin.listOffsets(partitions, 'latest');
  await consumer.assign(partitions);
  let records = 0;
  const isAtEnd = async () => {
    const positions = await Promise.all(partitions.map((each) => consumer.position(each)));
    return positions.every((position, partition) => position >= (ends[partition]?.offset ?? 0));
  };
  while (!(await isAtEnd())) {
    for (const { key, value } of await consumer.poll(1_000)) {
      records++;
      if (value === null) table.delete(key ?? '');
      else table.set(key ?? '', Number(value));
    }
  }
  return { table, records };
}

async function bytesOfTopic(): Promise<number> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }));
  const logDirs = await Promise.all(cluster.nodes.map(({ id }) => admin.describeLogDirs(id, partitions)));
  return logDirs
    .flat()
    .flatMap(({ replicas }) => replicas)
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
