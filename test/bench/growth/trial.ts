/** One case of the growth benchmark at one size, with a node of its own. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, truncateSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { type Admin, Odradek } from '../../../src/client/node.ts';
import { forEachConcurrently } from '../../../src/core/platform/worker-pool.ts';

export const VALUE = 'x'.repeat(200);
/** Longer than the interval of `probe.mjs`. */
const SETTLE_MS = 150;
/** Two of the node's checkpoint intervals. */
const CHECKPOINT_WAIT_MS = 1_000;
const POLL_MS = 100;
const BATCH_SIZE = 500;
const CONCURRENCY = 20;

export interface Case {
  /** The usual size. */
  readonly size: number;
  readonly unit: string;
  run(trial: Trial): Promise<void>;
}

/** How the cost of a step has to grow with the size. */
export type Growth = 'constant' | 'linear';

type Costs = Readonly<Record<'cpuMs' | 'memoryBytes' | 'readBytes' | 'stallMs', number>>;

interface Sample extends Costs {
  readonly pid: number;
}

export interface Step extends Costs {
  readonly title: string;
  readonly growth: Growth;
}

export const range = (length: number, from = 0): number[] => Array.from({ length }, (_, i) => from + i);

export const concurrently = (count: number, act: (n: number) => Promise<unknown>): Promise<void> =>
  forEachConcurrently(range(count), CONCURRENCY, async (n) => void (await act(n)));

export async function inBatches(count: number, act: (numbers: number[]) => Promise<unknown>): Promise<void> {
  for (let n = 0; n < count; n += BATCH_SIZE) await act(range(Math.min(BATCH_SIZE, count - n), n));
}

/** The benchmark ends a trial that waits too long. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await sleep(POLL_MS);
}

export async function countOf(items: AsyncIterable<unknown>): Promise<number> {
  let count = 0;
  for await (const _ of items) count++;
  return count;
}

export class Trial {
  readonly size: number;
  readonly cluster: LocalCluster;
  readonly dir: string;
  readonly client: Odradek;
  readonly admin: Admin;
  readonly steps: Step[] = [];

  constructor(size: number, cluster: LocalCluster, dir: string) {
    this.size = size;
    this.cluster = cluster;
    this.dir = dir;
    this.client = new Odradek({ bootstrap: cluster.bootstrap, edition: 2027 });
    this.admin = this.client.admin();
  }

  async measure(title: string, growth: Growth, work: () => Promise<unknown>): Promise<void> {
    const file = process.env.GROWTH_SAMPLES as string;
    await sleep(SETTLE_MS);
    truncateSync(file);
    await work();
    await sleep(SETTLE_MS);
    const samples: Sample[] = readFileSync(file, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    const peaks = new Map<number, number>();
    for (const { pid, memoryBytes } of samples) peaks.set(pid, Math.max(peaks.get(pid) ?? 0, memoryBytes));
    const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);
    this.steps.push({
      title,
      growth,
      cpuMs: sum(samples.map(({ cpuMs }) => cpuMs)),
      memoryBytes: sum([...peaks.values()]),
      readBytes: sum(samples.map(({ readBytes }) => readBytes)),
      stallMs: Math.max(...samples.map(({ stallMs }) => stallMs)),
    });
  }

  /** Kills the node, and measures its start until `firstUse` has succeeded. */
  async measureRestart(growth: Growth, firstUse: () => Promise<unknown>): Promise<void> {
    // A start also scans what was written since the last checkpoint, which depends on the rate and not on the size.
    await sleep(CHECKPOINT_WAIT_MS);
    await this.cluster.node(1).end('kill');
    await this.measure('start after a kill', growth, () => this.cluster.start(1).then(firstUse));
  }

  /** Creates a topic with one partition and `size` records. */
  async fill(topic: string, { keys = this.size, value = VALUE, configs = {} } = {}): Promise<void> {
    await this.admin.createTopic({ name: topic, partitions: 1, configs });
    await using producer = this.client.producer({ compression: 'none' });
    await inBatches(this.size, (numbers) =>
      producer.sendMany(numbers.map((n) => ({ topic, key: `${n % keys}`, value }))),
    );
  }

  /** Starts `odradek`, which runs at most until the end of the trial. Its failure fails the trial. */
  start(args: readonly string[], bootstrap = this.cluster.bootstrap): ChildProcess {
    const child = spawn(process.execPath, ['bin/odradek', ...args, '--bootstrap', bootstrap], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    process.on('exit', () => child.kill('SIGKILL'));
    return child.on('exit', (status) => {
      if (status) throw new Error(`odradek ${args[0]} exited with status ${status}`);
    });
  }

  async run(...args: string[]): Promise<void> {
    await once(this.start(args), 'exit');
  }
}
