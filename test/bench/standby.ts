/** The recovery point of a standby at 5,000 records a second, and the latency of the source's transactions beside it. */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { table } from '../../src/cli/output.ts';
import { bytes, Odradek } from '../../src/client/node.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const [RECORDS_PER_SECOND, RECORD_BYTES, PARTITIONS] = [5_000, 200, 8];
const SECONDS = 20;

async function startSide() {
  const { cluster } = await temporaryCluster([], 1);
  await cluster.up();
  return { cluster, client: new Odradek({ bootstrap: cluster.bootstrap }) };
}

const [source, target] = [await startSide(), await startSide()];
let running: ChildProcess | undefined;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));
process.prependListener('exit', () => running?.kill('SIGKILL'));

await source.client.admin().createTopic({ name: 'load', partitions: PARTITIONS });
const value = new Uint8Array(RECORD_BYTES);
const producer = source.client.producer({ value: bytes });
const transactional = source.client.producer({ value: bytes, transactionalId: 'bench' });
const admin = target.client.admin();
const recoveryPoint = async () => (await admin.describeMirrors())[0]?.standby?.recoveryPointSeconds;

/** Applies the load, and returns the sorted latencies of transactions and the sorted recovery points. */
async function measure(seconds: number): Promise<{ latenciesMs: number[]; points: number[] }> {
  const startMs = performance.now();
  const repeat = async (pauseMs: number, step: () => Promise<unknown>) => {
    for (; performance.now() - startMs < seconds * 1000; await sleep(pauseMs)) await step();
  };
  const [latenciesMs, points]: [number[], number[]] = [[], []];
  let sent = 0;
  await Promise.all([
    repeat(20, () => {
      const length = Math.floor(((performance.now() - startMs) * RECORDS_PER_SECOND) / 1000) - sent;
      sent += length;
      return producer.sendMany(
        Array.from({ length }, (_, i) => ({ topic: 'load', partition: i % PARTITIONS, value })),
      );
    }),
    repeat(10, async () => {
      const beginMs = performance.now();
      await transactional.transaction(() => transactional.send({ topic: 'load', value }));
      latenciesMs.push(performance.now() - beginMs);
    }),
    repeat(130, async () => points.push((await recoveryPoint()) ?? Number.POSITIVE_INFINITY)),
  ]);
  return { latenciesMs: latenciesMs.sort((a, b) => a - b), points: points.sort((a, b) => a - b) };
}

await measure(3);
const alone = await measure(SECONDS / 2);
const clusters = [`--from=${source.cluster.bootstrap}`, `--bootstrap=${target.cluster.bootstrap}`];
running = spawn(process.execPath, ['bin/odradek', 'mirror', 'run', '--standby', ...clusters], {
  stdio: 'ignore',
});
while (((await recoveryPoint()) ?? Number.POSITIVE_INFINITY) > 2) await sleep(200);
await measure(3);
const followed = await measure(SECONDS);
const row = (name: string, sorted: readonly number[]) => [
  name,
  ...[0.5, 0.99, 1].map((share) => sorted[Math.ceil(share * sorted.length) - 1]?.toFixed(2) ?? null),
];
console.log(
  table(
    ['', 'P50', 'P99', 'MAX'],
    [
      row('recovery point, s', followed.points),
      row('transaction without a standby, ms', alone.latenciesMs),
      row('transaction with a standby, ms', followed.latenciesMs),
    ],
  ),
);
process.exit(0);
