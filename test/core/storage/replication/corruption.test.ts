import { describe, expect, test } from 'vitest';
import { ERROR_CODE, errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import { SimCluster, TOPIC } from './support/sim-cluster.ts';

/** Flips a bit in the first record of a broker's log. */
function corrupt(cluster: SimCluster, id: number): void {
  const { disk } = cluster.world.node(`n${id}`);
  const path = [...disk.files().keys()].find((file) => file.includes(TOPIC) && file.endsWith('.log'));
  if (path === undefined) throw new Error('no segment to corrupt');
  disk.rot(path, 65);
}

async function withRecords(options: ConstructorParameters<typeof SimCluster>[0]): Promise<SimCluster> {
  const cluster = await SimCluster.start(options);
  for (let i = 0; i < 5; i++) await cluster.world.settle(cluster.produce(1));
  await cluster.run(10_000);
  return cluster;
}

describe('a replica whose log is corrupt', () => {
  test('is rebuilt from its leader once it is out of the ISR, and joins again', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.powerLoss(2);
    corrupt(cluster, 2);
    await cluster.restart(2);
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 3]);
    await cluster.run(5_000);
    expect(cluster.world.log.some(({ message }) => message === 'Rebuilding the replica')).toBe(true);
    expect(cluster.partition(2).state).toBe('follower');
    expect(cluster.broker(2).manager.corruptReplicas()).toEqual([]);
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 2, 3]);
    expect(await cluster.contents(2)).toEqual(await cluster.contents(1));
  });

  test('is detected as soon as its broker assumes roles, in time for the heartbeat that unfences it', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.powerLoss(2);
    corrupt(cluster, 2);
    const { manager } = await cluster.open(2);
    cluster.publish();
    expect(manager.corruptReplicas()).toEqual([]);
    manager.setBrokerEpoch(2);
    expect(manager.corruptReplicas()).toEqual([{ topicId: TOPIC, partition: 0 }]);
  });

  test('is not discarded until the metadata marks it corrupt, or its old fetches could put an empty log in the ISR', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.isCorruptionKnown = false;
    cluster.powerLoss(2);
    corrupt(cluster, 2);
    await cluster.restart(2);
    await cluster.run(5_000);
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 3]);
    expect(cluster.partition(2).state).toBe('corrupt');
    cluster.isCorruptionKnown = true;
    await cluster.run(5_000);
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 2, 3]);
  });

  test('keeps its log while it is eligible for election', async () => {
    const cluster = await withRecords({ brokers: 2, minInSyncReplicas: 2 });
    cluster.powerLoss(2);
    corrupt(cluster, 2);
    await cluster.restart(2);
    await cluster.run(5_000);
    expect(cluster.controllers[0]?.state).toMatchObject({ isr: [1], elr: [2] });
    expect(cluster.partition(2).state).toBe('corrupt');
    expect(cluster.broker(2).logs.get(TOPIC, 0)?.failed).toBe('corrupt');
  });

  test('is not truncated to its valid prefix, which would leave it in the ISR without acknowledged records', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.powerLoss(2);
    await cluster.restart(2);
    await cluster.run(1_000);
    const [controller] = cluster.controllers;
    cluster.elect(2);
    await cluster.run(500);
    for (const link of ['1>2', '3>2', '2>1', '2>3']) cluster.cut.add(link);
    void cluster.produce(2, { acks: 1 });
    await cluster.run(500);
    cluster.cut.clear();
    corrupt(cluster, 2);
    // A consumer's read finds the corruption after the broker becomes a follower, just before it would
    // truncate.
    const read = Promise.resolve(cluster.partition(2).log?.read(0, 1, 1));
    cluster.elect(1);
    await expect(cluster.world.settle(read)).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
    expect(cluster.partition(2).state).toBe('follower');
    await cluster.run(1_000);
    expect(controller?.state.isr).toContain(2);
    expect(cluster.partition(2).state).toBe('corrupt');
    expect(cluster.broker(2).manager.corruptReplicas()).toHaveLength(1);
  });

  test('stops fetching if its topic is deleted during the rebuild', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.powerLoss(2);
    corrupt(cluster, 2);
    await cluster.restart(2);
    const partition = cluster.partition(2);
    while (!cluster.world.log.some(({ message }) => message === 'Rebuilding the replica'))
      await cluster.run(1);
    const { manager } = cluster.broker(2);
    const removed = [{ topicId: TOPIC, partition: 0 }];
    await cluster.world.settle(manager.applyAssignments({ changed: [], removed }));
    expect(partition.state).toBe('closed');
    expect(partition.followed).toBeUndefined();
  });

  test('is detected by a timestamp lookup, which fails only for that partition', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.powerLoss(1);
    await cluster.restart(1);
    await cluster.run(1_000);
    cluster.elect(1);
    await cluster.run(500);
    corrupt(cluster, 1);
    const listed = await cluster.world.settle(cluster.broker(1).manager.listOffset(TOPIC, 0, 500));
    expect(errorDefinition(listed.errorCode).name).toBe('KAFKA_STORAGE_ERROR');
    await cluster.run(500);
    expect(cluster.partition(1).state).toBe('corrupt');
  });

  test('does not serve as leader and reports the corruption', async () => {
    const cluster = await withRecords({ brokers: 1 });
    cluster.powerLoss(1);
    corrupt(cluster, 1);
    await cluster.restart(1);
    await cluster.run(1_000);
    expect(cluster.leaderId()).toBe(1);
    expect(cluster.partition(1).state).toBe('corrupt');
    expect(cluster.broker(1).manager.corruptReplicas()).toEqual([{ topicId: TOPIC, partition: 0 }]);
    const produced = await cluster.world.settle(cluster.produce(1));
    expect(errorDefinition(produced.errorCode).name).toBe('KAFKA_STORAGE_ERROR');
  });
});

