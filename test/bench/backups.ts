/**
 * Compares `odradek backup create` and `odradek restore` with the plain AWS SDK on the same S3 server. It runs
 * each command on two sizes, to show that their memory is flat. SCALE multiplies the sizes, and NODES sets the
 * number of nodes, each of which has a replica.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { Odradek } from '../../src/client/node.ts';
import { forEachConcurrently } from '../../src/core/platform/worker-pool.ts';
import { S3 } from '../counterparts/s3.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const MIB = 2 ** 20;
const SCALE = Number(process.env.SCALE ?? 1);
const NODES = Number(process.env.NODES ?? 1);
const OBJECT_MIB = 16;
const SIZES_MIB = [256, 1024].map((size) => OBJECT_MIB * Math.ceil((size * SCALE) / OBJECT_MIB));
/** The number of partitions, and of the SDK's concurrent requests. */
const PARALLEL = 4;
const REPORT_USAGE =
  'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))';

const { cluster } = await temporaryCluster([], NODES);
await cluster.up();
const s3 = await S3.start();
const client = new Odradek({ bootstrap: cluster.bootstrap });

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

/** Returns the SDK's rates in MiB/s. */
async function measureSdk(sizeMib: number): Promise<{ put: number; get: number }> {
  const Body = randomBytes(OBJECT_MIB * MIB);
  const objects = Array.from({ length: sizeMib / OBJECT_MIB }, (_, index) => ({
    Bucket: s3.bucket,
    Key: `sdk/${sizeMib}/${index}`,
  }));
  const put = await secondsOf(() =>
    forEachConcurrently(
      objects,
      PARALLEL,
      async (object) => void (await s3.client.send(new PutObjectCommand({ ...object, Body }))),
    ),
  );
  const get = await secondsOf(() =>
    forEachConcurrently(
      objects,
      PARALLEL,
      async (object) =>
        void (await (await s3.client.send(new GetObjectCommand(object))).Body?.transformToByteArray()),
    ),
  );
  return { put: sizeMib / put, get: sizeMib / get };
}

function nodeCpuSeconds(): number {
  const ticks = cluster.nodes.flatMap(
    ({ pid }) => readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ').slice(11, 13) ?? [],
  );
  return ticks.reduce((sum, each) => sum + Number(each), 0) / 100;
}

/** Runs a command. Its time includes the start of the process. */
async function measure(command: readonly string[], sizeMib: number, sdkRate: number): Promise<void> {
  const env = {
    ...process.env,
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
  };
  const where = ['--endpoint', s3.endpoint, '--region', s3.region, '--bootstrap', cluster.bootstrap];
  const cpuBefore = nodeCpuSeconds();
  const run = promisify(execFile)(
    process.execPath,
    ['--import', REPORT_USAGE, 'bin/odradek', ...command, ...where],
    { env },
  );
  const rate = sizeMib / (await secondsOf(() => run));
  const usage: NodeJS.ResourceUsage = JSON.parse((await run).stderr.trim().split('\n').at(-1) ?? '');
  console.log(
    `${command[0]} of ${sizeMib} MiB: ${rate.toFixed(0)} MiB/s (SDK: ${sdkRate.toFixed(0)} MiB/s, ${((100 * rate) / sdkRate).toFixed(0)} %), ` +
      `peak memory ${(usage.maxRSS / 1024).toFixed(0)} MiB, CPU ${((usage.userCPUTime + usage.systemCPUTime) / 1e6).toFixed(1)} s ` +
      `in the command and ${(nodeCpuSeconds() - cpuBefore).toFixed(1)} s in ${NODES} node(s)`,
  );
}

try {
  await measureSdk(PARALLEL * OBJECT_MIB);
  const admin = client.admin();
  const producer = client.producer();
  for (const [round, sizeMib] of SIZES_MIB.entries()) {
    const topic = `events-${round}`;
    const location = `s3://${s3.bucket}/${topic}`;
    await admin.createTopic({ name: topic, partitions: PARALLEL, replicationFactor: NODES });
    const records = Array.from({ length: 4096 }, (_, index) => ({
      topic,
      partition: index % PARALLEL,
      value: randomBytes(1024),
    }));
    for (let sent = 0; sent < sizeMib; sent += 4) await producer.sendMany(records);
    const sdk = await measureSdk(sizeMib);
    await measure(['backup', 'create', location], sizeMib, sdk.put);
    await admin.deleteTopics([topic]);
    await measure(['restore', location, '--topic', topic], sizeMib, sdk.get);
    await admin.deleteTopics([topic]);
  }
} finally {
  await client.close();
  await s3.stop();
}
