import { describe, expect, test } from 'vitest';
import { ERROR_CODE, type ErrorName } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { ListPartitionReassignments } from '../../../../src/core/protocol/messages/list-partition-reassignments.ts';
import { Harness, type TestBroker } from './support/harness.ts';

type Four = [TestBroker, TestBroker, TestBroker, TestBroker];

async function four(replicas = [1, 2, 3], configs: Record<string, string> = {}) {
  const h = new Harness();
  const brokers = (await h.startAll(1, 2, 3, 4)) as Four;
  await h.createPartition(replicas, configs);
  return { h, brokers };
}

/** Requests a reassignment of the partition and returns the result. */
async function move(
  h: Harness,
  replicas: number[] | null,
  { allowReplicationFactorChange = true, partitionIndex = 0 } = {},
): Promise<ErrorName | undefined> {
  const topics = [{ name: 't', partitions: [{ partitionIndex, replicas }] }];
  const request = { timeoutMs: 1, allowReplicationFactorChange, topics };
  const response = await h.call(AlterPartitionReassignments, request);
  const { errorCode } = response.responses[0]?.partitions[0] ?? { errorCode: -1 };
  return Object.entries(ERROR_CODE).find(([, code]) => code === errorCode)?.[0] as ErrorName;
}

const list = async (h: Harness) =>
  (await h.call(ListPartitionReassignments, { timeoutMs: 1, topics: null })).topics;

