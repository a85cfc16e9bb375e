/**
 * `make bench ONLY=soak [MINUTES=60]`: runs one steady load of small requests against three nodes, and reports the p99
 * latencies and the memory for each twelfth of the time. Requires Linux.
 *
 * Each second has 200 keyed sends, which a consumer group and a subscription read, 100 lookups and 20 tracked jobs.
 * Keys and job ids repeat, so the live data stays constant. The last column is a synced append to a plain file, which
 * shows whether the machine itself has slowed down.
 */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { figureText } from './compare/table.ts';
import { countRequests, cpuSeconds, memoryBytes } from './node-costs.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const WINDOWS = 12;
const WINDOW_MS = (numberSetting('MINUTES', 60) * 60_000) / WINDOWS;
const TICK_MS = 50;
const KEYS = 10_000;
const VALUE = 'x'.repeat(200);
const topic = 'soak';

const { cluster, dir } = await temporaryCluster();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
await cluster.up();
const pids = cluster.nodes.map(({ pid }) => pid ?? 0);
const client = new Odradek({ bootstrap: cluster.bootstrap });
const configs = { 'key.index.enable': true, 'cleanup.policy': 'compact', 'segment.bytes': 2 ** 20 };
await client.admin().createTopic({ name: topic, partitions: 6, configs });
const producer = client.producer();
const anyKey = (): string => `key-${Math.floor(Math.random() * KEYS)}`;
await producer.sendMany(
  Array.from({ length: KEYS }, (_, key) => ({ topic, key: `key-${key}`, value: VALUE })),
);

const counts = { sent: KEYS, consumed: 0, pushed: KEYS };
const consumer = client.consumer({ group: 'soak', autoOffsetReset: 'earliest' });
consumer.subscribe(topic);
const subscription = client.subscribe(topic);
await subscription.ready;
// A rejection of these, or of any request below, ends the process.
void count(consumer, 'consumed');
void count(subscription, 'pushed');

const queue = client.queue('soak-jobs');
await queue.work(async () => {}, { concurrency: 10 }).ready();
const file = await open(join(dir, 'synced'), constants.O_CREAT | constants.O_WRONLY | constants.O_DSYNC);
let jobs = 0;

const LOADS = [
  {
    title: 'Send',
    perTick: 10,
    async run() {
      await producer.send({ topic, key: anyKey(), value: VALUE });
      counts.sent += 1;
    },
  },
  {
    title: 'Lookup',
    perTick: 5,
    async run() {
      if (!(await client.get(topic, anyKey()))) throw new Error('a lookup found nothing');
    },
  },
  {
    title: 'Job',
    perTick: 1,
    async run() {
      const jobId = `job-${jobs++ % 1000}`;
      await queue.add(VALUE, { jobId });
      await queue.waitForJob(jobId);
    },
  },
  { title: 'Plain file', perTick: 1, run: () => file.write(VALUE) },
];

async function count(records: AsyncIterable<unknown>, name: keyof typeof counts): Promise<void> {
  for await (const _ of records) counts[name] += 1;
}

/** Starts the requests at a fixed pace, whether or not earlier ones have ended, and returns the p99 of each load. */
async function runWindow(): Promise<number[]> {
  const latencies = LOADS.map((): number[] => []);
  const pending = new Set<Promise<unknown>>();
  const startMs = performance.now();
  for (let dueMs = startMs; dueMs < startMs + WINDOW_MS; dueMs += TICK_MS) {
    await sleep(Math.max(0, dueMs - performance.now()));
    for (const [index, { perTick, run }] of LOADS.entries())
      for (let started = 0; started < perTick; started++) {
        const request = run().then(() => {
          latencies[index]?.push(performance.now() - dueMs);
          pending.delete(request);
        });
        pending.add(request);
      }
  }
  await Promise.all(pending);
  return latencies.map((each) => percentile(each, 0.99));
}

const requests = await countRequests(cluster);
const rows: string[][] = [];
for (let window = 1; window <= WINDOWS; window++) {
  const cpuBefore = cpuSeconds(pids);
  const p99s = await runWindow();
  const cpuPercent = (100_000 * (cpuSeconds(pids) - cpuBefore)) / WINDOW_MS;
  const nodeMb = Math.max(...pids.map((pid) => memoryBytes(pid, 'VmRSS'))) / 1e6;
  const row = [(window * WINDOW_MS) / 60_000, nodeMb, process.memoryUsage.rss() / 1e6, cpuPercent, ...p99s];
  rows.push(row.map(figureText));
  console.error(rows.at(-1)?.join('  '));
}
const titles = ['Minute', 'Largest node, MB', 'Client, MB', 'CPU of the nodes, %'];
console.log(markdownTable([...titles, ...LOADS.map(({ title }) => `${title}, p99 in ms`)], rows));
console.log(`Requests per second: ${await requests((WINDOWS * WINDOW_MS) / 1000)}`);
await sleep(2000);
console.log(
  `${counts.sent} records sent, ${counts.consumed} consumed, ${counts.pushed} pushed; ${jobs} jobs`,
);
process.exit(counts.consumed === counts.sent && counts.pushed === counts.sent ? 0 : 1);
