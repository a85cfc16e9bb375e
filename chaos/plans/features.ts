/** Adds features to the plans of `plan.ts`. The result is the scenario `any`. */

import * as fc from 'fast-check';
import type { Counts } from '../coverage.ts';
import { PARTIAL_FAULTS } from '../faults/partial.ts';
import { WORKLOADS } from '../workloads/core/index.ts';
import { TRACKED_JOB_SITUATIONS } from '../workloads/queues/tracked-jobs.ts';
import { aPartialFault, oneFaultPlan } from './partial.ts';
import { PLAN_MS, type Plan, planArbitrary, type Step } from './plan.ts';
import { aRecovery, aStep } from './scenario-parts.ts';
import { storeFault } from './tiers.ts';
import { WRONG_NODE_COVERAGE, wrongNodes } from './wrong-node.ts';

/** The workloads of each feature, of which a plan runs one, with their mean pauses. */
const WORKLOADS_OF: Readonly<Record<string, readonly Plan['pausesMs'][]>> = {
  queues: [{ queue: 1000 }, { orderedQueue: 1000 }, { longBackoffQueue: 1000 }],
  'tracked jobs': [{ trackedJobs: 1000 }],
  streams: [{ streams: 1500 }],
  subscriptions: [{ subscribers: 600, lookups: 600 }],
  tiers: [
    { tiers: 800 },
    { tiers: 800, tiersSized: 800 },
    { tiers: 800, tiersFuture: 800 },
    { tiers: 800, tiersToggled: 800 },
  ],
  backups: [{ backups: 1500 }],
  mirrors: [{ mirrorSource: 1500 }, { mirrorTarget: 1500 }],
  'claimable jobs': [{ claimableJobs: 500 }],
  'job model': [{ jobModel: 100 }],
};

/** A feature costs about as much CPU time as all other workloads together, so plans with features are shorter. */
const FEATURE_PLAN_MS = 15_000;
/** Their faults follow each other faster, so that each plan still has about half as many. */
const TIME_SCALE = (2 * FEATURE_PLAN_MS) / PLAN_MS;

/** Returns one of the values in one of three cases. If it were rarer, 200 plans would often miss a pair of features. */
const sometimes = <T>(value: fc.Arbitrary<T>, otherwise: T): fc.Arbitrary<T> =>
  fc.oneof(
    { withCrossShrink: true },
    { weight: 2, arbitrary: fc.constant(otherwise) },
    { weight: 1, arbitrary: value },
  );

/** In the additional steps, `afterMs` counts from the start of the run. */
const recovery = aStep([1000, 8000], [8000, 8000], aRecovery);
const storeFaults = fc.array(
  fc.tuple(storeFault, fc.nat(FEATURE_PLAN_MS)).map(([step, afterMs]) => ({ ...step, afterMs })),
  { maxLength: 5 },
);

/** A plan with features drops two thirds of these workloads. */
const OPTIONAL = WORKLOADS.flatMap(({ name, pausesMs }) => (pausesMs.includes(0) ? name : []));

const features = fc.record({
  workloads: fc.tuple(...Object.values(WORKLOADS_OF).map((each) => sometimes(fc.constantFrom(...each), {}))),
  // A recovery is drawn more often, because it is held back if it would lose data.
  recoveries: fc.oneof(
    { weight: 2, arbitrary: fc.tuple(recovery) },
    { weight: 3, arbitrary: fc.constant<Step[]>([]) },
  ),
  storeFaults,
  dropped: fc.tuple(...OPTIONAL.map((name) => fc.constantFrom({}, { [name]: 0 }, { [name]: 0 }))),
});

/** Half of all plans draw features, independently of each other (swarm testing). */
const planWithFeatures: fc.Arbitrary<Plan> = fc
  .tuple(planArbitrary, fc.noBias(fc.option(features, { freq: 2 })))
  .map(([plan, drawn]) => {
    const added: Plan['pausesMs'] = Object.assign({}, ...(drawn?.workloads ?? []));
    if (!drawn || Object.keys(added).length + drawn.recoveries.length === 0) return plan;
    const usesStore = added.tiers ?? added.backups;
    return {
      ...plan,
      forMs: FEATURE_PLAN_MS,
      pausesMs: Object.assign({}, plan.pausesMs, ...drawn.dropped, added),
      steps: merged(plan.steps, [...drawn.recoveries, ...(usesStore ? drawn.storeFaults : [])]),
    };
  });

const partialFaults = fc.array(aStep([0, 3000], [500, 12_000], aPartialFault), {
  minLength: 1,
  maxLength: 3,
});

