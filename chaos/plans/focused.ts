import * as fc from 'fast-check';
import { aLeader, anyNode, pair, type Target, theController, VOTERS } from '../faults/target.ts';
import type { Plan, Step } from './plan.ts';
import { aPlan, aStep, brief, cutOff, cutThenPower, kind, quickKill, rounds } from './scenario-parts.ts';

const SEVERAL = { minLength: 2, maxLength: 5, size: 'max' } as const;
const MANY = { minLength: 6, maxLength: 14, size: 'max' } as const;

const node = (id: number): Target => ({ who: 'node', id });
const aVoter = fc.integer({ min: 1, max: VOTERS });

const withPauses =
  (pausesMs: Plan['pausesMs']) =>
  (plan: Plan): Plan => ({ ...plan, pausesMs: { ...plan.pausesMs, ...pausesMs } });

/** Kills leaders in quick succession and restarts them before the cluster has recovered. */
const failovers = fc.array(quickKill(fc.oneof(aLeader, anyNode)), MANY);

const quickPower = quickKill(anyNode).map((step) => ({
  ...step,
  fault: { ...step.fault, how: 'power' } as const,
}));

/** Duplicates, reorders and drops messages. */
const repeating: fc.Arbitrary<Step[]> = fc
  .tuple(
    fc.record({ kind: kind('repeatedMessages'), duplicateRate: fc.constantFrom(0.05, 0.2) }),
    fc.record({ kind: kind('lostMessages'), lossRate: fc.constantFrom(0, 0.03) }),
    fc.record({ kind: kind('reorderedMessages'), reorderRate: fc.constantFrom(0, 0.1) }),
  )
  .map((faults) => faults.map((fault): Step => ({ afterMs: 0, forMs: 20_000, fault })));

const slowWriting = (ids: readonly number[], syncMs: number): Step[] =>
  ids.map((id) => ({
    afterMs: 0,
    forMs: 20_000,
    fault: { kind: 'slowDisk', target: node(id), syncMs },
  }));

const stops = aStep(
  [200, 2500],
  [300, 2500],
  fc.record({ kind: kind('stop'), target: fc.oneof(aLeader, anyNode, theController) }),
);

