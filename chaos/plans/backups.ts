import * as fc from 'fast-check';
import { pair } from '../faults/target.ts';
import type { Plan } from './plan.ts';
import { QUEUES } from './queues.ts';
import { aPlan, kind, lasting } from './scenario-parts.ts';

const withBackups = (plans: fc.Arbitrary<Plan>, pauseMs: number) =>
  plans.map((plan): Plan => {
    const { moves = 0, voters = 0 } = plan.pausesMs;
    return { ...plan, pausesMs: { backups: pauseMs, moves, voters } };
  });

/** The scenarios that take, prune and restore backups. They share their faults with those of queues. */
export const BACKUPS = {
  /** The faults of a random plan, except for upgrades. */
  backups: withBackups(QUEUES.queues, 300),
  /** Leaders and controllers are killed, stopped, paused or isolated. */
  backupFailovers: withBackups(QUEUES.queueFailovers, 100),
  /** Requests are duplicated, reordered, interrupted or late. */
  backupNetwork: withBackups(QUEUES.queueNetwork, 100),
  /** Tellers never rest, and a slow link reorders requests, so that transactions end during a cut. */
  backupRaces: withBackups(
    aPlan(
      fc.tuple(
        lasting(4000, fc.record({ kind: kind('reorderedMessages'), reorderRate: kind(0.5) })),
        lasting(4000, fc.record({ kind: kind('slowLink'), between: pair, delayMs: kind(40) })),
      ),
    ),
    5,
  ),
  /** Like `backupFailovers`, with applications that continue after restores to random points in time. */
  restoreTimes: QUEUES.queueFailovers.map((plan): Plan => ({ ...plan, pausesMs: { restores: 250 } })),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
