/**
 * The history of one job queue lists what its clients and partition leaders did, in the order in which it
 * happened. Each job has a unique name. An operation is listed when it starts, and its outcome is filled in
 * when it ends.
 */

import type { Outcome } from '../history.ts';

/** A call of `add`. With the outcome `duplicate`, the queue reported that the job's id was in use. */
export interface Add {
  readonly type: 'add';
  readonly job: string;
  outcome: Outcome | 'duplicate';
  /** The earliest wall-clock time at which the job may be delivered. */
  dueMs?: number;
  /** An id that several adds share within one deduplication window. */
  readonly sharedId?: string;
  /** The job that the same transaction acknowledges. */
  readonly parent?: string;
  /** A job with the same key whose add was confirmed before this one started. Neither is delayed. */
  readonly after?: string;
  /** True if the add was pending during a quorum recovery, after which its client resends it. */
  isResent?: boolean;
  /** True if a resent job was due before its add returned. Its first copy may have left the delay topic by then. */
  mayHaveCopy?: boolean;
}

/** An attempt to cancel or replace a delayed job. */
export interface Withdraw {
  readonly type: 'withdraw';
  readonly job: string;
  outcome: Outcome;
}

/** The state of a record and of its partition's leader when the leader served a member's request. */
interface AtLeader {
  readonly partition: string;
  readonly offset: number;
  readonly member: string;
  readonly node: number;
  readonly leaderEpoch: number;
  /** The leader's monotonic clock, which times the locks. */
  readonly monotonicMs: number;
}

/** A leader locked a job for a member and returned it in a fetch response. */
export interface Deliver extends AtLeader {
  readonly type: 'deliver';
  readonly job: string;
  readonly key: string | null;
  /** The attempt at this offset. It does not count deliveries that were returned unprocessed. */
  readonly deliveryCount: number;
  /** The attempts that the job had used before a long backoff moved it to this offset. */
  readonly priorAttempts: number;
  /** The true time, plus the most by which a clock that agrees with another has drifted ahead. */
  readonly latestWallMs: number;
  /** For a job of the cron schedule, the time of its tick and the time at which it entered the queue. */
  readonly tick?: { readonly dueMs: number; readonly enteredMs: number };
}

/** A leader received a member's acknowledgement. */
export interface Acknowledge extends AtLeader {
  readonly type: 'acknowledge';
  readonly kind: 'gap' | 'accept' | 'release' | 'reject' | 'renew' | 'unprocessed';
  /** The true time, minus the most by which a clock that agrees with another has drifted behind. */
  readonly wallMs: number;
  /** True if the leader responded that the acknowledgement took effect. */
  isConfirmed: boolean;
}

/** A member's share session on a node has ended, or the member has reported its locks. That ends its locks there. */
interface Disconnect {
  readonly type: 'disconnect';
  readonly member: string;
  readonly node: number;
  /** For a report, the positions of the locks that continue. */
  readonly kept?: readonly string[];
}

/** `start`: a worker called its handler. `stop`: that handler threw, will time out, or left the outcome to a transaction. */
export interface Handler {
  readonly type: 'start' | 'stop';
  readonly job: string;
  readonly worker: string;
  readonly trueMs: number;
  /** The last time at which a fault was active or a node was not ready. */
  readonly calmSinceMs?: number;
  /** The last time at which each worker was paused. */
  readonly pausedMs?: Readonly<Record<string, number>>;
}

/** `exit`: a worker was killed or told to close. `pause`: its event loop stopped, for less than a lock. */
interface Absence {
  readonly type: 'exit' | 'pause';
  readonly worker: string;
  readonly trueMs: number;
}

/**
 * `succeed`: a handler returned. `complete`: a worker learned that its acknowledgement is durable. `dead`: a
 * consumer read the job's dead letter.
 */
interface Progress {
  readonly type: 'succeed' | 'complete' | 'dead';
  readonly job: string;
}

export type QueueEvent = Add | Withdraw | Deliver | Acknowledge | Disconnect | Progress | Handler | Absence;

export interface QueueHistory {
  readonly lockMs: number;
  readonly attempts: number;
  /** The shortest backoff that the queue's settings allow, including jitter. */
  readonly backoffMsMin: number;
  readonly isOrdered: boolean;
  readonly keyConcurrency?: number;
  /** True if no fault keeps a living worker from the cluster for as long as a lock. */
  readonly isAlwaysReachable?: boolean;
  /** The interval of the cron schedule. */
  readonly tickMs: number;
  readonly events: readonly QueueEvent[];
}

export interface QueueAnomaly {
  readonly rule:
    | 'job lost'
    | 'delivered after acknowledgement'
    | 'two locks'
    | 'ran twice'
    | 'delivered early'
    | 'key order'
    | 'key concurrency'
    | 'enqueued twice'
    | 'finished twice'
    | 'withdrawn job delivered'
    | 'not deduplicated'
    | 'dead too soon'
    | 'tick skipped';
  readonly message: string;
}

/** Returns the events of one type. */
export function eventsOf<Type extends QueueEvent['type']>(
  { events }: QueueHistory,
  type: Type,
): (QueueEvent & { readonly type: Type })[] {
  return events.filter((event): event is QueueEvent & { type: Type } => event.type === type);
}

export const positionOf = ({ partition, offset }: Pick<AtLeader, 'partition' | 'offset'>): string =>
  `${partition}@${offset}`;

/** Describes a delivery in an anomaly's message. */
export const deliveryText = (delivery: Deliver): string =>
  `${delivery.job} (${positionOf(delivery)}, to ${delivery.member} from node ${delivery.node} ` +
  `in leader epoch ${delivery.leaderEpoch} at ${Math.round(delivery.monotonicMs)} ms)`;

/** Maps the position of each delivered record to its job. */
export const jobsByPosition = (history: QueueHistory): Map<string, string> =>
  new Map(eventsOf(history, 'deliver').map((delivery) => [positionOf(delivery), delivery.job]));
