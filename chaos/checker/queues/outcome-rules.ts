/** The rules for which jobs enter a queue, and how they end. */

import {
  type Acknowledge,
  type Add,
  type Deliver,
  deliveryText,
  eventsOf,
  jobsByPosition,
  positionOf,
  type QueueAnomaly,
  type QueueHistory,
  type Withdraw,
} from './history.ts';

/** After an outage, the scheduler catches up on the ticks that are at most this late. */
const TICK_LATENESS_MS_MAX = 60_000;

const jobsOf = (events: readonly { readonly job: string }[]): Set<string> =>
  new Set(events.map(({ job }) => job));

/** Returns the jobs for which a leader received this kind of acknowledgement. */
function acknowledgedAs(history: QueueHistory, kind: Acknowledge['kind']): Set<string | undefined> {
  const jobs = jobsByPosition(history);
  const matching = eventsOf(history, 'acknowledge').filter((event) => event.kind === kind);
  return new Set(matching.map((event) => jobs.get(positionOf(event))));
}

function deliveredAdds(history: QueueHistory): Add[] {
  const delivered = jobsOf(eventsOf(history, 'deliver'));
  return eventsOf(history, 'add').filter(({ job }) => delivered.has(job));
}

/** Returns a test for the jobs that were processed and acknowledged, or are dead. */
function finishedIn(history: QueueHistory): (job: string) => boolean {
  const succeeded = jobsOf(eventsOf(history, 'succeed'));
  const accepted = acknowledgedAs(history, 'accept');
  const dead = jobsOf(eventsOf(history, 'dead'));
  const committed = new Set(deliveredAdds(history).map(({ parent }) => parent));
  return (job) => (succeeded.has(job) && accepted.has(job)) || committed.has(job) || dead.has(job);
}

/** Returns the withdrawn jobs whose last attempt was released or aborted. They were waiting for a retry. */
function withdrawnRetries(history: QueueHistory, outcomes: readonly Withdraw['outcome'][]): Set<string> {
  const withdrawn = jobsOf(eventsOf(history, 'withdraw').filter(({ outcome }) => outcomes.includes(outcome)));
  const jobs = jobsByPosition(history);
  const isFinished = finishedIn(history);
  const retrying = new Set<string>();
  for (const event of history.events) {
    if (event.type === 'deliver') retrying.delete(event.job);
    if (event.type !== 'acknowledge' || (event.kind !== 'release' && event.kind !== 'accept')) continue;
    const job = jobs.get(positionOf(event)) ?? '';
    if (withdrawn.has(job) && !isFinished(job)) retrying.add(job);
  }
  return retrying;
}

/** Finds jobs that are known to be in the queue, but were neither processed and acknowledged nor are dead. */
export function* lostJobs(history: QueueHistory): Iterable<QueueAnomaly> {
  const adds = eventsOf(history, 'add');
  const withdrawn = jobsOf(eventsOf(history, 'withdraw').filter(({ outcome }) => outcome !== 'failed'));
  const added = adds.filter(({ job, outcome }) => outcome === 'ok' && !withdrawn.has(job));
  const isFinished = finishedIn(history);
  const delivered = deliveredAdds(history);
  const retrying = withdrawnRetries(history, ['ok', 'unknown']);
  for (const job of jobsOf([...added, ...eventsOf(history, 'deliver')])) {
    if (isFinished(job) || retrying.has(job)) continue;
    yield { rule: 'job lost', message: `${job} is neither acknowledged nor dead` };
  }
  const ids = new Set(delivered.map(({ sharedId }) => sharedId));
  for (const { job, outcome, sharedId } of adds)
    if (outcome === 'duplicate' && (sharedId === undefined || !ids.has(sharedId)))
      yield { rule: 'job lost', message: `${job} was dropped as a duplicate, but no job has its id` };
}

