/**
 * `make bench ONLY=tiers`: measures tiered storage on three nodes and a local S3 server. It compares produce
 * throughput with tiering off, cold reads with the plain SDK, and the replacement of a node with that of a node
 * without tiered data. `SCALE=0.1` shrinks the data.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { GetObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3';
import { bytes, Odradek, type OffsetSpec } from '../../src/client/node.ts';
import { S3 } from '../counterparts/s3.ts';
import { costsOf } from './node-costs.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const SCALE = Number(process.env.SCALE ?? 1);
const LOCAL_MB = 100 * SCALE;
/** It must exceed the default `tieredStorage.cacheBytesMax`, or the reads would not be cold. */
const MEASURED_MB = Math.max(400, 500 * SCALE);
const TIERED_MB = 5000 * SCALE;
const RECORDS_PER_MB = 100;
const VALUE = randomBytes(1e6 / RECORDS_PER_MB);
const PLAIN = { 'segment.bytes': `${Math.ceil(64 * SCALE) * 2 ** 20}` };
const TIERED = { ...PLAIN, 'remote.storage.enable': 'true', 'local.retention.ms': '2000' };
const WAIT_MS_MAX = 180_000;

const s3 = await S3.start();
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void s3.stop().finally(() => process.exit(130)));
Object.assign(process.env, {
  ODRADEK_TIERED_STORAGE_URL: `s3://${s3.bucket}`,
  ODRADEK_TIERED_STORAGE_ENDPOINT: s3.endpoint,
  ODRADEK_TIERED_STORAGE_REGION: s3.region,
  ODRADEK_TIERED_STORAGE_FORCE_PATH_STYLE: 'true',
  ODRADEK_TIERED_STORAGE_ACCESS_KEY_ID: s3.accessKeyId,
  ODRADEK_TIERED_STORAGE_SECRET_ACCESS_KEY: s3.secretAccessKey,
  ODRADEK_LIMITS_RETENTION_CHECK_MS: '200',
  ODRADEK_LIMITS_TIERED_UPLOAD_INTERVAL_MS: '500',
});
const { cluster } = await temporaryCluster();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const admin = client.admin();
try {
  await cluster.up();
  await measureProduce();
  await measureColdRead();
  await measureReplacement();
} finally {
  await s3.stop();
  await client.close();
}

async function measureProduce(): Promise<void> {
  await create('warm-up', TIERED);
  await produce('warm-up', LOCAL_MB);
  await untilAtEnd('warm-up', 'earliestPendingUpload');
  await create('plain', PLAIN);
  await create('tiered', TIERED);
  const off = await report('produce, tiering off', () => produce('plain', MEASURED_MB));
  const on = await report('produce, until all is uploaded', async () => {
    await produce('tiered', MEASURED_MB);
    await untilAtEnd('tiered', 'earliestPendingUpload');
  });
  console.log(`produce throughput with tiering: ${percent(on / off)} of tiering off`);
}

async function measureColdRead(): Promise<void> {
  await untilAtEnd('tiered', 'earliestLocal');
  const topicId = (await admin.describeTopics(['tiered']))[0]?.topicId ?? '';
  const { Contents = [] } = await s3.client.send(new ListObjectsV2Command({ Bucket: s3.bucket }));
  const download = async () => {
    let total = 0;
    for (const { Key } of Contents.filter((each) => each.Key?.includes(topicId))) {
      const { Body } = await s3.client.send(new GetObjectCommand({ Bucket: s3.bucket, Key }));
      for await (const chunk of Body as AsyncIterable<Uint8Array>) total += chunk.length;
    }
    if (total < MEASURED_MB * 1e6) throw new Error(`the store holds only ${total} bytes of the topic`);
  };
  await download();
  // The topic is larger than the cache, so this pass leaves nothing there for the next one.
  await consume('tiered', MEASURED_MB);
  const sdk = await report('download with the SDK', download);
  await report('consume from the local disk', () => consume('plain', MEASURED_MB));
  const memory: number[] = [];
  const cold = await report('consume from tiered storage', () => consume('tiered', MEASURED_MB, memory));
  console.log(`cold read: ${percent(cold / sdk)} of the SDK (target: at least 70 %)`);
  console.log(`the leader's resident memory after each fifth: ${memory.join(', ')} MB`);
  await admin.deleteTopics(['warm-up', 'plain', 'tiered']);
}

