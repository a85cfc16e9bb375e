import * as fc from 'fast-check';
import type { Plan } from './plan.ts';
import { QUEUES } from './queues.ts';
import { aPlan } from './scenario-parts.ts';

/** Long enough for a paused instance to lose its tasks and resume while input still arrives. */
const RUN_MS = 20_000;

const withStreams = (plans: fc.Arbitrary<Plan>, pauseMs: number, workload = 'streams') =>
  plans.map((plan): Plan => {
    const { moves = 0, voters = 0 } = plan.pausesMs;
    return { ...plan, forMs: RUN_MS, pausesMs: { [workload]: pauseMs, moves, voters } };
  });

/** The scenarios that run a stream processing application. In all of them, instances fail and are added. */
export const STREAMS = {
  /** The faults of a random plan, except for upgrades. */
  streams: withStreams(QUEUES.queues, 800),
  /** Only instances fail. */
  streamInstances: withStreams(aPlan(fc.constant([])), 500),
  /** Leaders and controllers are killed, stopped, paused or isolated. */
  streamFailovers: withStreams(QUEUES.queueFailovers, 500),
  /** Reassignments replace leaders that instances can still reach, but that receive no metadata. */
  streamHandovers: withStreams(QUEUES.queueHandovers, 500),
  /** Requests are duplicated, reordered, interrupted or late. */
  streamNetwork: withStreams(QUEUES.queueNetwork, 500),
  /** The query of an application with views changes, with and without resets. */
  views: withStreams(aPlan(fc.constant([])), 700, 'views'),
  /** Likewise, while leaders and controllers fail. */
  viewFailovers: withStreams(QUEUES.queueFailovers, 700, 'views'),
  /** An input gets more partitions, and the application is down until the tombstones of its table have expired. */
  streamOutages: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: RUN_MS, pausesMs: { streamOutages: 1 } }),
  ),
  /** Random topologies run live and as a backlog, while their instances are restarted. */
  eventTime: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: RUN_MS, pausesMs: { eventTime: 1 } }),
  ),
  /** Likewise, with operators that depend on the order of their records. */
  eventOrder: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: RUN_MS, pausesMs: { eventOrder: 1 } }),
  ),
  /** A source and two applications pass watermarks through topics, while each of them is down for a time. */
  commitTimes: aPlan(fc.constant([])).map(
    (plan): Plan => ({ ...plan, forMs: RUN_MS, pausesMs: { commitTimes: 1 } }),
  ),
  /** Consistent views of transfers between accounts, while instances, leaders and controllers fail. */
  transfers: QUEUES.queueFailovers.map(
    (plan): Plan => ({ ...plan, forMs: 8_000, pausesMs: { transfers: 800 } }),
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
