/**
 * `make bench ONLY=floor [PARTS=cheapest,offset,append,lookup] [BEFORE=path] [SCALE=1] [QUOTA=1]`: measures what one request
 * costs a node, beside a bare `ws` server that makes the same system calls. One caller awaits each response. `BEFORE` is
 * another built checkout to compare with. `QUOTA` gives every client quotas that it never reaches. Requires Linux and strace.
 *
 * The servers take turns in short rounds, and CPU time is the median of the rounds. The counts do not depend on the
 * machine's load, so they show gains that its noise hides. Counting slows a process down, so it comes last.
 */
import { once } from 'node:events';
import { resolve } from 'node:path';
import { WebSocket } from 'ws';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { ApiVersions } from '../../src/core/protocol/messages/api-versions.ts';
import { ListOffsets } from '../../src/core/protocol/messages/list-offsets.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { Servers } from '../counterparts/servers.ts';
import { figureText } from './compare/table.ts';
import { countInside, countSystemCalls, preloadCounters } from './floor/counters.ts';
import { clusterOf, costsOf } from './node-costs.ts';
import { settings } from './settings.ts';

const options = settings(['parts', 'before', 'scale', 'quota']);

const PARTS = {
  cheapest: 'ApiVersions',
  offset: 'ListOffsets',
  append: 'One synced append',
  lookup: 'One lookup',
} as const;
type Part = keyof typeof PARTS;

const QUOTAS = { producer_byte_rate: 1e9, consumer_byte_rate: 1e9, request_percentage: 1000 };
const KEYS = 100_000;
const VALUE = 'x'.repeat(100);
const REQUESTS_PER_ROUND = Math.ceil(1000 * Number(options.scale || 1));
/** After 8,000 requests, much of a node's code is still not optimized. */
const WARM_UPS = 15;
const ROUNDS = 9;
const TITLES = [
  'CPU, µs',
  'Relative',
  'Wake-ups',
  'Latency, µs',
  "Caller's CPU, µs",
  'Heap, kB',
  'Promises',
  'Timers',
  'Ticks',
  'System calls',
];

interface Server {
  readonly name: string;
  readonly pid: number;
  readonly requests: Readonly<Record<Part, () => Promise<unknown>>>;
}

class BareWs extends Servers {
  static async start(): Promise<Server> {
    const [server, port] = [new BareWs(), (await freeBasePort(1)) + 1];
    server.spawn(process.execPath, [resolve('test/bench/floor/bare-ws.mjs'), `${port}`]);
    await server.untilLogged(/ready/);
    const socket = new WebSocket(`ws://127.0.0.1:${port}`);
    await once(socket, 'open');
    let onResponse = (_: unknown): void => {};
    socket.on('message', (response) => onResponse(response));
    const request = (kind: number, bytes: number) => () =>
      new Promise((resolve) => {
        onResponse = resolve;
        socket.send(Buffer.allocUnsafe(bytes).fill(kind));
      });
    const requests = {
      cheapest: request(0, 60),
      offset: request(0, 60),
      append: request(1, 240),
      lookup: request(2, 80),
    };
    return { name: 'bare `ws`', pid: server.pids[0] ?? 0, requests };
  }
}

async function startOdradek(checkout: string): Promise<Server> {
  const { cluster, pids } = await clusterOf(checkout, 1);
  const { Odradek }: typeof import('../../src/client/node.ts') = await import(
    resolve(checkout, 'dist/client/node.js')
  );
  const client = new Odradek({ bootstrap: cluster.bootstrap });
  const configs = { 'key.index.enable': true, 'cleanup.policy': 'compact' };
  await client.admin().createTopic({ name: 'log', partitions: 1 });
  await client.admin().createTopic({ name: 'table', partitions: 6, configs });
  if (options.quota) await client.admin().alterQuotas({ clientId: null }, QUOTAS);
  const producer = client.producer();
  await producer.sendMany(
    Array.from({ length: KEYS }, (_, key) => ({ topic: 'table', key: `key-${key}`, value: VALUE })),
  );
  const ports = { dialer: new WsDialer(), clock: nodeClock, timers: nodeTimers };
  const rpc = new RpcClient({ ...ports, url: cluster.bootstrap, clientId: 'floor', isClient: true });
  const hello = { clientSoftwareName: 'odradek-client', clientSoftwareVersion: '1', catalogueVersion: 19 };
  const partitions = [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }];
  const latest = { replicaId: -1, isolationLevel: 0, topics: [{ name: 'log', partitions }] };
  return {
    name: checkout === '.' ? 'Odradek' : checkout,
    pid: pids[0] ?? 0,
    requests: {
      cheapest: () => rpc.call(ApiVersions, hello),
      offset: () => rpc.call(ListOffsets, latest),
      append: () => producer.send({ topic: 'log', value: VALUE }),
      async lookup() {
        const key = `key-${Math.floor(Math.random() * KEYS)}`;
        if (!(await client.get('table', key))) throw new Error(`the lookup of ${key} found nothing`);
      },
    },
  };
}

