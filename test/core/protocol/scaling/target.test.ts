import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ClusterState } from '../../../../src/core/protocol/scaling/cluster-state.ts';
import type { Host, PlacedPartition } from '../../../../src/core/protocol/scaling/layout.ts';
import { afterMoves, changeFactor, rebalance } from '../../../../src/core/protocol/scaling/plan.ts';
import {
  type ClusterPlan,
  planRemoval,
  planScale,
  topicsWithoutSpare,
} from '../../../../src/core/protocol/scaling/target.ts';

const MIB = 2 ** 20;
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
const hostsOf = (count: number, racks = 1): Host[] =>
  upTo(count).map((id) => ({ id, rack: `${id % racks}`, machine: null, acceptsReplicas: true }));
const placed = (topic: string, over: Partial<PlacedPartition> = {}): PlacedPartition => ({
  topic,
  partition: 0,
  replicas: [1, 2, 3],
  sizeBytes: 100,
  ...over,
});
const balanced = (partitions: PlacedPartition[], hosts: Host[]) =>
  afterMoves(partitions, rebalance(partitions, hosts));
const sizes = (all: PlacedPartition[], nodes: number) =>
  upTo(nodes).map(
    (id) => all.reduce((sum, each) => sum + (each.replicas.includes(id) ? each.sizeBytes : 0), 0) / MIB,
  );
const leads = (all: PlacedPartition[], nodes: number) =>
  upTo(nodes).map((id) => all.filter(({ replicas }) => replicas[0] === id).length);
const spread = (values: number[]) => Math.max(...values) - Math.min(...values);

const somePartitions = (ownsQueue = fc.boolean()) =>
  fc
    .array(
      fc.record({
        topic: fc.constantFrom('a', 'b', 'c', 'd'),
        replicas: fc.shuffledSubarray([1, 2, 3], { minLength: 1 }),
        sizeBytes: fc.oneof(fc.constant(0), fc.nat(100)).map((size) => size * MIB),
        ownsQueue,
      }),
      { minLength: 1, maxLength: 60, size: 'max' },
    )
    .map((all) => all.map((each, partition) => ({ ...each, partition })));
const nodeCounts = fc.integer({ min: 3, max: 7 });

function stateOf(partitions: PlacedPartition[], hosts: Host[], voters = [1]): ClusterState {
  const minIsrs = new Map(partitions.map(({ topic }) => [topic, 1]));
  return { hosts, partitions, voters, minIsrs, defaults: [{ factor: 1, minIsr: undefined }] };
}

const applied = (state: ClusterState, { voters, moves, minIsrs, defaults }: ClusterPlan): ClusterState => ({
  hosts: state.hosts,
  voters,
  partitions: afterMoves(state.partitions, moves),
  minIsrs: new Map([...state.minIsrs, ...minIsrs.map(({ topic, to }) => [topic, to] as const)]),
  defaults: state.defaults.map(({ factor, minIsr }) => ({
    factor: defaults['default.replication.factor'] ?? factor,
    minIsr: defaults['min.insync.replicas'] ?? minIsr,
  })),
});
const scaled = (state: ClusterState) => applied(state, planScale(state, {}));
const NO_CHANGE = { moves: [], minIsrs: [], defaults: {}, unplaced: [] };

test('five large topics beside many small ones are spread over five nodes', () => {
  const small = upTo(32).map((n) => placed(`q${n}`, { ownsQueue: n % 4 === 0 }));
  const all = balanced(
    [...small, ...upTo(5).map((n) => placed(`shop.${n}`, { sizeBytes: 20 * MIB }))],
    hostsOf(5),
  );
  expect(sizes(all, 5).map(Math.round)).toEqual([60, 60, 60, 60, 60]);
  expect(spread(leads(all, 5))).toBeLessThanOrEqual(1);
});

test('a topic with larger partitions is not left to the new nodes', () => {
  const topic = (name: string, size: number) =>
    upTo(10).map((partition) => placed(name, { partition, sizeBytes: size * MIB }));
  const all = balanced([...topic('a', 20), ...topic('b', 10)], hostsOf(5));
  expect(spread(sizes(all.slice(0, 10), 5))).toBeLessThanOrEqual(40);
});

