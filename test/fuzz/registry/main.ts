/** Runs the cases from a seed on: `main.js SEED MINUTES`. With 0 minutes, it runs one round of small cases. */
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { startCluster } from '../../../src/testing/index.ts';
import { CASES_PER_ROUND, caseOf, type Request } from './cases.ts';

const [firstSeed = 0, minutes = 0] = process.argv.slice(2).map(Number);

/** A small budget exposes work that is not charged to it. Every other round of a long run has the default. */
const SHORT = { elementsMax: 1000, workMax: 200_000 };
const LONG = [
  { elementsMax: 10_000, workMax: 1_000_000 },
  { elementsMax: 30_000, workMax: 5_000_000 },
];

/** The allowed cost of a request: a base, plus an amount per request byte and per unit of `registry.workMax`. */
const BOUNDS = {
  cpuMs: { base: 1000, perByte: 0.002, perUnit: 0.0006 },
  allocatedBytes: { base: 40e6, perByte: 500, perUnit: 300 },
  responseBytes: { base: 4e6, perByte: 2, perUnit: 32 },
};
type Cost = Record<keyof typeof BOUNDS, number>;

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

async function measure(url: string, { method, path, body }: Request) {
  const collections = new GCProfiler();
  collections.start();
  let allocatedBytes = -getHeapStatistics().used_heap_size;
  const startMs = cpuMs();
  const response = await fetch(`${url}${path}`, { method, ...(body !== undefined && { body }) });
  const text = await response.text();
  const spentMs = cpuMs() - startMs;
  allocatedBytes += getHeapStatistics().used_heap_size;
  for (const { beforeGC, afterGC } of collections.stop().statistics)
    allocatedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  const cost: Cost = { cpuMs: spentMs, allocatedBytes, responseBytes: text.length };
  return { status: response.status, text, cost };
}

const endMs = Date.now() + minutes * 60_000;
const isOver = (seed: number) => (minutes > 0 ? Date.now() >= endMs : seed >= firstSeed + CASES_PER_ROUND);
const statuses: Record<number, number> = {};
const worst: Cost = { cpuMs: 0, allocatedBytes: 0, responseBytes: 0 };
let requestCount = 0;
let seed = firstSeed;
while (!isOver(seed)) {
  const round = Math.floor(seed / CASES_PER_ROUND);
  const { elementsMax, workMax } = (minutes > 0 && LONG[round % LONG.length]) || SHORT;
  const cluster = await startCluster({ config: { registry: { workMax } }, startTimeoutMs: 60_000 });
  const url = `${cluster.node(1).url.replace('ws:', 'http:')}/registry`;
  // The first schema of each type loads its parser.
  for (const [schemaType, schema] of Object.entries({ AVRO: '"int"', JSON: '{}', PROTOBUF: 'message M{}' }))
    await fetch(`${url}/subjects/${schemaType}/versions`, {
      method: 'POST',
      body: JSON.stringify({ schemaType, schema }),
    });
  do {
    const { name, requests } = caseOf(seed, elementsMax);
    console.log(`SEED=${seed}: ${name}`);
    for (const [index, request] of requests.entries()) {
      // A case can have thousands of requests.
      if (isOver(seed)) break;
      const { status, text, cost } = await measure(url, request);
      const bytes = request.path.length + (request.body?.length ?? 0);
      const report = (problem: string) =>
        console.log(
          `FINDING SEED=${seed}: ${name}, request ${index} of ${bytes} bytes: ${problem}; ${status} ${text.slice(0, 150)}`,
        );
      if (status >= 500 || (status >= 400 && !text.startsWith('{"error_code":4')))
        report('not an error of the registry');
      for (const key of Object.keys(BOUNDS) as (keyof Cost)[]) {
        const { base, perByte, perUnit } = BOUNDS[key];
        const bound = base + perByte * bytes + perUnit * workMax;
        if (cost[key] > bound) report(`${key} is ${Math.round(cost[key])}, the bound ${Math.round(bound)}`);
        if (cost[key] > worst[key] && key === 'cpuMs')
          console.log(`slowest so far: request ${index}, ${Math.round(cost[key])} ms, ${status}`);
        worst[key] = Math.max(worst[key], Math.round(cost[key]));
      }
      statuses[status] = (statuses[status] ?? 0) + 1;
      requestCount++;
    }
    seed++;
  } while (!isOver(seed) && seed % CASES_PER_ROUND !== 0);
  await cluster.stop();
}
console.log(`${seed - firstSeed} cases, ${requestCount} requests: ${JSON.stringify({ statuses, worst })}`);
// Idle connections of `fetch` would keep the process alive.
process.exit(0);
