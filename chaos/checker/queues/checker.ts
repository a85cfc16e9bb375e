/** The checker for job queues. It is a pure function of a queue's history, and imports nothing from `src/`. */

import {
  conflictingLocks,
  deliveriesOfFinishedJobs,
  earlyDeliveries,
  reorderedKeys,
  repeatedRuns,
} from './delivery-rules.ts';
import { eventsOf, positionOf, type QueueAnomaly, type QueueEvent, type QueueHistory } from './history.ts';
import {
  jobsEnqueuedTwice,
  jobsFinishedTwice,
  lostJobs,
  missedDuplicates,
  prematureDeadLetters,
  skippedTicks,
  withdrawnJobsDelivered,
} from './outcome-rules.ts';

/** Returns all anomalies in the history of a drained queue. Likely causes come before their consequences. */
export function checkQueueHistory(history: QueueHistory): QueueAnomaly[] {
  const copied = copiedJobs(history);
  const unique = without(history, copied);
  const copies = byCopy(history, copied);
  return [
    ...jobsEnqueuedTwice(unique),
    ...conflictingLocks(copies),
    ...deliveriesOfFinishedJobs(unique),
    ...repeatedRuns(unique),
    ...earlyDeliveries(copies),
    ...reorderedKeys(unique),
    ...jobsFinishedTwice(unique),
    ...missedDuplicates(history),
    ...withdrawnJobsDelivered(history),
    ...prematureDeadLetters(history),
    ...lostJobs(history),
    ...skippedTicks(history),
  ];
}

/** Returns the jobs that are in the queue twice because their add was resent after a quorum recovery. */
function copiedJobs(history: QueueHistory): Set<string> {
  const resent = resentJobs(history);
  const positions = new Map<string, string>();
  const copied = new Set<string>();
  for (const delivery of eventsOf(history, 'deliver')) {
    const { job, priorAttempts } = delivery;
    if (priorAttempts > 0 || !resent.includes(job)) continue;
    if ((positions.get(job) ?? positionOf(delivery)) !== positionOf(delivery)) copied.add(job);
    positions.set(job, positionOf(delivery));
  }
  // Each copy can commit its own follow-up job.
  for (const { job, parent } of eventsOf(history, 'add')) if (parent && copied.has(parent)) copied.add(job);
  return copied;
}

const resentJobs = (history: QueueHistory): string[] =>
  eventsOf(history, 'add').flatMap(({ job, isResent }) => (isResent ? job : []));

function without(history: QueueHistory, jobs: ReadonlySet<string>): QueueHistory {
  return { ...history, events: history.events.filter((event) => !('job' in event && jobs.has(event.job))) };
}

/** Makes each copy a job of its own. That is possible only for the events at leaders, which include the offset. */
function byCopy(history: QueueHistory, copied: ReadonlySet<string>): QueueHistory {
  const adds = new Map(eventsOf(history, 'add').map((add) => [add.job, add]));
  const events = history.events.flatMap((event): QueueEvent[] => {
    if (event.type !== 'deliver' || !copied.has(event.job)) return [event];
    const job = `${event.job} at ${positionOf(event)}`;
    const add = adds.get(event.job);
    return [...(add ? [{ ...add, job }] : []), { ...event, job }];
  });
  return { ...history, events };
}