/** A promotion freezes the whole cluster and moves its clients, so the standby's application is the only workload. */
const withStandby = (plan: Plan): Plan => ({
  ...plan,
  forMs: 0,
  hasLogins: false,
  pausesMs: { standbys: 500 },
  // The operator compares the time of a cut with its own clock, and would wait half an hour after a jump.
  steps: merged(
    plan.steps.filter(({ fault }) => fault.kind !== 'clockJump'),
    [],
  ),
});

const hasFeatures = ({ forMs }: Plan): boolean => forMs === FEATURE_PLAN_MS;

/** Inserts a step at a position that its duration selects. */
function insert(steps: Step[], step: Step): void {
  steps.splice(step.forMs % (steps.length + 1), 0, step);
}

/** These faults take time of their own, so the plan is as short as one with features. Only they make a clock wrong. */
function withWrongNodes(
  plan: Plan,
  wrong: typeof wrongNodes extends fc.Arbitrary<infer T> ? T : never,
): Plan {
  const others = plan.steps.filter(({ fault }) => fault.kind !== 'clockJump');
  const steps = hasFeatures(plan) ? others : merged(others, []);
  for (const step of wrong.steps) insert(steps, step);
  const pausesMs = { ...plan.pausesMs, ...wrong.pausesMs, ...(!hasFeatures(plan) && wrong.basicPausesMs) };
  return { ...plan, forMs: FEATURE_PLAN_MS, pausesMs, steps };
}

/** The checks of features require a majority of right clocks. In other plans, any number of clocks may be wrong. */
const withLastingJumps = (step: Step): Step =>
  step.fault.kind === 'clockJump' ? { ...step, fault: { ...step.fault, keepsOthers: true } } : step;

/**
 * Adds partial failures to some plans. One plan in ten has a single lasting one instead, under a liveness check, and
 * one in twenty has a standby. One in four has wrong nodes.
 */
export const anyPlan: fc.Arbitrary<Plan> = fc
  .tuple(
    planWithFeatures,
    fc.noBias(sometimes(partialFaults, [])),
    fc.noBias(fc.nat(19)),
    oneFaultPlan,
    planArbitrary,
    wrongNodes,
  )
  .map(([plan, partial, draw, oneFault, basic, wrong]) => {
    if (draw < 2) return oneFault;
    if (draw === 2) return withStandby(basic);
    const steps = [...plan.steps];
    for (const step of partial) insert(steps, step);
    if (draw < 8) return withWrongNodes({ ...plan, steps }, wrong);
    return { ...plan, steps: hasFeatures(plan) ? steps : steps.map(withLastingJumps) };
  });

/** Shortens a schedule and inserts more steps. Drops upgrades, because the old release has none of the features. */
function merged(steps: readonly Step[], more: readonly Step[]): Step[] {
  let atMs = 0;
  const scaled = steps.map(({ afterMs, forMs, fault }) => {
    atMs += Math.round(afterMs * TIME_SCALE);
    return { afterMs: atMs, forMs: Math.ceil(forMs * TIME_SCALE), fault };
  });
  return [...scaled, ...more]
    .filter(({ afterMs, fault }) => afterMs <= FEATURE_PLAN_MS && fault.kind !== 'upgrade')
    .sort((a, b) => a.afterMs - b.afterMs)
    .map((step, index, all) => ({ ...step, afterMs: step.afterMs - (all[index - 1]?.afterMs ?? 0) }));
}

/** The coverage keys that show that a run used a feature. */
const EVIDENCE: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(
    Object.entries(WORKLOADS_OF).map(([feature, choices]) => [
      feature,
      [...new Set(choices.flatMap(Object.keys))].map((name) => `workload: ${name}`),
    ]),
  ),
  'quorum recovery': ['situation: quorum recovered'],
  authentication: ['workload: intruder'],
};

/** Returns each feature and each pair of features. */
const combinations = (names: readonly string[]): string[] =>
  names.flatMap((name, index) => [name, ...names.slice(index + 1).map((other) => `${name} with ${other}`)]);

/** Returns the features that a run used, and their pairs. */
export const featuresIn = (counts: Counts): string[] =>
  combinations(Object.keys(EVIDENCE).filter((name) => EVIDENCE[name]?.some((key) => counts[key])));

/** The keys that the coverage check requires for the features. */
export const FEATURE_COVERAGE: readonly string[] = [
  'fault: storeOutage',
  'fault: flakyStore',
  ...PARTIAL_FAULTS.map(({ kind }) => `fault: ${kind}`),
  'workload: progress',
  'workload: standbys',
  ...WRONG_NODE_COVERAGE,
  ...Object.values(EVIDENCE).flat(),
  ...TRACKED_JOB_SITUATIONS.map((name) => `situation: ${name}`),
  ...combinations(Object.keys(EVIDENCE)).map((name) => `feature: ${name}`),
];
