/**
 * Injects one partial failure into three real nodes under load, and prints a `Report` as JSON.
 * `make partial FAULT=NAME` runs it in its own namespaces, which requires root.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FAULTS } from './faults.ts';
import { Load, type Operation } from './load.ts';
import { IDS, Site } from './site.ts';
import { mustFinish, type Waits } from './verdict.ts';

export interface Report extends Waits {
  readonly faulty: number;
  readonly medianWriteMs: { readonly before: number; readonly after: number };
  readonly errors: readonly string[];
  readonly notes: readonly string[];
  /** The number of leader changes that the client saw after the cluster had had its time to recover. */
  readonly lateMoves: number;
  /** The output of `odradek cluster describe`. It is empty while a name server is down. */
  readonly description: string;
  readonly readiness: { readonly status: number; readonly body: string };
  readonly metrics: readonly string[];
  readonly warnings: readonly string[];
}

const RECOVERY_MS = 12_000;
/** Longer than the controller waits before it takes a recovered node back. */
const OBSERVED_MS = 12_000;
/** The longest wait for the last operations after the load has stopped. */
const DRAIN_MS = 10_000;
const VOLUME_MIB = 128;

const [name = '', dir = ''] = process.argv.slice(2);
const inject = FAULTS[name];
if (!inject || process.pid !== 1)
  throw new Error(`run this in new namespaces, with one of these faults: ${Object.keys(FAULTS).join(', ')}`);

const site = new Site(dir);
await site.create(VOLUME_MIB);
await site.untilOk('/readyz');
const load = new Load();
const client = await load.start(site);
while (!load.isWarm && load.errors.length === 0) await sleep(100);
const { controllerId: controller = 1 } = await client.admin().describeCluster();
const beforeMs = performance.now();
const notes: string[] = [];
const faulty = await inject({ site, client, controller, follower: (controller % IDS.length) + 1, notes });
const faultMs = performance.now();
await sleep(RECOVERY_MS);
let lateMoves = 0;
client.on('leaderMoved', () => lateMoves++);
await sleep(OBSERVED_MS);
load.isRunning = false;
const operations = [...load.operations.values()];
const unfinished = () => operations.filter(({ endMs }) => endMs === undefined);
const isDrained = () => !unfinished().some(({ kind }) => mustFinish(name, kind));
for (let waitedMs = 0; waitedMs < DRAIN_MS && !isDrained(); waitedMs += 100) await sleep(100);
const endMs = performance.now();

const longestMs: Record<string, number> = {};
for (const { kind, startMs, endMs: doneMs = endMs } of operations)
  longestMs[kind] = Math.max(longestMs[kind] ?? 0, Math.round(doneMs - Math.max(startMs, faultMs)));

function medianWriteMs(isIncluded: (operation: Operation) => boolean): number {
  const writes = operations.filter((each) => each.kind === 'write' && isIncluded(each));
  const latencies = writes.map(({ startMs, endMs: doneMs = endMs }) => doneMs - startMs);
  return Number(latencies.sort((a, b) => a - b)[latencies.length >> 1]?.toFixed(1));
}

const [description, readiness, ...scrapes] = await Promise.all([
  // A new process remembers no address, and would only wait for its lookups.
  site.nameServers.some(({ isDown }) => isDown) ? '' : site.odradek('cluster', 'describe'),
  site.get(faulty, '/readyz'),
  ...IDS.map((id) => site.get(id, '/metrics')),
]);
const report: Report = {
  faulty,
  longestMs,
  unfinished: [...new Set(unfinished().map(({ kind }) => kind))],
  medianWriteMs: {
    before: medianWriteMs(({ startMs }) => startMs < beforeMs),
    after: medianWriteMs(({ startMs }) => startMs > faultMs + RECOVERY_MS),
  },
  errors: [...new Set(load.errors)],
  notes,
  lateMoves,
  description,
  readiness,
  metrics: scrapes
    .flatMap(({ body }) => body.split('\n'))
    .filter((line) => /^odradek_(controller_broker_degraded|peer_unreachable|dns_).* [1-9]/.test(line)),
  warnings: [
    ...new Set(
      IDS.flatMap((id) => site.log(id).split('\n'))
        .filter((line) => /"level":(40|"warn")/.test(line))
        .map((line) => JSON.parse(line).msg),
    ),
  ],
};
process.stdout.write(JSON.stringify(report, null, 1), () => process.exit());
