import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { runs } from '../../runs.ts';
import { FakeCluster } from './support/fake-cluster.ts';
import type { Fault } from './support/fake-link.ts';

/** A scheduled membership change or fault. */
interface Event {
  readonly kind: 'join' | 'leave' | 'crash' | 'move-coordinator' | 'disconnect' | 'expire';
  readonly atMs: number;
  readonly pick: number;
}

interface Running {
  readonly name: string;
  readonly consumer: Consumer;
  /** The partitions that the member owns according to its rebalance listener. */
  readonly reported: Set<string>;
  state: 'running' | 'leaving' | 'crashed';
}

const eventArbitrary: fc.Arbitrary<Event> = fc.record({
  kind: fc.constantFrom('join', 'join', 'join', 'leave', 'crash', 'move-coordinator', 'disconnect', 'expire'),
  atMs: fc.nat(8_000),
  pick: fc.nat(100),
});

const heartbeatFaults: fc.Arbitrary<Fault> = fc.oneof(
  { weight: 8, arbitrary: fc.constant<Fault>({ kind: 'ok' }) },
  { weight: 1, arbitrary: fc.constant<Fault>({ kind: 'lose-reply' }) },
  { weight: 1, arbitrary: fc.constant<Fault>({ kind: 'lose-request' }) },
  { weight: 1, arbitrary: fc.constant<Fault>({ kind: 'reject', error: 'COORDINATOR_LOAD_IN_PROGRESS' }) },
);

class Group {
  readonly fake: FakeCluster;
  readonly members: Running[] = [];
  readonly partitionCount: number;

  constructor(seed: number, partitionCount: number) {
    this.fake = new FakeCluster(seed);
    this.fake.addTopic('t', partitionCount);
    this.partitionCount = partitionCount;
    this.fake.world.onAfterEvent.push(() => this.checkOwners());
  }

  join(slowMs: number): void {
    const name = `client-${this.members.length}`;
    const cluster = this.fake.connect({ requestTimeoutMs: 400 }, name);
    const consumer = new Consumer(cluster, { group: 'g', autoOffsetReset: 'earliest' });
    const reported = new Set<string>();
    const running: Running = { name, consumer, reported, state: 'running' };
    this.members.push(running);
    consumer.subscribe('t', {
      onAssigned: (partitions) => {
        for (const { partition } of partitions) reported.add(`${partition}`);
      },
      onRevoked: (partitions) => {
        for (const { partition } of partitions) reported.delete(`${partition}`);
      },
      onLost: (partitions) => {
        for (const { partition } of partitions) reported.delete(`${partition}`);
      },
    });
    const { timers } = this.fake.world.node(name).platform;
    void (async () => {
      while (running.state === 'running') {
        await consumer.poll(100);
        // Simulate the time spent processing the records.
        await new Promise<void>((resolve) => timers.set(slowMs, resolve));
      }
    })().catch((error: { code?: string }) => {
      if (error.code !== 'CLOSED') throw error;
    });
  }

  apply({ kind, pick }: Event): void {
    const running = this.members.filter(({ state }) => state === 'running');
    const chosen = running[pick % Math.max(1, running.length)];
    if (kind === 'join' && running.length < 5) this.join((pick % 4) * 60);
    else if (kind === 'move-coordinator') this.fake.coordinatorNode = (pick % 3) + 1;
    else if (kind === 'disconnect') this.fake.disconnect((pick % 3) + 1);
    else if (kind === 'expire') {
      const [id] = this.fake.coordinator.members.keys();
      if (id !== undefined) this.fake.coordinator.members.delete(id);
    } else if (kind === 'crash' && chosen !== undefined) {
      chosen.state = 'crashed';
      this.fake.crashed.add(chosen.name);
    } else if (kind === 'leave' && chosen !== undefined) {
      chosen.state = 'leaving';
      void chosen.consumer.close();
    }
  }

