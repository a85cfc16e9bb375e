import { expect, test } from 'vitest';
import { movesShownBy } from '../../src/console/cluster/partition-states.ts';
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

const MOVE = { topic: 'a', partition: 0, replicas: [1, 2, 3], addingReplicas: [3], removingReplicas: [1] };

test('neither a move nor the virtual topic is under-replicated', () => {
  const moving = new Map([['a-0', MOVE]]);
  expect(found({ topics: [topic('a', 1, [1, 2])], moving })).toEqual([]);
  expect(found({ topics: [{ ...topic('__consumer_offsets', 1, [1, 2]), isInternal: true }] })).toEqual([]);
  expect(problemsOf({ ...HEALTHY, topics: [topic('a', 1, [1])], moving })).toMatchObject([
    { what: '1 partition under-replicated: a-0', next: expect.stringMatching(/^Node 2 is catching up/) },
  ]);
});

test('a move that has ended after the topics were described still explains them', () => {
  const previous = new Map([['a-0', MOVE]]);
  const described = topic('a', 1, [1, 2]);
  expect(movesShownBy([described], new Map(), previous)).toEqual(previous);
  const partitions = described.partitions.map((each) => ({ ...each, replicas: [2, 3] }));
  expect(movesShownBy([{ ...described, partitions }], new Map(), previous).size).toBe(0);
});

test('partitions below min.insync.replicas are counted apart, as by the CLI', () => {
  const topics = [topic('a', 1, [1]), topic('b', 1, [1, 2])];
  expect(found({ topics, minIsrs: new Map(topics.map(({ name }) => [name, 2])) })).toEqual([
    '1 partition below min.insync.replicas: a-0',
    '1 partition under-replicated: b-0',
  ]);
});

test('full disks share one problem', () => {
  const brokers = [1, 2].map((id) => ({ ...broker(id), degradation: `Node ${id}'s disk is full.` }));
  const disks = new Map([1, 2].map((id) => [id, [disk(0, true)]]));
  expect(found({ cluster: { ...HEALTHY.cluster, brokers }, disks })).toEqual([
    'The disks of nodes 1, 2 are full',
  ]);
});

test('a node that is down and has been replaced can be removed', () => {
  const cluster = { ...HEALTHY.cluster, brokers: [broker(1), broker(2), broker(3), broker(4, true)] };
  expect(problemsOf({ ...HEALTHY, cluster, counts: new Map([[4, { total: 0 }]]) })).toMatchObject([
    { level: 'warning', next: expect.stringContaining('odradek cluster remove 4') },
  ]);
});
