/**
 * The part that claimable jobs have in the limits of their queue. Their owner, which is the leader of the status topic,
 * publishes the limits that BullMQ has set, and takes slots and permits like a share partition.
 */

import { inStableOrder } from '../../../core/cluster/metadata/in-order.ts';
import { persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, section } from '../../../core/cluster/metadata/section.ts';
import { topics } from '../../../core/cluster/metadata/sections/topics.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { bool, int32, int64, struct } from '../../../core/protocol/schema.ts';
import { ownerState } from '../../protocol/messages/write-share-state.ts';

/** For each side, the job time until which it counts as waiting, or 0. */
const turns = struct({ owner: int64(), partitions: int64(), isOwnerNext: bool() });

const records = {
  QueueLimiter: {
    id: 210,
    since: FEATURE_LEVEL.queueLimiters,
    fields: struct({ ...ownerState, slots: int32(), slotTurns: turns, permitTurns: turns }),
  },
};

export type QueueLimiterImage = FieldsOf<typeof records, 'QueueLimiter'>;
export type OwnerLimits = QueueLimiterImage['limits'];
export type Turns = QueueLimiterImage['slotTurns'];
/** The two sides that compete for slots and permits. */
export type Side = 'owner' | 'partitions';

export const NO_LIMITS: OwnerLimits = {
  concurrency: -1,
  rateJobs: 0,
  rateIntervalMs: 0,
  isWorkerRate: false,
};
export const NO_TURNS: Turns = { owner: 0, partitions: 0, isOwnerNext: false };
/** A side that waits for a slot asks again with its first tick after this time, so that it keeps its turn. */
export const SLOT_POLL_MS = 500;

export const queueLimiters = section({
  /** Keyed by group id. A queue has an entry only once it has had both a limit and a use for its owner. */
  empty: { queueLimiters: persistentMap<string, QueueLimiterImage>() },
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    QueueLimiter({ queueLimiters }, { type, ...fields }) {
      const before = queueLimiters.get(fields.groupId)?.limits ?? NO_LIMITS;
      // The configs in effect are cached by the identity of the limits.
      const limits = areSameLimits(before, fields.limits) ? before : fields.limits;
      return { queueLimiters: queueLimiters.set(fields.groupId, { ...fields, limits }) };
    },
    RemoveTopic({ queueLimiters }, { topicId }) {
      for (const [groupId, limiter] of queueLimiters)
        if (limiter.topicId === topicId) return { queueLimiters: queueLimiters.delete(groupId) };
      return { queueLimiters };
    },
  },

  *recordsOf({ queueLimiters }) {
    for (const [, limiter] of inStableOrder(queueLimiters)) yield { type: 'QueueLimiter', ...limiter };
  },
});

export const areSameLimits = (a: OwnerLimits, b: OwnerLimits): boolean =>
  a.concurrency === b.concurrency &&
  a.rateJobs === b.rateJobs &&
  a.rateIntervalMs === b.rateIntervalMs &&
  a.isWorkerRate === b.isWorkerRate;

export const otherSide = (side: Side): Side => (side === 'owner' ? 'partitions' : 'owner');

/** Returns how many of the free slots or permits a side may take. A waiting side keeps half, and an odd one alternates. */
export function shareOf(turns: Turns, side: Side, free: number): number {
  if (free <= 0) return 0;
  if (turns[otherSide(side)] === 0) return free;
  return turns.isOwnerNext === (side === 'owner') ? Math.ceil(free / 2) : Math.floor(free / 2);
}

/** Returns the time for which BullMQ has stopped all starts. Its concurrency of 0 stops them indefinitely. */
export function stoppedMsOf({ limits, throttledUntilMs }: QueueLimiterImage, nowMs: number): number {
  return limits.concurrency === 0 ? Number.POSITIVE_INFINITY : Math.max(0, throttledUntilMs - nowMs);
}
