import { describe, expect, test } from 'vitest';
import { batch, errorOf, SimCluster, TOPIC } from './support/sim-cluster.ts';

describe('offsets', () => {
  test('the latest offset has the epoch of the last record, even if the current epoch has no records', async () => {
    const cluster = await SimCluster.start();
    const elect = async (id: number) => {
      cluster.elect(id);
      await cluster.run(2_000);
    };
    expect(await cluster.broker(1).manager.listOffset(TOPIC, 0, -1)).toMatchObject({ leaderEpoch: -1 });
    await cluster.world.settle(cluster.produce(1));
    await elect(2);
    const { offset, leaderEpoch } = await cluster.broker(2).manager.listOffset(TOPIC, 0, -1);
    await elect(3);
    await cluster.world.settle(cluster.produce(3));
    const end = cluster.broker(3).manager.offsetForLeaderEpoch(TOPIC, 0, leaderEpoch);
    expect(end).toMatchObject({ leaderEpoch, endOffset: offset });
  });

  test('the latest offset is unknown until the high watermark reached the epoch (KIP-207)', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    for (const id of [1, 3]) cluster.cut.add(`${id}>2`);
    cluster.elect(2);
    await cluster.run(1);
    const { manager } = cluster.broker(2);
    const early = await manager.listOffset(TOPIC, 0, -1);
    expect(errorOf(early)).toBe('OFFSET_NOT_AVAILABLE');
    cluster.cut.clear();
    await cluster.run(6_000);
    expect(await manager.listOffset(TOPIC, 0, -1)).toMatchObject({ errorCode: 0, offset: 1, leaderEpoch: 1 });
    expect(await manager.listOffset(TOPIC, 0, -2)).toMatchObject({ errorCode: 0, offset: 0 });
    expect(await cluster.world.settle(manager.listOffset(TOPIC, 0, 500))).toMatchObject({
      offset: 0,
      timestamp: 1_000,
    });
    expect(await cluster.world.settle(manager.listOffset(TOPIC, 0, 5_000))).toMatchObject({
      errorCode: 0,
      offset: -1,
    });
  });
});

