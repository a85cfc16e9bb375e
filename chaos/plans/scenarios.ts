import * as fc from 'fast-check';
import { bitRot, lyingSync, misdirectedWrite } from '../faults/corruption.ts';
import { tornWrites } from '../faults/disk.ts';
import { aFollower, aLeader, anyNode, theController, VOTERS } from '../faults/target.ts';
import { BACKUPS } from './backups.ts';
import { anyPlan } from './features.ts';
import { FOCUSED } from './focused.ts';
import { MIRRORS } from './mirrors.ts';
import { PARTIAL } from './partial.ts';
import { PLAN_MS, type Plan, planArbitrary } from './plan.ts';
import { QUEUES } from './queues.ts';
import { RACES } from './races.ts';
import {
  aPlan,
  aRecovery,
  aStep,
  BUSY_MS,
  brief,
  cutOff,
  kind,
  lasting,
  quickKill,
  rounds,
  slowDisks,
} from './scenario-parts.ts';
import { STREAMS } from './streams.ts';
import { SUBSCRIPTIONS } from './subscriptions.ts';
import { TIERS } from './tiers.ts';
import { WRONG_NODE } from './wrong-node.ts';

const SHORT_STEPS_MAX = 8;

const shortPlan: fc.Arbitrary<Plan> = planArbitrary.map((plan) => ({
  ...plan,
  forMs: 0,
  pausesMs: { ...BUSY_MS, topics: 1000, partitions: 2000, configs: 1000 },
  steps: plan.steps
    .slice(0, SHORT_STEPS_MAX)
    .map((step) => ({ ...step, afterMs: step.afterMs / 2, forMs: step.forMs / 2 })),
}));

const joining = aPlan(
  fc
    .tuple(
      lasting(20_000, fc.constant({ kind: 'lostMessages', lossRate: 0.08 } as const)),
      fc.array(
        fc.oneof(
          quickKill(aFollower),
          aStep([0, 1500], [1000, 4000], fc.record({ kind: kind('pause'), target: aFollower })),
        ),
        { minLength: 4, maxLength: 8, size: 'max' },
      ),
    )
    .map(([bad, steps]) => [bad, ...steps]),
);

