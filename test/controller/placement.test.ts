import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Load, place, type Site } from '../../src/controller/placement.ts';
import { Harness } from './support/harness.ts';

const spread = (counts: number[]) => Math.max(...counts) - Math.min(...counts);

function countsOf(sites: readonly Site[], placed: readonly (readonly number[])[]) {
  const leaders = sites.map(({ id }) => placed.filter(([leader]) => leader === id).length);
  const replicas = sites.map(({ id }) => placed.filter((ids) => ids.includes(id)).length);
  return { leaders, replicas };
}

const loads = (sites: readonly Site[], numbers: readonly number[]) =>
  new Map<number, Load>(
    sites.map(({ id }, i) => [id, { leaders: numbers[i] ?? 0, replicas: 3 * (numbers[i] ?? 0) }]),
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
    const sites = racks.flatMap((size, r) =>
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
        sites,
        replicationFactor: Math.min(replicationFactor, sites.length),
        topicSoFar: [],
        clusterLoad: loads(sites, load),
      },
    };
  });

test('replicas are on as many racks and machines as there can be; leaders and replicas are even', () => {
  fc.assert(
    fc.property(requests, ({ request, racks, equalRacks }) => {
      const { sites, replicationFactor } = request;
      const placed = place(request);
      expect(placed.length).toBe(request.partitions);
      expect(place(request)).toEqual(placed);
      const machineOf = ({ id, rack, machine }: Site) => (machine === null ? id : `${rack} ${machine}`);
      const machines = new Map(sites.map((site) => [site.id, machineOf(site)]));
      const machineCount = new Set(machines.values()).size;
      for (const ids of placed) {
        expect(new Set(ids).size).toBe(replicationFactor);
        const used = new Set(ids.map((id) => machines.get(id))).size;
        expect(used).toBe(Math.min(machineCount, replicationFactor));
        const perRack = new Map<string | null, number>();
        for (const id of ids) {
          const rack = sites.find((site) => site.id === id)?.rack ?? null;
          perRack.set(rack, (perRack.get(rack) ?? 0) + 1);
        }
        expect(perRack.size).toBe(Math.min(racks, replicationFactor));
      }
      const { leaders, replicas } = countsOf(sites, placed);
      expect(spread(leaders)).toBeLessThanOrEqual(1);
      if (equalRacks) expect(spread(replicas)).toBeLessThanOrEqual(2);
    }),
    { numRuns: 400 },
  );
});

test('cluster load breaks ties, so many small topics are balanced too', () => {
  const sites = [1, 2, 3, 4, 5].map((id) => ({ id, rack: null, machine: null }));
  const clusterLoad = loads(sites, []);
  const placed: number[][] = [];
  for (let i = 0; i < 50; i++) {
    const start = (i * 0.37) % 1;
    const [ids] = place({ sites, partitions: 1, replicationFactor: 3, topicSoFar: [], clusterLoad, start });
    if (!ids) throw new Error('nothing placed');
    placed.push(ids);
    ids.forEach((id, at) => {
      const load = clusterLoad.get(id);
      if (!load) throw new Error('no load');
      load.replicas++;
      if (at === 0) load.leaders++;
    });
  }
  const { leaders, replicas } = countsOf(sites, placed);
  expect(spread(leaders)).toBe(0);
  expect(spread(replicas)).toBeLessThanOrEqual(1);
});

test('the leaders of a lost broker go to many others', () => {
  const sites = [1, 2, 3, 4].map((id) => ({ id, rack: null, machine: null }));
  const placed = place({
    sites,
    partitions: 12,
    replicationFactor: 3,
    topicSoFar: [],
    clusterLoad: new Map(),
    start: 0,
  });
  for (const { id } of sites) {
    const heirs = placed.filter(([leader]) => leader === id).map(([, second]) => second);
    expect(new Set(heirs).size).toBeGreaterThanOrEqual(2);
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
