/** A leader and its followers share rounds of syncs, and wait only a little for that. */

import { describe, expect, test, vi } from 'vitest';
import { Gathering } from '../../src/replication/gathering.ts';
import { errorOf, SimCluster, type SimClusterOptions } from './support/sim-cluster.ts';

const SYNC_MS = 8;
/** There and back. */
const NETWORK_MS = 2;

async function withSlowSyncs(options: SimClusterOptions = {}) {
  const cluster = await SimCluster.start(options);
  await cluster.world.settle(cluster.produce(1));
  for (const id of cluster.brokers.keys()) cluster.world.node(`n${id}`).disk.latency.syncMs = SYNC_MS;
  await cluster.run(100);
  cluster.fetches.length = 0;
  return cluster;
}

/** Sends so many batches, each as soon as one of those in flight is acknowledged. */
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

const roundsOf = ({ fetches }: SimCluster, follower: number) =>
  fetches.filter(
    ({ from, response }) => from === follower && response.responses[0]?.partitions[0]?.records.length,
  ).length;

describe('gathering', () => {
  test('takes the requests that a producer has in flight in one round, not in two', async () => {
    const cluster = await withSlowSyncs();
    await pipeline(cluster, 5, 200);
    expect(roundsOf(cluster, 2)).toBeLessThan(55);
  });

  test.each([
    ['a producer that waits for each answer', 1, 20, []],
    ['anybody where rounds are very short', 5, 1.9, []],
    ['others for more than half a round', 5, 9, [4]],
    ['others for long over a slow link', 5, 300, [10]],
  ])('does not hold up %s', (_, batches, roundMs, waitsMs) => {
    const set = vi.fn((_delayMs: number) => ({ timer: 1 }));
    const gathering = new Gathering({ set, clear: vi.fn(), soon: vi.fn() }, vi.fn());
    gathering.sent(batches, 1_000);
    expect(gathering.begin(1_000 + roundMs)).toBe(waitsMs.length > 0);
    expect(set.mock.calls.map(([delayMs]) => delayMs)).toEqual(waitsMs);
  });

  test('ends as soon as three of four batches are replaced', () => {
    const onOver = vi.fn();
    const gathering = new Gathering({ set: () => ({ timer: 1 }), clear: vi.fn(), soon: vi.fn() }, onOver);
    gathering.sent(4, 0);
    gathering.begin(10);
    gathering.appended(2);
    expect(onOver).not.toHaveBeenCalled();
    gathering.appended(1);
    gathering.appended(1);
    expect(onOver).toHaveBeenCalledOnce();
  });

  test('ends by itself when nothing replaces what was acknowledged', async () => {
    const cluster = await withSlowSyncs();
    const burst = Promise.all(Array.from({ length: 8 }, () => cluster.produce(1)));
    await cluster.world.settle(burst);
    const startMs = cluster.world.nowMs;
    expect(errorOf(await cluster.world.settle(cluster.produce(1)))).toBe('NONE');
    expect(cluster.world.nowMs - startMs).toBeLessThan(50);
  });
});

describe("the leader's own write", () => {
  test('waits until a follower is sent the records, but no longer than a tick', async () => {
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
    ['a producer asks for this disk alone', (cluster: SimCluster) => void cluster.produce(1, { acks: 1 })],
    ['the followers leave the ISR', (cluster: SimCluster) => [2, 3].map((id) => cluster.powerLoss(id))],
    ['another broker takes over', (cluster: SimCluster) => cluster.elect(2)],
  ])('begins at once when %s', async (_, happen) => {
    const cluster = await withSlowSyncs({ limits: { tickIntervalMs: 60_000 } });
    cluster.cut.add('2>1').add('3>1').add('1>2');
    await cluster.run(1_450);
    void cluster.produce(1);
    happen(cluster);
    await cluster.run(200);
    expect(cluster.partition(1).log?.syncedOffset).toBeGreaterThanOrEqual(2);
  });
});
