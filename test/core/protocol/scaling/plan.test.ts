import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Host, PlacedPartition } from '../../../../src/core/protocol/scaling/layout.ts';
import {
  assign,
  changeFactor,
  drain,
  type Move,
  rebalance,
} from '../../../../src/core/protocol/scaling/plan.ts';

interface Scene {
  readonly hosts: readonly Host[];
  readonly partitions: readonly PlacedPartition[];
}

/**
 * Generates clusters with some new, empty nodes and arbitrarily unbalanced topics on the others. Nodes in one
 * rack may share machines.
 */
const scenes = (racks: number, perMachine = 1): fc.Arbitrary<Scene> =>
  fc
    .record({
      old: fc.integer({ min: 3, max: 8 }),
      added: fc.integer({ min: 1, max: 3 }),
      topics: fc.array(
        fc.record({
          partitions: fc.integer({ min: 1, max: 9 }),
          factor: fc.integer({ min: 1, max: 3 }),
          first: fc.nat(20),
          step: fc.integer({ min: 0, max: 3 }),
        }),
        { minLength: 1, maxLength: 8 },
      ),
    })
    .map(({ old, added, topics }) => ({
      hosts: Array.from({ length: old + added }, (_, i) => ({
        id: i + 1,
        rack: `r${i % racks}`,
        acceptsReplicas: true,
        machine: perMachine === 1 ? null : `m${Math.floor(i / racks / perMachine)}`,
      })),
      partitions: topics.flatMap(({ partitions, factor, first, step }, topic) =>
        Array.from({ length: partitions }, (_, partition) => ({
          topic: `t${topic}`,
          partition,
          replicas: Array.from({ length: factor }, (_, i) => 1 + ((first + partition * step + i) % old)),
          sizeBytes: 1 + ((topic * 7 + partition) % 5),
        })),
      ),
    }));

const keyOf = ({ topic, partition }: PlacedPartition) => `${topic}-${partition}`;

/** The replicas of every partition after the moves. */
function replicasAfter({ partitions }: Scene, moves: readonly Move[]): readonly (readonly number[])[] {
  const moved = new Map(moves.map(({ from, replicas }) => [keyOf(from), replicas]));
  expect(moved.size).toBe(moves.length);
  return partitions.map((partition) => moved.get(keyOf(partition)) ?? partition.replicas);
}

const loads = (hosts: readonly Host[], all: readonly (readonly number[])[]) =>
  hosts.map(({ id }) => all.filter((replicas) => replicas.includes(id)).length);
const leads = (hosts: readonly Host[], all: readonly (readonly number[])[]) =>
  hosts.map(({ id }) => all.filter(([first]) => first === id).length);
const spreadOf = (counts: readonly number[]) => Math.max(...counts) - Math.min(...counts);
const copies = (moves: readonly Move[]) =>
  moves.reduce(
    (sum, { from, replicas }) => sum + replicas.filter((id) => !from.replicas.includes(id)).length,
    0,
  );
const racksOf = ({ hosts }: Scene, replicas: readonly number[]) =>
  new Set(replicas.map((id) => hosts.find((host) => host.id === id)?.rack)).size;

/** Identifies the replicas' machines by rack and name, because machine names repeat across racks. */
const machinesOf = ({ hosts }: Scene, replicas: readonly number[]) =>
  new Set(
    hosts
      .filter(({ id }) => replicas.includes(id))
      .map(({ id, rack, machine }) => `${rack} ${machine ?? id}`),
  ).size;
const allIds = ({ hosts }: Scene) => hosts.map(({ id }) => id);

describe('no two replicas share a machine if there are enough machines', () => {
  test.each([1, 2])('after a rebalance, over %i racks', async (racks) => {
    await fc.assert(
      fc.property(scenes(racks, 2), (scene) => {
        const all = replicasAfter(scene, rebalance(scene.partitions, scene.hosts));
        const machines = machinesOf(scene, allIds(scene));
        for (const replicas of all) {
          expect(machinesOf(scene, replicas)).toBe(Math.min(machines, replicas.length));
          expect(racksOf(scene, replicas)).toBe(Math.min(racks, replicas.length));
        }
        expect(rebalance(placed(scene, all), scene.hosts)).toEqual([]);
      }),
    );
  });

  test('after a drain of a cluster that was well placed', async () => {
    await fc.assert(
      fc.property(scenes(2, 2), (scene) => {
        const before = placed(scene, replicasAfter(scene, rebalance(scene.partitions, scene.hosts)));
        const all = replicasAfter({ ...scene, partitions: before }, drain(before, scene.hosts, 1));
        const machines = machinesOf(
          scene,
          allIds(scene).filter((id) => id !== 1),
        );
        for (const replicas of all)
          expect(machinesOf(scene, replicas)).toBe(Math.min(machines, replicas.length));
      }),
    );
  });
});