test('sizes differ by at most a tenth, or by little more than one partition', async () => {
  await fc.assert(
    fc.property(somePartitions(fc.constant(false)), nodeCounts, (partitions, nodes) => {
      const after = sizes(balanced(partitions, hostsOf(nodes)), nodes);
      const mean = after.reduce((a, b) => a + b) / nodes;
      expect(spread(after)).toBeLessThanOrEqual(
        Math.max(mean / 10, ...partitions.map(({ sizeBytes }) => (1.25 * sizeBytes) / MIB)),
      );
    }),
  );
});

test('a rebalance evens out the owners, keeps factors, uses all racks, and is final', async () => {
  await fc.assert(
    fc.property(somePartitions(), nodeCounts, fc.integer({ min: 1, max: 3 }), (partitions, nodes, racks) => {
      const all = balanced(partitions, hostsOf(nodes, racks));
      expect(
        spread(
          leads(
            all.filter(({ ownsQueue }) => ownsQueue),
            nodes,
          ),
        ),
      ).toBeLessThanOrEqual(1);
      all.forEach(({ replicas }, i) => {
        expect(new Set(replicas).size).toBe(partitions[i].replicas.length);
        expect(new Set(replicas.map((id) => id % racks)).size).toBe(Math.min(racks, replicas.length));
      });
      expect(rebalance(all, hostsOf(nodes, racks))).toEqual([]);
    }),
  );
});

test('the priorities of a queue stay together, unless only one is chosen', () => {
  const queues = upTo(5).flatMap((n) => [placed(`q${n}`), placed(`q${n}.high`, { priorityOf: `q${n}` })]);
  const all = balanced(queues, hostsOf(5));
  for (const at of [0, 2, 4, 6, 8]) expect(all[at + 1].replicas).toEqual(all[at].replicas);
  for (const topic of ['q1', 'q1.high'])
    expect(changeFactor(queues, hostsOf(5), (each) => each.topic === topic, 4)).toMatchObject([
      { from: { topic } },
    ]);
});

test('one plan reaches the target, and one removes a node', async () => {
  await fc.assert(
    fc.property(somePartitions(), nodeCounts, (partitions, nodes) => {
      const grown = scaled(stateOf(partitions, hostsOf(nodes)));
      expect(grown.voters).toHaveLength(nodes < 5 ? 3 : 5);
      expect(planScale(grown, {})).toEqual({ ...NO_CHANGE, voters: grown.voters });
      const factor = Math.min(3, nodes - 1);
      const shrunk = applied(grown, planRemoval(grown, [1], factor));
      expect(planRemoval(shrunk, [1])).toEqual({ ...NO_CHANGE, voters: shrunk.voters });
      expect(shrunk.voters).toHaveLength(Math.min(grown.voters.length, nodes - 1));
      expect([...shrunk.voters, ...shrunk.partitions.flatMap(({ replicas }) => replicas)]).not.toContain(1);
      for (const [state, wanted] of [
        [grown, 3],
        [shrunk, factor],
      ] as const) {
        expect(state.defaults).toEqual([{ factor: wanted, minIsr: undefined }]);
        for (const { topic, replicas } of state.partitions)
          expect([new Set(replicas).size, state.minIsrs.get(topic)]).toEqual([wanted, wanted - 1]);
      }
    }),
  );
});

test('only an explicit target lowers anything', () => {
  const state = {
    ...stateOf([placed('a', { replicas: upTo(4) })], hostsOf(4), upTo(4)),
    minIsrs: new Map([['a', 3]]),
  };
  expect(planScale(state, {})).toMatchObject({ moves: [], minIsrs: [], voters: upTo(4) });
  expect(planScale(state, { factor: 3, voters: 3 })).toMatchObject({
    moves: [{ replicas: upTo(3) }],
    minIsrs: [{ to: 2 }],
    voters: upTo(3),
  });
});

test('nodes that share a machine count once', () => {
  const hosts = hostsOf(6).map((host) => ({ ...host, machine: `${Math.ceil(host.id / 2)}` }));
  expect(planScale(stateOf([], hosts), {}).voters).toEqual([1, 3, 5]);
});

