import { expect, test } from 'vitest';
import { failureAdvice } from '../../../src/core/protocol/recovery/failure-advice.ts';
import {
  failureImpacts,
  impactTexts,
  type NodeState,
  type PartitionState,
  type Redundancy,
} from '../../../src/core/protocol/recovery/failure-impact.ts';

const topic = (name: string, isr: number[], minIsr = 1, queue?: string) => ({
  name,
  queue,
  partitions: [{ replicas: isr, isr, minIsr }],
});
/** Returns a topic whose one partition has three replicas in sync, of which it requires two. */
const usual = (over: Partial<PartitionState> = {}) => [
  { name: 't', partitions: [{ replicas: [1, 2, 3], isr: over.replicas ?? [1, 2, 3], minIsr: 2, ...over }] },
];
/** Returns nodes 1, 2, and so on, from places such as `a`, `a/m1` or `/m1`. */
const at = (places: string, over: Record<number, Partial<NodeState>> = {}): NodeState[] =>
  places.split(' ').map((place, index) => {
    const [rack, machine = null] = place.split('/');
    return {
      id: index + 1,
      rack: rack === '-' ? null : rack || null,
      machine,
      isUp: true,
      ...over[index + 1],
    };
  });
const up = (ids: number[]): NodeState[] => ids.map((id) => ({ id, rack: null, machine: null, isUp: true }));
const stateOf = (over: Partial<Redundancy>): Redundancy => ({
  nodes: up([1, 2, 3]),
  voters: [1, 2, 3],
  topics: [],
  isGroup: (id) => id === 'my-app',
  ...over,
});
const textOf = (over: Partial<Redundancy>) =>
  impactTexts(failureImpacts(stateOf(over))).map(({ title, lines }) => `${title}: ${lines.join(' ')}`);

test('spare in-sync replicas and voters leave no impact', () => {
  expect(textOf({ topics: [topic('a', [1, 2, 3], 2), topic('b', [1, 2])] })).toEqual([]);
  expect(textOf({ nodes: up([1, 2, 3, 4]), voters: [1, 2, 3, 4, 5] })).toEqual([]);
});

test('topics are named by what they belong to, with the worst effect', () => {
  const topics = [
    topic('emails.status', [1], 1, 'emails'),
    topic('emails', [1, 2], 2, 'emails'),
    topic('_schemas', [1]),
    topic('my-app-counts-changelog', [3]),
    topic('shop.source-state', [3]),
    topic('other-changelog', [3], 2),
  ];
  expect(textOf({ topics })).toEqual([
    'If node 1 fails: Stops, and loses data if the disk is lost: the schemas; queue emails.',
    'If node 2 fails: Stops accepting writes: queue emails.',
    'If node 3 fails: Stops, and loses data if the disk is lost: streams application my-app; source shop. Stops accepting writes: topic other-changelog.',
  ]);
});

test.each([
  [[1, 2, 3], [1], /^If node 1 fails: Stops, and loses .* quorum/],
  [[1, 2, 3], [1, 2], /^If node 1 or 2 fails: Stops accepting .* quorum/],
  [[2, 3], [1, 2, 3], /^If node 2 or 3 fails: Stops accepting .* quorum/],
  [[1, 2, 3], [1, 2, 3, 4], /^If node 1 or 2 or 3 fails/],
])('nodes %j are up, and %j vote', (nodes, voters, text) => {
  expect(textOf({ nodes: up(nodes), voters })).toEqual([expect.stringMatching(text)]);
});

test('a long list is shortened', () => {
  expect(textOf({ topics: [...'gfedcba'].map((name) => topic(name, [1])) })[0]).toContain(
    'topics a, b, c, d, e and 2 more.',
  );
});

test('a machine or rack is reported if it does more harm than one of its nodes', () => {
  const shared = usual({ replicas: [1, 2, 4] });
  expect(textOf({ nodes: at('a b c a'), topics: usual() })).toEqual([]);
  expect(textOf({ nodes: at('a a a a'), topics: shared })).toEqual([]);
  expect(textOf({ nodes: at('a b c a'), topics: [topic('t', [4])] })).toHaveLength(1);
  expect(textOf({ nodes: at('a b c a'), topics: shared })).toEqual([
    'If rack a (nodes 1, 4) fails: Stops accepting writes: topic t.',
  ]);
  expect(textOf({ nodes: at('a/m b/m c/m a/m'), topics: shared })).toEqual([
    'If machine a/m (nodes 1, 4) fails: Stops accepting writes: topic t.',
  ]);
  expect(textOf({ nodes: at('/m /m /m'), topics: usual() })).toEqual([
    'If machine m (nodes 1, 2, 3) fails: Stops, and loses data if the disks are lost: the metadata quorum (the whole cluster); topic t.',
  ]);
});

