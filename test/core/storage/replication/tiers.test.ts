import { describe, expect, test } from 'vitest';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import type { FetchRequest } from '../../../../src/core/protocol/messages/fetch.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { MemoryTier, TIERING } from '../log/memory-tier.ts';
import {
  batch,
  errorOf,
  fetchRequest,
  partitionIn,
  SimCluster,
  type SimClusterOptions,
  TOPIC,
} from './support/sim-cluster.ts';

async function tiered(options: SimClusterOptions = {}) {
  const remotes = [new MemoryTier(), new MemoryTier(), new MemoryTier()] as const;
  const cluster = await SimCluster.start({
    logConfig: { tiering: TIERING, segmentBytes: 160 },
    remoteOf: (_, partition) => remotes[partition],
    ...options,
  });
  const { world } = cluster;
  const logOf = (id: number, partition = 0) => cluster.partition(id, partition).log as PartitionLog;
  const produce = async (count: number, partition = 0) => {
    for (let i = 0; i < count; i++) await world.settle(cluster.produce(cluster.leaderId(), { partition }));
  };
  const offload = async (endOffset: number, partition: 0 | 1 = 0) => {
    await world.settle(remotes[partition].upload(logOf(cluster.leaderId(), partition), endOffset));
    await cluster.run(1_500);
    for (const { logs, platform } of cluster.brokers.values())
      await world.settle(logs.applyRetention(platform.clock.wallMs()));
  };
  const list = (timestamp: number, timeoutMs = 0) =>
    world.settle(
      cluster.broker(cluster.leaderId()).manager.listOffset(TOPIC, 0, timestamp, -1, 0, timeoutMs),
    );
  return { cluster, world, remotes, remote: remotes[0], logOf, produce, offload, list };
}

describe('replicas', () => {
  test('a follower copies only the local tail, with epochs and producer state, and needs no store', async () => {
    const { cluster, world, remote, logOf, produce, offload } = await tiered();
    const sent = () => ({ bytes: batch(77, { id: 5, epoch: 0, sequence: 0 }) });
    cluster.powerLoss(3);
    await world.settle(cluster.produce(1, sent()));
    for (const leader of [2, 1]) {
      cluster.elect(leader);
      await produce(3);
    }
    await offload(6);
    await cluster.restart(3);
    await cluster.run(3_000);
    const errors = cluster.fetches.flatMap(({ response }) =>
      response.responses.flatMap(({ partitions }) => partitions.map(errorOf)),
    );
    expect(errors).toContain('OFFSET_MOVED_TO_TIERED_STORAGE');
    expect([logOf(3).logStartOffset, logOf(3).localLogStartOffset, remote.requests]).toEqual([0, 6, 0]);
    expect(logOf(3).epochs).toEqual(logOf(1).epochs);
    cluster.elect(3);
    expect(await world.settle(cluster.produce(3, sent()))).toMatchObject({ errorCode: 0, baseOffset: 0 });
    expect(await cluster.contents(3)).toHaveLength(7);
  });

  test.each([0, 2, 4, 9])(
    'an unclean leader with %i divergent records keeps what was uploaded',
    async (count) => {
      const { cluster, world, produce, offload } = await tiered();
      for (const link of ['2>1', '3>1', '1>2', '1>3']) cluster.cut.add(link);
      for (let i = 0; i < count; i++) await world.settle(cluster.produce(1, { acks: 1 }));
      cluster.powerLoss(1);
      await produce(6);
      await offload(4);
      const uploaded = (await cluster.contents(2)).slice(0, 4);
      await cluster.restart(1);
      cluster.controllers[0]?.electUncleanly(1);
      cluster.publish();
      cluster.cut.clear();
      await cluster.run(5_000);
      await world.settle(cluster.produce(1, { bytes: batch(99) }));
      for (const id of [1, 2, 3])
        expect(await cluster.contents(id)).toEqual([...uploaded, { offset: 4, value: 99 }]);
    },
  );

  test.each([1, 5])('DeleteRecords up to offset %i survives a failover', async (offset) => {
    const { cluster, world, produce, offload, list } = await tiered();
    await produce(6);
    await offload(4);
    const deleted = await world.settle(cluster.broker(1).manager.deleteRecords(TOPIC, 0, offset, 5_000));
    expect(deleted).toMatchObject({ errorCode: 0, lowWatermark: offset });
    cluster.powerLoss(1);
    expect(await list(-2)).toMatchObject({ offset });
    expect(errorOf(partitionIn(await world.settle(cluster.fetch(cluster.leaderId(), { offset: 0 }))))).toBe(
      'OFFSET_OUT_OF_RANGE',
    );
  });
});

