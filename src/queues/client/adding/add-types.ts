/** The options and results of adding, delaying and scheduling jobs. */

import { ClientError, isRetriable } from '../../../core/client/errors.ts';
import type { HeadersInput } from '../../../core/client/producer/record.ts';
import type { Transaction } from '../../../core/client/producer/transactional-producer.ts';
import type { Abortable } from '../../../core/client/waiting.ts';
import type { WriteTimeout } from '../../../core/client/write-deadline.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import type { Backoff, JobPriority } from '../types.ts';
import type { UncheckedPriority } from '../unchecked-types.ts';

/** The option `deduplication` of a job. */
export interface Deduplication {
  /** The job's id, which `cancel` accepts too. Adding it again has no effect while the job is delayed, and within `ms`. */
  readonly id: string;
  /** The time from this call during which the id stays in use, in milliseconds. Default 300,000. */
  readonly ms?: number | undefined;
}

/** The options of one job. The calls that add jobs check `priority` with `Priority` set to `JobPriority | number`. */
export interface JobOptions<Priority = UncheckedPriority> {
  /** The name that the handler gets as `job.name`, of at most 256 characters. It does not track the job. */
  readonly name?: string | undefined;
  /** Ignores further jobs with the same id for a time. It does not track the job, so `getJob` requires `jobId` instead. */
  readonly deduplication?: Deduplication | undefined;
  /**
   * Tracks the job under this id, which is unique while the job is unfinished and free afterwards. A tracked job
   * can be looked up, followed, and cancelled or replaced in every state. It excludes `deduplication`.
   */
  readonly jobId?: string | undefined;
  /** The key that selects the partition. With `orderBy: 'key'`, jobs with the same key run in order. */
  readonly key?: string | undefined;
  /**
   * The priority. Default `normal`. An integer from 0 up tracks the job, and excludes `key`. Such jobs run after those
   * with `high` and `normal`, the lowest number first. Numbers require feature level 18.
   */
  readonly priority?: Priority | undefined;
  /** The number of attempts for this job, instead of the queue's. It tracks the job. Requires feature level 18. */
  readonly attempts?: number | undefined;
  /** The backoff for this job, instead of the queue's. It tracks the job. Requires feature level 18. */
  readonly backoff?: Backoff | undefined;
  /**
   * Guarantees a run that starts after this call, although the `jobId` is in use. A job that is not running gets this
   * value. A running one is followed by one more job, with the newest value. Requires feature level 18.
   */
  readonly rerun?: boolean | undefined;
  /** Headers that the worker receives with the job. */
  readonly headers?: HeadersInput | undefined;
  /** The time until the job enters the queue, in milliseconds. */
  readonly delayMs?: number | undefined;
  /** The time at which the job enters the queue, as a date or in milliseconds since the epoch. */
  readonly at?: Date | number | undefined;
  /** Adds the job even if its id is in use. It cancels an unfinished job with the `jobId`, or a delayed or retrying one with the `deduplication.id`. */
  readonly replace?: boolean | undefined;
  /**
   * The former name of `deduplication.id`.
   * @deprecated Use `deduplication: { id }`, or `jobId` to track the job.
   */
  readonly id?: string | undefined;
  /**
   * The former name of `deduplication.ms`.
   * @deprecated Use `deduplication: { id, ms }`.
   */
  readonly deduplicationMs?: number | undefined;
}

/** The options of the calls that write to a queue. */
export interface QueueWriteOptions extends Abortable {
  /** An open transaction. The call takes effect only if the transaction commits. */
  readonly transaction?: Pick<Transaction<never, never>, 'send'> | undefined;
}

/** The options of the calls that add jobs. */
export interface QueueAddOptions extends QueueWriteOptions, WriteTimeout {}

/** The options of `queue.add`. */
export interface AddOptions<Priority = UncheckedPriority> extends JobOptions<Priority>, QueueAddOptions {}

/** A job for `queue.addMany`. */
export interface NewJob<V, Priority = UncheckedPriority> extends JobOptions<Priority> {
  /** The job's data. */
  readonly value: V;
}

/** The result of adding a job. */
export interface AddedJob {
  /** The id that the worker sees as `job.id`. */
  readonly id: string;
  /** True if nothing was added, because the id was in use. */
  readonly duplicate: boolean;
}

/** At least one job of an `addMany` call failed. The code is `DELIVERY_FAILED`, and `cause` is the first error. */
export class AddManyError extends ClientError {
  /** The name of the error class. */
  override readonly name = 'AddManyError';
  /** The result or error of each job, in the order in which the jobs were passed. */
  readonly results: readonly (AddedJob | Error)[];

  /** Creates the error. Applications normally only catch it. */
  constructor(results: readonly (AddedJob | Error)[], first: Error) {
    const failures = results.filter((result) => result instanceof Error).length;
    super('DELIVERY_FAILED', `${failures} of ${results.length} jobs failed; the first: ${first.message}`, {
      cause: first,
      retriable: isRetriable(first),
    });
    this.results = results;
  }
}
registerTwin('AddManyError', AddManyError);

/** The options of `queue.schedule`. */
export interface ScheduleOptions<Priority = UncheckedPriority>
  extends Pick<JobOptions<Priority>, 'name' | 'key' | 'headers' | 'priority' | 'attempts' | 'backoff'>,
    QueueAddOptions {
  /**
   * Tracks the job of each tick under the id `<schedule id>@<tick>`. `attempts`, `backoff` and a numeric `priority`
   * imply it, but the queue's option `track` does not. Requires feature level 18.
   */
  readonly track?: boolean | undefined;
  /** A cron expression with five fields, or six with leading seconds, such as `0 9 * * MON-FRI`. */
  readonly cron?: string | undefined;
  /** The interval between ticks in milliseconds, instead of `cron`. The first tick is one interval from now. */
  readonly everyMs?: number | undefined;
  /** Skips a tick while the job of an earlier tick is waiting, running or being retried. Default false. */
  readonly skipIfUnfinished?: boolean | undefined;
  /** The IANA time zone of the expression, such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string | undefined;
}

/** A job that has not entered its queue yet. */
export interface DelayedJob<V> {
  /** The id to pass to `cancel`, or for a schedule to `unschedule`. */
  readonly id: string;
  /** The job's data, or undefined if it cannot be decoded. */
  readonly value: V | undefined;
  /** The job's key, or null if it has none. */
  readonly key: string | null;
  /** The job's priority. */
  readonly priority: JobPriority;
  /** The job's headers. */
  readonly headers: readonly RecordHeader[];
  /** The due time, or for a schedule its next tick, in milliseconds since the epoch. */
  readonly at: number;
}

/** A schedule, which adds a job at each tick. */
export interface JobSchedule<V> extends DelayedJob<V> {
  /** The cron expression. It is empty for a schedule by interval. */
  readonly cron: string;
  /** The interval in milliseconds, or null for a cron schedule. */
  readonly everyMs: number | null;
  /** True if ticks are skipped while the previous job is unfinished. */
  readonly skipIfUnfinished: boolean;
  /** The time zone of the expression. */
  readonly timeZone: string;
  /** True if the jobs are tracked. It is absent otherwise. */
  readonly track?: true;
  /** True for a job scheduler of BullMQ, which `schedule` does not replace. It is absent otherwise. */
  readonly bullmq?: true;
  /** The `attempts`, `backoff` and numeric `priority` of a tracked schedule, as far as they are set. */
  readonly options?: { readonly attempts?: number; readonly backoff?: Backoff; readonly priority?: number };
}
