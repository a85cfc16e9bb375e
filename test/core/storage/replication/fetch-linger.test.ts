/** The fetch linger lets pipelined batches share fsyncs at the cost of a short delay. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { FetchLinger } from '../../../../src/core/storage/replication/fetch-linger.ts';
import { batch, errorOf, SimCluster, type SimClusterOptions } from './support/sim-cluster.ts';

const SYNC_MS = 8;
/** The round-trip time. */
const NETWORK_MS = 2;

async function withSlowSyncs(options: SimClusterOptions = {}) {
  const cluster = await SimCluster.start(options);
  await cluster.world.settle(cluster.produce(1));
  for (const id of cluster.brokers.keys()) cluster.world.node(`n${id}`).disk.latency.syncMs = SYNC_MS;
  await cluster.run(100);
  cluster.fetches.length = 0;
  return cluster;
}

/** Sends the given number of batches, each as soon as an in-flight batch is acknowledged. */
async function pipeline(cluster: SimCluster, inFlight: number, batches: number) {
  const { world } = cluster;
  const after = (ms: number) => new Promise<void>((resolve) => world.schedule(ms, 'producer', resolve));
  const lanes = Array.from({ length: inFlight }, async (_, lane) => {
    await after(lane * NETWORK_MS);
    for (let sent = 0; sent < batches / inFlight; sent++) {
      expect(errorOf(await cluster.produce(1))).toBe('NONE');
      await after(NETWORK_MS);
    }
  });
  await world.settle(Promise.all(lanes));
}

const cyclesOf = ({ fetches }: SimCluster, follower: number) =>
  fetches.filter(
    ({ from, response }) => from === follower && response.responses[0]?.partitions[0]?.records.length,
  ).length;

interface Cycle {
  readonly batches?: number;
  readonly bytes?: number;
  readonly cycleMs?: number;
  /** Batches that arrive while the follower is processing the response. */
  readonly lateBatches?: number;
  /** The commit time, relative to the follower's next fetch. By default, that fetch commits the batches. */
  readonly commitMs?: number;
  readonly arrivalsMs?: readonly number[];
}

/** Returns how long the next fetch lingers, in milliseconds. */
async function waitAfter(cycle: Cycle) {
  const { batches = 10, bytes = 1_000, cycleMs = 10, lateBatches = 0, commitMs, arrivalsMs = [] } = cycle;
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n1').platform;
  const waitsMs: number[] = [];
  const linger = new FetchLinger(clock, timers, () => waitsMs.push(world.nowMs - cycleMs));
  linger.sent(batches, bytes);
  linger.appended(lateBatches);
  world.schedule(cycleMs + (commitMs ?? 0), 'commit', () => linger.committed());
  world.schedule(cycleMs, 'fetch', () => linger.begin() || waitsMs.push(0));
  for (const atMs of arrivalsMs) world.schedule(cycleMs + atMs, 'batch', () => linger.appended(1));
  await world.settle(new Promise<void>((resolve) => world.schedule(2_000, 'end', resolve)));
  expect(waitsMs).toHaveLength(1);
  return waitsMs[0];
}

