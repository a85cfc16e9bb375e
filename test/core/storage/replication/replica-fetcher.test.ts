/** Tests the fetcher in isolation. It must keep fetching as long as any partition is eligible. */

import { expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import type { FetchRequest, FetchResponse } from '../../../../src/core/protocol/messages/fetch.ts';
import type { PartitionFollower } from '../../../../src/core/storage/replication/partition-follower.ts';
import { ReplicaFetcher } from '../../../../src/core/storage/replication/replica-fetcher.ts';
import { DEFAULT_REPLICATION_LIMITS } from '../../../../src/core/storage/replication/types.ts';

/**
 * Creates a fetcher and records the partitions in each of its requests. The first response contains a record
 * for partition 0.
 */
function setUp({ failures = 0, responseMs = 0, sessionId = 0 } = {}) {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers, logger } = world.node('follower').platform;
  const requested: number[][] = [];
  const fetchFrom = async (_: number, { topics, maxWaitMs }: FetchRequest): Promise<FetchResponse> => {
    const partitions = topics.flatMap((topic) => topic.partitions.map(({ partition }) => partition));
    requested.push(partitions);
    if (requested.length <= failures) throw new Error('no connection');
    const isFirst = requested.length === 1;
    if (!isFirst) await new Promise<void>((resolve) => timers.set(maxWaitMs + responseMs, resolve));
    const records = partitions.map((partitionIndex) => ({
      partitionIndex,
      errorCode: 0,
      divergingEpoch: { epoch: -1 },
      records: isFirst && partitionIndex === 0 ? [new Uint8Array(1)] : [],
    }));
    return {
      errorCode: 0,
      sessionId,
      responses: [{ topicId: 't', partitions: records }],
    } as unknown as FetchResponse;
  };
  const fetcher = new ReplicaFetcher({
    leaderId: 1,
    nodeId: 2,
    clock,
    timers,
    logger,
    fetchFrom,
    limits: DEFAULT_REPLICATION_LIMITS,
    brokerEpoch: () => 1,
    hasIdleFetches: () => false,
    onFailure: () => {},
    crash: (error) => {
      throw error;
    },
  });
  const follower = (partition: number, retryAtMs = () => 0) =>
    ({
      topicId: 't',
      partition,
      logStartOffset: 0,
      readers: { knownHighWatermark: () => undefined },
      get retryAtMs() {
        return retryAtMs();
      },
      position: () => ({ currentLeaderEpoch: 1, fetchOffset: 0, lastFetchedEpoch: -1 }),
      apply: (_: unknown, response: { readonly records: unknown[] }) => ({
        progressed: response.records.length > 0,
      }),
      synced: () => undefined,
    }) as unknown as PartitionFollower;
  return { world, clock, fetcher, requested, follower };
}

test('a partition whose backoff ends while the next fetch is being scheduled is still fetched', async () => {
  const { world, clock, fetcher, requested, follower } = setUp();
  let looks = 0;
  fetcher.add(follower(0, () => (looks++ === 0 ? clock.monotonicMs() + 1 : 0)));
  await world.run(world.nowMs + 100);
  expect(requested[0]).toEqual([0]);
  fetcher.stop();
});

test('without session support, each fetch lists all partitions, ending with those that returned records', async () => {
  const { world, fetcher, requested, follower } = setUp();
  for (const partition of [0, 1, 2]) fetcher.add(follower(partition));
  await world.run(world.nowMs + 100);
  expect(requested).toEqual([
    [0, 1, 2],
    [1, 2, 0],
  ]);
  fetcher.stop();
});

test('after a failure, only a few partitions are fetched until the leader responds', async () => {
  const { world, fetcher, requested, follower } = setUp({ failures: 2, sessionId: -2 });
  for (let partition = 0; partition < 3000; partition++) fetcher.add(follower(partition));
  await world.run(world.nowMs + 500);
  expect(requested.map(({ length }) => length)).toEqual([3000, 100, 100, 2900]);
  fetcher.stop();
});

test('idle partitions are refreshed in time even if fetches are slow', async () => {
  const { world, fetcher, requested, follower } = setUp({ responseMs: 1_000, sessionId: -2 });
  for (let partition = 0; partition < 3000; partition++) fetcher.add(follower(partition));
  await world.run(world.nowMs + DEFAULT_REPLICATION_LIMITS.replicaLagTimeMaxMs * 0.6);
  expect(new Set(requested.slice(1).flat()).size).toBe(3000);
  fetcher.stop();
});
