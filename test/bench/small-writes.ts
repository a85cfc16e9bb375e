/**
 * `make bench ONLY=small-writes [BEFORE=path]`: measures the load of an application, in which 100 callers each
 * await one keyed record of 200 bytes at a time. Three nodes, default options. `BEFORE` is another built
 * checkout to compare with.
 */
import { resolve } from 'node:path';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { figureText } from './compare/table.ts';
import { clusterOf, costsOf } from './node-costs.ts';
import { buildsBefore } from './settings.ts';

const NODES = 3;
const CALLERS = 100;
const VALUE = 'x'.repeat(200);
const ROUND_MS = 3_000;
const WARM_UPS = 2;
const ROUNDS = 5;
const TOPICS = [
  { partitions: 1, flush: 'sync' },
  { partitions: 12, flush: 'sync' },
  { partitions: 100, flush: 'sync' },
  { partitions: 100, flush: 'os' },
];
const TITLES = ['Records/s', 'p99, ms', "Nodes' CPU per record, µs", "Client's CPU per record, µs"];

interface Load {
  readonly name: string;
  readonly pids: readonly number[];
  readonly rounds: number[][];
  send(key: string): Promise<unknown>;
}

const loads: Load[] = [];
for (const checkout of ['.', ...buildsBefore()]) loads.push(...(await loadsOf(checkout)));
for (let round = -WARM_UPS; round < ROUNDS; round++) {
  for (const load of loads) {
    const figures = await measure(load);
    if (round >= 0) load.rounds.push(figures);
  }
}
const median = ({ rounds }: Load, column: number) =>
  percentile(
    rounds.map((round) => round[column] ?? 0),
    0.5,
  );
const rows = loads.map((load) => [load.name, ...TITLES.map((_, column) => figureText(median(load, column)))]);
console.log(markdownTable(['Partitions', ...TITLES], rows));
process.exit();

async function loadsOf(checkout: string): Promise<Load[]> {
  const { cluster, pids } = await clusterOf(checkout, NODES);
  const { Odradek }: typeof import('../../src/client/node.ts') = await import(
    resolve(checkout, 'dist/client/node.js')
  );
  const client = new Odradek({ bootstrap: cluster.bootstrap });
  const producer = client.producer();
  return Promise.all(
    TOPICS.map(async ({ partitions, flush }) => {
      const topic = `small-${partitions}-${flush}`;
      await client.admin().createTopic({ name: topic, partitions, configs: { flush } });
      return {
        name: `${partitions}, flush=${flush}${checkout === '.' ? '' : ` (${checkout})`}`,
        pids,
        rounds: [],
        send: (key: string) => producer.send({ topic, key, value: VALUE }),
      };
    }),
  );
}

/** Runs one round and returns its figures in the order of `TITLES`. */
async function measure({ pids, send }: Load): Promise<number[]> {
  const latencies: number[] = [];
  const startMs = performance.now();
  const cpuBefore = process.cpuUsage();
  let sent = 0;
  const call = async () => {
    for (let nowMs = startMs; nowMs < startMs + ROUND_MS; nowMs = performance.now()) {
      await send(`user-${sent++}`);
      latencies.push(performance.now() - nowMs);
    }
  };
  const [nodesMs = 0] = await costsOf(pids, () => Promise.all(Array.from({ length: CALLERS }, call)));
  const seconds = (performance.now() - startMs) / 1000;
  const { user, system } = process.cpuUsage(cpuBefore);
  return [sent / seconds, percentile(latencies, 0.99), (nodesMs * 1000) / sent, (user + system) / sent];
}