test('a plan that could not complete is rejected', () => {
  const three = stateOf([placed('a')], hostsOf(3));
  expect(() => planScale(three, { voters: 5 })).toThrow('requires 5 nodes');
  expect(() => planScale(three, { minIsr: 4 })).toThrow('cannot exceed');
  expect(() => planRemoval(three, [3])).toThrow('--replication-factor 2');
  expect(() => planRemoval(three, [1, 2, 3])).toThrow('no running node');
  const hosts = hostsOf(5).map((host) =>
    host.id > 2 ? host : { ...host, isDown: true, acceptsReplicas: false },
  );
  expect(() => planScale({ ...three, hosts }, {})).toThrow('node 1 is down');
  expect(() => planRemoval({ ...three, hosts }, [1])).toThrow('while node 2 is down');
  expect(planRemoval({ ...three, hosts }, [1, 2]).moves[0].replicas.toSorted()).toEqual([3, 4, 5]);
  expect(() => planRemoval(stateOf([placed('a', { replicas: [1], isOffline: true })], hosts), [1])).toThrow(
    'no leader',
  );
});

const withDown = (count: number, down: number) =>
  hostsOf(count).map((host) => ({ ...host, isDown: host.id === down, acceptsReplicas: host.id !== down }));

test('a node is not removed while the move of its replica is stuck', () => {
  const state = stateOf([placed('a', { replicas: [4], removing: [3] })], withDown(4, 4));
  expect(() => planRemoval(state, [3])).toThrow('while node 4 is down');
  expect(planRemoval(state, [3, 4]).moves).toMatchObject([{ replicas: [1] }]);
});

test.each([
  ['rack', 'abcaa', 3, [1, 2, 3]],
  ['rack', 'abcab', 3, upTo(5)],
  ['machine', 'aaabc', 3, [1, 4, 5]],
  ['machine', 'aaabc', 5, [1, 4, 5]],
])('no %s of %s keeps the majority of %i voters', (kind, names, count, voters) => {
  const hosts = hostsOf(5).map((host, i) => ({ ...host, [kind]: names[i] }));
  const state = scaled(stateOf([], hosts, upTo(count)));
  expect([state.voters, scaled(state).voters]).toEqual([voters, voters]);
});

test('too few nodes do not lower the default factor', () => {
  const state = { ...stateOf([], hostsOf(2)), defaults: [{ factor: 3, minIsr: 2 }] };
  expect(planScale(state, {}).defaults).toEqual({});
});

test('a removed voter is replaced, and a majority remains', () => {
  for (const hosts of [withDown(4, 2), hostsOf(4).map((host) => ({ ...host, machine: 'a' }))])
    expect(planRemoval(stateOf([], hosts, upTo(3)), [3]).voters).toEqual([1, 2, 4]);
  expect(() => planRemoval(stateOf([], withDown(3, 2), upTo(3)), [3])).toThrow('no majority');
});

test('a minimum that the factor no longer caps is reported', () => {
  const state = { ...stateOf([placed('a', { replicas: [1] })], hostsOf(3)), minIsrs: new Map([['a', 3]]) };
  expect(topicsWithoutSpare(state, planScale(state, {}))).toEqual(['a']);
  expect(topicsWithoutSpare(state, planScale(state, { minIsr: 2 }))).toEqual([]);
});

test('a minimum that rises to the factor is reported, but not one that only an unfinished growth reaches', () => {
  const grown = stateOf([placed('a')], hostsOf(3));
  expect(topicsWithoutSpare(grown, planScale(grown, { minIsr: 3 }))).toEqual(['a']);
  const disk = { volume: '3', roomBytes: 0, excessBytes: 0 };
  const hosts = hostsOf(3).map((host) => (host.id === 3 ? { ...host, disk } : host));
  const growing = stateOf([placed('a', { replicas: [1] })], hosts);
  expect(planScale(growing, {}).moves).toMatchObject([{ replicas: [1, 2] }]);
  expect(topicsWithoutSpare(growing, planScale(growing, {}))).toEqual([]);
});
