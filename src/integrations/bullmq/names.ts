/** Maps the keys of BullMQ's jobs to ours and back. */

import { qualifiedNameOf, queueOf } from '../../queues/client/bullmq/bullmq-names.ts';
import { jobKeyOf, parseJobKey } from '../../queues/protocol/job-tracking.ts';

export {
  DEFAULT_PREFIX,
  qualifiedNameOf,
  queueNameOf,
  queueOf,
} from '../../queues/client/bullmq/bullmq-names.ts';

/** Returns BullMQ's `prefix:name:id` for our key of a job. */
export function bullKeyOf(key: string): string {
  const { queue, id } = parseJobKey(key);
  return `${qualifiedNameOf(queue)}:${id}`;
}

export const keyOf = (job: { readonly queue: string; readonly id: string }): string =>
  jobKeyOf({ queue: queueOf(job.queue), id: job.id });
