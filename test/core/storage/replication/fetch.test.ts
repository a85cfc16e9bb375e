import { describe, expect, test, vi } from 'vitest';
import {
  appendRestored,
  skippingBatches,
} from '../../../../src/core/storage/replication/restored-records.ts';
import { valuesIn } from '../log/support.ts';
import { batch, errorOf, fetchRequest, partitionIn, SimCluster, TOPIC } from './support/sim-cluster.ts';

describe('fetch', () => {
  test('a consumer waits for the high watermark, not for the log end', async () => {
    const cluster = await SimCluster.start();
    cluster.cut.add('2>1');
    const fetched = cluster.fetch(1, { offset: 0, maxWaitMs: 5_000 });
    const start = cluster.world.nowMs;
    void cluster.produce(1);
    await cluster.run(1_000);
    cluster.cut.clear();
    expect(partitionIn(await cluster.world.settle(fetched)).records).toHaveLength(1);
    expect(cluster.world.nowMs - start).toBeGreaterThan(1_000);
    expect(cluster.partition(1).waiters.consumerFetches.size).toBe(0);
  });

  test('a consumer gets only the records below the high watermark', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.cut.add('1>2');
    await cluster.world.settle(cluster.produce(1, { acks: 1 }));
    const { records } = partitionIn(await cluster.world.settle(cluster.fetch(1, { offset: 0 })));
    expect(valuesIn(records ?? [])).toEqual([[0, '0']]);
  });

  test('returns an empty response after maxWaitMs, or immediately if no wait is needed', async () => {
    const cluster = await SimCluster.start();
    const start = cluster.world.nowMs;
    expect(
      partitionIn(await cluster.world.settle(cluster.fetch(1, { offset: 0, maxWaitMs: 700 }))).records,
    ).toEqual([]);
    const respondedMs = cluster.world.nowMs;
    expect(respondedMs - start).toBeCloseTo(700);
    await cluster.world.settle(cluster.fetch(1, { offset: 0, maxWaitMs: 0 }));
    expect(cluster.world.nowMs).toBe(respondedMs);
  });

  test('a consumer with a small limit gets the record after skipped offsets, not their marker', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    const { log } = cluster.partition(1);
    if (log) appendRestored(log, skippingBatches(1, 100), log.latestEpoch);
    await cluster.world.settle(cluster.produce(1));
    const { records } = partitionIn(await cluster.world.settle(cluster.fetch(1, { offset: 1 }, () => 1)));
    expect(valuesIn(records ?? [])).toEqual([[100, '1']]);
  });

  test('waits for minBytes', async () => {
    const cluster = await SimCluster.start();
    const size = batch(1).byteLength;
    const fetched = cluster.fetch(1, { offset: 0, minBytes: 2 * size, maxWaitMs: 30_000 });
    await cluster.world.settle(cluster.produce(1));
    await cluster.run(1_000);
    expect(cluster.partition(1).waiters.consumerFetches.size).toBe(1);
    await cluster.world.settle(cluster.produce(1));
    expect(partitionIn(await cluster.world.settle(fetched, 10)).records.length).toBeGreaterThan(0);
  });

  test('does not repeatedly read from disk while waiting for minBytes', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.powerLoss(1);
    await cluster.restart(1);
    await cluster.run(1_000);
    cluster.elect(1);
    await cluster.run(2_000);
    let passes = 0;
    const size = batch(1).byteLength;
    const fetched = cluster.fetch(1, { offset: 0, minBytes: 2 * size, maxWaitMs: 30_000 }, (bytesMax) => {
      if (bytesMax > size) passes++;
      return bytesMax;
    });
    await cluster.run(1_000);
    expect(passes).toBeLessThanOrEqual(2);
    await cluster.world.settle(cluster.produce(1));
    expect(partitionIn(await cluster.world.settle(fetched, 100)).records).toHaveLength(2);
  });

  /** Parks a fetch, and wakes it with three records while its reads wait for the disk. */
  async function wokenDuringRead(fields: { minBytes?: number; maxWaitMs: number }) {
    const cluster = await SimCluster.start({ brokers: 1 });
    const fetched = cluster.fetch(1, { offset: 0, ...fields });
    const { log } = cluster.partition(1);
    if (!log) throw new Error('the leader has no log');
    const disk = Promise.withResolvers<void>();
    const read = log.read.bind(log);
    const reads = vi
      .spyOn(log, 'read')
      .mockImplementation((...args) => disk.promise.then(() => read(...args)));
    for (let count = 0; count < 3; count++) await cluster.world.settle(cluster.produce(1));
    await cluster.run(10);
    return { cluster, fetched, reads, endReads: disk.resolve };
  }

  test('new records do not start another read while a waiting fetch reads from disk', async () => {
    const minBytes = 3 * batch(1).byteLength;
    const { cluster, fetched, reads, endReads } = await wokenDuringRead({ minBytes, maxWaitMs: 30_000 });
    expect(reads).toHaveBeenCalledTimes(1);
    endReads();
    expect(partitionIn(await cluster.world.settle(fetched, 100)).records).toHaveLength(3);
    expect(reads).toHaveBeenCalledTimes(2);
  });

  test('a read that ends after the response releases its batches', async () => {
    const { cluster, fetched, reads, endReads } = await wokenDuringRead({ maxWaitMs: 1_000 });
    await cluster.run(1_000);
    expect(reads).toHaveBeenCalledTimes(2);
    const released = vi.spyOn(cluster.broker(1).logs.slabs, 'releaseAll');
    endReads();
    expect(partitionIn(await cluster.world.settle(fetched, 100)).records).toHaveLength(1);
    await cluster.run(10);
    expect(released.mock.calls.map(([batches]) => batches.length)).toEqual([3]);
  });

  test('a response is limited to its memory reservation, and is empty and immediate if none is granted', async () => {
    const cluster = await SimCluster.start();
    const size = batch(1).byteLength;
    for (let count = 0; count < 3; count++) await cluster.world.settle(cluster.produce(1));
    const reserved: number[] = [];
    const fetch = async (allowed: number) => {
      reserved.length = 0;
      const response = cluster.fetch(1, { offset: 0, minBytes: 1, maxWaitMs: 30_000 }, (bytesMax) => {
        reserved.push(bytesMax);
        return Math.min(bytesMax, allowed);
      });
      return partitionIn(await cluster.world.settle(response, 10)).records.reduce(
        (sum, part) => sum + part.length,
        0,
      );
    };
    expect(await fetch(2 * size)).toBe(2 * size);
    expect(reserved.at(-1)).toBe(2 * size);
    // The first batch is returned even if it exceeds the limit, or a large batch would block the consumer.
    expect(await fetch(1)).toBe(size);
    expect(await fetch(0)).toBe(0);
    expect(reserved.at(-1)).toBe(0);
    const parked: number[] = [];
    void cluster.fetch(1, { offset: 3, maxWaitMs: 30_000 }, (bytesMax) => {
      parked.push(bytesMax);
      return bytesMax;
    });
    // A parked fetch holds no memory reservation.
    expect(parked.at(-1)).toBe(0);
  });

  test('older and newer leader epochs get different errors', async () => {
    const cluster = await SimCluster.start();
    const at = async (id: number, epoch: number) =>
      errorOf(
        partitionIn(await cluster.world.settle(cluster.fetch(id, { offset: 0, epoch, maxWaitMs: 5_000 }))),
      );
    expect(await at(1, 0)).toBe('FENCED_LEADER_EPOCH');
    expect(await at(1, 2)).toBe('UNKNOWN_LEADER_EPOCH');
    expect(await at(2, 1)).toBe('NOT_LEADER_OR_FOLLOWER');
    const unknown = fetchRequest({ offset: 0 });
    (unknown.topics[0] as { topicId: string }).topicId = 'BBBBBBBBBBBBBBBBBBBBBB';
    expect(errorOf(partitionIn(await cluster.broker(1).manager.fetch(unknown)))).toBe(
      'NOT_LEADER_OR_FOLLOWER',
    );
  });

  test('a partition whose leader has stale metadata does not delay other partitions on that broker', async () => {
    const cluster = await SimCluster.start({ partitions: 2, clockCreeps: true });
    cluster.elect(2);
    await cluster.run(1000);
    const since = cluster.fetches.length;
    cluster.controllers[1]?.moveLeader(2);
    cluster.publish([1, 3]);
    await cluster.run(400);
    const requested = () =>
      cluster.fetches
        .slice(since)
        .filter(({ from, to }) => from === 3 && to === 2)
        .map(({ request: { topics, maxWaitMs } }) => [topics[0]?.partitions.length ?? 0, maxWaitMs]);
    // The fetch keeps waiting on the healthy partition, but only until the rejected partition's backoff ends.
    expect(requested()).toContainEqual([0, 5]);
    cluster.publish();
    await cluster.run(2000);
    expect(requested().at(-1)).toEqual([2, 1000]);
  });

  test('an offset outside the log is an error, one between high watermark and log end is not', async () => {
    const cluster = await SimCluster.start();
    for (const id of [2, 3]) cluster.cut.add(`${id}>1`);
    await cluster.world.settle(cluster.produce(1, { acks: 1 }));
    const at = async (offset: number) =>
      partitionIn(await cluster.world.settle(cluster.fetch(1, { offset, maxWaitMs: 0 })));
    expect(errorOf(await at(2))).toBe('OFFSET_OUT_OF_RANGE');
    expect(errorOf(await at(1))).toBe('NONE');
    expect((await at(0)).records).toEqual([]);
  });

  test('a deposed leader with stale metadata does not report a valid offset as lost', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.controllers[0]?.moveLeader(2);
    cluster.publish([2, 3]);
    await cluster.world.settle(cluster.produce(2, { acks: 1 }));
    await cluster.world.settle(cluster.produce(2, { acks: 1 }));
    const from = async (id: number, lastFetchedEpoch: number) => {
      const request = fetchRequest({ offset: 3, epoch: id, maxWaitMs: 0 });
      Object.assign(request.topics[0]?.partitions[0] ?? {}, { lastFetchedEpoch });
      return partitionIn(await cluster.world.settle(cluster.broker(id).manager.fetch(request)));
    };
    for (const epoch of [-1, 2]) {
      expect(errorOf(await from(1, epoch))).toBe('NOT_LEADER_OR_FOLLOWER');
      expect(errorOf(await from(2, epoch))).toBe('NONE');
    }
  });

  test('a deposed leader with stale metadata does not report a newer epoch as unknown', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.controllers[0]?.moveLeader(2);
    cluster.publish([2, 3]);
    await cluster.world.settle(cluster.produce(2, { acks: 1 }));
    const endOf = async (id: number, epoch: number) =>
      await cluster.world.settle(
        Promise.resolve(cluster.broker(id).manager.offsetForLeaderEpoch(TOPIC, 0, epoch)),
      );
    expect(errorOf(await endOf(1, 2))).toBe('NOT_LEADER_OR_FOLLOWER');
    expect(await endOf(1, 1)).toMatchObject({ errorCode: 0, leaderEpoch: 1, endOffset: 1 });
    expect(await endOf(2, 2)).toMatchObject({ errorCode: 0, leaderEpoch: 2, endOffset: 2 });
  });

  test('a consumer whose last epoch was truncated entirely gets the end offset of the previous epoch', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.elect(2);
    await cluster.run(500);
    for (const link of ['1>2', '3>2', '2>1', '2>3']) cluster.cut.add(link);
    await cluster.world.settle(cluster.produce(2, { acks: 1 }));
    cluster.elect(1);
    const end = cluster.broker(1).manager.offsetForLeaderEpoch(TOPIC, 0, 2);
    const response = await cluster.world.settle(Promise.resolve(end));
    expect(response).toMatchObject({ errorCode: 0, leaderEpoch: 1, endOffset: 1 });
  });

  test('beyond parkedFetchesMax a fetch completes immediately', async () => {
    const cluster = await SimCluster.start({ limits: { parkedFetchesMax: 3 } });
    const parked = Array.from({ length: 4 }, () => cluster.fetch(1, { offset: 0, maxWaitMs: 30_000 }));
    const start = cluster.world.nowMs;
    await cluster.world.settle(Promise.race(parked));
    expect(cluster.world.nowMs).toBe(start);
  });

  test('a consumer that read truncated records gets the diverging epoch (KIP-320)', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    cluster.elect(2);
    await cluster.run(100);
    await cluster.world.settle(cluster.produce(2));
    const request = fetchRequest({ offset: 2, maxWaitMs: 0 });
    Object.assign(request.topics[0]?.partitions[0] ?? {}, { lastFetchedEpoch: 1 });
    const response = partitionIn(await cluster.world.settle(cluster.broker(2).manager.fetch(request)));
    expect(response).toMatchObject({ errorCode: 0, divergingEpoch: { epoch: 1, endOffset: 1 } });
    expect(cluster.broker(2).manager.offsetForLeaderEpoch(TOPIC, 0, 1)).toMatchObject({
      leaderEpoch: 1,
      endOffset: 1,
    });
  });
});