test('ListOffsets reports the bounds of the tiers without the store, and a search times out', async () => {
  const { remote, produce, offload, list } = await tiered();
  const bounds = async () =>
    [await list(-2), await list(-4), await list(-5), await list(-6)].map(({ offset }) => offset);
  await produce(7);
  expect(await bounds()).toEqual([0, 0, -1, 0]);
  await offload(6);
  remote.hang();
  expect(await bounds()).toEqual([0, 6, 5, 6]);
  expect(errorOf(await list(0, 100))).toBe('REQUEST_TIMED_OUT');
});

describe('a fetch of tiered records', () => {
  /** Partitions 0 and 1 are remote, and partition 2 is local. `fetch` returns the number of batches of each. */
  async function mixed(options: SimClusterOptions = {}) {
    const setup = await tiered({ partitions: 3, ...options });
    for (const partition of [0, 1, 2]) await setup.produce(2, partition);
    for (const partition of [0, 1] as const) await setup.offload(2, partition);
    const fetch = async (partitions: number[], fields: Partial<FetchRequest> = {}) => {
      const topics = partitions.flatMap((partition) => fetchRequest({ offset: 0, partition }).topics);
      const { responses } = await setup.world.settle(
        setup.cluster.fetch(1, { offset: 0, topics, ...fields }),
      );
      return responses[0]?.partitions.map((each) => (each.errorCode ? errorOf(each) : each.records.length));
    };
    return { ...setup, fetch };
  }

  test('neither delays a local partition nor starves beside it', async () => {
    const { cluster, world, remote, fetch } = await mixed();
    const resume = remote.hang();
    const startMs = world.nowMs;
    for (let i = 0; i < 3; i++) expect(await fetch([0, 2])).toEqual([0, 2]);
    expect(world.nowMs).toBe(startMs);
    resume();
    await cluster.run(10_000);
    expect(await fetch([0, 2])).toEqual([2, 2]);
    expect(remote.requests).toBe(1);
  });

  test('reads several partitions at once (KAFKA-14915), even without a wait time', async () => {
    const { fetch } = await mixed();
    expect(await fetch([0, 1], { maxWaitMs: 0, minBytes: 0 })).toEqual([2, 2]);
  });

  test("respects its size limit when it takes another fetch's result", async () => {
    const { cluster, fetch } = await mixed();
    await fetch([0, 1, 2]);
    await cluster.run(10);
    expect(await fetch([0, 1], { maxBytes: 1 })).toEqual([1, 0]);
  });

  test('waits out an outage with a backoff, but reports corruption', async () => {
    const { remote, remotes, fetch } = await mixed();
    remote.before = () => Promise.reject(new Error('connection refused'));
    expect(await fetch([0], { maxWaitMs: 2_000 })).toEqual([0]);
    expect(remote.requests).toBeLessThanOrEqual(5);
    remote.before = async () => {};
    expect(await fetch([0], { maxWaitMs: 2_000 })).toEqual([2]);
    remotes[1].before = () => Promise.reject(new KafkaError('CORRUPT_MESSAGE'));
    expect(await fetch([1])).toEqual(['CORRUPT_MESSAGE']);
  });

  test('waits for memory, which an abandoned result does not keep', async () => {
    const { remotes, fetch } = await mixed({ limits: { remoteFetchBytesMax: 1 } });
    await fetch([0, 2]);
    expect(await fetch([1])).toEqual([0]);
    expect(remotes[1].requests).toBe(0);
    expect(await fetch([1], { maxWaitMs: 5_000 })).toEqual([2]);
  });
});