describe('roles', () => {
  test('assumes no role before the broker is registered, because its metadata may be stale', async () => {
    const cluster = new SimCluster();
    await cluster.open(1);
    cluster.publish();
    await cluster.run(1_000);
    expect(cluster.partition(1).state).toBe('opening');
    cluster.broker(1).manager.setBrokerEpoch(1);
    await cluster.run(100);
    expect(cluster.partition(1).state).toBe('leader');
  });

  test('a leader change takes effect immediately, even while a fetch is waiting at the old leader', async () => {
    const cluster = await SimCluster.start({ limits: { fetchWaitMsMax: 30_000 } });
    cluster.elect(2);
    const produced = cluster.produce(2);
    const start = cluster.world.nowMs;
    expect(errorOf(await cluster.world.settle(produced))).toBe('NONE');
    expect(cluster.world.nowMs - start).toBeLessThan(50);
  });

  test('a deposed leader does not count toward a commit before its own records are on disk', async () => {
    const cluster = await SimCluster.start();
    cluster.world.node('n1').disk.latency.syncMs = 1e9;
    void cluster.produce(1);
    await cluster.run(100);
    cluster.elect(2);
    await cluster.run(1_000);
    const [deposed, leader] = [1, 2].map((id) => cluster.partition(id).log);
    expect([deposed?.logEndOffset, deposed?.syncedOffset]).toEqual([1, 0]);
    expect([leader?.logEndOffset, leader?.highWatermark]).toEqual([1, 0]);
  });

  test('a follower that needs two truncations commits nothing after the first (KAFKA-14704)', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    for (const link of ['1>2', '1>3', '2>1', '3>1']) cluster.cut.add(link);
    // Broker 1 writes offset 1 in epoch 1 and offset 2 in epoch 3. The others have both from epoch 2.
    for (const leaderId of [1, 2, 2, 1]) {
      cluster.elect(leaderId);
      await cluster.run(100);
      void cluster.produce(leaderId);
      await cluster.run(100);
    }
    cluster.elect(2);
    cluster.controllers[0]?.fence(1);
    cluster.publish();
    await cluster.run(3_000);
    expect(cluster.partition(2).log?.highWatermark).toBe(3);

    const { log } = cluster.partition(1);
    cluster.cut.clear();
    await cluster.world.runUntil(() => log?.logEndOffset === 2, 5_000);
    cluster.cut.add('1>2');
    await cluster.run(100);
    expect([log?.logEndOffset, log?.latestEpoch]).toEqual([2, 1]);
    expect(log?.highWatermark).toBe(1);
  });

  test('an unassigned replica keeps its log until it is explicitly removed', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    const { manager, logs } = cluster.broker(2);
    const { partitionEpoch, ...rest } = cluster.assignment(0);
    const unassigned = { ...rest, replicas: [1, 3], isr: [1, 3], partitionEpoch: partitionEpoch + 1 };
    await manager.applyAssignments({ changed: [unassigned], removed: [] });
    await cluster.run(100);
    expect(logs.get(TOPIC, 0)?.logEndOffset).toBe(1);
    await cluster.world.settle(
      manager.applyAssignments({ changed: [], removed: [{ topicId: TOPIC, partition: 0 }] }),
    );
    expect(logs.get(TOPIC, 0)).toBeUndefined();
    expect(manager.partition(TOPIC, 0)).toBeUndefined();
  });

  test('replaying old metadata at startup keeps the log of a replica that was removed and added back', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    const assignment = cluster.assignment(0);
    cluster.powerLoss(2);
    const { manager, logs } = await cluster.open(2);
    const removed = [{ topicId: TOPIC, partition: 0 }];
    await cluster.world.settle(manager.applyAssignments({ changed: [assignment], removed: [] }));
    await cluster.world.settle(manager.applyAssignments({ changed: [], removed }));
    expect(manager.partition(TOPIC, 0)).toBeUndefined();
    await cluster.restart(2);
    expect(logs.get(TOPIC, 0)?.logEndOffset).toBe(1);
  });

  test('a replica that restarts its log receives the producer states of deleted records', async () => {
    const cluster = await SimCluster.start({ limits: { replicaLagTimeMaxMs: 500 } });
    cluster.cut.add('3>1');
    const bytes = (sequence: number) => batch(sequence, { id: 5, epoch: 0, sequence });
    for (const sequence of [0, 1]) await cluster.world.settle(cluster.produce(1, { bytes: bytes(sequence) }));
    await cluster.world.settle(cluster.partition(1).log?.advanceLogStartOffset(2) ?? Promise.reject());
    await cluster.world.settle(cluster.produce(1, { bytes: bytes(2) }));
    cluster.cut.clear();
    await cluster.run(5_000);
    expect(cluster.partition(3).log?.logStartOffset).toBe(2);
    cluster.powerLoss(3);
    await cluster.restart(3);
    await cluster.run(5_000);
    cluster.elect(3);
    for (const sequence of [1, 2, 3]) {
      const produced = await cluster.world.settle(cluster.produce(3, { bytes: bytes(sequence) }));
      expect([errorOf(produced), produced.baseOffset]).toEqual(['NONE', sequence]);
    }
  });

  test('a new replica of many partitions receives their producer snapshots over several fetches', async () => {
    const fetchBytesMax = 2_000;
    const limits = { fetchBytesMax, replicaLagTimeMaxMs: 500 };
    const cluster = await SimCluster.start({ partitions: 8, limits });
    cluster.cut.add('3>1');
    for (const partition of cluster.controllers.keys()) {
      for (let id = 0; id < 30; id++) {
        const bytes = batch(id, { id, epoch: 0, sequence: 0 });
        await cluster.world.settle(cluster.produce(1, { partition, bytes }));
      }
      const { log } = cluster.partition(1, partition);
      await cluster.world.settle(log?.advanceLogStartOffset(30) ?? Promise.reject());
    }
    cluster.fetches.length = 0;
    cluster.cut.clear();
    await cluster.run(10_000);
    for (const partition of cluster.controllers.keys())
      expect(cluster.partition(3, partition).log?.logStartOffset).toBe(30);
    const sizes = cluster.fetches.map(({ response }) =>
      response.responses
        .flatMap(({ partitions }) => partitions)
        .reduce((sum, { producerSnapshot }) => sum + (producerSnapshot?.byteLength ?? 0), 0),
    );
    expect(Math.max(...sizes)).toBeLessThan(2 * fetchBytesMax);
  });

  test('close completes all waiting requests', async () => {
    const cluster = await SimCluster.start();
    for (const id of [2, 3]) cluster.cut.add(`${id}>1`);
    const produced = cluster.produce(1);
    const fetched = cluster.fetch(1, { offset: 0, maxWaitMs: 30_000 });
    await cluster.run(10);
    cluster.broker(1).manager.close();
    expect(errorOf(await cluster.world.settle(produced, 10))).toBe('NOT_LEADER_OR_FOLLOWER');
    await cluster.world.settle(fetched, 10);
  });
});
