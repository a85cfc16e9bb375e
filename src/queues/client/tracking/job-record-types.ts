/** The public types for reading, listing, changing and cleaning tracked jobs. */

import type { CallOptions } from '../../../core/client/waiting.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import type { JobOptions } from '../adding/add-types.ts';
import type { JobPriority } from '../types.ts';
import type { FlowOptions } from './flow-types.ts';
import type { JobState, JobStatus } from './job-status.ts';

/** The options that stay with a job. */
export interface JobRecordOptions
  extends Pick<JobOptions, 'attempts' | 'backoff'>,
    Pick<FlowOptions, 'onChildFailure' | 'delayAfterChildrenMs'> {
  /** The current priority. */
  readonly priority: JobPriority | number;
  /** The id of the schedule that has added the job. */
  readonly schedule?: string | undefined;
}

/**
 * A job with its status and its content. `value`, `key` and `headers` are missing for a caller whose permission is
 * limited by a key pattern, and can be missing for a job that was added below feature level 18.
 */
export interface JobRecord<V = unknown, R = unknown, P = unknown> extends JobStatus<R, P> {
  /** The job's data. It is also missing if it cannot be deserialized, and is bytes if another queue's serde wrote it. */
  readonly value?: V;
  /** The job's key, or null if it has none. */
  readonly key?: string | null;
  /** The job's headers. */
  readonly headers?: readonly RecordHeader[];
  /** The job's options. */
  readonly options: JobRecordOptions;
  /** False for a plain job. It is gone once it has completed, and never has a progress or a result. */
  readonly tracked: boolean;
}

/** The options of `queue.listJobs`. */
export interface ListJobRecordsOptions extends CallOptions {
  /** The state of the jobs to list. */
  readonly state: JobState;
  /** The maximum number of jobs to return, from 1 to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** The position to start at, which is `next` of the previous page. */
  readonly from?: string | undefined;
  /** Whether the page starts with the job that entered the state first or last. Plain jobs follow in their queue's order. Default `oldest`. */
  readonly order?: 'oldest' | 'newest' | undefined;
}

/** One page of jobs. It can be short although more follow, because jobs change their state meanwhile. */
export interface JobRecordPage<V = unknown, R = unknown> {
  /** The jobs. */
  readonly jobs: readonly JobRecord<V, R>[];
  /** The value of `from` for the next page, or undefined if this page is the last. */
  readonly next: string | undefined;
}

/** The number of jobs in each state. */
export type JobStateCounts = Readonly<Record<JobState, number>>;

/** The options of `queue.clean`. */
export interface CleanJobsOptions extends CallOptions {
  /** The state of the jobs to remove. Finished jobs are deleted, and the others are cancelled. */
  readonly state: Exclude<JobState, 'running'>;
  /**
   * Removes only the jobs that entered the state at least this many milliseconds ago. Default 0. The caller's clock
   * selects the failed jobs, because the caller deletes their dead letters.
   */
  readonly olderThanMs?: number | undefined;
}

/** The result of `queue.clean`. */
export interface CleanedJobs {
  /** The number of jobs that were removed. */
  readonly count: number;
}

/** The changes of `queue.updateJob`. `delayMs` counts from the call. */
export interface JobChanges<V> extends Pick<JobOptions<JobPriority | number>, 'delayMs' | 'at' | 'priority'> {
  /** The new data, which the job's next attempt receives. */
  readonly value?: V | undefined;
}

/** The options of `queue.events`. */
export interface JobEventsOptions extends CallOptions {
  /** Starts after the event with this `id`, or with 0 at the oldest that is kept. By default only new events are yielded. */
  readonly after?: number | undefined;
}

/** An event of `queue.events`. Its type and fields have the names that BullMQ's `QueueEvents` uses. */
export interface JobEvent {
  /** The number of the event, which increases within its queue. */
  readonly id: number;
  /** The type, such as `added`, `waiting`, `active`, `progress`, `completed`, `failed` or `stalled`. */
  readonly type: string;
  /** The id of the job, or null for an event of the whole queue. */
  readonly jobId: string | null;
  /** The other fields, such as `failedReason`. The fields `returnvalue` and `data` are JSON text. */
  readonly fields: Readonly<Record<string, string>>;
}