  /** Asserts that no two members known to the coordinator own the same partition. */
  checkOwners(): void {
    const owners = new Map<string, string>();
    for (const { name, consumer, reported, state } of this.members) {
      const memberId = consumer.groupMetadata()?.memberId;
      const isCurrent = memberId !== undefined && this.fake.coordinator.members.has(memberId);
      if (state === 'crashed' || !isCurrent) continue;
      const held = new Set([
        ...reported,
        ...(state === 'running' ? consumer.assignment() : []).map((p) => `${p.partition}`),
      ]);
      for (const partition of held) {
        const other = owners.get(partition);
        if (other !== undefined) throw new Error(`${other} and ${name} both own partition ${partition}`);
        owners.set(partition, name);
      }
    }
  }

  ownedInAll(): string[] {
    return this.members
      .filter(({ state }) => state === 'running')
      .flatMap(({ consumer }) => consumer.assignment().map(({ partition }) => `${partition}`))
      .sort();
  }
}

/**
 * A regression case: a response that assigns a partition is lost, and the partition is reassigned before the
 * next heartbeat.
 */
const GRANT_LOST: [number, number, Event[], Fault[]] = [
  0,
  1,
  [
    { kind: 'join', atMs: 4362, pick: 0 },
    { kind: 'join', atMs: 0, pick: 0 },
    { kind: 'join', atMs: 4259, pick: 6 },
  ],
  [{ kind: 'ok' }, { kind: 'lose-reply' }],
];

test('a member adds partitions that were assigned before any broker knew the topic name', async () => {
  const group = new Group(7, 2);
  const { fake } = group;
  group.join(0);
  await fake.world.run(1_000);
  expect(group.ownedInAll()).toEqual(['0', '1']);
  // Simulate a full cluster restart: members are forgotten, and brokers respond before they have loaded any
  // topic.
  fake.knowsTopics = false;
  fake.disconnect(1);
  fake.coordinator.members.clear();
  await fake.world.run(4_000);
  expect(group.ownedInAll()).toEqual([]);
  fake.knowsTopics = true;
  await fake.world.run(8_000);
  expect(group.ownedInAll()).toEqual(['0', '1']);
});

test('a member rejoins when OffsetFetch reports that it was removed', async () => {
  const group = new Group(7, 2);
  const { fake } = group;
  let isRemoved = false;
  fake.fault = (api) => {
    if (api === 'OffsetFetch' && !isRemoved) {
      isRemoved = true;
      fake.coordinator.members.clear();
    }
    // Delay heartbeats, so that OffsetFetch reports the removal first.
    return { kind: 'ok', delayMs: api === 'ConsumerGroupHeartbeat' ? 50 : 0 };
  };
  group.join(0);
  await fake.world.run(2_000);
  expect(fake.coordinator.members.size).toBe(1);
  expect(group.ownedInAll()).toEqual(['0', '1']);
});

test('no partition has two owners at a time, and in the end each has one', async () => {
  await fc.assert(
    fc.property(
      fc.nat(),
      fc.integer({ min: 1, max: 6 }),
      fc.array(eventArbitrary, { maxLength: 12 }),
      fc.array(heartbeatFaults, { maxLength: 60 }),
      async (seed, partitionCount, events, faults) => {
        const group = new Group(seed, partitionCount);
        const { fake } = group;
        let next = 0;
        fake.fault = (api) =>
          api === 'ConsumerGroupHeartbeat' || api === 'OffsetCommit'
            ? (faults[next++] ?? { kind: 'ok' })
            : { kind: 'ok' };
        group.join(0);
        for (const event of events) fake.world.schedule(event.atMs, event.kind, () => group.apply(event));
        await fake.world.run(8_000);
        // Make sure that at least one member remains to own the partitions.
        if (!group.members.some(({ state }) => state === 'running')) group.join(0);
        await fake.world.run(fake.nowMs + 6_000);
        expect(group.ownedInAll()).toEqual(Array.from({ length: partitionCount }, (_, i) => `${i}`));
        for (const running of group.members) running.state = 'leaving';
        await fake.world.settle(
          Promise.all(
            group.members.map(({ name, consumer }) =>
              fake.crashed.has(name) ? undefined : consumer.close(),
            ),
          ),
        );
      },
    ),
    { numRuns: runs(60), examples: [GRANT_LOST] },
  );
});
