/** Building blocks for the plans in `scenarios.ts`, `focused.ts` and `races.ts`. */
import * as fc from 'fast-check';
import type { Fault } from '../faults/index.ts';
import { recoverQuorum } from '../faults/quorum-recovery.ts';
import { anyNode, type Target, VOTERS } from '../faults/target.ts';
import { aSeed, type Plan, type Step } from './plan.ts';

/** Workload pauses that keep the clients busy. */
export const BUSY_MS = { producers: 60, reader: 500, group: 300 };

export const kind = <const K extends string | number>(name: K) => fc.constant(name);

type Range = readonly [min: number, max: number];

/** Generates a step whose delay and duration are within the given ranges. */
export const aStep = (afterMs: Range, forMs: Range, fault: fc.Arbitrary<Fault>): fc.Arbitrary<Step> =>
  fc.record({
    afterMs: fc.integer({ min: afterMs[0], max: afterMs[1] }),
    forMs: fc.integer({ min: forMs[0], max: forMs[1] }),
    fault,
  });

/** Generates a sequence of steps several times and concatenates the results. */
export const rounds = (round: fc.Arbitrary<Step[]>, lengths: fc.ArrayConstraints): fc.Arbitrary<Step[]> =>
  fc.array(round, lengths).map((all) => all.flat());

/** A kill and restart, quick enough for the next fault to hit before the cluster has recovered. */
export const quickKill = (who: fc.Arbitrary<Target>): fc.Arbitrary<Step> =>
  aStep(
    [0, 700],
    [1, 500],
    fc.record({ kind: kind('kill'), target: who, how: fc.constantFrom('process', 'power') }),
  );

export const lasting = (forMs: number, what: fc.Arbitrary<Fault>): fc.Arbitrary<Step> =>
  fc.record({ afterMs: fc.integer({ min: 0, max: 300 }), forMs: fc.constant(forMs), fault: what });

export const slowDisks = (syncMs: number): fc.Arbitrary<Fault> =>
  fc.record({
    kind: kind('slowDisk'),
    target: anyNode,
    syncMs: fc.constant(syncMs),
  });

export const aRecovery = recoverQuorum.params.map((params): Fault => ({ kind: 'recoverQuorum', ...params }));

/** A fault that starts within a second and lasts at most `forMsMax`. */
export const brief = (forMsMax: number, what: fc.Arbitrary<Fault>): fc.Arbitrary<Step> =>
  aStep([0, 1000], [1, forMsMax], what);

export const cutOff = (direction: 'both' | 'in' | 'out'): Fault => ({
  kind: 'isolate',
  target: { who: 'controller' },
  direction,
});

/** Isolates the controller, then powers off all nodes soon after it is reconnected. */
export const cutThenPower = (afterMs: number, cutMs: number, powerMs: number, forMs: number): Step[] => [
  { afterMs, forMs: cutMs, fault: cutOff('both') },
  { afterMs: cutMs + powerMs, forMs, fault: { kind: 'blackout' } },
];

/** Generates a short plan with the given steps and busy clients. */
export const aPlan = (steps: fc.Arbitrary<Step[]>): fc.Arbitrary<Plan> =>
  fc.record({
    seed: aSeed,
    diskSeed: aSeed,
    networkSeed: aSeed,
    workloadSeed: aSeed,
    nodes: fc.constant(VOTERS),
    forMs: fc.constant(0),
    ratios: fc.constant({}),
    pausesMs: fc.constant(BUSY_MS),
    steps,
  });
