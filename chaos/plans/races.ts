import * as fc from 'fast-check';
import { bitRot } from '../faults/corruption.ts';
import type { Fault } from '../faults/index.ts';
import { aLeader, anyNode, theController } from '../faults/target.ts';
import type { Plan, Step } from './plan.ts';
import { aPlan, aStep, brief, cutOff, kind, quickKill, rounds } from './scenario-parts.ts';

const IDS = [1, 2, 3] as const;
const aVoter = fc.constantFrom(...IDS);
const ROUNDS = { minLength: 3, maxLength: 6, size: 'max' } as const;
const THREE_ROUNDS = { minLength: 3, maxLength: 3 } as const;

const othersOf = (id: number) => IDS.filter((other) => other !== id);
const kill = (id: number, how: 'process' | 'power'): Fault => ({
  kind: 'kill',
  target: { who: 'node', id },
  how,
});
const always = (fault: Fault): Step => ({ afterMs: 0, forMs: 30_000, fault });
const slowWrites = (id: number, syncMs: number) =>
  always({ kind: 'slowDisk', target: { who: 'node', id }, syncMs });
const slowTo = (from: number, to: number, delayMs: number) =>
  always({ kind: 'slowLink', between: [from, to], delayMs });

/** Restricts a plan to the given workloads. */
const withOnly =
  (pausesMs: Plan['pausesMs']) =>
  (plan: Plan): Plan => ({ ...plan, pausesMs });

