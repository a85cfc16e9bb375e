/** The option and result types of queue administration. */

import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import type { CallOptions } from '../../../core/client/waiting.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';

/** The unfinished jobs of a queue or of one of its partitions. */
export interface JobCounts {
  /** The number of jobs that wait for a worker. */
  readonly waiting: number;
  /** The number of jobs that workers hold, including those that they have fetched ahead. */
  readonly running: number;
  /** The number of failed jobs that wait for a short backoff. Jobs with a long backoff count as delayed. */
  readonly retrying: number;
  /** The age of the oldest of these jobs in milliseconds, or null if there is none. */
  readonly oldestAgeMs: number | null;
}

/** The unfinished jobs in one partition of a queue. */
export interface QueuePartition extends TopicPartition, JobCounts {}

/** The result of `describeQueue`. The counts come from several brokers, so they are not one atomic snapshot. */
export interface QueueDescription extends JobCounts {
  /** The name of the queue. */
  readonly name: string;
  /** True if the queue is paused. It is false for a caller without DESCRIBE_CONFIGS on the queue's group. */
  readonly paused: boolean;
  /** The number of jobs that wait for their due time. */
  readonly delayed: number;
  /** The number of schedules. */
  readonly schedules: number;
  /** The number of dead letters that have been neither redriven nor purged. */
  readonly dead: number;
  /** The number of parents in this queue's flows that wait for their children. It is 0 below feature level 18. */
  readonly waitingChildren: number;
  /** The number of completed tracked jobs that are still kept. It is 0 below feature level 18. */
  readonly completed: number;
  /** The number of members of the queue's share group, and of BullMQ workers. */
  readonly workers: number;
  /**
   * The jobs that BullMQ has added, and its workers. It is absent if there are none. The fields of the same names
   * include these counts. `dead` includes `failed` if the client has `allJobs`.
   */
  readonly claimable?: Readonly<Record<'waiting' | 'running' | 'delayed' | 'failed' | 'workers', number>>;
  /** The number of jobs completed in the last minute. It is null for 10 s after a leader change, and below feature level 18. */
  readonly completedPerMinute: number | null;
  /** The number of attempts that failed or lost their worker in the last minute, or null like `completedPerMinute`. */
  readonly failedPerMinute: number | null;
  /** The fields that may be too low, because a part of the queue could not be counted. `problems` has the reason. */
  readonly uncounted: readonly (keyof QueueDescription)[];
  /** The counts per partition, highest priority first. */
  readonly partitions: readonly QueuePartition[];
  /** The parts that are stuck or could not be counted, such as an offline partition. Normally empty. */
  readonly problems: readonly string[];
}

/** A job that was rejected or ran out of attempts. */
export interface DeadLetter {
  /** The position in the dead-letter topic as `partition:offset`, or `job:NUMBER:ID` for a job of BullMQ. Unlike the job id, it is unique. */
  readonly position: string;
  /** The id of the job. */
  readonly id: string;
  /** The last error that a worker reported, with the messages of its causes, or else the reason why the broker gave up. */
  readonly error: string;
  /** The first stack frames of that error, or null if the worker reported none. */
  readonly stack: string | null;
  /** The number of attempts that were made. */
  readonly attempts: number;
  /** The time at which the job became a dead letter, in milliseconds since the epoch. */
  readonly failedAtMs: number;
  /** The topic and partition that the job came from, or null if the record does not name them. */
  readonly source: TopicPartition | null;
  /** The key of the job. */
  readonly key: Uint8Array | null;
  /** The serialized value of the job. */
  readonly value: Uint8Array | null;
  /** The headers of the job, without those that describe the failure. */
  readonly headers: readonly RecordHeader[];
  /** False if the key, value and headers were not copied. Such a dead letter cannot be redriven. */
  readonly hasPayload: boolean;
}

/** Selects the dead letters that match all given fields. */
export interface DeadLetterFilter {
  /** The positions to select, such as `0:17`. An empty list selects nothing. */
  readonly positions?: readonly string[] | undefined;
  /** The job ids to select. An empty list selects nothing. */
  readonly ids?: readonly string[] | undefined;
  /** The text that the error must contain. It is case-sensitive. */
  readonly errorIncludes?: string | undefined;
  /** The minimum time since the job became a dead letter, in milliseconds by the caller's clock. */
  readonly olderThanMs?: number | undefined;
}

/** The dead letters to redrive or purge: all, some that were listed before, or those that match a filter. */
export type DeadLetterSelection = 'all' | readonly Pick<DeadLetter, 'position'>[] | DeadLetterFilter;

/** The options for listing dead letters. */
export interface ListDeadLettersOptions extends DeadLetterFilter, CallOptions {
  /** The maximum number of dead letters to return, from 1 to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** The position to start at, which is `next` of the previous page. Defaults to the oldest dead letter. */
  readonly from?: string | undefined;
}

/** One page of dead letters. A page ends after 16 MiB were read, so it can be short or empty although more follow. */
export interface DeadLetterPage<Letter = DeadLetter> {
  /** The dead letters, in the order of their positions. */
  readonly letters: readonly Letter[];
  /** The value of `from` for the next page, or undefined if this page is the last. */
  readonly next: string | undefined;
}

/** The options for redriving or purging dead letters. */
export interface RemoveDeadLettersOptions extends CallOptions {
  /** Called after each transaction with the number of dead letters that were removed so far. */
  readonly onProgress?: ((count: number) => void) | undefined;
}

/** The result of redriving or purging dead letters. */
export interface RemovedDeadLetters {
  /** The number of dead letters that this call removed. */
  readonly count: number;
  /** The number of selected dead letters that remain, because they have no payload or exceed the queue's `max.message.bytes`. */
  readonly skipped: number;
}
