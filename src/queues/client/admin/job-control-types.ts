/** The public types of finding a job and of draining a queue. */

import type { CallOptions } from '../../../core/client/waiting.ts';
import type { JobState, JobStatus } from '../tracking/job-status.ts';
import type { ListedJob } from './job-types.ts';
import type { DeadLetter } from './types.ts';

/** A job that `findJob` has found. Which of the optional fields it has depends on where the job is. */
export interface FoundJob {
  /** The id of the job. */
  readonly id: string;
  /** The state. A dead letter is `failed`. */
  readonly state: JobState;
  /** The status of a tracked job. It lacks a result that a serde other than the default one has written. */
  readonly status?: JobStatus;
  /** The job's record, while it is in the queue. */
  readonly job?: ListedJob;
  /** The due time of a delayed job, in milliseconds since the epoch. */
  readonly delayedUntil?: number;
  /** The key and the serialized value of a delayed job that is not tracked. */
  readonly delayedJob?: Pick<ListedJob, 'key' | 'value'>;
  /** The dead letter of a failed job. */
  readonly deadLetter?: DeadLetter;
}

/** The options of `queue.drain`. */
export interface DrainOptions extends CallOptions {
  /** Also removes the delayed jobs. Schedules always stay. Default false. */
  readonly delayed?: boolean | undefined;
}

/** The result of `queue.drain`. */
export interface DrainedJobs {
  /** The number of jobs that were removed. */
  readonly count: number;
}
