import { describe, expect, test } from 'vitest';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import { batch, SimCluster, TOPIC } from './support/sim-cluster.ts';

const LIMITS = { replicaLagTimeMaxMs: 500 };

/** Creates a cluster whose log has a batch of ten records followed by two more records. */
async function withRecords(): Promise<SimCluster> {
  const cluster = await SimCluster.start({ limits: LIMITS });
  const ten = batch([0, 1, 2, 3, 4, 5, 6, 7, 8, 9], { id: 5, epoch: 0, sequence: 0 });
  await cluster.world.settle(cluster.produce(1, { bytes: ten }));
  for (const value of [10, 11]) await cluster.world.settle(cluster.produce(1, { bytes: batch(value) }));
  await cluster.run(1_000);
  return cluster;
}

async function deleteRecords(cluster: SimCluster, offset: number, timeoutMs = 5_000, id = 1) {
  const deleted = cluster.broker(id).manager.deleteRecords(TOPIC, 0, offset, timeoutMs);
  const { errorCode, lowWatermark } = await cluster.world.settle(deleted);
  return [errorDefinition(errorCode).name, lowWatermark];
}

const starts = (cluster: SimCluster) => [1, 2, 3].map((id) => cluster.partition(id).log?.logStartOffset);

describe('deleting records', () => {
  test('completes once every in-sync replica has deleted them', async () => {
    const cluster = await withRecords();
    expect(await deleteRecords(cluster, 11)).toEqual(['NONE', 11]);
    expect(starts(cluster)).toEqual([11, 11, 11]);
    expect(await deleteRecords(cluster, -1)).toEqual(['NONE', 12]);
    expect(await deleteRecords(cluster, 3)).toEqual(['NONE', 12]);
  });

  test('waits for an unresponsive follower until it leaves the ISR', async () => {
    const cluster = await withRecords();
    // The response to a fetch that is already waiting would tell the follower the new log start.
    cluster.cut.add('3>1').add('1>3');
    expect(await deleteRecords(cluster, 11, 100)).toEqual(['REQUEST_TIMED_OUT', 0]);
    await cluster.world.settle(cluster.produce(1));
    expect(await deleteRecords(cluster, 11)).toEqual(['NONE', 11]);
    expect(starts(cluster)).toEqual([11, 11, 0]);
  });

  test('is rejected above the high watermark and on a broker that is not the leader', async () => {
    const cluster = await withRecords();
    expect(await deleteRecords(cluster, 13)).toEqual(['OFFSET_OUT_OF_RANGE', -1]);
    expect(await deleteRecords(cluster, -2)).toEqual(['OFFSET_OUT_OF_RANGE', -1]);
    expect(await deleteRecords(cluster, 1, 100, 2)).toEqual(['NOT_LEADER_OR_FOLLOWER', -1]);
    expect(starts(cluster)).toEqual([0, 0, 0]);
  });

  test('may move the log start into a batch, even for a replica that restarts its log', async () => {
    const cluster = await withRecords();
    expect(await deleteRecords(cluster, 4)).toEqual(['NONE', 4]);
    cluster.powerLoss(3);
    cluster.world.node('n3').disk.wipe();
    await cluster.restart(3);
    await cluster.run(5_000);
    expect(cluster.controllers[0]?.state.isr).toContain(3);
    expect(starts(cluster)).toEqual([4, 4, 4]);
    expect(await cluster.contents(3)).toEqual(await cluster.contents(1));
  });
});
