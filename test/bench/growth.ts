/**
 * `make bench ONLY=growth [PARTS=log,topics] [SCALE=1]`: runs every feature at a usual size and at ten times that, each
 * time with a new node and client. `SCALE` multiplies both sizes. Requires Linux, PostgreSQL and Chromium.
 *
 * CPU time, peak memory and bytes read (from files and sockets) are sums over the node, the client and any command. The
 * stall is the longest turn of any of their event loops, in CPU time and to within 10 ms. The exit status is 1 if a
 * case fails, or if the CPU time or the bytes of a step grow faster than they should.
 *
 * Two of the node's limits are lowered, so that both sizes exceed them. Otherwise the usual size would be read from
 * memory and the large one from disk, and a restart would scan less than its limit at the usual size.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { CONNECTOR_CASES } from './growth/connector-cases.ts';
import { LOG_CASES } from './growth/log-cases.ts';
import { QUEUE_CASES } from './growth/queue-cases.ts';
import { type Step, Trial } from './growth/trial.ts';
import { settings } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const CASES = { ...LOG_CASES, ...QUEUE_CASES, ...CONNECTOR_CASES };
const FACTOR = 10;
const RATIO_MAX = { constant: 2, linear: 1.5 * FACTOR };
/** What a garbage collection or a background task can add to any step. */
const NOISE = { cpuMs: 300, readBytes: 4e6 };
const COLUMNS = [
  ['cpuMs', 'CPU, ms', 1],
  ['memoryBytes', 'Memory, MB', 1e6],
  ['readBytes', 'Read, MB', 1e6],
  ['stallMs', 'Stall, ms', 1],
] as const;
const SMALL_BUFFERS = {
  ODRADEK_LIMITS_TAIL_CACHE_BYTES_MAX: `${2 ** 18}`,
  ODRADEK_LIMITS_RECOVERY_SCAN_BYTES: `${2 ** 20}`,
};
const TRIAL_TIMEOUT_MS = 180_000;

const values = settings(['parts', 'scale'], ['size']);
const names = values.parts ? values.parts.split(',') : Object.keys(CASES);
const scale = Number(values.scale || 1);
if (!names.every((name) => Object.hasOwn(CASES, name)))
  throw new Error(`PARTS is a list of ${Object.keys(CASES).join(', ')}`);
if (!(scale > 0)) throw new Error('SCALE is a positive number');

/** Runs in a process of its own, so that no trial inherits the heap of another. */
async function runTrial(name: string, size: number): Promise<void> {
  const { cluster, dir } = await temporaryCluster([], 1);
  await cluster.up();
  const trial = new Trial(size, cluster, dir);
  await CASES[name].run(trial);
  process.send?.(trial.steps, () => process.exit(0));
}

async function stepsOf(name: string, size: number, dir: string): Promise<Step[]> {
  const probe = `--import=${pathToFileURL('test/bench/growth/probe.mjs')}`;
  const child = fork(process.argv[1], ['--parts', name, '--size', `${size}`], {
    env: {
      ...process.env,
      ...SMALL_BUFFERS,
      GROWTH_SAMPLES: join(dir, 'samples'),
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} ${probe}`,
    },
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    timeout: Math.ceil(TRIAL_TIMEOUT_MS * Math.max(1, scale)),
  });
  let steps: Step[] | undefined;
  child.on('message', (message: Step[]) => (steps = message));
  const [errors] = await Promise.all([text(child.stderr as Readable), once(child, 'close')]);
  if (steps) return steps;
  throw new Error(
    `${name} ${child.killed ? 'timed out' : 'failed'} at size ${size}:\n${errors.slice(-1500)}`,
  );
}

const printRow = (cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`);
const figure = (value: number): string => value.toFixed(value < 10 ? 1 : 0);

function report(title: string, usual: Step, large: Step): void {
  const isTooFast = (['cpuMs', 'readBytes'] as const).some(
    (cost) => large[cost] > usual[cost] * RATIO_MAX[usual.growth] + NOISE[cost],
  );
  if (isTooFast) process.exitCode = 1;
  const cells = COLUMNS.map(
    ([cost, , unit]) =>
      `${figure(usual[cost] / unit)}; ${figure(large[cost] / unit)} (×${figure(large[cost] / usual[cost])})`,
  );
  printRow([title, usual.title, isTooFast ? `**not ${usual.growth}**` : usual.growth, ...cells]);
}

async function compareSizes(): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-growth-'));
  process.on('exit', () => rmSync(dir, { recursive: true, force: true }));
  const titles = ['Case, usual size', 'Step', 'Expected', ...COLUMNS.map(([, title]) => title)];
  printRow(titles);
  printRow(titles.map(() => '---'));
  for (const name of names) {
    const size = Math.ceil(CASES[name].size * scale);
    const title = `\`${name}\`, ${size.toLocaleString('en')} ${CASES[name].unit}`;
    try {
      const [usual, large] = [await stepsOf(name, size, dir), await stepsOf(name, FACTOR * size, dir)];
      for (const [i, step] of usual.entries()) report(i === 0 ? title : '', step, large[i]);
    } catch (error) {
      console.error(`${error}`);
      process.exitCode = 1;
    }
  }
}

// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
await (values.size ? runTrial(names[0], Number(values.size)) : compareSizes());
