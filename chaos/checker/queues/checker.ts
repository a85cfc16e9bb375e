/** The checker for job queues. It is a pure function of a queue's history, and imports nothing from `src/`. */

import {
  conflictingLocks,
  deliveriesOfFinishedJobs,
  earlyDeliveries,
  reorderedKeys,
  repeatedRuns,
} from './delivery-rules.ts';
import { eventsOf, type QueueAnomaly, type QueueHistory } from './history.ts';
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
  const unique = withoutResentJobs(history);
  return [
    ...jobsEnqueuedTwice(unique),
    ...conflictingLocks(unique),
    ...deliveriesOfFinishedJobs(unique),
    ...repeatedRuns(unique),
    ...earlyDeliveries(unique),
    ...reorderedKeys(unique),
    ...jobsFinishedTwice(unique),
    ...missedDuplicates(history),
    ...withdrawnJobsDelivered(unique),
    ...prematureDeadLetters(history),
    ...lostJobs(history),
    ...skippedTicks(history),
  ];
}

/** A resent job, or a tick after a clock was set back, can be in the queue twice. The history cannot tell the copies apart. */
function withoutResentJobs(history: QueueHistory): QueueHistory {
  const resent = new Set(eventsOf(history, 'add').flatMap(({ job, isResent }) => (isResent ? job : [])));
  if (history.hadClockJump)
    for (const { job, tick } of eventsOf(history, 'deliver')) if (tick) resent.add(job);
  // Each copy can commit its own follow-up job.
  for (const { job, parent } of eventsOf(history, 'add')) if (parent && resent.has(parent)) resent.add(job);
  return { ...history, events: history.events.filter((event) => !('job' in event && resent.has(event.job))) };
}