describe('rebalance', () => {
  test('balances replicas with the minimum number of copies, and keeps the replication factor', async () => {
    await fc.assert(
      fc.property(scenes(1), (scene) => {
        const moves = rebalance(scene.partitions, scene.hosts);
        const all = replicasAfter(scene, moves);
        scene.partitions.forEach(({ replicas }, i) => {
          expect(new Set(all[i]).size).toBe(replicas.length);
        });
        const before = loads(
          scene.hosts,
          scene.partitions.map(({ replicas }) => replicas),
        );
        const counts = loads(scene.hosts, all);
        expect(spreadOf(counts)).toBeLessThanOrEqual(1);
        // Only the replicas above the average may move.
        const total = before.reduce((sum, count) => sum + count, 0);
        const [low, full] = [Math.floor(total / before.length), total % before.length];
        const sorted = [...before].sort((a, b) => b - a);
        const least = sorted.reduce(
          (sum, count, i) => sum + Math.max(0, count - low - (i < full ? 1 : 0)),
          0,
        );
        expect(copies(moves)).toBe(least);
        expect(rebalance(placed(scene, all), scene.hosts)).toEqual([]);
      }),
    );
  });

  test('spreads replicas over as many racks as possible', async () => {
    await fc.assert(
      fc.property(scenes(3), (scene) => {
        const all = replicasAfter(scene, rebalance(scene.partitions, scene.hosts));
        for (const replicas of all) expect(racksOf(scene, replicas)).toBe(replicas.length);
      }),
    );
  });

  test('moves no replicas to or from a node that is down', async () => {
    await fc.assert(
      fc.property(scenes(1), (scene) => {
        const hosts = scene.hosts.map((host) => (host.id === 1 ? { ...host, acceptsReplicas: false } : host));
        const all = replicasAfter(scene, rebalance(scene.partitions, hosts));
        scene.partitions.forEach(({ replicas }, i) => {
          expect(all[i]?.includes(1)).toBe(replicas.includes(1));
        });
      }),
    );
  });

  test('lets a new node lead its share', () => {
    const hosts = [1, 2, 3, 4].map((id) => ({ id, rack: null, machine: null, acceptsReplicas: true }));
    const partitions = Array.from({ length: 12 }, (_, partition) => ({
      topic: 't',
      partition,
      sizeBytes: 1,
      replicas: [0, 1, 2].map((i) => 1 + ((partition + i) % 3)),
    }));
    const all = replicasAfter({ hosts, partitions }, rebalance(partitions, hosts));
    expect(loads(hosts, all)).toEqual([9, 9, 9, 9]);
    expect(leads(hosts, all)).toEqual([3, 3, 3, 3]);
  });
});

const placed = ({ partitions }: Scene, all: readonly (readonly number[])[]) =>
  partitions.map((partition, i) => ({ ...partition, replicas: all[i] ?? [] }));

describe('drain', () => {
  test('empties a node, and copies only what it holds', async () => {
    await fc.assert(
      fc.property(scenes(3), (scene) => {
        const moves = drain(scene.partitions, scene.hosts, 1);
        const all = replicasAfter(scene, moves);
        scene.partitions.forEach((partition, i) => {
          const replicas = all[i] ?? [];
          expect(replicas).not.toContain(1);
          expect(new Set(replicas).size).toBe(partition.replicas.length);
          const isMoved = partition.replicas.includes(1);
          expect(replicas.filter((id) => !partition.replicas.includes(id)).length).toBe(isMoved ? 1 : 0);
          expect(racksOf(scene, replicas)).toBeGreaterThanOrEqual(
            Math.min(racksOf(scene, partition.replicas), 2),
          );
        });
      }),
    );
  });

  test('is rejected if too few nodes would remain', () => {
    const hosts = [1, 2, 3].map((id) => ({ id, rack: null, machine: null, acceptsReplicas: true }));
    const partitions = [{ topic: 't', partition: 0, replicas: [1, 2, 3], sizeBytes: 1 }];
    expect(() => drain(partitions, hosts, 2)).toThrow('too few nodes are up for 3 replicas of t-0');
  });
});

test('changing the replication factor keeps existing replicas where possible', async () => {
  await fc.assert(
    fc.property(scenes(3), fc.integer({ min: 1, max: 4 }), (scene, factor) => {
      const isChosen = ({ topic }: PlacedPartition) => topic === 't0';
      const all = replicasAfter(scene, changeFactor(scene.partitions, scene.hosts, isChosen, factor));
      scene.partitions.forEach((partition, i) => {
        const replicas = all[i] ?? [];
        expect(new Set(replicas).size).toBe(isChosen(partition) ? factor : partition.replicas.length);
        const kept = replicas.filter((id) => partition.replicas.includes(id)).length;
        expect(kept).toBe(Math.min(replicas.length, partition.replicas.length));
      });
    }),
  );
});

test('explicit target nodes get leadership round-robin', () => {
  const partitions = [0, 1, 2].map((partition) => ({
    topic: 't',
    partition,
    replicas: [1, 2],
    sizeBytes: 1,
  }));
  const replicas = assign(partitions, [1, 2]).map((move) => [move.from.partition, ...move.replicas]);
  expect(replicas).toEqual([[1, 2, 1]]);
});