describe('a reassignment', () => {
  test('completes and moves the leader once every target replica is in sync', async () => {
    const { h, brokers } = await four();
    const [a, b, c, d] = brokers;
    expect(await move(h, [4, 2, 3])).toBe('NONE');
    expect(h.partition()).toMatchObject({
      replicas: [1, 2, 3, 4],
      isr: [1, 2, 3],
      leader: 1,
      leaderEpoch: 0,
    });
    const partition = {
      partitionIndex: 0,
      replicas: [1, 2, 3, 4],
      addingReplicas: [4],
      removingReplicas: [1],
    };
    expect(await list(h)).toEqual([{ name: 't', partitions: [partition] }]);
    // The reassignment stays in progress while any target replica is out of sync.
    await h.alterIsr(a, [a, b]);
    await h.alterIsr(a, [a, b, d]);
    expect(h.partition()).toMatchObject({ replicas: [1, 2, 3, 4], leader: 1, leaderEpoch: 0 });
    const result = await h.alterIsr(a, [a, b, c, d]);
    expect(result).toMatchObject({ errorCode: 0, leaderId: 4, leaderEpoch: 1 });
    const moved = { replicas: [4, 2, 3], isr: [4, 2, 3], leader: 4, leaderEpoch: 1, reassignment: null };
    expect(h.partition()).toMatchObject(moved);
    expect(await list(h)).toEqual([]);
  });

  test('removes replicas only when the remaining ones are in sync, and bumps the leader epoch', async () => {
    const { h, brokers } = await four();
    const [a, b, c] = brokers;
    await h.alterIsr(a, [a, b]);
    await move(h, [1, 3]);
    expect(h.partition()).toMatchObject({ replicas: [1, 2, 3], isr: [1, 2] });
    await h.alterIsr(a, [a, b, c]);
    expect(h.partition()).toMatchObject({ replicas: [1, 3], isr: [1, 3], leader: 1, leaderEpoch: 1 });
    expect(await move(h, [3, 1])).toBe('NONE');
    expect(h.partition()).toMatchObject({ replicas: [3, 1], leader: 1, leaderEpoch: 1 });
  });

  test('removes a last replica that is out of sync', async () => {
    const { h, brokers } = await four();
    const [a, b] = brokers;
    await h.alterIsr(a, [a, b]);
    await move(h, [1, 2]);
    expect(h.partition()).toMatchObject({ replicas: [1, 2], reassignment: null });
  });

  test('restores the original replicas and their order when it is cancelled', async () => {
    const { h, brokers } = await four([3, 1]);
    const [a, , c, d] = brokers;
    expect(await move(h, null)).toBe('NO_REASSIGNMENT_IN_PROGRESS');
    await move(h, [4, 2]);
    await h.alterIsr(c, [a, c, d]);
    expect(await move(h, null)).toBe('NONE');
    const before = { replicas: [3, 1], isr: [1, 3], leader: 3, leaderEpoch: 1, reassignment: null };
    const { isr, ...others } = h.partition();
    expect({ ...others, isr: [...isr].sort() }).toMatchObject(before);
  });

  test('replaces a reassignment in progress and drops the replicas that are no longer needed', async () => {
    const { h } = await four([1]);
    await move(h, [2, 3]);
    await move(h, [4]);
    expect(h.partition()).toMatchObject({
      replicas: [1, 4],
      reassignment: { original: [1], target: [4] },
    });
  });

  test('cannot be cancelled if only the added replicas have the records', async () => {
    const { h, brokers } = await four([1]);
    const [a, , , d] = brokers;
    await move(h, [2, 4]);
    await h.alterIsr(a, [a, d]);
    h.shell.brokerUnreachable(1);
    h.commit();
    expect(h.partition()).toMatchObject({ leader: 4, isr: [4] });
    expect(await move(h, null)).toBe('INVALID_REPLICA_ASSIGNMENT');
    expect(await move(h, [3])).toBe('INVALID_REPLICA_ASSIGNMENT');
    expect(await move(h, [4])).toBe('NONE');
    expect(h.partition()).toMatchObject({ replicas: [4], leader: 4 });
  });

  test('does not raise the effective min.insync.replicas until the added replicas are in sync', async () => {
    const { h, brokers } = await four([1], { 'min.insync.replicas': '2' });
    const [a, b, c] = brokers;
    await move(h, [1, 2, 3]);
    h.shell.brokerUnreachable(4);
    h.commit();
    expect(h.partition()).toMatchObject({ isr: [1], elr: [], leader: 1 });
    await h.alterIsr(a, [a, b, c]);
    h.shell.brokerUnreachable(2);
    h.shell.brokerUnreachable(3);
    h.commit();
    expect(h.partition()).toMatchObject({ isr: [1], elr: [3], leader: 1 });
  });

  test('is rejected for invalid replicas', async () => {
    const { h } = await four();
    expect(await move(h, [])).toBe('INVALID_REPLICA_ASSIGNMENT');
    expect(await move(h, [1, 1])).toBe('INVALID_REPLICA_ASSIGNMENT');
    expect(await move(h, [1, 9])).toBe('INVALID_REPLICA_ASSIGNMENT');
    expect(await move(h, [1], { partitionIndex: 1 })).toBe('UNKNOWN_TOPIC_OR_PARTITION');
    const sameFactor = { allowReplicationFactorChange: false };
    expect(await move(h, [1], sameFactor)).toBe('INVALID_REPLICATION_FACTOR');
    expect(await move(h, [4, 1, 2], sameFactor)).toBe('NONE');
  });

  test('is rejected below the required feature level', async () => {
    const h = new Harness();
    await h.start(1, { catalogueVersion: 5 });
    await h.start(2);
    await h.createPartition([1]);
    await expect(move(h, [2])).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' });
  });
});

test.each([','.repeat(9000), '€'.repeat(200)])(
  'an overlong name is not repeated for each partition (%#)',
  async (name) => {
    const { h } = await four();
    const topics = [{ name, partitions: [{ partitionIndex: 0, replicas: [1] }] }];
    const request = { timeoutMs: 1, allowReplicationFactorChange: true, topics };
    const { responses } = await h.call(AlterPartitionReassignments, request);
    expect(responses[0].partitions[0].errorMessage).toBe(`there is no partition ${name.slice(0, 40)}...-0`);
  },
);
