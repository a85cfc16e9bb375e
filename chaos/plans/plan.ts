/**
 * A plan describes a run: the schedule of faults and the rate of each workload. Plans are plain data, so a
 * run can be replayed and fast-check can shrink a failing plan.
 *
 * `scenarios.ts` has the targeted generators, and `planOf`, which returns the plan for a seed.
 */

import * as fc from 'fast-check';
import { DRAWN_FAULTS, type Fault } from '../faults/index.ts';
import { VOTERS } from '../faults/target.ts';
import { WORKLOADS } from '../workloads/core/index.ts';

export interface Step {
  /** The delay after the previous step. */
  readonly afterMs: number;
  /** The duration of the fault. Faults may overlap. */
  readonly forMs: number;
  readonly fault: Fault;
}

export interface Plan {
  /** Seeds ids, election timeouts and all other randomness that has no separate seed. */
  readonly seed: number;
  readonly diskSeed: number;
  readonly networkSeed: number;
  readonly workloadSeed: number;
  /** The number of nodes. The first three are the voters. */
  readonly nodes: number;
  /** The minimum duration of the run before all faults are healed. */
  readonly forMs: number;
  /** The weight of each kind of fault when `steps` was generated. Used only for display. */
  readonly ratios: Readonly<Record<string, number>>;
  /** The mean pause between the operations of each workload. A workload with 0 or no entry does not run. */
  readonly pausesMs: Readonly<Record<string, number>>;
  readonly steps: readonly Step[];
  /** Enables authentication and ACLs. Ignored if the plan includes a rolling upgrade. */
  readonly hasLogins?: boolean;
}

export const PLAN_MS = 60_000;
const STEPS_MAX = 40;
const SEED_MAX = 0x7fffffff;

/** Generates a seed. Seeds are not shrunk, because a smaller seed is no simpler. */
export const aSeed = fc.noShrink(fc.integer({ min: 0, max: SEED_MAX }));

/** Each plan disables about half of the fault kinds, so that the rest interact more often (swarm testing). */
const ratios: fc.Arbitrary<Record<string, number>> = fc.record(
  Object.fromEntries(
    DRAWN_FAULTS.map(({ kind, weight }) => [kind, fc.constantFrom(0, 0, weight, 3 * weight)]),
  ),
);

/** Each plan also disables about half of the optional workloads, which halves its run time. */
const pausesMs: fc.Arbitrary<Record<string, number>> = fc.record(
  Object.fromEntries(
    WORKLOADS.map(({ name, pausesMs }) => {
      const rests = pausesMs.includes(0) ? pausesMs.map(() => 0) : [];
      return [name, fc.constantFrom(...rests, ...pausesMs)];
    }),
  ),
);

/** Generates faults with the given weights. Returns undefined if all weights are 0. */
function faultOf(ratioOf: Record<string, number>): fc.Arbitrary<Fault> | undefined {
  const drawn = DRAWN_FAULTS.flatMap((kind) => {
    const weight = ratioOf[kind.kind] ?? 0;
    const params = kind.params as fc.Arbitrary<object>;
    const arbitrary = params.map((drawn) => ({ kind: kind.kind, ...drawn }) as Fault);
    return weight === 0 ? [] : [{ weight, arbitrary }];
  });
  return drawn.length === 0 ? undefined : fc.oneof(...drawn);
}

/** Mixes bursts of faults with pauses that are long enough for the cluster to recover. */
const afterMs = fc.oneof(
  fc.integer({ min: 0, max: 60 }),
  fc.integer({ min: 0, max: 700 }),
  fc.integer({ min: 0, max: 3000 }),
  fc.integer({ min: 0, max: 8000 }),
);
const forMs = fc.oneof(
  fc.integer({ min: 1, max: 400 }),
  fc.integer({ min: 1, max: 5000 }),
  fc.integer({ min: 1, max: 12_000 }),
);

/** Drops the steps that would start after `endMs`. */
function within(steps: readonly Step[], endMs: number): Step[] {
  let atMs = 0;
  return steps.filter((step) => {
    atMs += step.afterMs;
    return atMs <= endMs;
  });
}

/** Generates a random plan from the basic faults and workloads. `features.ts` adds the others. */
export const planArbitrary: fc.Arbitrary<Plan> = ratios.chain((drawn) => {
  const fault = faultOf(drawn);
  const steps = fault
    ? // With fast-check's bias, half of all plans would have almost no faults but take nearly as long.
      fc.noBias(fc.array(fc.record({ afterMs, forMs, fault }), { maxLength: STEPS_MAX, size: 'max' }))
    : fc.constant([]);
  return fc.record({
    seed: aSeed,
    diskSeed: aSeed,
    networkSeed: aSeed,
    workloadSeed: aSeed,
    nodes: fc.constantFrom(VOTERS, VOTERS, VOTERS, VOTERS + 1, VOTERS + 1, VOTERS + 2),
    forMs: fc.constant(PLAN_MS),
    ratios: fc.constant(drawn),
    pausesMs,
    steps: steps.map((all) => within(all, PLAN_MS)),
    hasLogins: fc.constantFrom(false, false, false, true),
  });
});