/** Scenarios for bugs that need several events in a specific order within a short time. */
export const RACES = {
  /** The write of one of several pipelined batches fails on a slow disk, while later writes succeed. */
  gaps: aPlan(
    fc
      .array(
        brief(
          300,
          fc.record({
            kind: kind('shortWrite'),
            target: aLeader,
            log: kind('log'),
            code: kind('ENOSPC'),
            times: fc.constantFrom(1, 2),
          }),
        ),
        { minLength: 8, maxLength: 16, size: 'max' },
      )
      .map((steps): Step[] => [...IDS.map((id) => slowWrites(id, 40)), ...steps]),
  ).map(withOnly({ producers: 10, reader: 500 })),
  /** A node repeatedly loses power and restarts before its last fetch has reached the leader. */
  rejoins: aPlan(
    fc
      .tuple(
        aVoter,
        fc.nat({ max: 1 }),
        fc.integer({ min: 200, max: 600 }),
        fc.array(fc.integer({ min: 1500, max: 2500 }), { minLength: 8, maxLength: 12, size: 'max' }),
      )
      .map(([id, index, delayMs, times]): Step[] => [
        slowTo(id, othersOf(id)[index] ?? id, delayMs),
        ...times.map((afterMs): Step => ({ afterMs, forMs: 2, fault: kill(id, 'power') })),
      ]),
  ).map(withOnly({ unsynced: 300, producers: 1000 })),
  /** A slow follower rejoins the ISR during a config change, and the leader sees the config change first. */
  overtaken: aPlan(
    fc
      .tuple(
        aVoter,
        fc.array(fc.tuple(fc.integer({ min: 1500, max: 2500 }), fc.integer({ min: 1, max: 300 })), {
          minLength: 8,
          maxLength: 12,
          size: 'max',
        }),
      )
      .map(([slow, times]): Step[] => [
        slowWrites(slow, 200),
        ...othersOf(slow).map((id) => slowWrites(id, 60)),
        ...times.map(([afterMs, forMs]): Step => ({ afterMs, forMs, fault: kill(slow, 'process') })),
      ]),
  ).map(withOnly({ configs: 10, producers: 200 })),
  /** Corrupts the checkpointed tail of a log, then powers the node off. */
  rottenTails: aPlan(
    fc.array(
      aStep(
        [2000, 8000],
        [1, 1500],
        bitRot.params.map((params) => ({
          kind: bitRot.kind,
          ...params,
          log: 'log',
          restart: 'power',
          fromEnd: 1 + (params.fromEnd % 60),
        })) as fc.Arbitrary<Fault>,
      ),
      { minLength: 4, maxLength: 8, size: 'max' },
    ),
  ).map(withOnly({ producers: 4000, bursts: 12_000 })),
  /** The fsync of a closed `flush=os` segment fails with ENOSPC. */
  fullSyncs: aPlan(
    fc.array(
      aStep(
        [100, 1000],
        [500, 1500],
        aVoter.map((id): Fault => ({ kind: 'failSync', target: { who: 'node', id }, code: 'ENOSPC' })),
      ),
      { minLength: 8, maxLength: 16, size: 'max' },
    ),
  ).map(withOnly({ unsynced: 15 })),
  /** An fsync fails during crash recovery. The next start succeeds, and later the node loses power. */
  failingStarts: aPlan(
    fc
      .array(
        fc
          .tuple(aVoter, fc.integer({ min: 10, max: 300 }), fc.integer({ min: 500, max: 1500 }))
          .map(([id, downMs, laterMs]): Step[] => [
            { afterMs: 1500, forMs: downMs, fault: kill(id, 'process') },
            {
              afterMs: 1,
              forMs: downMs + 300,
              fault: { kind: 'failSync', target: { who: 'node', id }, code: 'EIO' },
            },
            { afterMs: downMs + laterMs, forMs: 100, fault: kill(id, 'power') },
          ]),
        ROUNDS,
      )
      .map((rounds): Step[] => [...IDS.map((id) => slowWrites(id, 40)), ...rounds.flat()]),
  ),
  /**
   * A node loses power and then crashes again before it can report the unclean shutdown, because the other
   * nodes are down. When they return, it may be elected leader.
   */
  untold: aPlan(
    rounds(
      fc
        .tuple(aVoter, fc.integer({ min: 20, max: 150 }), fc.integer({ min: 200, max: 500 }))
        .map(([id, againMs, othersMs]): Step[] => [
          { afterMs: 2500, forMs: 2, fault: kill(id, 'power') },
          ...othersOf(id).map(
            (other): Step => ({ afterMs: 0, forMs: othersMs, fault: kill(other, 'process') }),
          ),
          { afterMs: 2 + againMs, forMs: 2, fault: kill(id, 'process') },
        ]),
      ROUNDS,
    ),
  ).map(withOnly({ unsynced: 15, producers: 1000 })),
  /**
   * A leader's requests to add a follower to the ISR fail while the follower cannot reach the controller. One
   * request arrives late, when the follower is reconnected but lagging.
   */
  lateExpansions: aPlan(
    fc
      .tuple(
        fc.shuffledSubarray([...IDS], { minLength: IDS.length }),
        fc.array(fc.tuple(fc.integer({ min: 0, max: 1000 }), fc.integer({ min: 300, max: 1300 })), {
          minLength: 2,
          maxLength: 3,
          size: 'max',
        }),
      )
      .map(([[follower = 1, leader = 2, controller = 3], rounds]): Step[] => [
        slowWrites(follower, 150),
        ...rounds.flatMap(([laterMs, backMs]): Step[] => [
          {
            afterMs: 4500,
            forMs: 4000 + laterMs,
            fault: { kind: 'cut', between: [follower, controller], isOneWay: false },
          },
          {
            afterMs: 2500,
            forMs: 1500 + laterMs + backMs,
            fault: { kind: 'lateRequests', between: [leader, controller], givesUpMs: 1100 },
          },
        ]),
      ]),
  ).map(withOnly({ producers: 60 })),
  /** A follower stalls just after it has caught up, while the request to add it to the ISR is delayed. */
  stalledJoiners: aPlan(
    rounds(
      fc
        .tuple(fc.shuffledSubarray([...IDS], { minLength: IDS.length }), fc.integer({ min: 150, max: 450 }))
        .map(([[id = 1, leader = 2, controller = 3], pauseMs]): Step[] => [
          { afterMs: 2000, forMs: 800, fault: kill(id, 'process') },
          {
            afterMs: 790,
            forMs: 1200,
            fault: { kind: 'lateRequests', between: [leader, controller], givesUpMs: 1100 },
          },
          { afterMs: pauseMs, forMs: 800, fault: { kind: 'pause', target: { who: 'node', id } } },
        ]),
      THREE_ROUNDS,
    ),
  ).map(withOnly({ producers: 100 })),
  /**
   * Two replicas cannot reach each other while the third is down. One leads for long, the other briefly, and then
   * the first again, whose log is longer but lacks the other's epoch (KIP-279).
   */
  skippedEpochs: aPlan(
    fc.tuple(fc.constantFrom(1, 3), fc.integer({ min: 400, max: 700 })).map(([third, briefMs]): Step[] => [
      { afterMs: 1000, forMs: 12_000, fault: kill(third, 'process') },
      ...[500, 2000].flatMap((afterMs): Step[] => [
        { afterMs, forMs: 2500 + briefMs, fault: { kind: 'cut', between: [4, 5], isOneWay: false } },
        { afterMs: 2000, forMs: 100, fault: kill(4, 'process') },
        { afterMs: briefMs, forMs: 100, fault: kill(5, 'process') },
      ]),
    ]),
  ).map((plan): Plan => ({ ...plan, nodes: 5, pausesMs: { weakAcks: 40 } })),
  /** Two replicas with slow links die together. The third leads with a high watermark that lags and cannot advance. */
  laggingEnds: aPlan(
    rounds(
      fc.integer({ min: 3000, max: 3500 }).map((afterMs): Step[] => [
        { afterMs, forMs: 1000, fault: kill(4, 'process') },
        { afterMs: 0, forMs: 1000, fault: kill(5, 'process') },
      ]),
      THREE_ROUNDS,
    ).map((kills): Step[] => [
      ...IDS.flatMap((id) => [slowTo(id, 4, 100), slowTo(id, 5, 100)]),
      slowTo(5, 4, 170),
      ...kills,
    ]),
  ).map((plan): Plan => ({ ...plan, nodes: 5, pausesMs: { latestOffsets: 10, producers: 60 } })),
  /** Requests voter changes while a new leader's first entry is still being written to slow disks. */
  openEpochs: aPlan(
    fc
      .array(
        aStep(
          [1500, 3000],
          [1, 500],
          fc.constant<Fault>({ kind: 'kill', target: { who: 'controller' }, how: 'process' }),
        ),
        { minLength: 6, maxLength: 10, size: 'max' },
      )
      .map((kills): Step[] => [...[...IDS, 4, 5].map((id) => slowWrites(id, 100)), ...kills]),
  ).map((plan): Plan => ({ ...plan, nodes: 5, pausesMs: { voters: 20, producers: 1000 } })),
  /** Group members retry on new connections, and their original requests reach the coordinator late. */
  lateMembers: aPlan(
    fc.array(
      aStep(
        [1500, 3000],
        [200, 1500],
        fc.constant<Fault>({ kind: 'lateClients', target: { who: 'controller' }, givesUpMs: 100 }),
      ),
      { minLength: 6, maxLength: 10, size: 'max' },
    ),
  ).map(withOnly({ group: 20, churningGroup: 1000, producers: 30 })),
  /** Members of both group protocols join and leave, while the coordinator is occasionally killed. */
  mixedMembers: aPlan(
    fc.array(
      aStep(
        [3000, 9000],
        [200, 3000],
        fc.constantFrom<Fault>(
          { kind: 'kill', target: { who: 'controller' }, how: 'process' },
          { kind: 'killClient', client: 0 },
          { kind: 'killClient', client: 1 },
        ),
      ),
      { minLength: 3, maxLength: 8, size: 'max' },
    ),
  ).map(withOnly({ mixedGroup: 2500, producers: 100 })),
  /** Requests from classic group members arrive late, after their requests for the next generation. */
  lateGenerations: aPlan(
    fc.array(
      aStep(
        [300, 1500],
        [1200, 3500],
        fc.record({
          kind: kind('lateClients'),
          target: theController,
          givesUpMs: fc.constantFrom(100, 500, 1100),
        }),
      ),
      { minLength: 8, maxLength: 14, size: 'max' },
    ),
  ).map(withOnly({ mixedGroup: 700, producers: 300 })),
  /**
   * Static members restart and other processes take their instance ids, while the coordinator is unreachable
   * or requests arrive late.
   */
  staticMembers: aPlan(
    fc.array(
      fc.oneof(
        aStep(
          [1500, 4000],
          [1000, 5000],
          fc.record({ kind: kind('splitClients'), target: theController, isOneWay: fc.boolean() }),
        ),
        aStep(
          [1500, 4000],
          [200, 2500],
          fc.constant<Fault>({ kind: 'lateClients', target: { who: 'controller' }, givesUpMs: 100 }),
        ),
        quickKill(theController),
      ),
      { minLength: 3, maxLength: 8, size: 'max' },
    ),
  ).map(withOnly({ staticGroup: 800, producers: 300 })),
  /**
   * An exactly-once copy job runs while coordinators, leaders and its own processes die and requests are
   * delayed.
   */
  transactions: aPlan(
    fc
      .tuple(
        fc.constantFrom(0, 40, 80),
        fc.array(
          fc.oneof(
            { weight: 3, arbitrary: quickKill(fc.oneof(theController, anyNode)) },
            {
              weight: 2,
              arbitrary: brief(
                4000,
                fc.record({
                  kind: kind('isolate'),
                  target: theController,
                  direction: fc.constantFrom('both', 'in', 'out'),
                }),
              ),
            },
            { weight: 2, arbitrary: brief(1, fc.record({ kind: kind('killClient'), client: fc.nat(3) })) },
            {
              weight: 2,
              arbitrary: brief(
                3000,
                fc.record({
                  kind: kind('lateClients'),
                  target: anyNode,
                  givesUpMs: fc.constantFrom(100, 500, 1100),
                }),
              ),
            },
            {
              weight: 2,
              arbitrary: brief(
                6000,
                fc.record({ kind: kind('splitClients'), target: theController, isOneWay: fc.boolean() }),
              ),
            },
            { weight: 2, arbitrary: brief(5000, fc.record({ kind: kind('pause'), target: anyNode })) },
          ),
          { minLength: 8, maxLength: 16, size: 'max' },
        ),
      )
      .map(([syncMs, steps]): Step[] => [
        ...(syncMs > 0 ? IDS.map((id) => slowWrites(id, syncMs)) : []),
        ...steps,
      ]),
  ).map(withOnly({ transactions: 100 })),
  /** Members of an exactly-once job leave the group with open transactions. No faults are injected. */
  openLeavers: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: 6000, pausesMs: { transactions: 50 } }),
  ),
  /**
   * Isolates the coordinator from the other nodes, but not from producers, for longer than an election takes.
   */
  lostDecisions: aPlan(
    fc.array(aStep([2300, 3200], [1700, 2100], fc.constant(cutOff('both'))), {
      minLength: 8,
      maxLength: 9,
      size: 'max',
    }),
  ).map(withOnly({ transactions: 50 })),
  /**
   * Kills coordinators while slow disks write transaction markers, so that their successors resend the
   * markers.
   */
  repeatedMarkers: aPlan(
    fc
      .array(
        aStep(
          [2000, 3000],
          [1, 500],
          fc.constant<Fault>({ kind: 'kill', target: { who: 'controller' }, how: 'process' }),
        ),
        { minLength: 4, maxLength: 6, size: 'max' },
      )
      .map((kills): Step[] => [...IDS.map((id) => slowWrites(id, 60)), ...kills]),
  ).map(withOnly({ transactions: 50 })),
  /**
   * A transaction's first batch is retried on a new connection, and the original arrives after the
   * transaction ends.
   */
  lateTransactions: aPlan(
    fc.array(
      aStep(
        [800, 2000],
        [1000, 2500],
        fc.record({ kind: kind('lateClients'), target: anyNode, givesUpMs: fc.constantFrom(100, 300) }),
      ),
      { minLength: 5, maxLength: 8, size: 'max' },
    ),
  ).map(withOnly({ transactions: 50 })),
  /**
   * Clients authenticate while an unauthorized client tries to get access. Nodes restart, briefly without
   * credentials or ACLs.
   */
  logins: aPlan(fc.array(quickKill(anyNode), { minLength: 2, maxLength: 4, size: 'max' })).map(
    (plan): Plan => ({
      ...plan,
      forMs: 20_000,
      pausesMs: { producers: 500, consoleUser: 1500 },
      hasLogins: true,
    }),
  ),
  /** Users are removed while nodes restart, or are cut off from the others but not from their clients. */
  removedUsers: aPlan(
    fc.tuple(
      // The isolation begins while the first user is connected, and outlasts the deadline of its removal.
      aStep(
        [1500, 3000],
        [12_000, 16_000],
        fc.record({
          kind: kind('isolate'),
          target: anyNode,
          direction: fc.constantFrom('both', 'in', 'out'),
        }),
      ),
      quickKill(anyNode).map((step) => ({ ...step, afterMs: step.afterMs + 14_000 })),
    ),
  ).map(
    (plan): Plan => ({
      ...plan,
      forMs: 20_000,
      pausesMs: { producers: 500, removedUsers: 200 },
      hasLogins: true,
    }),
  ),
  /** The controller dies while a node that lost its disk is still being sent a snapshot. */
  installs: aPlan(
    rounds(
      fc.integer({ min: 50, max: 1500 }).map((afterMs): Step[] => [
        { afterMs: 3000, forMs: 10, fault: { kind: 'wipeDisk', target: { who: 'node', id: 4 } } },
        { afterMs, forMs: 300, fault: { kind: 'kill', target: { who: 'controller' }, how: 'process' } },
      ]),
      ROUNDS,
    ).map((steps): Step[] => [...IDS.map((id) => slowTo(id, 4, 300)), ...steps]),
  ).map((plan): Plan => ({ ...plan, nodes: 4, pausesMs: { topics: 100, producers: 500 } })),
  /** Each disk is replaced as soon as `/insyncz` allows it, while disks are slow and controllers die. */
  replacedDisks: aPlan(
    fc
      .tuple(
        fc.nat({ max: 2 }),
        fc.array(aVoter, { maxLength: 2 }),
        fc.array(
          aStep(
            [3000, 12_000],
            [1, 500],
            fc.constant<Fault>({ kind: 'kill', target: { who: 'controller' }, how: 'process' }),
          ),
          { maxLength: 3 },
        ),
      )
      .map(([firstIndex, slow, kills]): Step[] => [
        { afterMs: 500, forMs: 40_000, fault: { kind: 'replaceDisks', firstIndex } },
        ...slow.map((id) => slowWrites(id, 60)),
        ...kills,
      ]),
  ).map((plan): Plan => ({ ...plan, forMs: 40_000, pausesMs: { producers: 500, reader: 2000 } })),
  /** Pauses the controller while all other nodes lose power and then elect a new one without it. */
  frozen: aPlan(
    fc.array(
      aStep(
        [500, 2500],
        [2000, 4000],
        fc.record({
          kind: kind('powerWhilePaused'),
          target: theController,
          afterMs: fc.integer({ min: 1, max: 100 }),
          downMs: fc.integer({ min: 1, max: 300 }),
        }),
      ),
      ROUNDS,
    ),
  ).map(withOnly({ topics: 100, offsets: 100 })),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