async function measureReplacement(): Promise<void> {
  await create('small', PLAIN);
  await produce('small', LOCAL_MB);
  const small = await replaceNode('small');
  await admin.deleteTopics(['small']);
  // The history is written to one replica without fsync, which only shortens the preparation.
  await create('large', { ...TIERED, flush: 'os', 'min.insync.replicas': '1' }, 1);
  await produce('large', TIERED_MB);
  await untilAtEnd('large', 'earliestLocal');
  await admin.alterConfigs({ topic: 'large' }, { flush: 'sync', 'local.retention.ms': '-2' });
  await admin.alterPartitionReassignments([{ topic: 'large', partition: 0, replicas: [1, 2, 3] }]);
  await untilInSync('large', 3);
  await produce('large', LOCAL_MB);
  await untilAtEnd('large', 'earliestPendingUpload');
  const large = await replaceNode('large');
  console.log(
    `replace a node with ${LOCAL_MB} MB: ${small.toFixed(2)} s; with ${TIERED_MB} MB more in the store: ${large.toFixed(2)} s`,
  );
  console.log(`replacement: ${(large / small).toFixed(2)} times as long (target: at most 2)`);
}

/** Returns the seconds from the start of a node with an empty disk until it is in sync. */
async function replaceNode(topic: string): Promise<number> {
  const node = cluster.node(((await leaderOf(topic)) % 3) + 1);
  await node.end('kill');
  rmSync(node.dataDir, { recursive: true });
  await untilInSync(topic, 2);
  const startMs = performance.now();
  await cluster.start(node.id);
  await untilInSync(topic, 3);
  return (performance.now() - startMs) / 1000;
}

async function create(name: string, configs: Record<string, string>, replicationFactor = 3): Promise<void> {
  await admin.createTopic({ name, partitions: 1, replicationFactor, configs });
}

async function produce(topic: string, megabytes: number): Promise<void> {
  const producer = client.producer();
  const records = Array.from({ length: RECORDS_PER_MB }, () => ({ topic, value: VALUE }));
  let sent = 0;
  const lane = async () => {
    while (sent++ < megabytes) await producer.sendMany(records);
  };
  await Promise.all(Array.from({ length: 8 }, lane));
  await producer.close();
}

async function consume(topic: string, megabytes: number, memory: number[] = []): Promise<void> {
  const consumer = client.consumer({ value: bytes, from: 'earliest' });
  await consumer.assign([{ topic, partition: 0 }]);
  const { pid } = cluster.node(await leaderOf(topic));
  const total = megabytes * RECORDS_PER_MB;
  for (let count = 0; count < total;) {
    count += (await consumer.poll(1000)).length;
    if (count < ((memory.length + 1) * total) / 5) continue;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    memory.push(Math.round((Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6));
  }
  await consumer.close();
}

/** Prints the throughput and the nodes' CPU time of work on `MEASURED_MB`, and returns the throughput. */
async function report(title: string, work: () => Promise<void>): Promise<number> {
  const startMs = performance.now();
  const [cpuMs = 0] = await costsOf(
    cluster.nodes.flatMap(({ pid }) => pid ?? []),
    work,
  );
  const rate = (1000 * MEASURED_MB) / (performance.now() - startMs);
  console.log(`${title}: ${rate.toFixed(0)} MB/s, ${(cpuMs / MEASURED_MB).toFixed(1)} s of node CPU per GB`);
  return rate;
}

async function leaderOf(topic: string): Promise<number> {
  return (await admin.describeTopics([topic]))[0]?.partitions[0]?.leader ?? -1;
}

function untilAtEnd(topic: string, spec: OffsetSpec): Promise<void> {
  const offsetOf = async (which: OffsetSpec) =>
    (await admin.listOffsets([{ topic, partition: 0 }], which))[0]?.offset;
  return until(async () => (await offsetOf(spec)) === (await offsetOf('latest')));
}

function untilInSync(topic: string, replicas: number): Promise<void> {
  return until(async () => (await admin.describeTopics([topic]))[0]?.partitions[0]?.isr.length === replicas);
}

async function until(isDone: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  while (!(await isDone())) {
    if (performance.now() > deadlineMs)
      throw new Error(`the cluster did not finish within ${WAIT_MS_MAX} ms`);
    await sleep(50);
  }
}

function percent(ratio: number): string {
  return `${Math.round(100 * ratio)} %`;
}
