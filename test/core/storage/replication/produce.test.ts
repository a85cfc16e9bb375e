import { describe, expect, test } from 'vitest';
import { batch, errorOf, partitionIn, SimCluster, TOPIC } from './support/sim-cluster.ts';

describe('produce', () => {
  test('is not delayed by a slow truncation of another partition on a follower', async () => {
    const cluster = await SimCluster.start({ partitions: 2, minInSyncReplicas: 2 });
    await cluster.world.settle(Promise.all([0, 1].map((partition) => cluster.produce(1, { partition }))));
    // Make broker 3's log longer than broker 2's, so that it must truncate when broker 2 becomes leader.
    for (const link of ['1>2', '2>1']) cluster.cut.add(link);
    for (let i = 0; i < 3; i++) void cluster.produce(1, { acks: 0 });
    await cluster.run(1_000);
    expect(cluster.partition(3).log?.logEndOffset).toBe(4);
    cluster.world.node('n3').disk.latency.readMs = 1e6;
    cluster.powerLoss(1);
    await cluster.run(3_000);
    expect([cluster.leaderId(0), cluster.leaderId(1)]).toEqual([2, 2]);
    expect(cluster.partition(3).log?.logEndOffset).toBe(1);
    const before = cluster.world.nowMs;
    expect(errorOf(await cluster.world.settle(cluster.produce(2, { partition: 1 })))).toBe('NONE');
    expect(cluster.world.nowMs - before).toBeLessThan(1_000);
    cluster.world.node('n3').disk.latency.readMs = 1;
  });

  test('acks=all is acknowledged once every member of the ISR has it on disk', async () => {
    const cluster = await SimCluster.start({ minInSyncReplicas: 2 });
    const produced = await cluster.world.settle(cluster.produce(1));
    expect(errorOf(produced)).toBe('NONE');
    expect(produced.baseOffset).toBe(0);
    for (const id of [1, 2, 3]) expect(cluster.partition(id).log?.syncedOffset).toBe(1);
    await cluster.run(1_000);
    for (const id of [1, 2, 3]) expect(cluster.partition(id).log?.highWatermark).toBe(1);
  });

  test('acks=all has low latency even with more than a thousand idle partitions', async () => {
    const cluster = await SimCluster.start({ partitions: 1_200, minInSyncReplicas: 2 });
    await cluster.run(5_000);
    for (let i = 0; i < 3; i++) {
      const beforeMs = cluster.world.nowMs;
      expect(errorOf(await cluster.world.settle(cluster.produce(1)))).toBe('NONE');
      expect(cluster.world.nowMs - beforeMs).toBeLessThan(20);
    }
  });

  test('acks=1 waits only for the leader, and acks=0 does not wait', async () => {
    const cluster = await SimCluster.start();
    for (const id of [2, 3]) cluster.cut.add(`${id}>1`);
    expect(errorOf(await cluster.world.settle(cluster.produce(1, { acks: 0 })))).toBe('NONE');
    expect(errorOf(await cluster.world.settle(cluster.produce(1, { acks: 1 })))).toBe('NONE');
    expect(cluster.partition(1).log?.syncedOffset).toBe(2);
    expect(cluster.partition(1).log?.highWatermark).toBe(0);
  });

  test('acks=0 applies backpressure when the disk falls behind', async () => {
    const unwrittenBytesMax = batch(0).buffer.byteLength * 6;
    const cluster = await SimCluster.start({ logLimits: { tailCacheBytesMax: 0, unwrittenBytesMax } });
    cluster.world.node('n1').disk.latency.writeMs = 1_000;
    const done: number[] = [];
    const startMs = cluster.world.nowMs;
    const produced = Array.from({ length: 5 }, async () => {
      expect(errorOf(await cluster.produce(1, { acks: 0, timeoutMs: 60_000 }))).toBe('NONE');
      done.push(cluster.world.nowMs - startMs);
    });
    await cluster.world.settle(Promise.all(produced));
    expect(done[0]).toBe(0);
    expect(done.at(-1)).toBeGreaterThan(100);
  });

  test('lists the keyless records that a compacted topic rejects (KIP-467)', async () => {
    const cluster = await SimCluster.start({ logConfig: { isCompacted: true } });
    const rejected = await cluster.world.settle(cluster.produce(1));
    expect(errorOf(rejected)).toBe('INVALID_RECORD');
    expect(rejected.recordErrors).toMatchObject([{ batchIndex: 0 }]);
  });

  test('identifies the broker whose disk is full', async () => {
    const cluster = await SimCluster.start();
    cluster.world.node('n1').disk.capacityBytes = 0;
    await cluster.world.settle(cluster.produce(1, { acks: 0 }));
    await cluster.run(100);
    const rejected = await cluster.world.settle(cluster.produce(1));
    expect([errorOf(rejected), rejected.errorMessage]).toEqual([
      'KAFKA_STORAGE_ERROR',
      'broker 1: the disk is full (ENOSPC)',
    ]);
  });

  test('times out if followers do not replicate the records, and reports too few in-sync replicas', async () => {
    const cluster = await SimCluster.start({ minInSyncReplicas: 2 });
    for (const id of [2, 3]) cluster.cut.add(`${id}>1`);
    const before = cluster.world.nowMs;
    const slow = await cluster.world.settle(cluster.produce(1, { timeoutMs: 3_000 }));
    expect(errorOf(slow)).toBe('REQUEST_TIMED_OUT');
    expect(cluster.world.nowMs - before).toBe(3_000);
    const failing = cluster.produce(1, { timeoutMs: 20_000 });
    const tooFew = /^1 of 2 in-sync replicas required by min.insync.replicas; .* behind: broker 2, 3$/;
    const failed = await cluster.world.settle(failing);
    expect([errorOf(failed), failed.errorMessage]).toEqual([
      'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
      expect.stringMatching(tooFew),
    ]);
    expect(cluster.controllers[0]?.state.isr).toEqual([1]);
    const rejected = await cluster.world.settle(cluster.produce(1));
    expect([errorOf(rejected), rejected.errorMessage]).toEqual([
      'NOT_ENOUGH_REPLICAS',
      expect.stringMatching(tooFew),
    ]);
    expect(errorOf(await cluster.world.settle(cluster.produce(1, { acks: 1 })))).toBe('NONE');
  });

  test('a retry of an idempotent batch returns its first offset', async () => {
    const cluster = await SimCluster.start();
    const bytes = () => batch(7, { id: 5, epoch: 0, sequence: 0 });
    const first = await cluster.world.settle(cluster.produce(1, { bytes: bytes() }));
    const retry = await cluster.world.settle(cluster.produce(1, { bytes: bytes() }));
    expect([first.baseOffset, retry.baseOffset, errorOf(retry)]).toEqual([0, 0, 'NONE']);
    expect(await cluster.contents(1)).toHaveLength(1);
  });

  test('a deposed leader returns the new leader to both waiting and new requests', async () => {
    const cluster = await SimCluster.start();
    for (const id of [2, 3]) cluster.cut.add(`${id}>1`);
    const waiting = cluster.produce(1);
    cluster.elect(2);
    for (const response of [
      await cluster.world.settle(waiting),
      await cluster.world.settle(cluster.produce(1)),
    ]) {
      expect(errorOf(response)).toBe('NOT_LEADER_OR_FOLLOWER');
      expect(response.currentLeader).toEqual({ leaderId: 2, leaderEpoch: 2 });
    }
  });

  test('requests keep waiting if the same broker is leader in the next epoch', async () => {
    const cluster = await SimCluster.start();
    cluster.cut.add('2>1');
    const waiting = cluster.produce(1);
    await cluster.run(50);
    cluster.controllers[0]?.moveLeader(2);
    cluster.elect(1);
    cluster.cut.clear();
    expect(errorOf(await cluster.world.settle(waiting))).toBe('NONE');
  });

  test('a corrupt batch is rejected and nothing is appended', async () => {
    const cluster = await SimCluster.start();
    const bytes = batch(1);
    bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 1;
    expect(errorOf(await cluster.world.settle(cluster.produce(1, { bytes })))).toBe('CORRUPT_MESSAGE');
    expect(cluster.partition(1).log?.logEndOffset).toBe(0);
  });

  test('a broker whose session expired rejects clients but still serves followers (KAFKA-14296)', async () => {
    const cluster = await SimCluster.start();
    const parked = cluster.fetch(1, { offset: 0, maxWaitMs: 30_000 });
    await cluster.run(10);
    cluster.broker(1).manager.setFenced(true);
    const response = await cluster.world.settle(parked, 100);
    expect(errorOf(partitionIn(response))).toBe('NOT_LEADER_OR_FOLLOWER');
    expect(errorOf(await cluster.world.settle(cluster.produce(1, { acks: 1 })))).toBe(
      'NOT_LEADER_OR_FOLLOWER',
    );
    expect(errorOf(await cluster.broker(1).manager.listOffset(TOPIC, 0, -1))).toBe('NOT_LEADER_OR_FOLLOWER');
    cluster.broker(1).manager.setFenced(false);
    expect(errorOf(await cluster.world.settle(cluster.produce(1)))).toBe('NONE');
  });
});
