import { expect, test } from 'vitest';
import { type Findings, problemsOf } from '../../src/console/cluster/problems.ts';

const broker = (id: number, isFenced = false) => ({
  id,
  isFenced,
  host: '10.0.0.1',
  port: 7000 + id,
  rack: null,
  machine: null,
});
const voter = (replicaId: number, { logEndOffset = 100, lastResponseMsAgo = 10 } = {}) => ({
  replicaId,
  logEndOffset,
  lastResponseMsAgo,
  directoryId: `d${replicaId}`,
});
const topic = (name: string, leader: number | undefined, isr: readonly number[]) => ({
  name,
  topicId: name,
  isInternal: false,
  partitions: [
    {
      partition: 0,
      leader,
      leaderEpoch: 1,
      replicas: [1, 2, 3],
      isr,
      offlineReplicas: [],
      eligibleLeaderReplicas: [],
    },
  ],
});
const disk = (usableBytes: number, isFull = false) => ({
  path: '/data',
  totalBytes: 1000,
  usableBytes,
  isFull,
  isCordoned: false,
  replicas: [],
});

const HEALTHY: Findings = {
  cluster: { clusterId: 'c', controllerId: 1, brokers: [1, 2, 3].map((id) => broker(id)) },
  topics: [topic('orders', 1, [1, 2, 3])],
  quorum: { leaderId: 1, currentVoters: [1, 2, 3].map((id) => voter(id)), observers: [] },
  disks: new Map([[1, [disk(500)]]]),
};
const found = (change: Partial<Findings>) => problemsOf({ ...HEALTHY, ...change }).map(({ what }) => what);

test('a healthy or partly loaded cluster has no problems', () => {
  expect(found({})).toEqual([]);
  expect(found({ topics: undefined, quorum: undefined, disks: undefined })).toEqual([]);
});

test('a dead node is listed before its under-replicated partitions', () => {
  const brokers = [broker(1), broker(2, true), broker(3)];
  const change = {
    cluster: { ...HEALTHY.cluster, brokers },
    topics: ['a', 'b', 'c', 'd', 'e'].map((name) => topic(name, 1, [1, 3])),
  };
  expect(found(change)).toEqual([
    'Node 2 is down',
    '5 partitions under-replicated: a-0, b-0, c-0 and 2 more',
  ]);
  expect(problemsOf({ ...HEALTHY, ...change })[1]?.next).toMatch(
    /^The replicas on node 2 .*after a restart\.$/,
  );
  const full = [topic('a', 1, [1]), topic('b', 1, [1, 2])];
  expect(problemsOf({ ...HEALTHY, ...change, topics: full })[1]?.next).toMatch(
    /^The replicas on node 2 will.*Node 3 is catching up/,
  );
});

test('a lost partition comes with the command that accepts the loss', () => {
  expect(problemsOf({ ...HEALTHY, topics: [topic('orders', undefined, [])] })).toMatchObject([
    {
      what: '1 partition lost: orders-0',
      next: expect.stringContaining('odradek topics elect-leaders orders --partition 0 --unclean'),
    },
  ]);
});

test('a partition without a leader, a quorum without one', () => {
  expect(found({ topics: [topic('orders', undefined, [2])] })).toEqual([
    '1 partition without a leader: orders-0',
  ]);
  expect(found({ cluster: { ...HEALTHY.cluster, controllerId: undefined } })).toEqual([
    'No controller is elected',
  ]);
});

test('full and almost full disks', () => {
  expect(found({ disks: new Map([[2, [disk(0, true)]]]) })).toEqual(['The disk of node 2 is full, 0 B left']);
  expect(found({ disks: new Map([[2, [disk(99)]]]) })).toEqual([
    'The disk of node 2 is almost full, 99 B left at /data',
  ]);
});

test('voters that are silent, lag, or lost their disk', () => {
  const quorum = (second: object, observers = [] as ReturnType<typeof voter>[]) => ({
    quorum: { leaderId: 1, currentVoters: [voter(1, { logEndOffset: 50_000 }), voter(2, second)], observers },
  });
  const level = { logEndOffset: 50_000 };
  expect(found(quorum(level))).toEqual([]);
  expect(found(quorum({ ...level, lastResponseMsAgo: 9_000 }))).toEqual([
    'Voter 2 of the metadata quorum has not responded for 9 s',
  ]);
  expect(found(quorum({}))).toEqual(['Voter 2 of the metadata quorum lags by 49,900 entries']);
  expect(found(quorum({ ...level, lastResponseMsAgo: 2_000 }, [voter(2)]))).toEqual([
    'Node 2 restarted with a different disk and is not voting',
  ]);
});

test('a degraded node is described by its cause, even while it is fenced', () => {
  const degradation = 'Node 2 cannot be reached by nodes 1 and 3: connections fail.';
  const cluster = {
    ...HEALTHY.cluster,
    brokers: [broker(1), { ...broker(2, true), degradation }, broker(3)],
  };
  expect(problemsOf({ ...HEALTHY, cluster, topics: [topic('a', 1, [1, 3])] })).toMatchObject([
    { what: degradation },
    { next: 'The replicas on node 2 will be in sync again once it has recovered.' },
  ]);
});
