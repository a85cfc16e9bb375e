/**
 * `make bench ONLY=first-add`: measures a fresh process up to its first acknowledged `add` to an existing queue, with a
 * password. It compares the built package on one node with BullMQ on Valkey. Requires micromamba.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { promisify } from 'node:util';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { startCluster } from '../../src/testing/index.ts';
import { Valkey } from '../counterparts/valkey.ts';
import { BULLMQ, bullMqProject } from './queues/systems.ts';

const RUNS = 7;
const ROUND_TRIPS_TARGET = 6;
/** Long enough for concurrent requests to share a round trip, and shorter than the client's `hedgeMs`. */
const DELAY_MS = 200;
const HOST = '127.0.0.1';
const USER = { username: 'alice', password: 'wonderland' };
const SECRET = 'known to the nodes alone';
const TITLES = { plain: '`add`', tracked: '`add` with `jobId`', backend: '`odradek/bullmq`', valkey: BULLMQ };

type Api = keyof typeof TITLES;
type CpuTime = { readonly importMs: number; readonly addMs: number };

/** Delays responses, and counts the longest chain of round trips over all connections, without TCP's handshake. */
class DelayingProxy {
  targetPort = 0;
  delayMs = 0;
  roundTrips = 0;
  readonly #server = createServer({ noDelay: true }, (client) => this.#forward(client));

  async listen(): Promise<number> {
    await once(this.#server.listen(0, HOST).unref(), 'listening');
    return (this.#server.address() as AddressInfo).port;
  }

  #forward(client: Socket): void {
    const server = connect({ port: this.targetPort, host: HOST, noDelay: true });
    let requested = 0;
    client.on('data', (chunk) => {
      requested = this.roundTrips + 1;
      server.write(chunk);
    });
    server.on('data', (chunk) => {
      const roundTrip = requested;
      setTimeout(() => {
        if (!client.writable) return;
        this.roundTrips = Math.max(this.roundTrips, roundTrip);
        client.write(chunk);
      }, this.delayMs);
    });
    client.on('error', () => {}).on('close', () => server.destroy());
    server.on('error', () => {}).on('close', () => client.destroy());
  }
}

async function requirePassword({ port }: Valkey): Promise<void> {
  const socket = connect(port, HOST);
  socket.write(`CONFIG SET requirepass ${USER.password}\r\n`);
  const response = String(await once(socket, 'data'));
  socket.destroy();
  if (!response.startsWith('+OK')) throw new Error(`Valkey responded ${response}`);
}

const packages = bullMqProject();
const proxy = new DelayingProxy();
const port = await proxy.listen();
// The node advertises the proxy, so that every connection of a client with default options passes through it.
const config = { advertisedPort: port, security: { loginRequired: true, clusterSecret: SECRET } };
await using cluster = await startCluster({ config });
const nodePort = Number(new URL(cluster.bootstrap).port);
proxy.targetPort = nodePort;
const owner = cluster.client({
  sasl: { username: 'bench', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' },
});
await owner.admin().setPassword(USER.username, USER.password);
await owner.close();
const valkey = await Valkey.start();
await requirePassword(valkey);

async function run(api: Api, delayMs = 0): Promise<CpuTime> {
  Object.assign(proxy, { targetPort: api === 'valkey' ? valkey.port : nodePort, delayMs, roundTrips: 0 });
  const args = ['test/bench/queues/first-add.mjs', JSON.stringify({ api, port, packages, ...USER })];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: 60_000 })).stdout);
}

const results: { api: Api; roundTrips: number; times: CpuTime[] }[] = [];
for (const api of Object.keys(TITLES) as Api[]) {
  // The first run creates the queue.
  await run(api);
  await run(api, DELAY_MS);
  results.push({ api, roundTrips: proxy.roundTrips, times: [] });
}
// The systems alternate, so that a slow phase of the machine affects all.
for (let round = 0; round < RUNS; round++) for (const { api, times } of results) times.push(await run(api));
await valkey.stop();

const median = (values: number[]) => Math.round(percentile(values, 0.5));
const rows = results.map(({ api, roundTrips, times }) => {
  const totals = times.map(({ importMs, addMs }) => Math.round(importMs + addMs));
  const spread = `${Math.min(...totals)} to ${Math.max(...totals)}`;
  return [TITLES[api], roundTrips, median(totals), spread, median(times.map(({ importMs }) => importMs))].map(
    String,
  );
});
console.log(markdownTable(['', 'Round trips', `CPU, ms (median of ${RUNS})`, 'Range', 'Import alone'], rows));
console.log(`\nTargets: at most ${ROUND_TRIPS_TARGET} round trips, and at most BullMQ's CPU time`);
