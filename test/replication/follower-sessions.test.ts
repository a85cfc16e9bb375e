/** Followers send only the partitions that changed, and the leader watches the rest. */

import { describe, expect, test } from 'vitest';
import type { FetchRequest, FetchResponse } from '../../src/protocol/messages/fetch.ts';
import { NEW_SESSION } from '../../src/replication/follower-session.ts';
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
  test('is sent those that were written, and names only these', async () => {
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

  test('names quiet ones seldom, yet stays in sync and hears of their high watermarks', async () => {
    const cluster = await SimCluster.start({ partitions: 1500 });
    await writtenInMs(cluster, 0);
    cluster.fetches.length = 0;
    await cluster.run(24_000);
    const named = cluster.fetches
      .flatMap(({ request }) => requestedIn(request))
      .filter((index) => index === 9);
    // Two followers, every two or three seconds.
    expect(named.length).toBeGreaterThanOrEqual(14);
    expect(named.length).toBeLessThanOrEqual(24);
    expect(cluster.partition(3).log?.highWatermark).toBe(1);
    const { partitionEpoch } = cluster.assignment(9);
    expect(await writtenInMs(cluster, 9)).toBeLessThan(50);
    await cluster.run(2_000);
    expect(cluster.assignment(9).partitionEpoch).toBe(partitionEpoch);
  });

  test('names them again a few hundred at a time', async () => {
    const cluster = await SimCluster.start({ partitions: 1500 });
    await cluster.run(2_000);
    cluster.fetches.length = 0;
    await cluster.run(6_000);
    expect(Math.max(...cluster.fetches.map(({ request }) => requestedIn(request).length))).toBe(250);
  });

  test('gets again what came with a response that was lost', async () => {
    const cluster = await SimCluster.start({ partitions: 2000 });
    cluster.cut.add('1>2');
    const produced = cluster.produce(1, { partition: 5 });
    await cluster.run(10);
    cluster.cut.clear();
    // The time of a request, which ends before the partition would be named again anyway.
    await cluster.run(2_100);
    expect(cluster.partition(2, 5).log?.logEndOffset).toBe(1);
    expect(errorOf(await produced)).toBe('NONE');
  });

  // In the second case, every fetch takes so long that the next one names all partitions again.
  test.each([1000, 1])(
    'is sent all that did not fit into an answer, a busy partition in turn (wait: %i ms)',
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
  /** Broker 3 is cut off, and the test fetches in its place. */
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

  test('ends when the follower begins another', async () => {
    const { fetch, continueSession } = await setUp();
    expect(await continueSession()).toMatchObject({ errorCode: 0, responses: [] });
    await fetch({ sessionId: NEW_SESSION });
    expect(errorOf(await continueSession())).toBe('FETCH_SESSION_ID_NOT_FOUND');
  });

  test('is not kept for a follower of a release that asks for none', async () => {
    const { cluster, fetch } = await setUp();
    expect((await fetch({})).sessionId).toBe(0);
    expect(cluster.partition(1).waiters.followerFetches.size).toBeLessThanOrEqual(1);
  });

  test('tells of a new leader epoch, though the partition was not named', async () => {
    const { cluster, continueSession } = await setUp();
    cluster.elect(2);
    expect(errorOf(partitionIn(await continueSession()))).toBe('FENCED_LEADER_EPOCH');
  });

  test('sends the producers along when the watched position was deleted meanwhile', async () => {
    const { cluster, continueSession } = await setUp();
    await cluster.world.settle(cluster.produce(1, { bytes: batch(1, { id: 1, epoch: 0, sequence: 0 }) }));
    await cluster.world.settle(cluster.partition(1).log?.advanceLogStartOffset(1) ?? Promise.reject());
    const result = partitionIn(await continueSession());
    expect(errorOf(result)).toBe('OFFSET_OUT_OF_RANGE');
    expect(result.producerSnapshot?.byteLength).toBeGreaterThan(0);
  });
});