describe('linger', () => {
  test('replicates the in-flight requests of a producer in one fetch cycle instead of two', async () => {
    const cluster = await withSlowSyncs();
    await pipeline(cluster, 5, 200);
    expect(cyclesOf(cluster, 2)).toBeLessThan(55);
  });

  test('is notified of each response to a follower and of its commit', async () => {
    const cluster = await withSlowSyncs();
    const sent = vi.spyOn(FetchLinger.prototype, 'sent');
    const committed = vi.spyOn(FetchLinger.prototype, 'committed');
    onTestFinished(() => void vi.restoreAllMocks());
    const bytes = batch(1);
    await cluster.world.settle(cluster.produce(1, { bytes }));
    expect(sent.mock.calls.filter(([batches]) => batches > 0)).toEqual([2, 3].map(() => [1, bytes.length]));
    expect(new Set(committed.mock.contexts).size).toBe(2);
  });

  test('times out if no new batches follow the acknowledgement', async () => {
    const cluster = await withSlowSyncs();
    const burst = Promise.all(Array.from({ length: 8 }, () => cluster.produce(1)));
    await cluster.world.settle(burst);
    const startMs = cluster.world.nowMs;
    expect(errorOf(await cluster.world.settle(cluster.produce(1)))).toBe('NONE');
    expect(cluster.world.nowMs - startMs).toBeLessThan(50);
  });

  const LARGE = 2 ** 20;
  test.each<[string, Cycle, number]>([
    ['0 ms for a producer that waits for each response', { batches: 1, bytes: LARGE }, 0],
    ['0 ms for a single batch with a small backlog', { batches: 1, lateBatches: 2 }, 0],
    ['0 ms after an empty response', { batches: 0, lateBatches: 3 }, 0],
    ['for one more batch if there is a backlog', { batches: 1, lateBatches: 3, arrivalsMs: [2, 3] }, 2],
    ['0 ms where fetch cycles are very short', { cycleMs: 1.9 }, 0],
    ['half a fetch cycle', {}, 5],
    ['10 ms over a slow link', { cycleMs: 300 }, 10],
    ['half a fetch cycle from the commit on', { commitMs: 7 }, 12],
    ['a fetch cycle longer if a replica stalls', { commitMs: 1_000 }, 15],
    ['until nine of ten batches are replaced', { arrivalsMs: [1, 1, 1, 1, 2, 2, 2, 2, 3, 4] }, 3],
    ['no longer for small batches that keep coming', { arrivalsMs: [2, 4, 6] }, 5],
    ['two fetch cycles for the burst of a producer that is blocked', { bytes: LARGE }, 20],
    ['until that burst pauses', { bytes: LARGE, arrivalsMs: [8, 12] }, 17],
    ['no longer for a trickle', { bytes: LARGE, arrivalsMs: [4, 8, 12, 16, 19, 22] }, 20],
    ['for the commit, even if batches arrive earlier', { bytes: LARGE, commitMs: 9, arrivalsMs: [1] }, 14],
    ['half a fetch cycle with the rest of a burst', { bytes: LARGE, lateBatches: 2 }, 5],
    [
      'half a fetch cycle for a producer that kept sending',
      { bytes: LARGE, lateBatches: 3, arrivalsMs: [4] },
      5,
    ],
  ])('waits %s', async (_, cycle, expectedMs) => {
    expect(await waitAfter(cycle)).toBe(expectedMs);
  });
});

describe("the leader's own write", () => {
  test('is deferred until a follower fetches the records, for at most one tick', async () => {
    const cluster = await withSlowSyncs({ limits: { tickIntervalMs: 1_000 } });
    cluster.cut.add('2>1').add('3>1');
    await cluster.run(1_450);
    void cluster.produce(1);
    await cluster.run(200);
    expect(cluster.partition(1).log).toMatchObject({ logEndOffset: 2, syncedOffset: 1 });
    await cluster.run(1_000);
    expect(cluster.partition(1).log?.syncedOffset).toBe(2);
  });

  test.each([
    ['a producer uses acks=1', (cluster: SimCluster) => void cluster.produce(1, { acks: 1 })],
    ['the followers leave the ISR', (cluster: SimCluster) => [2, 3].map((id) => cluster.powerLoss(id))],
    ['another broker takes over', (cluster: SimCluster) => cluster.elect(2)],
  ])('starts immediately when %s', async (_, happen) => {
    const cluster = await withSlowSyncs({ limits: { tickIntervalMs: 60_000 } });
    cluster.cut.add('2>1').add('3>1').add('1>2');
    await cluster.run(1_450);
    void cluster.produce(1);
    happen(cluster);
    await cluster.run(200);
    expect(cluster.partition(1).log?.syncedOffset).toBeGreaterThanOrEqual(2);
  });
});
