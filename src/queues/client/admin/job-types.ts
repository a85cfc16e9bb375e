/** The option and result types of `listJobs`. */

import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import type { CallOptions } from '../../../core/client/waiting.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';

/** What a partition leader knows about an unfinished job. */
export interface ListedJobState {
  /** `retrying` includes postponed jobs, and failed jobs on their way to the dead letters. */
  readonly state: 'waiting' | 'running' | 'retrying';
  /** The number of attempts that have begun, including a running one. */
  readonly attempts: number;
  /** The member id of the worker that holds the job. */
  readonly worker: string | null;
  /** The time for which the job has been held, in milliseconds. It starts over when the leader changes. */
  readonly runningMs: number | null;
  /** The end of the job's backoff, in milliseconds since the epoch. */
  readonly retryAtMs: number | null;
}

/** A job that has entered its queue and is not finished. */
export interface ListedJob extends ListedJobState, TopicPartition {
  /** The id of the job. */
  readonly id: string;
  /** The offset of the job in its partition. It is -1, like the partition, for a job that only the status topic has. */
  readonly offset: number;
  /** The time at which the job entered the queue, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The key of the job. */
  readonly key: Uint8Array | null;
  /** The serialized value of the job. */
  readonly value: Uint8Array | null;
  /** The headers of the job. */
  readonly headers: readonly RecordHeader[];
}

/** The options of `listJobs`. */
export interface ListJobsOptions extends CallOptions {
  /** Lists only the jobs in this state. */
  readonly state?: ListedJobState['state'] | undefined;
  /** The maximum number of jobs to return, from 1 to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** The position to start at, which is `next` of the previous page. */
  readonly from?: string | undefined;
}

/** One page of jobs. A page also ends after 16 MiB of values. */
export interface JobPage {
  /** The jobs, by priority, partition and offset. */
  readonly jobs: readonly ListedJob[];
  /** The value of `from` for the next page, or undefined if this page is the last. */
  readonly next: string | undefined;
}