/** Scenarios that each stress one mechanism, to catch planted bugs that random plans miss. */
export const FOCUSED = {
  /** Isolates the controller for much longer than an election takes. */
  cutOff: aPlan(
    fc.array(aStep([500, 3000], [6000, 9000], fc.constantFrom(cutOff('both'), cutOff('out'))), SEVERAL),
  ).map(withPauses({ topics: 300 })),
  /** Isolates leaders just long enough to be replaced, while their clients still wait for responses. */
  deposed: aPlan(
    fc.array(
      aStep(
        [500, 2500],
        [1800, 3800],
        fc.record({
          kind: kind('isolate'),
          target: aLeader,
          direction: fc.constantFrom('both', 'in', 'out'),
        }),
      ),
      SEVERAL,
    ),
  ),
  /** Isolates a voter for a long time and reconnects it just as the controller dies. */
  lagging: aPlan(
    rounds(
      fc.tuple(aVoter, fc.integer({ min: -400, max: 1200 })).map(([id, laterMs]): Step[] => [
        {
          afterMs: 1500,
          forMs: 8000,
          fault: { kind: 'isolate', target: node(id), direction: 'both' },
        },
        {
          afterMs: 8000 - laterMs,
          forMs: 4000,
          fault: { kind: 'kill', target: { who: 'controller' }, how: 'power' },
        },
      ]),
      { minLength: 2, maxLength: 4, size: 'max' },
    ),
  ).map(withPauses({ topics: 200 })),
  /** Powers off brokers together with the controller, and pauses controllers. */
  silence: aPlan(
    fc.array(
      fc.oneof(
        aStep(
          [1000, 3000],
          [11_000, 13_000],
          fc.record({
            kind: kind('killTogether'),
            target: fc.constantFrom(node(VOTERS + 1), node(VOTERS + 2)),
            how: kind('power'),
          }),
        ),
        aStep([1000, 4000], [2000, 6000], fc.record({ kind: kind('pause'), target: theController })),
      ),
      SEVERAL,
    ),
  ).map((plan): Plan => ({ ...plan, nodes: VOTERS + 2 })),
  /** Power-cycles brokers so quickly that their earlier messages are still in transit. */
  late: aPlan(
    fc
      .tuple(
        repeating,
        fc.array(
          fc.oneof(
            brief(
              3000,
              fc.record({
                kind: kind('slowLink'),
                between: pair,
                delayMs: fc.integer({ min: 50, max: 700 }),
              }),
            ),
            quickPower.map((step): Step => ({ ...step, forMs: Math.ceil(step.forMs / 10) })),
          ),
          MANY,
        ),
      )
      .map(([bad, steps]): Step[] => [...bad, ...steps]),
  ),
  /** Causes failovers while a client lists the latest offsets. */
  ends: aPlan(failovers).map(withPauses({ latestOffsets: 20, producers: 20 })),
  /** Combines short retention with clock jumps, lagging replicas and leader kills. */
  retention: aPlan(
    fc.array(
      fc.oneof(
        quickKill(fc.oneof(aLeader, anyNode)),
        brief(2500, fc.record({ kind: kind('pause'), target: anyNode })),
        brief(
          4000,
          fc.record({
            kind: kind('clockJump'),
            target: anyNode,
            offsetMs: fc.constantFrom(10_000, 1_800_000),
            keepsOthers: fc.constant(true),
          }),
        ),
      ),
      MANY,
    ),
  ).map(withPauses({ retention: 30, producers: 300 })),
  /** Compacts continuously while leaders die and replicas miss tombstones or lose their disks. */
  compaction: aPlan(
    fc.oneof(
      fc.array(
        fc.oneof(
          quickKill(fc.oneof(aLeader, anyNode)),
          stops,
          aStep(
            [500, 3000],
            [3000, 6000],
            fc.record({ kind: kind('kill'), target: anyNode, how: kind('process') }),
          ),
        ),
        MANY,
      ),
      fc.array(
        aStep([4000, 6000], [1, 500], fc.record({ kind: kind('wipeDisk'), target: anyNode })),
        SEVERAL,
      ),
    ),
  ).map((plan): Plan => ({ ...plan, pausesMs: { compacted: 30, producers: 2000 } })),
  /** Nodes crash while the erasure deadline rewrites segments and the metadata log. */
  erasure: aPlan(fc.array(fc.oneof(quickKill(fc.oneof(aLeader, anyNode)), stops), MANY)).map(
    (plan): Plan => ({ ...plan, pausesMs: { erasure: 150, retention: 200, compacted: 200 } }),
  ),
  /** Causes failovers while leaders have unreplicated records, so that the logs diverge. */
  branches: aPlan(
    fc.array(
      fc.oneof(
        { weight: 4, arbitrary: quickKill(fc.oneof(aLeader, anyNode)) },
        { weight: 1, arbitrary: brief(100, fc.record({ kind: kind('blackout') })) },
        {
          weight: 2,
          arbitrary: brief(
            1500,
            fc.record({
              kind: kind('isolate'),
              target: anyNode,
              direction: fc.constantFrom('both', 'in', 'out'),
            }),
          ),
        },
      ),
      MANY,
    ),
  ).map(withPauses({ weakAcks: 20, group: 0, reader: 0 })),
  /** With one replica down, the other two alternate as leader and accept unreplicated records (KIP-279). */
  alternating: aPlan(
    fc
      .tuple(
        fc.constantFrom(1, VOTERS),
        fc.array(
          aStep(
            [100, 1500],
            [100, 1200],
            fc.record({
              kind: kind('kill'),
              target: fc.constantFrom(node(VOTERS + 1), node(VOTERS + 2)),
              how: kind('process'),
            }),
          ),
          MANY,
        ),
      )
      .map(([id, kills]): Step[] => [
        { afterMs: 0, forMs: 15_000, fault: { kind: 'kill', target: node(id), how: 'power' } },
        ...slowWriting([VOTERS + 1, VOTERS + 2], 80),
        ...kills.map((kill, index) => (index === 0 ? { ...kill, afterMs: 3000 } : kill)),
      ]),
  ).map((plan): Plan => ({ ...plan, nodes: VOTERS + 2, pausesMs: { weakAcks: 15, producers: 500 } })),
  /** Powers off one node or all nodes while `flush=os` records are only in the page cache. */
  unsynced: aPlan(
    fc.array(
      fc.oneof(
        { weight: 4, arbitrary: quickPower },
        { weight: 2, arbitrary: stops },
        { weight: 1, arbitrary: brief(300, fc.record({ kind: kind('blackout') })) },
      ),
      MANY,
    ),
  ).map(withPauses({ unsynced: 30, producers: 1000, group: 0, reader: 0 })),
  /** A node loses power soon after a graceful restart, and returns before the replicas that have all records. */
  marks: aPlan(
    rounds(
      fc
        .tuple(aVoter, fc.integer({ min: 900, max: 2500 }), fc.integer({ min: 100, max: 600 }))
        .map(([id, afterMs, forMs]): Step[] => [
          { afterMs: 1500, forMs: 600, fault: { kind: 'stop', target: node(id) } },
          { afterMs: 600 + afterMs, forMs: 5, fault: { kind: 'kill', target: node(id), how: 'power' } },
          ...[1, 2, 3]
            .filter((other) => other !== id)
            .map(
              (other): Step => ({
                afterMs: 0,
                forMs,
                fault: { kind: 'kill', target: node(other), how: 'process' },
              }),
            ),
        ]),
      SEVERAL,
    ),
  ).map(withPauses({ unsynced: 20, producers: 1000, group: 0, reader: 0 })),
  /** Tears the large batches that nodes are writing to slow disks, with time to rejoin the ISR in between. */
  torn: aPlan(
    fc
      .array(aStep([700, 1200], [1, 50], fc.record({ kind: kind('tornWrites'), target: anyNode })), MANY)
      .map((tears): Step[] => [...slowWriting([1, 2, 3], 40), ...tears]),
  ).map((plan): Plan => ({ ...plan, pausesMs: { large: 60 } })),
  /** A node restarts after a failed fsync of its Raft log, appends more entries, and then loses power. */
  failedRaftSyncs: aPlan(
    rounds(
      aVoter.map((id): Step[] => [
        { afterMs: 800, forMs: 300, fault: { kind: 'failSync', code: 'EIO', target: node(id) } },
        { afterMs: 900, forMs: 20, fault: { kind: 'kill', target: node(id), how: 'power' } },
      ]),
      { minLength: 4, maxLength: 6 },
    ),
  ).map((plan): Plan => ({ ...plan, pausesMs: { configs: 100 } })),
  /**
   * A voter leaves the ISRs, and returns after the two other replicas of a partition have died. The producers send
   * their last records while that partition has no leader, so only a metadata refresh can wake them.
   */
  leaderless: aPlan(
    fc.constantFrom(1, VOTERS).map((id): Step[] => [
      { afterMs: 0, forMs: 1500, fault: { kind: 'kill', target: node(id), how: 'process' } },
      { afterMs: 1000, forMs: 4000, fault: { kind: 'kill', target: node(VOTERS + 1), how: 'process' } },
      { afterMs: 0, forMs: 4000, fault: { kind: 'kill', target: node(VOTERS + 2), how: 'process' } },
    ]),
  ).map((plan): Plan => ({ ...plan, nodes: VOTERS + 2, pausesMs: { producers: 600 } })),
  /** Combines full disks, short writes and crashes. */
  fullDisks: aPlan(
    fc.array(
      fc.oneof(
        aStep(
          [0, 1500],
          [200, 2500],
          fc.record({
            kind: kind('shortWrite'),
            target: anyNode,
            log: kind('log'),
            code: kind('ENOSPC'),
            times: fc.constantFrom(1, 3),
          }),
        ),
        aStep(
          [0, 1500],
          [200, 2500],
          fc.record({
            kind: kind('diskFull'),
            target: anyNode,
            roomBytes: fc.constantFrom(0, 300, 700, 2000),
          }),
        ),
        quickKill(anyNode),
      ),
      MANY,
    ),
  ),
  /** Mixes graceful restarts with kills. */
  stops: aPlan(
    fc.array(fc.oneof({ weight: 3, arbitrary: stops }, { weight: 2, arbitrary: quickKill(anyNode) }), MANY),
  ).map(withPauses({ topics: 300 })),
  /** Group members join, leave and crash, while the coordinator fails and messages may be duplicated. */
  membership: fc
    .tuple(
      aPlan(
        fc.array(
          fc.oneof(
            brief(
              4000,
              fc.record({ kind: kind('splitClients'), target: theController, isOneWay: fc.boolean() }),
            ),
            brief(1000, fc.record({ kind: kind('killClient'), client: fc.integer({ min: 0, max: 5 }) })),
            brief(
              4000,
              fc.record({
                kind: kind('isolate'),
                target: theController,
                direction: fc.constantFrom('both', 'in', 'out'),
              }),
            ),
            brief(3000, fc.record({ kind: kind('pause'), target: theController })),
            quickKill(theController),
          ),
          MANY,
        ),
      ),
      repeating,
      fc.boolean(),
    )
    .map(
      ([plan, repeats, isRepeating]): Plan => ({
        ...plan,
        steps: isRepeating ? [...repeats, ...plan.steps] : plan.steps,
        pausesMs: { producers: 100, group: 200, churningGroup: 500 },
      }),
    ),
  /** Members use earlier epochs, while the coordinator fails over. */
  staleEpochs: aPlan(fc.array(quickKill(theController), SEVERAL)).map(
    (plan): Plan => ({ ...plan, forMs: 8000, pausesMs: { staleMembers: 200, group: 1000, producers: 1000 } }),
  ),
  /** Isolates a controller during a slow write, so that its successor overwrites the entries. */
  slowWriters: aPlan(
    rounds(
      fc
        .tuple(
          fc.integer({ min: 800, max: 2500 }),
          fc.integer({ min: 10, max: 400 }),
          fc.integer({ min: 1200, max: 2200 }),
          fc.integer({ min: 0, max: 1200 }),
        )
        .map(([syncMs, afterMs, cutMs, powerMs]): Step[] => [
          {
            afterMs: 1500,
            forMs: 4000,
            fault: { kind: 'slowDisk', target: { who: 'controller' }, syncMs },
          },
          ...cutThenPower(afterMs, cutMs, powerMs, 300),
        ]),
      { minLength: 2, maxLength: 4, size: 'max' },
    ),
  ).map(withPauses({ topics: 50 })),
  /** Isolates a busy controller for one election, then powers off all nodes as its entries are overwritten. */
  overwrites: aPlan(
    rounds(
      fc
        .tuple(
          fc.integer({ min: 1000, max: 1900 }),
          fc.integer({ min: 0, max: 60 }),
          fc.integer({ min: 1, max: 50 }),
        )
        .map(([cutMs, powerMs, forMs]) => cutThenPower(2500, cutMs, powerMs, forMs)),
      { minLength: 3, maxLength: 5, size: 'max' },
    ),
  ).map(
    (plan): Plan => ({
      ...plan,
      pausesMs: { topics: 300, offsets: 200, partitions: 500, configs: 300 },
    }),
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
