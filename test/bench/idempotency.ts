/**
 * `make bench ONLY=idempotency [NODES=3] [SECONDS=30]`: measures the HTTP writes per second of one principal, with a new
 * `Idempotency-Key` in each request, and without one. Any status other than 200 fails the run.
 */
import { randomUUID } from 'node:crypto';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { figureText } from './compare/table.ts';
import { cpuSeconds } from './node-costs.ts';
import { Caller } from './paced-requests.ts';
import { numberSetting } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const [NODES, SECONDS] = [numberSetting('NODES', 3), numberSetting('SECONDS', 30)];
/** By default, a principal may have 512 requests in progress on a node. */
const CONNECTIONS = 200 * NODES;
const TOPIC = 'orders';
const PARTITIONS = 6;

const { cluster } = await temporaryCluster([], NODES);
await cluster.up();
const pids = cluster.nodes.map(({ pid }) => pid ?? 0);
const client = new Odradek({ bootstrap: cluster.bootstrap });
await client.admin().createTopics([{ name: TOPIC, partitions: PARTITIONS }]);
let sent = 0;

function nextRequest(hasKey: boolean): string {
  const body = JSON.stringify({ key: `order-${sent++}`, valueText: 'x'.repeat(100) });
  const headers = [
    'host: 127.0.0.1',
    'content-type: application/json',
    `content-length: ${body.length}`,
    ...(hasKey ? [`idempotency-key: ${randomUUID()}`] : []),
  ];
  return `POST /v1/topics/${TOPIC}/records HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n${body}`;
}

/** Each connection sends its next request as soon as it has a response. */
async function measure(hasKey: boolean, seconds: number): Promise<string[]> {
  const latencies: number[] = [];
  const [startMs, cpuBefore] = [performance.now(), cpuSeconds(pids)];
  const run = async (_: unknown, index: number) => {
    const caller = await Caller.to(cluster.nodes[index % NODES]?.port ?? 0);
    for (let atMs = performance.now(); atMs < startMs + 1000 * seconds; atMs = performance.now()) {
      if (!(await caller.send(nextRequest(hasKey)))) throw new Error('a node closed a connection');
      latencies.push(performance.now() - atMs);
    }
    caller.close();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, run));
  return [
    (1000 * latencies.length) / (performance.now() - startMs),
    percentile(latencies, 0.5),
    percentile(latencies, 0.99),
    (1000 * (cpuSeconds(pids) - cpuBefore)) / latencies.length,
  ].map((figure) => figureText(figure));
}

// The first requests create the topic of the keys, and run code that has not been compiled yet.
await measure(true, SECONDS / 2);
const rows = [
  ['With `Idempotency-Key`', ...(await measure(true, SECONDS))],
  ['Without', ...(await measure(false, SECONDS / 2))],
];
console.log(
  markdownTable(['', 'Requests/s', 'Median, ms', 'p99, ms', 'CPU of the nodes per request, ms'], rows),
);
process.exit(0);
