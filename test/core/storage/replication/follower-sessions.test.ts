/** Followers send only the partitions that changed, and the leader watches the rest. */

import { describe, expect, test } from 'vitest';
import type { FetchRequest, FetchResponse } from '../../../../src/core/protocol/messages/fetch.ts';
import { NEW_SESSION } from '../../../../src/core/storage/replication/follower-session.ts';
import { batch, errorOf, fetchRequest, partitionIn, SimCluster } from './support/sim-cluster.ts';

const requestedIn = ({ topics }: FetchRequest) =>
  topics.flatMap(({ partitions }) => partitions.map(({ partition }) => partition));
const returnedIn = ({ responses }: FetchResponse) =>
  responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex));

async function writtenInMs(cluster: SimCluster, partition: number) {
  const startMs = cluster.world.nowMs;
  expect(errorOf(await cluster.world.settle(cluster.produce(1, { partition })))).toBe('NONE');
  return cluster.world.nowMs - startMs;
}

describe('a follower of many partitions', () => {
  test('requests and receives only the partitions with new records', async () => {
    const cluster = await SimCluster.start({ partitions: 1500 });
    await cluster.run(1_000);
    await writtenInMs(cluster, 7);
    cluster.fetches.length = 0;
    for (const partition of [7, 1499, 7, 300]) expect(await writtenInMs(cluster, partition)).toBeLessThan(50);
    const mentioned = cluster.fetches.flatMap((each) => [
      ...requestedIn(each.request),
      ...returnedIn(each.response),
    ]);
    expect(mentioned).toEqual(expect.arrayContaining([7, 300, 1499]));
    // A few idle partitions may be due for a refresh.
    expect(new Set(mentioned).size).toBeLessThan(10);
  });

  test('rarely refreshes idle partitions, but stays in sync and learns their high watermarks', async () => {
    const cluster = await SimCluster.start({ partitions: 1500 });
    await writtenInMs(cluster, 0);
    cluster.fetches.length = 0;
    await cluster.run(24_000);
    const named = cluster.fetches
      .flatMap(({ request }) => requestedIn(request))
      .filter((index) => index === 9);
    // Each of the two followers refreshes the partition every two to three seconds.
    expect(named.length).toBeGreaterThanOrEqual(14);
    expect(named.length).toBeLessThanOrEqual(24);
    expect(cluster.partition(3).log?.highWatermark).toBe(1);
    const { partitionEpoch } = cluster.assignment(9);
    expect(await writtenInMs(cluster, 9)).toBeLessThan(50);
    await cluster.run(2_000);
    expect(cluster.assignment(9).partitionEpoch).toBe(partitionEpoch);
  });

  test('refreshes idle partitions a few hundred at a time', async () => {
    const cluster = await SimCluster.start({ partitions: 1500 });
    await cluster.run(2_000);
    cluster.fetches.length = 0;
    await cluster.run(6_000);
    expect(Math.max(...cluster.fetches.map(({ request }) => requestedIn(request).length))).toBe(250);
  });

  test('fetches the records of a lost response again', async () => {
    const cluster = await SimCluster.start({ partitions: 2000 });
    cluster.cut.add('1>2');
    const produced = cluster.produce(1, { partition: 5 });
    await cluster.run(10);
    cluster.cut.clear();
    // Wait for the request timeout, which expires before the partition's next regular refresh.
    await cluster.run(2_100);
    expect(cluster.partition(2, 5).log?.logEndOffset).toBe(1);
    expect(errorOf(await produced)).toBe('NONE');
  });

  // With a wait of 1 ms, each fetch outlasts the refresh interval, so every request lists all partitions.
  test.each([1000, 1])(
    'eventually receives records that did not fit into a response, despite a busy partition (wait: %i ms)',
    async (fetchWaitMsMax) => {
      const limits = { fetchBytesMax: batch(0).byteLength, fetchWaitMsMax, fetchBackoffMsMin: 1 };
      const cluster = await SimCluster.start({ partitions: 4, limits });
      cluster.fetches.length = 0;
      const order = [0, 0, 0, 1, 1, 1, 2, 2, 2, 3, 3, 3];
      const produced = order.map((partition) => cluster.produce(1, { partition }));
      await cluster.world.settle(Promise.all(produced), 200);
      const sent = cluster.fetches
        .filter(({ from }) => from === 2)
        .flatMap(({ response }) => response.responses.flatMap(({ partitions }) => partitions))
        .flatMap(({ partitionIndex, records }) => records.map(() => partitionIndex));
      expect(sent).toHaveLength(order.length);
      expect(sent.slice(0, 4).sort()).toEqual([0, 1, 2, 3]);
    },
  );
});