/** The plan generators by name. Most target bugs that fully random plans rarely reach. */
export const SCENARIOS = {
  any: anyPlan,
  /** A moderate load on three nodes without faults, for measuring the simulator's speed. */
  steady: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: PLAN_MS, pausesMs: { producers: 1000, reader: 2000 } }),
  ),
  /** A few random faults with busy clients. */
  short: shortPlan,
  /** Kills and restarts voters with slow disks during elections. */
  elections: aPlan(
    fc
      .tuple(
        fc.array(lasting(20_000, slowDisks(30)), { minLength: 2, maxLength: 3 }),
        fc.array(quickKill(fc.oneof(theController, anyNode)), { minLength: 6, maxLength: 12, size: 'max' }),
      )
      .map(([slow, kills]) => [...slow, ...kills]),
  ),
  /** Powers off all nodes during an election on slow disks. */
  votes: aPlan(
    fc
      .array(
        fc.tuple(
          aStep(
            [300, 1500],
            [1, 200],
            fc.record({ kind: kind('kill'), target: theController, how: kind('process') }),
          ),
          aStep([0, 500], [1, 50], fc.record({ kind: kind('blackout') })),
        ),
        { minLength: 3, maxLength: 6, size: 'max' },
      )
      .map((pairs) => [
        ...[1, 2, 3].map((id) => ({
          afterMs: 0,
          forMs: 20_000,
          fault: { kind: 'slowDisk', target: { who: 'node', id }, syncMs: 60 } as const,
        })),
        ...pairs.flat(),
      ]),
  ),
  /** Mixes fsync failures with crashes and power losses. */
  failedSyncs: aPlan(
    fc.array(
      fc.oneof(
        aStep(
          [0, 600],
          [1, 300],
          fc.record({
            kind: kind('failSync'),
            code: kind('EIO'),
            target: fc.oneof(anyNode, theController),
          }),
        ),
        quickKill(anyNode),
      ),
      { minLength: 4, maxLength: 12, size: 'max' },
    ),
  ),
  /** Rapid double failovers while replicas lag (KIP-101 and KIP-279). */
  failovers: aPlan(
    fc
      .tuple(
        fc.array(lasting(20_000, slowDisks(20)), { minLength: 0, maxLength: 2 }),
        fc.array(quickKill(fc.oneof(aLeader, aFollower)), { minLength: 5, maxLength: 10, size: 'max' }),
      )
      .map(([slow, kills]) => [...slow, ...kills]),
  ),
  /** Replicas join and leave the ISR while AlterPartition requests and responses are lost. */
  joining,
  /** Like `joining`, with concurrent changes to the topic's config. */
  racing: joining.map((plan): Plan => ({ ...plan, pausesMs: { ...plan.pausesMs, configs: 30 } })),
  /** Reassigns partitions continuously while nodes are killed, paused or isolated. */
  moves: aPlan(
    fc.array(
      fc.oneof(
        { weight: 3, arbitrary: quickKill(fc.oneof(aLeader, aFollower, theController)) },
        { weight: 1, arbitrary: brief(3000, fc.record({ kind: kind('pause'), target: anyNode })) },
        { weight: 1, arbitrary: brief(1500, fc.constantFrom(cutOff('both'), cutOff('out'), cutOff('in'))) },
        { weight: 1, arbitrary: brief(200, fc.record({ kind: kind('blackout') })) },
        { weight: 1, arbitrary: brief(3000, slowDisks(60)) },
      ),
      { minLength: 4, maxLength: 12, size: 'max' },
    ),
  ).map(
    (plan): Plan => ({ ...plan, nodes: VOTERS + 2, pausesMs: { ...BUSY_MS, moves: 200, compacted: 300 } }),
  ),
  /** Adds and removes voters continuously while controllers are killed, isolated or wiped. */
  voters: fc
    .tuple(
      aPlan(
        fc.array(
          fc.oneof(
            { weight: 3, arbitrary: quickKill(fc.oneof(theController, anyNode)) },
            {
              weight: 2,
              arbitrary: brief(1500, fc.constantFrom(cutOff('both'), cutOff('out'), cutOff('in'))),
            },
            { weight: 1, arbitrary: brief(1500, fc.record({ kind: kind('pause'), target: theController })) },
            { weight: 1, arbitrary: brief(200, fc.record({ kind: kind('blackout') })) },
            { weight: 1, arbitrary: brief(3000, slowDisks(60)) },
            // Wait longer, because `wipeDisk` requires a healthy cluster.
            {
              weight: 2,
              arbitrary: aStep(
                [1500, 3000],
                [1, 3000],
                fc.record({ kind: kind('wipeDisk'), target: fc.oneof(theController, anyNode) }),
              ),
            },
          ),
          { minLength: 4, maxLength: 14, size: 'max' },
        ),
      ),
      fc.constantFrom(VOTERS, VOTERS + 1, VOTERS + 2, VOTERS + 2),
    )
    .map(([plan, nodes]): Plan => ({ ...plan, nodes, pausesMs: { voters: 200, producers: 300 } })),
  /** Injects bit rot on one node at a time, with time for repair in between. */
  rot: aPlan(
    fc.array(
      aStep(
        [1500, 8000],
        [1, 1500],
        bitRot.params.map((params) => ({ kind: bitRot.kind, ...params })),
      ),
      { minLength: 4, maxLength: 8, size: 'max' },
    ),
  ),
  /** Injects bit rot into old segments that no client reads, so the scrubber must find it. */
  oldRot: aPlan(
    fc.array(
      aStep(
        [3000, 6000],
        [1, 500],
        bitRot.params.map((params) => ({
          kind: bitRot.kind,
          ...params,
          log: 'log',
          restart: 'none' as const,
          isOld: true,
        })),
      ),
      { minLength: 1, maxLength: 2 },
    ),
  ),
  /** A fast rolling upgrade while other nodes are killed. */
  upgrades: aPlan(
    fc.array(
      fc.oneof(
        aStep(
          [0, 3000],
          [1, 1500],
          fc.record({ kind: kind('upgrade'), how: fc.constantFrom('stop', 'process', 'power') }),
        ),
        quickKill(fc.oneof(theController, anyNode)),
      ),
      { minLength: 6, maxLength: 16, size: 'max' },
    ),
  ),
  /** Clients contend for the same topics and offsets while controllers are killed, paused or isolated. */
  contended: aPlan(
    fc.array(
      fc.oneof(
        quickKill(theController),
        aStep(
          [200, 1500],
          [500, 4000],
          fc.oneof(
            fc.record({ kind: kind('pause'), target: theController }),
            fc.record({
              kind: kind('isolate'),
              target: theController,
              direction: fc.constantFrom('both', 'in', 'out'),
            }),
          ),
        ),
      ),
      { minLength: 3, maxLength: 8, size: 'max' },
    ),
  ).map((plan) => ({ ...plan, pausesMs: { topics: 100, offsets: 100 } })),
  /** Injects misdirected writes, lying fsyncs and torn writes, on one disk at a time. */
  badDisks: aPlan(
    fc.array(
      aStep(
        [500, 4000],
        [1, 3000],
        fc.oneof(
          misdirectedWrite.params.map((params) => ({ kind: misdirectedWrite.kind, ...params })),
          lyingSync.params.map((params) => ({ kind: lyingSync.kind, ...params })),
          tornWrites.params.map((params) => ({ kind: tornWrites.kind, ...params })),
        ),
      ),
      { minLength: 4, maxLength: 10, size: 'max' },
    ),
  ),
  /** Loses a majority of the voters twice, while kills interrupt the operator and keep replicas out of sync. */
  quorumRecoveries: fc
    .tuple(
      aPlan(
        rounds(
          fc.noBias(
            fc.tuple(
              aStep([1000, 5000], [1, 2000], fc.record({ kind: kind('stop'), target: aFollower })),
              aStep([0, 1000], [3000, 3000], aRecovery),
              quickKill(anyNode),
              quickKill(anyNode),
            ),
          ),
          { minLength: 2, maxLength: 2 },
        ),
      ),
      fc.noBias(fc.constantFrom(VOTERS, VOTERS + 1, VOTERS + 2)),
    )
    .map(
      ([plan, nodes]): Plan => ({
        ...plan,
        nodes,
        pausesMs: { producers: 300, reader: 500, group: 300, offsets: 1000, transactions: 1000 },
      }),
    ),
  /** Crashes a lone log directory right after truncations, removals and compactions of journaled records. */
  journalDrills: aPlan(fc.constant([])).map((plan): Plan => ({ ...plan, pausesMs: { journalDrill: 1 } })),
  ...FOCUSED,
  ...RACES,
  ...BACKUPS,
  ...MIRRORS,
  ...STREAMS,
  ...QUEUES,
  ...SUBSCRIPTIONS,
  ...TIERS,
  ...PARTIAL,
  ...WRONG_NODE,
} as const satisfies Record<string, fc.Arbitrary<Plan>>;

export type ScenarioName = keyof typeof SCENARIOS;

/** Returns the plan for a seed. */
export async function planOf(seed: number, scenario: ScenarioName = 'any'): Promise<Plan> {
  const [plan] = await fc.sample(SCENARIOS[scenario], { seed, numRuns: 1 });
  if (plan === undefined) throw new Error(`no plan for seed ${seed}`);
  return { ...plan, seed };
}
