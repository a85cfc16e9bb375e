import * as fc from 'fast-check';
import { anyNode, pair, theController } from '../faults/target.ts';
import { LEASED_QUEUE, QUEUE_WORKLOADS } from '../workloads/queues/index.ts';
import { type Plan, planArbitrary } from './plan.ts';
import { aPlan, aStep, brief, kind, quickKill, slowDisks } from './scenario-parts.ts';

/** Queues are expensive to simulate, so their plans are a third as long as random plans. */
const STEPS_MAX = 12;
const SEVERAL = { minLength: 4, maxLength: 7, size: 'max' } as const;

const aQueue = fc.noBias(
  fc.constantFrom(...QUEUE_WORKLOADS.map(({ name }) => name).filter((name) => name !== LEASED_QUEUE)),
);
const target = fc.oneof(anyNode, theController);

const failover = fc.oneof(
  { weight: 4, arbitrary: quickKill(target) },
  { weight: 1, arbitrary: brief(3500, fc.record({ kind: kind('pause'), target })) },
  {
    weight: 1,
    arbitrary: brief(3500, fc.record({ kind: kind('isolate'), target, direction: kind('both') })),
  },
  { weight: 1, arbitrary: brief(1500, fc.record({ kind: kind('stop'), target })) },
  { weight: 1, arbitrary: brief(3000, slowDisks(40)) },
);

/** Each step waits a second longer than usual, so that jobs are running again when it strikes. */
const failovers = aPlan(
  fc.array(
    failover.map((step) => ({ ...step, afterMs: step.afterMs + 1000 })),
    SEVERAL,
  ),
);

const busy = (workload: string) =>
  failovers.map((plan): Plan => ({ ...plan, pausesMs: { [workload]: 250 } }));

/** The isolation is shorter than a broker session, so a leader can be replaced without being fenced. */
const handovers = aPlan(
  fc.array(
    aStep([1200, 2000], [800, 1500], fc.record({ kind: kind('isolate'), target, direction: kind('in') })),
    SEVERAL,
  ),
);

/** Each isolation is long enough for the node to lose its partitions. */
const isolations = aPlan(
  fc.array(
    aStep([8000, 9000], [6500, 7000], fc.record({ kind: kind('isolate'), target, direction: kind('both') })),
    { minLength: 3, maxLength: 3 },
  ),
);

const badNetwork = aPlan(
  fc.array(
    aStep(
      [300, 1500],
      [1000, 5000],
      fc.oneof(
        fc.record({ kind: kind('repeatedMessages'), duplicateRate: kind(0.2) }),
        fc.record({ kind: kind('reorderedMessages'), reorderRate: kind(0.1) }),
        fc.record({ kind: kind('brokenConnections'), resetRate: kind(0.02) }),
        fc.record({ kind: kind('lateRequests'), between: pair, givesUpMs: kind(100) }),
        fc.record({ kind: kind('lateClients'), target, givesUpMs: kind(100) }),
      ),
    ),
    SEVERAL,
  ),
);

const withAnyQueue = (plans: fc.Arbitrary<Plan>, others: Plan['pausesMs'] = {}) =>
  fc
    .tuple(plans, aQueue)
    .map(([plan, workload]): Plan => ({ ...plan, pausesMs: { [workload]: 150, ...others } }));

