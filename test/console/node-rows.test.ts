import { expect, test } from 'vitest';
import { nodeRows } from '../../src/console/cluster/node-rows.ts';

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

test('a drained node has no replicas, although the virtual topic lists it', () => {
  const brokers = [1, 2].map((id) => ({
    id,
    isFenced: false,
    host: 'h',
    port: id,
    rack: null,
    machine: null,
  }));
  const partition = { partition: 0, leader: 1, leaderEpoch: -1, replicas: [1, 2], isr: [1, 2] };
  const partitions = [{ ...partition, offlineReplicas: [], eligibleLeaderReplicas: [] }];
  const cordoned = [{ ...dir(90), isCordoned: true }];
  const rows = nodeRows({
    cluster: { clusterId: 'c', controllerId: 2, brokers },
    topics: [{ name: '__consumer_offsets', topicId: 'o', isInternal: true, partitions }],
    quorum: undefined,
    disks: new Map([
      [1, cordoned],
      [2, cordoned],
    ]),
    // Node 2 has replicas of topics that the user may not describe.
    counts: new Map([[2, { total: 4 }]]),
  });
  expect(rows).toMatchObject([
    { drain: 'drained', leads: 0, replicas: 0 },
    { drain: 'draining', leads: 0, replicas: 4 },
  ]);
});
