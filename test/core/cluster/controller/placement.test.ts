import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  assignReplicas,
  type Load,
  type UsableBroker,
} from '../../../../src/core/cluster/controller/partitions/placement.ts';
import { Harness } from './support/harness.ts';

const spread = (counts: number[]) => Math.max(...counts) - Math.min(...counts);

function countsOf(brokers: readonly UsableBroker[], placed: readonly (readonly number[])[]) {
  const leaders = brokers.map(({ id }) => placed.filter(([leader]) => leader === id).length);
  const replicas = brokers.map(({ id }) => placed.filter((ids) => ids.includes(id)).length);
  return { leaders, replicas };
}

const loads = (brokers: readonly UsableBroker[], numbers: readonly number[]) =>
  new Map<number, Load>(
    brokers.map(({ id }, i) => [id, { leaders: numbers[i] ?? 0, replicas: 3 * (numbers[i] ?? 0) }]),
  );

const requests = fc
  .record({
    racks: fc.array(fc.integer({ min: 1, max: 6 }), { minLength: 1, maxLength: 4 }),
    perMachine: fc.integer({ min: 1, max: 3 }),
    replicationFactor: fc.integer({ min: 1, max: 5 }),
    partitions: fc.integer({ min: 1, max: 40 }),
    start: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
    load: fc.array(fc.nat(20), { maxLength: 12 }),
  })
  .map(({ racks, perMachine, replicationFactor, load, ...rest }) => {
    const brokers = racks.flatMap((size, r) =>
      Array.from({ length: size }, (_, i) => ({
        id: 10 * i + r,
        rack: racks.length === 1 ? null : `r${r}`,
        machine: perMachine === 1 ? null : `m${Math.floor(i / perMachine)}`,
      })),
    );
    const equalRacks = perMachine === 1 && racks.every((size) => size === racks[0]);
    return {
      equalRacks,
      racks: racks.length,
      request: {
        ...rest,
        brokers,
        replicationFactor: Math.min(replicationFactor, brokers.length),
        existingReplicas: [],
        clusterLoad: loads(brokers, load),
      },
    };
  });

test('replicas span as many racks and machines as possible, and leaders and replicas are balanced', async () => {
  await fc.assert(
    fc.property(requests, ({ request, racks, equalRacks }) => {
      const { brokers, replicationFactor } = request;
      const placed = assignReplicas(request);
      expect(placed.length).toBe(request.partitions);
      expect(assignReplicas(request)).toEqual(placed);
      const machineOf = ({ id, rack, machine }: UsableBroker) =>
        machine === null ? id : `${rack} ${machine}`;
      const machines = new Map(brokers.map((broker) => [broker.id, machineOf(broker)]));
      const machineCount = new Set(machines.values()).size;
      for (const ids of placed) {
        expect(new Set(ids).size).toBe(replicationFactor);
        const used = new Set(ids.map((id) => machines.get(id))).size;
        expect(used).toBe(Math.min(machineCount, replicationFactor));
        const perRack = new Map<string | null, number>();
        for (const id of ids) {
          const rack = brokers.find((broker) => broker.id === id)?.rack ?? null;
          perRack.set(rack, (perRack.get(rack) ?? 0) + 1);
        }
        expect(perRack.size).toBe(Math.min(racks, replicationFactor));
      }
      const { leaders, replicas } = countsOf(brokers, placed);
      expect(spread(leaders)).toBeLessThanOrEqual(1);
      if (equalRacks) expect(spread(replicas)).toBeLessThanOrEqual(2);
    }),
    { numRuns: 400 },
  );
});

test('cluster load breaks ties, so many small topics are balanced too', () => {
  const brokers = [1, 2, 3, 4, 5].map((id) => ({ id, rack: null, machine: null }));
  const clusterLoad = loads(brokers, []);
  const placed: number[][] = [];
  for (let i = 0; i < 50; i++) {
    const start = (i * 0.37) % 1;
    const [ids] = assignReplicas({
      brokers,
      partitions: 1,
      replicationFactor: 3,
      existingReplicas: [],
      clusterLoad,
      start,
    });
    if (!ids) throw new Error('nothing placed');
    placed.push(ids);
    ids.forEach((id, at) => {
      const load = clusterLoad.get(id);
      if (!load) throw new Error('no load');
      load.replicas++;
      if (at === 0) load.leaders++;
    });
  }
  const { leaders, replicas } = countsOf(brokers, placed);
  expect(spread(leaders)).toBe(0);
  expect(spread(replicas)).toBeLessThanOrEqual(1);
});

test('the partitions that one broker leads fail over to several brokers', () => {
  const brokers = [1, 2, 3, 4].map((id) => ({ id, rack: null, machine: null }));
  const placed = assignReplicas({
    brokers,
    partitions: 12,
    replicationFactor: 3,
    existingReplicas: [],
    clusterLoad: new Map(),
    start: 0,
  });
  for (const { id } of brokers) {
    const successors = placed.filter(([leader]) => leader === id).map(([, second]) => second);
    expect(new Set(successors).size).toBeGreaterThanOrEqual(2);
  }
});

test('placement uses the machines reported in heartbeats, which survive a restart', async () => {
  const h = new Harness();
  const machines = ['a', 'a', 'b', 'b', 'c'];
  const brokers = await h.startAll(1, 2, 3, 4, 5);
  for (const broker of brokers) await h.heartbeat(broker, { machine: machines[broker.id - 1] ?? '' });
  await h.createTopic('t', { numPartitions: 20, replicationFactor: 3 });
  const partitions = h.image.topicByName('t')?.partitions ?? [];
  expect(partitions).toHaveLength(20);
  for (const { replicas } of partitions) expect(new Set(replicas.map((id) => machines[id - 1])).size).toBe(3);
  await h.register(1);
  expect(h.image.brokers.get(1)?.machine).toBe('a');
});