/** The scenarios that run job queues. */
export const QUEUES = {
  /** One queue under the faults of a random plan, except for upgrades: the old release has no queues. */
  queues: fc.tuple(planArbitrary, aQueue).map(
    ([plan, workload]): Plan => ({
      ...plan,
      forMs: 0,
      pausesMs: { [workload]: 500, moves: plan.pausesMs.moves ?? 0, voters: plan.pausesMs.voters ?? 0 },
      steps: plan.steps.filter(({ fault }) => fault.kind !== 'upgrade').slice(0, STEPS_MAX),
    }),
  ),
  /** A busy queue whose leaders and controller are killed, stopped, paused or isolated. */
  queueFailovers: busy('queue'),
  /** Like `queueFailovers`, with key order. */
  queueOrder: busy('orderedQueue'),
  /** Like `queueFailovers`, with keys that take turns and have their own limits. */
  queueFairness: busy('fairQueue'),
  /** Like `queueOrder`, with keys that take turns. */
  queueFairOrder: busy('fairOrderedQueue'),
  /** Like `queueFailovers`, while an erasure deadline removes the finished jobs between unfinished ones. */
  queueErasure: withAnyQueue(failovers, { erasure: 2_000 }),
  /** Like `queueFailovers`, with backoffs that move jobs to the delay topic. */
  queueBackoffs: busy('longBackoffQueue'),
  /** Like `queueFailovers`, with long handlers that must run once unless their worker exits. */
  queueLeases: busy(LEASED_QUEUE),
  /** Workers with spare capacity wait while another returns its jobs to a leader that is about to be replaced. */
  queueReturns: isolations.map((plan): Plan => ({ ...plan, pausesMs: { [LEASED_QUEUE]: 1500 } })),
  /** Reassignments replace leaders that workers can still reach, but that receive no metadata. */
  queueHandovers: withAnyQueue(handovers, { moves: 100 }),
  /** Acknowledgements, state writes and moves are duplicated, reordered, interrupted or late. */
  queueNetwork: withAnyQueue(badNetwork),
  /** Like `queueFailovers`, with tracked jobs, cancellations and flows. */
  trackedJobs: busy('trackedJobs'),
  /** Like `trackedJobs`, while the owner withdraws stray tickets for an erasure deadline. */
  trackedErasure: failovers.map(
    (plan): Plan => ({ ...plan, pausesMs: { trackedJobs: 250, erasure: 2_000 } }),
  ),
  /** The commands of tracked jobs are duplicated, reordered, interrupted or late. */
  trackedJobsNetwork: badNetwork.map((plan): Plan => ({ ...plan, pausesMs: { trackedJobs: 250 } })),
  /** Like `queueFailovers`, with random calls of the whole job API that are compared with a reference. */
  jobModel: failovers.map((plan): Plan => ({ ...plan, pausesMs: { jobModel: 60 } })),
  /** Like `jobModel`, with handlers that wait for new children. */
  jobModelSteps: failovers.map((plan): Plan => ({ ...plan, pausesMs: { jobModelSteps: 60 } })),
  /** Like `jobModel`, with requests that are duplicated, reordered, interrupted or late. */
  jobModelNetwork: badNetwork.map((plan): Plan => ({ ...plan, pausesMs: { jobModel: 60 } })),
  /** Like `queueFailovers`, with claimable jobs and their flows across queues. */
  claimableJobs: failovers.map((plan): Plan => ({ ...plan, pausesMs: { claimableJobs: 100 } })),
  /** Like `claimableJobs`, but the nodes carry the flows, because their caller may only add. */
  addedJobs: failovers.map((plan): Plan => ({ ...plan, hasLogins: true, pausesMs: { addedJobs: 100 } })),
  /** Plain, tracked and claimable jobs share the limits of their queues. */
  mixedLimits: fc
    .oneof(failovers, badNetwork)
    .map((plan): Plan => ({ ...plan, pausesMs: { mixedLimits: 200 } })),
  /** The calls on claimable jobs are duplicated, reordered, interrupted or late. */
  claimableJobsNetwork: badNetwork.map((plan): Plan => ({ ...plan, pausesMs: { claimableJobs: 100 } })),
  /** Like `jobModel`, with tiny caches, and with job stores whose files are corrupted or lost. */
  jobStores: failovers.map((plan): Plan => ({ ...plan, pausesMs: { jobModel: 60, jobStores: 2_000 } })),
  /** Like `jobStores`, with claimable jobs. */
  claimableJobStores: failovers.map(
    (plan): Plan => ({ ...plan, pausesMs: { claimableJobs: 100, jobStores: 2_000 } }),
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