describe('a leader whose disk is full', () => {
  test('resigns, loses no acknowledged records, and catches up once there is free space', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    const { disk } = cluster.world.node('n1');
    disk.capacityBytes = disk.usedBytes;
    void cluster.produce(1);
    await cluster.run(3_000);
    expect(cluster.cannotLead).toContain(1);
    for (const controller of cluster.controllers) controller.fence(1);
    cluster.publish();
    const produced = cluster.produce(cluster.leaderId());
    await cluster.run(1_000);
    expect((await produced).errorCode).toBe(ERROR_CODE.NONE);
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    for (const controller of cluster.controllers) controller.unfence(1);
    cluster.publish();
    await cluster.run(20_000);
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 2, 3]);
    expect(await cluster.contents(1)).toEqual(await cluster.contents(2));
  });

  test('also resigns if its disk hangs', async () => {
    const cluster = await withRecords({ minInSyncReplicas: 2 });
    cluster.world.node('n1').disk.latency.syncMs = 1e9;
    void cluster.produce(1);
    await cluster.run(15_000);
    expect(cluster.cannotLead).toEqual([]);
    await cluster.run(10_000);
    expect(cluster.cannotLead).toContain(1);
    for (const controller of cluster.controllers) controller.fence(1);
    cluster.publish();
    const produced = cluster.produce(cluster.leaderId());
    await cluster.run(1_000);
    expect((await produced).errorCode).toBe(ERROR_CODE.NONE);
  });

  test('resigns from a new partition whose log it cannot create', async () => {
    const cluster = await withRecords({});
    cluster.world.node('n1').disk.inject({ operation: 'mkdir', code: 'ENOSPC', times: 100 });
    const changed = [{ ...cluster.assignment(0), topicId: 'BBBBBBBBBBBBBBBBBBBBBB' }];
    for (const { manager } of cluster.brokers.values())
      void manager.applyAssignments({ changed, removed: [] });
    await cluster.run(3_000);
    expect(cluster.cannotLead).toContain(1);
  });

  test('resigns if it was elected with a truncation pending', async () => {
    const cluster = await withRecords({});
    cluster.elect(2);
    await cluster.run(500);
    for (const link of ['1>2', '3>2', '2>1', '2>3']) cluster.cut.add(link);
    void cluster.produce(2, { acks: 1 });
    await cluster.run(500);
    cluster.cut.clear();
    const { disk } = cluster.world.node('n2');
    disk.capacityBytes = disk.usedBytes;
    disk.inject({ operation: 'truncate', code: 'ENOSPC', times: 1_000_000 });
    cluster.elect(1);
    await cluster.run(100);
    cluster.elect(2);
    const produced = cluster.produce(2);
    await cluster.run(3_000);
    expect(cluster.partition(2).led).toBeUndefined();
    expect(cluster.cannotLead).toContain(2);
    cluster.elect(1);
    const { errorCode } = await cluster.world.settle(produced, 100);
    expect(errorDefinition(errorCode).name).toBe('NOT_LEADER_OR_FOLLOWER');
  });

  test('remains leader if no other replica can take over', async () => {
    const cluster = await withRecords({ brokers: 1 });
    const { disk } = cluster.world.node('n1');
    disk.capacityBytes = disk.usedBytes;
    void cluster.produce(1);
    await cluster.run(3_000);
    expect(cluster.cannotLead).toEqual([]);
  });
});

