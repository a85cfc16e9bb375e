/** The checker for job queues. It is a pure function of a queue's history, and imports nothing from `src/`. */

import {
  conflictingLocks,
  deliveriesOfFinishedJobs,
  earlyDeliveries,
  reorderedKeys,
} from './delivery-rules.ts';
import type { QueueAnomaly, QueueHistory } from './history.ts';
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
  return [
    ...jobsEnqueuedTwice(history),
    ...conflictingLocks(history),
    ...deliveriesOfFinishedJobs(history),
    ...earlyDeliveries(history),
    ...reorderedKeys(history),
    ...jobsFinishedTwice(history),
    ...missedDuplicates(history),
    ...withdrawnJobsDelivered(history),
    ...prematureDeadLetters(history),
    ...lostJobs(history),
    ...skippedTicks(history),
  ];
}
