import * as fc from 'fast-check';
import type { Fault } from '../faults/index.ts';
import { flakyStore, storeOutage } from '../faults/object-store.ts';
import { aLeader, anyNode, theController } from '../faults/target.ts';
import { type Plan, planArbitrary, type Step } from './plan.ts';
import { aPlan, aStep, kind } from './scenario-parts.ts';

const STEPS_MAX = 12;
const TIERED = { tiers: 200 };

const flaky = flakyStore.params.map((params): Fault => ({ kind: 'flakyStore', ...params }));
const outage = storeOutage.params.map((params): Fault => ({ kind: 'storeOutage', ...params }));
export const storeFault = aStep([0, 500], [500, 5000], fc.oneof(flaky, flaky, flaky, outage));

const target = fc.oneof(aLeader, anyNode, theController);
const failover = fc.oneof(
  fc.record({ kind: kind('kill'), target, how: fc.constantFrom('process', 'power') }),
  fc.record({ kind: kind('pause'), target }),
  fc.record({ kind: kind('isolate'), target, direction: fc.constantFrom('both', 'in') }),
  fc.record({ kind: kind('stop'), target }),
);

/** Generates steps that leave time for uploads and local retention in between. */
const several = (fault: fc.Arbitrary<Fault>, forMsMax: number) =>
  fc.noBias(fc.array(aStep([1500, 4000], [1, forMsMax], fault), { minLength: 4, maxLength: 6 }));

/** Puts a fault of the store before about every second step. */
const withStoreFaults = (steps: readonly Step[]): fc.Arbitrary<Step[]> =>
  fc
    .noBias(
      fc.tuple(
        ...steps.map((step) =>
          fc.oneof(
            fc.constant([step]),
            storeFault.map((before) => [before, step]),
          ),
        ),
      ),
    )
    .map((all) => all.flat());

const tiered = (steps: fc.Arbitrary<Step[]>, pausesMs: Plan['pausesMs'], nodes = 3) =>
  aPlan(steps.chain(withStoreFaults)).map(
    (plan): Plan => ({ ...plan, nodes, pausesMs: { ...TIERED, ...pausesMs } }),
  );

const deaf = fc.record({ kind: kind('isolate'), target: aLeader, direction: kind('in') });
/** The isolation is shorter than a broker session, so a leader can be replaced without being fenced. */
const handovers = fc.array(aStep([1500, 2500], [1000, 1500], deaf), { minLength: 6, maxLength: 8 });
const failovers = several(failover, 4000);

/** The scenarios with tiered storage. In all of them the object store fails too. */
export const TIERS = {
  /** The workloads and faults of a random plan, except for upgrades: the old release has no tiered storage. */
  tiers: planArbitrary.chain((plan) =>
    withStoreFaults(plan.steps.filter(({ fault }) => fault.kind !== 'upgrade').slice(0, STEPS_MAX)).map(
      (steps): Plan => ({ ...plan, forMs: 15_000, pausesMs: { ...plan.pausesMs, ...TIERED }, steps }),
    ),
  ),
  /** Leaders and the controller fail during uploads. One topic has timestamps in the future. */
  tierFailovers: tiered(failovers, { producers: 500, tiersFuture: 200 }),
  /** Reassignments replace leaders that can still reach the controller, but receive no metadata. */
  tierHandovers: tiered(handovers, { producers: 150, moves: 150 }),
  /** Transactions abort, and stay open across segments. */
  tierTransactions: tiered(failovers, { transactions: 400 }),
  /** Retention and DeleteRecords race with uploads and reads. */
  tierRetention: tiered(failovers, { retention: 200, tiersSized: 200 }),
  /** The erasure deadline replaces objects that hold deleted records. */
  tierErasure: tiered(failovers, { erasure: 200, retention: 200 }),
  /** Tiering is disabled and enabled, and topics are deleted and created again. */
  tierLifecycle: tiered(failovers, { tiersToggled: 200, recreated: 4000 }),
  /** Subscribers replay from the store before they switch to push. */
  tierSubscribers: tiered(failovers, { subscribers: 300 }),
  /** Workers receive jobs from the store, and finished jobs are deleted from it. */
  tierQueues: tiered(failovers, { orderedQueue: 300 }),
  /** New replicas start from the local tail, while producers come and go. */
  tierMoves: tiered(
    several(fc.oneof(failover, fc.record({ kind: kind('killClient'), client: fc.nat(2) })), 2000),
    { producers: 400, moves: 500 },
    4,
  ),
  /** Power losses destroy the last complete replica of records that are already uploaded. */
  tierUncleanElections: tiered(several(fc.constant({ kind: 'blackout' }), 300), { unsynced: 150 }),
  /** One byte of a single node's data, its tiered objects or its backup is corrupt. It is backed up and restored. */
  corruptionDrills: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, pausesMs: { corruptionDrill: 1 } }),
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