test('records are lost only if no eligible leader replica survives', () => {
  const lastOf = (over: Partial<PartitionState>) =>
    textOf({ nodes: at('a b c a'), topics: usual({ replicas: [1, 2, 4], ...over }) }).at(-1);
  expect(lastOf({ isr: [1], elr: [2] })).toMatch(/^If node 1 fails: Stops accepting/);
  expect(lastOf({ isr: [1], elr: [] })).toMatch(/^If node 1 fails: Stops, and loses/);
  expect(lastOf({ isr: [1], elr: [4] })).toMatch(/^If rack a .* loses/);
  expect(lastOf({ isr: [1, 4], elr: [] })).toMatch(/^If rack a .* loses/);
});

const DOWN = { 3: { isUp: false } };
const FULL = { isDiskFull: true, isDegraded: true };
const single = { voters: [1], topics: [topic('t', [1])] };
const behind = usual({ isr: [1, 2] });

test.each<[Partial<Redundancy>, string]>([
  [{ ...single, nodes: at('-') }, 'a failure, grow to three nodes and run "odradek cluster scale"'],
  [{ ...single, nodes: at('- - -') }, 'a failure, run "odradek cluster scale"'],
  [{ ...single, nodes: at('/m /m /m') }, 'start nodes on 2 more machines and run'],
  [{ nodes: at('/m /m /n') }, 'of a machine, start a node on another machine and run'],
  [{ ...single, nodes: at('- - -', { 3: { isDrained: true } }) }, '"odradek cluster add 3"'],
  [{ nodes: at('- - -', DOWN), topics: behind }, 'or start 1 new node and run "odradek cluster remove 3"'],
  [{ nodes: at('- - - -', DOWN), topics: behind }, 'start node 3, or run "odradek cluster remove 3"'],
  [
    { nodes: at('- - - -', DOWN), topics: usual({ replicas: [1, 2, 4] }) },
    'failure, run "odradek cluster remove 3"',
  ],
  [
    { nodes: at('- - - -', DOWN), topics: usual({ replicas: [3], isOffline: true }) },
    'start node 3, without which partitions stay offline',
  ],
  [
    { nodes: at('- - -', { 3: FULL }), topics: behind },
    'free disk space on node 3, or start more nodes and run',
  ],
  [{ nodes: at('- - - -', { 3: FULL }), topics: behind }, 'free disk space on node 3, or run'],
  [{ nodes: at('a b c a', { 3: FULL }), topics: behind }, 'or start a node in rack c and run'],
  [{ nodes: at('a b c c', { 3: FULL }), topics: behind }, 'free disk space on node 3, or run'],
  [
    { nodes: at('a b c a', { 3: { isDrained: true } }), topics: usual({ replicas: [1, 2, 4] }) },
    '"odradek cluster add 3", or start a new node in rack c',
  ],
  [{ nodes: at('- - -', { 3: { isUp: false, isDegraded: true } }) }, 'repair the degraded node 3'],
  [{ topics: behind }, 'wait until the replicas on node 3 are in sync'],
  [{ topics: usual({ replicas: [1], minIsr: 1, isMoving: true }) }, 'wait until the moves'],
  [{ topics: usual({ minIsr: 3 }) }, '"odradek topics alter t --config min.insync.replicas=2"'],
  [{ nodes: at('a a b') }, 'of a rack, start nodes until there are three racks'],
  [{ nodes: at('a a - -') }, 'restart nodes 3, 4 with a "rack"'],
  [{ nodes: at('a a b c') }, 'of a rack, run "odradek cluster scale"'],
  [{ nodes: at('a b c a'), topics: usual({ replicas: [1, 2, 3, 4], minIsr: 3 }) }, 'min.insync.replicas=2'],
])('advice %# fits the state', (over, step) => {
  const state = stateOf(over);
  expect(failureAdvice(state, failureImpacts(state)).at(-1)).toContain(step);
});

test('the advice says when full disks have already stopped writes', () => {
  const state = stateOf({ nodes: at('- - -', { 2: FULL, 3: FULL }), topics: behind });
  expect(failureAdvice(state, failureImpacts(state))[0]).toBe(
    'Partitions that already reject writes because of full disks: 1.',
  );
});
