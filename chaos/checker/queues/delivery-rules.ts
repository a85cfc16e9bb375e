/** The rules for when a leader may deliver a job. */

import {
  type Acknowledge,
  type Deliver,
  deliveryText,
  eventsOf,
  type Handler,
  jobsByPosition,
  positionOf,
  type QueueAnomaly,
  type QueueEvent,
  type QueueHistory,
} from './history.ts';

/** Finds deliveries of jobs whose acknowledgement was confirmed, or whose dead letter was visible. */
export function* deliveriesOfFinishedJobs(history: QueueHistory): Iterable<QueueAnomaly> {
  const parents = new Map(eventsOf(history, 'add').map(({ job, parent }) => [job, parent]));
  const finished = new Set<string>();
  for (const event of history.events) {
    if (event.type === 'complete' || event.type === 'dead') finished.add(event.job);
    if (event.type !== 'deliver') continue;
    if (finished.has(event.job))
      yield { rule: 'delivered after acknowledgement', message: deliveryText(event) };
    // The delivery of a transaction's job shows that the transaction's acknowledgement is committed too.
    const parent = parents.get(event.job);
    if (parent !== undefined) finished.add(parent);
  }
}

/** The valid locks. A lock ends with an acknowledgement, its duration, its session or its leader epoch. */
class Locks {
  readonly #lockMs: number;
  /** The time on its leader's monotonic clock at which each lock expires. */
  readonly #expiries = new Map<Deliver, number>();

  constructor(lockMs: number) {
    this.#lockMs = lockMs;
  }

  /** Returns the locks that are valid in a partition at the time of an event. */
  validAt({ partition, leaderEpoch, monotonicMs }: Deliver | Acknowledge): Deliver[] {
    return [...this.#expiries].flatMap(([lock, expiryMs]) =>
      lock.partition === partition && lock.leaderEpoch === leaderEpoch && monotonicMs < expiryMs
        ? [lock]
        : [],
    );
  }

  apply(event: QueueEvent): void {
    if (event.type === 'deliver') this.#expiries.set(event, event.monotonicMs + this.#lockMs);
    if (event.type === 'acknowledge') this.#acknowledge(event);
    if (event.type !== 'disconnect') return;
    for (const lock of this.#expiries.keys())
      if (lock.member === event.member && lock.node === event.node && !event.kept?.includes(positionOf(lock)))
        this.#expiries.delete(lock);
  }

  #acknowledge(event: Acknowledge): void {
    for (const lock of this.validAt(event)) {
      if (lock.offset !== event.offset || lock.member !== event.member) continue;
      if (event.kind !== 'renew') this.#expiries.delete(lock);
      else if (event.isConfirmed) this.#expiries.set(lock, event.monotonicMs + this.#lockMs);
    }
  }
}

/** Finds deliveries of a job that is locked, or whose key has as many locks as its order or its limit allows. */
export function* conflictingLocks(history: QueueHistory): Iterable<QueueAnomaly> {
  const { events, lockMs } = history;
  const locks = new Locks(lockMs);
  for (const event of events) {
    if (event.type === 'deliver') yield* conflicts(event, locks.validAt(event), history);
    locks.apply(event);
  }
}

function* conflicts(
  delivery: Deliver,
  locks: Deliver[],
  { isOrdered, keyConcurrency }: QueueHistory,
): Iterable<QueueAnomaly> {
  const ofKey = locks.filter(({ key }) => key !== null && key === delivery.key).length;
  if (keyConcurrency && ofKey >= keyConcurrency)
    yield { rule: 'key concurrency', message: `${deliveryText(delivery)} during ${ofKey} locks on its key` };
  for (const lock of locks) {
    const message = `${deliveryText(delivery)} during the lock on ${deliveryText(lock)}`;
    if (lock.job === delivery.job) yield { rule: 'two locks', message };
    else if (isOrdered && lock.key !== null && lock.key === delivery.key)
      yield { rule: 'key order', message };
  }
}