/** Finds jobs at two offsets. Only a long backoff may move a job, and it must have used an attempt since. */
export function* jobsEnqueuedTwice(history: QueueHistory): Iterable<QueueAnomaly> {
  const latest = new Map<string, Deliver>();
  for (const delivery of eventsOf(history, 'deliver')) {
    const last = latest.get(delivery.job) ?? delivery;
    if (positionOf(last) !== positionOf(delivery) && delivery.priorAttempts <= last.priorAttempts)
      yield { rule: 'enqueued twice', message: `${deliveryText(last)} and ${deliveryText(delivery)}` };
    latest.set(delivery.job, delivery);
  }
}

/** Finds jobs with more than one confirmed acknowledgement, committed transaction or dead letter. */
export function* jobsFinishedTwice(history: QueueHistory): Iterable<QueueAnomaly> {
  const dead = eventsOf(history, 'dead').map(({ job }) => job);
  const completed = eventsOf(history, 'complete').map(({ job }) => job);
  const committed = deliveredAdds(history).flatMap(({ parent }) => parent ?? []);
  // A worker also reports a committed transaction as completed, so these two lists overlap.
  for (const job of new Set([...repeated([...dead, ...completed]), ...repeated([...dead, ...committed])]))
    yield { rule: 'finished twice', message: job };
}

/** Finds deliveries of jobs that were cancelled, replaced, aborted, dropped as duplicates or never added. */
export function* withdrawnJobsDelivered(history: QueueHistory): Iterable<QueueAnomaly> {
  const adds = eventsOf(history, 'add');
  // A resent job can be a duplicate of itself, and a cancellation removes only one of its copies.
  const outcomes = new Map<string, string>(
    adds.map(({ job, outcome, isResent }) => [
      job,
      isResent && outcome === 'duplicate' ? 'unknown' : outcome,
    ]),
  );
  const copied = jobsOf(adds.filter(({ mayHaveCopy }) => mayHaveCopy));
  const retrying = withdrawnRetries(history, ['ok']);
  for (const { job, outcome } of eventsOf(history, 'withdraw'))
    if (outcome === 'ok' && !retrying.has(job) && !copied.has(job))
      outcomes.set(job, 'cancelled or replaced');
  for (const delivery of eventsOf(history, 'deliver')) {
    const outcome = outcomes.get(delivery.job) ?? 'never added';
    if (delivery.tick || outcome === 'ok' || outcome === 'unknown') continue;
    yield { rule: 'withdrawn job delivered', message: `${deliveryText(delivery)}: ${outcome}` };
  }
}

export function* missedDuplicates(history: QueueHistory): Iterable<QueueAnomaly> {
  for (const id of repeated(deliveredAdds(history).flatMap(({ sharedId }) => sharedId ?? [])))
    yield { rule: 'not deduplicated', message: `several jobs with the id ${id} were delivered` };
}

/** Finds dead letters of jobs that no worker rejected and that had attempts left. */
export function* prematureDeadLetters(history: QueueHistory): Iterable<QueueAnomaly> {
  const rejected = acknowledgedAs(history, 'reject');
  const deliveries = eventsOf(history, 'deliver');
  for (const { job } of eventsOf(history, 'dead')) {
    const { length } = deliveries.filter((delivery) => delivery.job === job);
    if (length < history.attempts && !rejected.has(job))
      yield { rule: 'dead too soon', message: `${job} had ${length} of ${history.attempts} attempts` };
  }
}

/** Finds gaps in the cron schedule. */
export function* skippedTicks(history: QueueHistory): Iterable<QueueAnomaly> {
  const ticks = eventsOf(history, 'deliver')
    .flatMap(({ tick, priorAttempts }) => (tick && priorAttempts === 0 ? tick : []))
    .sort((a, b) => a.dueMs - b.dueMs);
  for (const [index, { dueMs, enteredMs }] of ticks.entries()) {
    const next = ticks[index + 1];
    if (next && next.dueMs > Math.max(dueMs, enteredMs - TICK_LATENESS_MS_MAX) + history.tickMs)
      yield { rule: 'tick skipped', message: `${next.dueMs} follows ${dueMs}, which fired at ${enteredMs}` };
  }
}

const repeated = (names: readonly string[]): Set<string> =>
  new Set(names.filter((name, index) => names.indexOf(name) < index));
