import * as fc from 'fast-check';
import type { Plan } from './plan.ts';
import { QUEUES } from './queues.ts';

const only = (workload: string, plans: fc.Arbitrary<Plan>) =>
  plans.map((plan): Plan => ({ ...plan, hasLogins: false, pausesMs: { [workload]: 200 } }));

/** Two promotions take about as long as the faults of three plans. */
const withStandby = (plans: fc.Arbitrary<Plan>) =>
  fc.tuple(plans, plans, plans).map(
    (all): Plan => ({
      ...all[0],
      hasLogins: false,
      pausesMs: { standbys: 500 },
      steps: all.flatMap(({ steps }) => steps),
    }),
  );

/** The scenarios that mirror between two clusters. They share their faults with those of queues. */
export const MIRRORS = {
  /** The source has the faults of a random plan, except for upgrades. */
  mirrorSource: only('mirrorSource', QUEUES.queues),
  /** The target has those faults, and the source sometimes loses records. */
  mirrorTarget: only('mirrorTarget', QUEUES.queues),
  /** The target's leaders and controllers are killed, stopped, paused or isolated. */
  mirrorFailovers: only('mirrorTarget', QUEUES.queueFailovers),
  /** An application moves to a standby and back, while leaders and controllers fail. */
  standbyFailovers: withStandby(QUEUES.queueFailovers),
  /** Likewise, while requests are duplicated, reordered, interrupted or late. */
  standbyNetwork: withStandby(QUEUES.queueNetwork),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