describe('the session at the leader', () => {
  /** Disconnects broker 3, so that the test can send fetches on its behalf. */
  async function setUp() {
    const cluster = await SimCluster.start({ limits: { replicaLagTimeMaxMs: 500 } });
    cluster.cut.add('3>1');
    await cluster.run(2_000);
    const replicaState = { replicaId: 3, replicaEpoch: cluster.broker(3).manager.brokerEpoch };
    const named = fetchRequest({
      offset: 0,
      epoch: cluster.assignment(0).leaderEpoch,
      maxWaitMs: 0,
      replicaState,
    });
    const fetch = (fields: Partial<FetchRequest>) =>
      cluster.world.settle(cluster.broker(1).manager.fetch({ ...named, ...fields }));
    const { sessionId = 0 } = await fetch({ sessionId: NEW_SESSION });
    return { cluster, fetch, continueSession: () => fetch({ sessionId, topics: [] }) };
  }

  test('is closed when the follower starts a new one', async () => {
    const { fetch, continueSession } = await setUp();
    expect(await continueSession()).toMatchObject({ errorCode: 0, responses: [] });
    await fetch({ sessionId: NEW_SESSION });
    expect(errorOf(await continueSession())).toBe('FETCH_SESSION_ID_NOT_FOUND');
  });

  test('is not kept for a follower whose release does not support sessions', async () => {
    const { cluster, fetch } = await setUp();
    expect((await fetch({})).sessionId).toBe(0);
    expect(cluster.partition(1).waiters.followerFetches.size).toBeLessThanOrEqual(1);
  });

  test('reports a new leader epoch even if the request omits the partition', async () => {
    const { cluster, continueSession } = await setUp();
    cluster.elect(2);
    expect(errorOf(partitionIn(await continueSession()))).toBe('FENCED_LEADER_EPOCH');
  });

  test('returns the producer snapshot if the records at the watched position were deleted', async () => {
    const { cluster, continueSession } = await setUp();
    await cluster.world.settle(cluster.produce(1, { bytes: batch(1, { id: 1, epoch: 0, sequence: 0 }) }));
    await cluster.world.settle(cluster.partition(1).log?.advanceLogStartOffset(1) ?? Promise.reject());
    const result = partitionIn(await continueSession());
    expect(errorOf(result)).toBe('OFFSET_OUT_OF_RANGE');
    expect(result.producerSnapshot?.byteLength).toBeGreaterThan(0);
  });
});

test('the leader reads nothing for a follower that has caught up, until there are records', async () => {
  const cluster = await SimCluster.start({ limits: { replicaLagTimeMaxMs: 500 } });
  cluster.cut.add('3>1');
  await cluster.run(2_000);
  const replicaState = { replicaId: 3, replicaEpoch: cluster.broker(3).manager.brokerEpoch };
  const epoch = cluster.assignment(0).leaderEpoch;
  const request = fetchRequest({ offset: 0, epoch, maxWaitMs: 1_000, replicaState });
  let reservations = 0;
  const fetch = () =>
    cluster.broker(1).manager.fetch(request, (bytesMax) => {
      reservations++;
      return bytesMax;
    });
  const waiting = fetch();
  expect(reservations).toBe(0);
  void cluster.produce(1);
  expect(partitionIn(await cluster.world.settle(waiting, 10)).records).toHaveLength(1);
  // The same position is now behind.
  expect(partitionIn(await cluster.world.settle(fetch(), 10)).records).toHaveLength(1);
});
