import { expect, test } from 'vitest';
import { nodeRows } from '../../src/console/cluster/node-rows.ts';
import { moveRows } from '../../src/console/moves/move-rows.ts';

const dir = (usableBytes: number, ...sizes: number[]) => ({
  path: '/',
  totalBytes: 100,
  usableBytes,
  isFull: false,
  isCordoned: false,
  replicas: sizes.map((sizeBytes, partition) => ({
    topic: 'orders',
    partition,
    sizeBytes,
    startOffset: 0,
    endOffset: sizeBytes,
  })),
});

test('a row shows the role, leader count, replica count and fullest disk of a node', () => {
  const broker = (id: number, isFenced = false) => ({
    id,
    isFenced,
    host: 'h',
    port: id,
    rack: null,
    machine: null,
  });
  const partition = (leader: number | undefined) => ({
    partition: 0,
    leader,
    leaderEpoch: 0,
    replicas: [1, 2],
    isr: [1, 2],
    offlineReplicas: [],
    eligibleLeaderReplicas: [],
  });
  const rows = nodeRows({
    cluster: { clusterId: 'c', controllerId: 2, brokers: [broker(3, true), broker(1), broker(2)] },
    topics: [
      {
        name: 'a',
        topicId: 'a',
        isInternal: false,
        partitions: [partition(1), partition(1), partition(undefined)],
      },
    ],
    quorum: { currentVoters: [{ replicaId: 1, directoryId: 'd', logEndOffset: 1, lastResponseMsAgo: 1 }] },
    disks: new Map([[1, [dir(90, 5), dir(10, 7)]]]),
  });
  expect(rows.map(({ id, role, isDown, leads, replicas }) => [id, role, isDown, leads, replicas])).toEqual([
    [1, 'voter', false, 2, 3],
    [2, 'controller', false, 0, 3],
    [3, 'observer', true, 0, 0],
  ]);
  expect(rows[0]).toMatchObject({ logBytes: 12, disk: { usedShare: 0.9, freeBytes: 10 } });
  expect(rows[1]?.logBytes).toBeUndefined();
});

test('reassignment progress follows the size of the new replicas', () => {
  const move = {
    topic: 'orders',
    partition: 0,
    replicas: [1, 2, 3],
    addingReplicas: [2, 3],
    removingReplicas: [1],
  };
  const logs = new Map([
    [1, [dir(50, 100)]],
    [2, [dir(50, 100)]],
    [3, [dir(50, 20)]],
  ]);
  expect(moveRows([move], logs)[0]?.share).toBe(0.6);
  expect(moveRows([move], undefined)[0]?.share).toBe(1);
});
