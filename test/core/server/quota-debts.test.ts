/** A client gains nothing by large requests, by ignoring throttle times or by reconnecting. */
import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { batch, errorName, fetchOf, produceOf } from './support/kafka-listener.ts';

const QUOTA = 5000;
const RUN_MS = 120_000;
const ALLOWED_BYTES = (QUOTA * RUN_MS) / 1000;

async function start(quotas: Record<string, number>) {
  const world = new SimWorld({ seed: 1 });
  const nodes = new SimCluster(world, 1);
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', nodes.bootstrap).client().admin();
  await world.settle(
    admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1, configs: { 'retention.ms': '-1' } }),
  );
  await world.settle(admin.alterQuotas({ clientId: 'greedy' }, quotas));
  const { network: dialer, clock, timers } = world.node('client').platform;
  const connect = (clientId = 'greedy') =>
    new RpcClient({
      dialer,
      clock,
      timers,
      url: nodes.bootstrap[0] ?? '',
      clientId,
      requestTimeoutMs: 2 * RUN_MS,
    });
  /** Repeats a call on each of several connections. Returns the bytes that each has moved. */
  const run = async (
    connections: number,
    reconnects: boolean,
    call: (client: RpcClient) => Promise<number>,
  ) => {
    const endMs = world.nowMs + RUN_MS;
    const totals = Array.from({ length: connections }, () => ({ bytes: 0 }));
    const loop = async (total: { bytes: number }) => {
      for (let client = connect(); world.nowMs < endMs;) {
        total.bytes += await call(client);
        if (!reconnects) continue;
        client.close();
        await new Promise<void>((resolve) => timers.set(500, resolve));
        client = connect();
      }
    };
    for (const total of totals) void loop(total);
    await world.run(endMs);
    return totals.map(({ bytes }) => bytes);
  };
  return { world, connect, run };
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

test.each([
  { how: 'large fetches', batchBytes: 1000, maxBytes: 2 ** 20, connections: 1, reconnects: false },
  {
    how: 'batches far beyond the window',
    batchBytes: 150_000,
    maxBytes: 2 ** 20,
    connections: 1,
    reconnects: false,
  },
  { how: 'a limit of zero bytes', batchBytes: 150_000, maxBytes: 0, connections: 1, reconnects: false },
  { how: 'new connections', batchBytes: 20_000, maxBytes: 2 ** 20, connections: 1, reconnects: true },
  { how: 'three connections', batchBytes: 20_000, maxBytes: 2 ** 20, connections: 3, reconnects: false },
])(
  'a consumer reads at its quota despite $how',
  async ({ batchBytes, maxBytes, connections, reconnects }) => {
    const { world, connect, run } = await start({ consumer_byte_rate: QUOTA });
    const producer = connect('producer');
    for (let bytes = 0; bytes < 100_000; bytes += batchBytes)
      await world.settle(producer.call(Produce, produceOf('t', [batch(['x'.repeat(batchBytes)])])));
    let largest = 0;
    const totals = await run(connections, reconnects, async (client) => {
      const { responses } = await client.call(Fetch, fetchOf('t', 0, { maxBytes }));
      const bytes = Buffer.concat(responses[0]?.partitions[0]?.records ?? []).length;
      largest = Math.max(largest, bytes);
      return bytes;
    });
    expect(largest).toBeLessThanOrEqual(Math.max(QUOTA, batchBytes + 100));
    expect(sum(totals)).toBeLessThanOrEqual(ALLOWED_BYTES + QUOTA + largest);
    expect(Math.min(...totals)).toBeGreaterThan((0.8 * ALLOWED_BYTES) / connections);
  },
);

test.each([
  { how: 'large requests', batchBytes: 150_000, connections: 1, reconnects: false },
  { how: 'new connections', batchBytes: 20_000, connections: 1, reconnects: true },
  { how: 'three connections', batchBytes: 10_000, connections: 3, reconnects: false },
])('a producer writes at its quota despite $how', async ({ batchBytes, connections, reconnects }) => {
  const { run } = await start({ producer_byte_rate: QUOTA });
  const records = batch(['x'.repeat(batchBytes)]);
  const totals = await run(connections, reconnects, async (client) => {
    const { responses } = await client.call(Produce, { ...produceOf('t', [records]), timeoutMs: 30_000 });
    return responses[0]?.partitionResponses[0]?.errorCode === 0 ? records.length : 0;
  });
  expect(sum(totals)).toBeLessThanOrEqual(ALLOWED_BYTES + QUOTA + records.length);
  expect(Math.min(...totals)).toBeGreaterThan((0.8 * ALLOWED_BYTES) / connections);
});

test('a produce request that would wait beyond its timeout is rejected with the name of the quota', async () => {
  const { world, connect } = await start({ producer_byte_rate: QUOTA });
  const request = produceOf('t', [batch(['x'.repeat(100 * QUOTA)])]);
  await world.settle(connect().call(Produce, request));
  const { responses, throttleTimeMs } = await world.settle(connect().call(Produce, request));
  const [partition] = responses[0]?.partitionResponses ?? [];
  expect([errorName(partition?.errorCode), throttleTimeMs]).toEqual(['REQUEST_TIMED_OUT', 10_000]);
  expect(partition?.errorMessage).toContain('producer_byte_rate=5000');
});
