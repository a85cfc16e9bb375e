/**
 * `make bench ONLY=fairness [SCALE=1] [PARTS=grouped,mixed]`: runs one million jobs of 10,000 tenants with and without
 * fairness, and measures how long a new tenant waits behind them. `SCALE` multiplies the number of jobs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { json, Odradek, type Queue } from '../../src/client/node.ts';
import { cpuSeconds } from './compare/contender.ts';
import { figureText } from './compare/table.ts';
import { startOdradek } from './queues/systems.ts';
import { settings } from './settings.ts';

const values = settings(['parts', 'scale']);
const JOBS = 1_000_000 * Number(values.scale || 1);
const KEYS = 10_000;
const VALUE = 'x'.repeat(60);
const LAYOUTS: Record<string, (n: number) => number> = {
  grouped: (n) => Math.floor((n * KEYS) / JOBS),
  mixed: () => Math.floor(Math.random() * KEYS),
};

async function fill(queue: Queue, tenantOf: (n: number) => number): Promise<void> {
  for (let n = 0; n < JOBS; n += 1000)
    await queue.addMany(
      Array.from({ length: 1000 }, (_, i) => ({ value: VALUE, key: `tenant-${tenantOf(n + i)}` })),
    );
}

/** Returns the waits of new tenants: that of the first begins before the leader has read any key. */
async function newcomerWaitsMs(queue: Queue): Promise<number[]> {
  let onStart = () => {};
  const worker = queue.work(({ value }) => (value === VALUE ? sleep(100) : onStart()), {
    concurrency: 10,
    fairness: 'key',
  });
  const waitsMs: number[] = [];
  for (let n = 0; n <= 20; n++) {
    const startMs = performance.now();
    const started = new Promise<void>((resolve) => {
      onStart = resolve;
    });
    await Promise.all([started, queue.add('new', { key: `new-${n}` })]);
    waitsMs.push(performance.now() - startMs);
  }
  await worker.close();
  return waitsMs;
}

async function jobsPerSecond(queue: Queue, fairness: 'key' | 'none'): Promise<number> {
  const { waiting } = await queue.describe();
  const startMs = performance.now();
  const worker = queue.work(() => {}, { concurrency: 50, fairness });
  let completed = 0;
  await new Promise<void>((resolve) =>
    worker.on('completed', () => void (++completed === waiting && resolve())),
  );
  const rate = (1000 * waiting) / (performance.now() - startMs);
  await worker.close();
  return rate;
}

await using system = await startOdradek(1);
await using client = new Odradek({
  edition: 2027,
  bootstrap: `ws://127.0.0.1:${system.cluster.local?.node(1).port}`,
});
for (const [layout, tenantOf] of Object.entries(LAYOUTS)) {
  if (values.parts && !values.parts.includes(layout)) continue;
  for (const fairness of ['none', 'key'] as const) {
    const queue = client.queue(`${layout}-${fairness}`, { value: json() });
    await fill(queue, tenantOf);
    if (fairness === 'key') {
      const [firstMs = 0, ...laterMs] = await newcomerWaitsMs(queue);
      console.log(
        `${layout}: a new tenant waits at most ${figureText(Math.max(...laterMs))} ms, and ${figureText(firstMs)} ms on a new leader`,
      );
    }
    const cpuBefore = cpuSeconds(system.cluster);
    const rate = await jobsPerSecond(queue, fairness);
    const cpu = (1e6 * (cpuSeconds(system.cluster) - cpuBefore)) / JOBS;
    console.log(
      `${layout}, fairness ${fairness}: ${figureText(rate)} jobs/s, ${figureText(cpu)} µs of the node's CPU each`,
    );
  }
}
