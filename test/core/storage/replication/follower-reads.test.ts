import { describe, expect, test } from 'vitest';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import type { FetchRequest } from '../../../../src/core/protocol/messages/fetch.ts';
import { SimCluster, type SimClusterOptions } from './support/sim-cluster.ts';

const LIMITS = { replicaLagTimeMaxMs: 500, fetchWaitMsMax: 200 };

/** Starts a cluster with broker 1 as leader and each broker in its own rack. */
const start = (options: SimClusterOptions = {}) =>
  SimCluster.start({ limits: LIMITS, rackOf: (id) => `r${id}`, ...options });

type FetchOptions = Partial<FetchRequest> & { offset: number; epoch?: number };

/** Fetches from a broker as a consumer in rack `r2`. */
async function fetched(cluster: SimCluster, id: number, requested: FetchOptions) {
  const request = { rackId: 'r2', maxWaitMs: 100, ...requested };
  const { responses } = await cluster.world.settle(cluster.fetch(id, request));
  const response = responses[0]?.partitions[0];
  if (!response) throw new Error('no response');
  const { errorCode, records, preferredReadReplica, highWatermark } = response;
  return {
    error: errorDefinition(errorCode).name,
    records: records.length,
    preferredReadReplica,
    highWatermark,
  };
}

describe('a consumer with a rack (KIP-392)', () => {
  test('is redirected to the follower in its rack, which serves committed records', async () => {
    const cluster = await start();
    for (let i = 0; i < 3; i++) await cluster.world.settle(cluster.produce(1));
    await cluster.run(2_000);
    const elsewhere = { error: 'NONE', records: 0, preferredReadReplica: 2, highWatermark: 3 };
    expect(await fetched(cluster, 1, { offset: 0 })).toEqual(elsewhere);
    expect(await fetched(cluster, 2, { offset: 0 })).toMatchObject({ error: 'NONE', highWatermark: 3 });
    expect((await fetched(cluster, 2, { offset: 0 })).records).toBeGreaterThan(0);
  });

  test('stays with the leader if the leader is in its rack or no in-sync follower is', async () => {
    const cluster = await start();
    await cluster.world.settle(cluster.produce(1));
    for (const rackId of ['', 'r1', 'r9'])
      expect(await fetched(cluster, 1, { offset: 0, rackId })).toMatchObject({
        preferredReadReplica: -1,
        records: 1,
      });
    cluster.cut.add('2>1');
    await cluster.world.settle(cluster.produce(1));
    await cluster.run(2_000);
    expect(await fetched(cluster, 1, { offset: 0 })).toMatchObject({ preferredReadReplica: -1 });
  });

  test('gets an up-to-date high watermark on its first fetch from the follower', async () => {
    const cluster = await start();
    for (let i = 0; i < 3; i++) await cluster.world.settle(cluster.produce(1));
    expect(cluster.partition(2).log?.highWatermark).toBeLessThan(3);
    const startMs = cluster.world.nowMs;
    expect(await fetched(cluster, 2, { offset: 0 })).toMatchObject({
      error: 'NONE',
      highWatermark: 3,
    });
    expect(cluster.world.nowMs - startMs).toBeLessThan(50);
  });

  test('receives a record from the follower as soon as it is committed', async () => {
    const cluster = await start();
    await cluster.world.settle(cluster.produce(1));
    await cluster.run(2_000);
    for (const offset of [1, 2, 3]) {
      const waiting = fetched(cluster, 2, { offset, maxWaitMs: 10_000 });
      const startMs = cluster.world.nowMs;
      await cluster.world.settle(cluster.produce(1));
      expect(await waiting).toMatchObject({ error: 'NONE', records: 1 });
      expect(cluster.world.nowMs - startMs).toBeLessThan(50);
    }
  });

  test('is sent back to the leader by a follower that cannot validate its position', async () => {
    const cluster = await start();
    await cluster.world.settle(cluster.produce(1));
    await cluster.run(2_000);
    const error = async (requested: FetchOptions) => (await fetched(cluster, 2, requested)).error;
    const epoch = cluster.controllers[0]?.state.leaderEpoch ?? 0;
    expect(await error({ offset: 0, epoch })).toBe('NONE');
    expect(await error({ offset: 0, epoch: epoch + 1 })).toBe('UNKNOWN_LEADER_EPOCH');
    expect(await error({ offset: 0, epoch: epoch - 1 })).toBe(epoch === 0 ? 'NONE' : 'FENCED_LEADER_EPOCH');
    expect(await error({ offset: 0, rackId: '' })).toBe('NOT_LEADER_OR_FOLLOWER');
    expect(await error({ offset: 2 })).toBe('OFFSET_NOT_AVAILABLE');
    expect((await fetched(cluster, 1, { offset: 2 })).error).toBe('OFFSET_OUT_OF_RANGE');
    cluster.broker(2).manager.setFenced(true);
    expect(await error({ offset: 0 })).toBe('NOT_LEADER_OR_FOLLOWER');
    cluster.broker(2).manager.setFenced(false);
    cluster.cut.add('2>1');
    await cluster.run(6_000);
    expect(await error({ offset: 0 })).toBe('OFFSET_NOT_AVAILABLE');
  });
});
