import type * as fc from 'fast-check';
import type { Plan } from './plan.ts';
import { QUEUES } from './queues.ts';

const only = (workload: string, plans: fc.Arbitrary<Plan>) =>
  plans.map((plan): Plan => ({ ...plan, hasLogins: false, pausesMs: { [workload]: 200 } }));

/** The scenarios that mirror between two clusters. They share their faults with those of queues. */
export const MIRRORS = {
  /** The source has the faults of a random plan, except for upgrades. */
  mirrorSource: only('mirrorSource', QUEUES.queues),
  /** The target has those faults, and the source sometimes loses records. */
  mirrorTarget: only('mirrorTarget', QUEUES.queues),
  /** The target's leaders and controllers are killed, stopped, paused or isolated. */
  mirrorFailovers: only('mirrorTarget', QUEUES.queueFailovers),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