describe('a follower whose disk is full', () => {
  test('continues with the partitions that fit, and with the others once there is free space', async () => {
    const cluster = await withRecords({ partitions: 2, minInSyncReplicas: 3 });
    const code = 'ENOSPC';
    const { disk } = cluster.world.node('n2');
    const room = disk.inject({ operation: 'write', code, path: `${TOPIC}-0/`, times: 1_000_000 });
    const large = cluster.produce(1, { timeoutMs: 60_000 });
    await cluster.run(1_000);
    const small = await cluster.world.settle(cluster.produce(1, { partition: 1 }), 2_000);
    expect(small.errorCode).toBe(ERROR_CODE.NONE);
    room();
    expect((await cluster.world.settle(large, 5_000)).errorCode).toBe(ERROR_CODE.NONE);
  });

  test('removes the log of a deleted topic even if a truncation is pending', async () => {
    const cluster = await withRecords({});
    cluster.elect(2);
    await cluster.run(500);
    for (const link of ['1>2', '3>2', '2>1', '2>3']) cluster.cut.add(link);
    void cluster.produce(2, { acks: 1 });
    await cluster.run(500);
    const { disk } = cluster.world.node('n2');
    disk.inject({ operation: 'truncate', code: 'ENOSPC', path: `${TOPIC}-0/`, times: 1_000_000 });
    cluster.cut.clear();
    cluster.elect(1);
    await cluster.run(1_000);
    const { manager, logs } = cluster.broker(2);
    expect(logs.get(TOPIC, 0)?.isDiskFull).toBe(true);
    const removed = [{ topicId: TOPIC, partition: 0 }];
    await cluster.world.settle(manager.applyAssignments({ changed: [], removed }), 5_000);
    expect(logs.get(TOPIC, 0)).toBeUndefined();
  });
});

describe('log start', () => {
  test('a follower below the log start of the leader restarts there, and the others advance their log start', async () => {
    const cluster = await withRecords({});
    cluster.powerLoss(3);
    for (let i = 0; i < 5; i++) await cluster.world.settle(cluster.produce(1));
    const leaderLog = cluster.partition(1).log;
    await cluster.world.settle(Promise.resolve(leaderLog?.advanceLogStartOffset(7)));
    await cluster.run(2_000);
    expect(cluster.partition(2).log?.logStartOffset).toBe(7);
    await cluster.restart(3);
    await cluster.run(5_000);
    expect(cluster.partition(3).log).toMatchObject({
      logStartOffset: 7,
      logEndOffset: 10,
      highWatermark: 10,
    });
    expect(cluster.controllers[0]?.state.isr).toEqual([1, 2, 3]);
    const offsets = (await cluster.contents(3)).map(({ offset }) => offset);
    expect(offsets).toEqual([7, 8, 9]);
  });
});