/** A lease this young may not be stored yet, since the controller can be failing over. Only its worker can then keep it. */
const UNSTORED_LEASE_MS_MAX = 4_000;
/** After a fault, a worker needs this long to reconnect, and to start or return the jobs that it had fetched. */
const RECOVERY_MS = 3_000;

/** True if a fault, or a pause of one of the two workers, can have cost the first run its lock. */
function wasDisturbed(first: Handler, { worker, calmSinceMs = 0, pausedMs = {} }: Handler): boolean {
  return (
    Math.max(calmSinceMs, pausedMs[first.worker] ?? 0, pausedMs[worker] ?? 0) + RECOVERY_MS > first.trueMs
  );
}

/** Finds jobs that started again although their worker stayed alive, could reach the cluster and had not failed them. */
export function* repeatedRuns({ events, isAlwaysReachable }: QueueHistory): Iterable<QueueAnomaly> {
  const runs = new Map<string, Handler>();
  /** The deliveries of each job that no start has used. No fault excuses a start without one. */
  const unused = new Map<string, number>();
  for (const event of events) {
    if (event.type === 'deliver') unused.set(event.job, (unused.get(event.job) ?? 0) + 1);
    if (event.type === 'start') {
      const first = runs.get(event.job);
      const deliveries = unused.get(event.job) ?? 0;
      unused.set(event.job, Math.max(0, deliveries - 1));
      const text = ({ worker, trueMs }: Handler) => `${worker} at ${Math.round(trueMs)} ms`;
      if (first && (isAlwaysReachable || deliveries === 0 || !wasDisturbed(first, event)))
        yield { rule: 'ran twice', message: `${event.job}, on ${text(first)} and on ${text(event)}` };
      runs.set(event.job, event);
    }
    if (event.type === 'stop' && runs.get(event.job)?.worker === event.worker) runs.delete(event.job);
    if (event.type !== 'exit' && event.type !== 'pause') continue;
    for (const { job, worker, trueMs } of runs.values())
      if (worker === event.worker && (event.type === 'exit' || event.trueMs - trueMs < UNSTORED_LEASE_MS_MAX))
        runs.delete(job);
  }
}

/** Finds deliveries before the end of a delay, before a tick, or before the end of a confirmed backoff. */
export function* earlyDeliveries(history: QueueHistory): Iterable<QueueAnomaly> {
  const dueMs = new Map(eventsOf(history, 'add').map((add) => [add.job, add.dueMs]));
  const jobs = jobsByPosition(history);
  for (const event of history.events) {
    if (event.type === 'acknowledge' && event.kind === 'release' && event.isConfirmed)
      dueMs.set(jobs.get(positionOf(event)) ?? '', event.wallMs + history.backoffMsMin);
    if (event.type !== 'deliver') continue;
    const earlyMs = (dueMs.get(event.job) ?? event.tick?.dueMs ?? 0) - event.latestWallMs;
    if (earlyMs > 0) yield { rule: 'delivered early', message: `${deliveryText(event)}, by ${earlyMs} ms` };
  }
}

/** In an ordered queue, finds deliveries of a job after a later job with its key, by offset or by add. */
export function* reorderedKeys(history: QueueHistory): Iterable<QueueAnomaly> {
  if (!history.isOrdered) return;
  const predecessors = new Map(eventsOf(history, 'add').map(({ job, after }) => [job, after]));
  const successors = new Map<string | undefined, Deliver>();
  const latest = new Map<string, Deliver>();
  for (const delivery of eventsOf(history, 'deliver')) {
    if (delivery.key === null) continue;
    const last = latest.get(delivery.key) ?? delivery;
    const isInOrder = last.partition === delivery.partition && last.offset <= delivery.offset;
    const later = isInOrder ? successors.get(delivery.job) : last;
    if (later) yield { rule: 'key order', message: `${deliveryText(delivery)} after ${deliveryText(later)}` };
    latest.set(delivery.key, delivery);
    successors.set(predecessors.get(delivery.job), delivery);
  }
}
