/**
 * A queue per tenant on one node with the defaults of edition 2027: what a new queue costs as their number grows, whether every
 * worker of every client instance gets a job, what the idle workers and a list of all queues cost, and whether all
 * workers recover from a crash of the node.
 *
 * make bench ONLY=many-queues QUEUES=1000 INSTANCES=20
 */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Odradek } from '../../src/client/node.ts';
import { clusterOf, countRequests, cpuSeconds, memoryBytes } from './node-costs.ts';
import { numberSetting } from './settings.ts';

const queueCount = numberSetting('QUEUES', 1_000);
const instanceCount = numberSetting('INSTANCES', 20);
const STEPS = 5;
const QUEUES_AT_ONCE = 10;
const IDLE_SECONDS = 30;

process.env.ODRADEK_EDITION = '2027';
const { cluster, dir } = await clusterOf('.', 1);
const nodePid = () => cluster.node(1).pid as number;
const memory = (field: 'VmRSS' | 'VmHWM') => [nodePid(), process.pid].map((pid) => memoryBytes(pid, field));
const connect = () => new Odradek({ edition: 2027, bootstrap: cluster.nodes.map(({ url }) => url) });
const names = Array.from({ length: queueCount }, (_, n) => `tenant-${n}`);
/** Called by each worker of a queue when it gets a job. */
const handlers = new Map<string, () => Promise<void>>();
let errors = 0;

async function startWorker(client: Odradek, name: string) {
  const queue = client.queue(name);
  const worker = queue.work(() => handlers.get(name)?.());
  worker.on('error', ({ error }) => errors++ < 5 && console.log(`${name}: ${error.message}`));
  await worker.ready();
  return queue;
}

async function forEach(all: readonly string[], act: (name: string) => Promise<unknown>): Promise<void> {
  const left = all.values();
  await Promise.all(
    Array.from({ length: QUEUES_AT_ONCE }, async () => {
      for (const name of left) await act(name);
    }),
  );
}

async function measure(title: string, per: number, work: () => Promise<unknown>): Promise<void> {
  const requests = await countRequests(cluster);
  const cpu = () => [cpuSeconds([nodePid()]), cpuSeconds([process.pid])];
  const before = cpu();
  const startMs = performance.now();
  await work();
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  const [node, clients] = cpu().map((seconds, at) =>
    ((1000 * (seconds - (before[at] ?? 0))) / per).toFixed(1),
  );
  console.log(
    `${title}: ${node} ms of CPU on the node, ${clients} ms in the clients (${seconds} s in all)\n  ${await requests(per)}`,
  );
}

const first = connect();
const step = Math.ceil(queueCount / STEPS);
for (let at = 0; at < queueCount; at += step) {
  const added = names.slice(at, at + step);
  await measure(`A new queue with a worker and a tracked job, beside ${at}`, added.length, () =>
    forEach(added, async (name) => (await startWorker(first, name)).request(0, { jobId: 'first' })),
  );
}

const observer = connect();
await measure('Describing all queues', 1, async () => {
  const queues = await observer.admin().describeQueues();
  const complete = queues.filter(({ problems, completed }) => problems.length === 0 && completed === 1);
  console.log(`${complete.length} complete descriptions in ${observer.metrics().requests} requests`);
});

const furtherWorkers = Math.max(1, queueCount * (instanceCount - 1));
const memoryBefore = memory('VmRSS');
await measure('A further worker', furtherWorkers, async () => {
  for (let instance = 2; instance <= instanceCount; instance++) {
    const [client, startMs] = [connect(), performance.now()];
    await Promise.all(names.map((name) => startWorker(client, name)));
    console.log(
      `${instance * queueCount} workers are ready, the last instance in ${Math.round(performance.now() - startMs)} ms`,
    );
  }
});

// Each handler holds its job until all workers of the queue have one.
const runJobs = () =>
  forEach(names, async (name) => {
    let waiting = instanceCount;
    const all: Promise<void> = new Promise((resolve) =>
      handlers.set(name, () => {
        if (--waiting === 0) resolve();
        return all;
      }),
    );
    await using queue = observer.queue(name);
    await queue.addMany(Array.from({ length: instanceCount }, (_, value) => ({ value })));
    await all;
  });
await measure('A job for every worker', queueCount * instanceCount, runJobs);

// The long polls of idle workers take this long to reach their full length, and to report that their queues are idle.
await sleep(30_000);
await measure('An idle second', IDLE_SECONDS, () => sleep(1000 * IDLE_SECONDS));
const [nodeKb, clientsKb] = memory('VmRSS').map((bytes, at) =>
  Math.round((bytes - (memoryBefore[at] ?? 0)) / furtherWorkers / 1e3),
);
console.log(`Resident memory of a further worker: node ${nodeKb} kB, clients ${clientsKb} kB`);
const [nodeMb, clientsMb] = memory('VmHWM').map((bytes) => Math.round(bytes / 1e6));
console.log(`Peak memory: node ${nodeMb} MB, clients ${clientsMb} MB. Errors of workers: ${errors}`);
// Workers are expected to report an outage that lasts longer than a failover.
const hasFailed = errors > 0;

// The reconnecting workers saturate this process, so its own probes would time out although the node is ready.
const RESTART =
  'date +%s%3N && bin/cluster kill 1 --dir "$0" && bin/cluster start 1 --dir "$0" && date +%s%3N';
const lines = (await promisify(execFile)('sh', ['-c', RESTART, dir])).stdout.trim().split('\n');
console.log(`The node has restarted in ${Number(lines.at(-1)) - Number(lines[0])} ms`);
await measure('A job for every worker after the restart', queueCount * instanceCount, runJobs);
console.log(`Errors of workers: ${errors}`);
await cluster.down();
process.exit(hasFailed ? 1 : 0);