/** Makes one round of requests, and returns their latencies in milliseconds. */
async function round({ requests }: Server, part: Part): Promise<number[]> {
  const latencies: number[] = [];
  while (latencies.length < REQUESTS_PER_ROUND) {
    const startMs = performance.now();
    await requests[part]();
    latencies.push(performance.now() - startMs);
  }
  return latencies;
}

/** Returns the CPU time, wake-ups, latency and caller's CPU time of each server. */
async function times(servers: readonly Server[], part: Part): Promise<number[][]> {
  const results = servers.map((): number[][] => []);
  for (let number = -WARM_UPS; number < ROUNDS; number++) {
    for (const [index, server] of servers.entries()) {
      let [latencyUs, callerUs] = [0, 0];
      const [cpuMs = 0, wakeUps = 0] = await costsOf([server.pid], async () => {
        const before = process.cpuUsage();
        latencyUs = 1000 * percentile(await round(server, part), 0.5);
        const { user, system } = process.cpuUsage(before);
        callerUs = user + system;
      });
      const figures = [each(1000 * cpuMs), each(wakeUps), latencyUs, each(callerUs)];
      if (number >= 0) results[index]?.push(figures);
    }
  }
  const median = (rounds: number[][], column: number) =>
    percentile(
      rounds.map((figures) => figures[column] ?? 0),
      0.5,
    );
  return results.map((rounds) => [0, 1, 2, 3].map((column) => median(rounds, column)));
}

const each = (total: number): number => total / REQUESTS_PER_ROUND;

const parts = (options.parts ? options.parts.split(',') : Object.keys(PARTS)) as Part[];
if (!parts.every((part) => part in PARTS)) throw new Error(`PARTS is a list of: ${Object.keys(PARTS)}`);
preloadCounters();
const servers = [await startOdradek('.')];
if (options.before) servers.push(await startOdradek(options.before));
servers.push(await BareWs.start());

const rows: { readonly part: Part; readonly server: Server; readonly figures: number[] }[] = [];
for (const part of parts) {
  const measured = await times(servers, part);
  for (const [index, server] of servers.entries()) {
    const [cpuUs = 0, ...others] = measured[index] ?? [];
    const [heapBytes = 0] = await countInside(server.pid, 'heap', () => round(server, part));
    const figures = [cpuUs, cpuUs / (measured.at(-1)?.[0] ?? 0), ...others, each(heapBytes) / 1000];
    rows.push({ part, server, figures });
  }
}
const details: string[] = [];
for (const { part, server, figures } of rows) {
  const calls = await countSystemCalls(server.pid, () => round(server, part));
  const tasks = await countInside(server.pid, 'tasks', () => round(server, part));
  figures.push(...tasks.map(each), each([...calls.values()].reduce((sum, count) => sum + count, 0)));
  const frequent = [...calls].filter(([, count]) => each(count) >= 0.1);
  const list = frequent.map(([name, count]) => `${name} ${each(count).toFixed(1)}`).join(', ');
  details.push(`${PARTS[part]}, ${server.name}: ${list}`);
}
const cells = rows.map(({ part, server, figures }) => [PARTS[part], server.name, ...figures.map(figureText)]);
console.log(`${markdownTable(['Per request', 'Server', ...TITLES], cells)}\n\n${details.join('\n')}`);
process.exit();
