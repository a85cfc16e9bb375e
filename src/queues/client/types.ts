/** The public types of job queues. */

import type { Backoff } from '../../core/client/backoff-option.ts';
import type { HeadersInput } from '../../core/client/producer/record.ts';
import type { Transaction } from '../../core/client/producer/transactional-producer.ts';
import type { Serde } from '../../core/client/serde.ts';
import type { Abortable, CallbackOptions, CallOptions } from '../../core/client/waiting.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { DeclaredQueues, Guard } from './guard.ts';
import type { JobStatus } from './tracking/job-status.ts';
import type { Omissible } from './unchecked-types.ts';

/** The priority of a job. A worker starts waiting jobs of a higher priority first. */
export type JobPriority = 'high' | 'normal' | 'low';

/** The options of `client.queue()`. `V` is the type of a job's value, and `R` the type of its result. */
export interface QueueOptions<V = unknown, R = unknown> {
  /** The serde of job values. Default `json()`. */
  readonly value?: Serde<V>;
  /** The serde of the results of handlers. Default `json()`. */
  readonly result?: Serde<R>;
  /** Tracks every job that this object adds, as if it had a unique `jobId`. `work` and `configure` create the status topic. Default false. */
  readonly track?: boolean;
  /**
   * The number of partitions, if the queue has to be created. Any number of workers can share one partition;
   * more partitions spread a busy queue over several nodes. Default 1.
   */
  readonly partitions?: number;
  /** The replication factor, if the queue has to be created. Defaults to that of the cluster. */
  readonly replicationFactor?: number;
  /** @internal */
  readonly guard?: Guard | undefined;
  /** @internal */
  readonly declared?: DeclaredQueues;
}

export type { Backoff };

/** A limit on the jobs that all workers of a queue start together. */
export interface RateLimit {
  /** The number of jobs per interval. */
  readonly jobs: number;
  /** The length of the interval, in milliseconds. */
  readonly intervalMs: number;
}

/**
 * The settings that apply to all workers of a queue, in any language. The cluster stores them as group
 * configs. An omitted setting keeps its stored value, of which a worker warns.
 */
export interface QueueSettings {
  /** The number of attempts after which a job becomes a dead letter. Default 5. */
  readonly attempts?: number;
  /** The delay before a retry. By default it is exponential and starts at one second. */
  readonly backoff?: Backoff;
  /** With `key`, jobs of the same key and priority run one at a time and in order. Default `none`. */
  readonly orderBy?: 'key' | 'none';
  /**
   * With `key`, the keys of the waiting jobs take turns, so one tenant's backlog does not delay the others. A limit
   * per key implies `key`. Default `none`.
   */
  readonly fairness?: 'key' | 'none';
  /** The number of jobs with one key that all workers together run at the same time. Null removes the limit. */
  readonly keyConcurrency?: number | null;
  /** The rate limit of each key. Null removes it. */
  readonly keyRateLimit?: RateLimit | null;
  /** The rate limit of the whole queue. Null removes it. */
  readonly rateLimit?: RateLimit | null;
  /**
   * The time after which the jobs of an unresponsive worker move to another worker, in milliseconds. Locks
   * are renewed automatically, so jobs may run longer. Default 30,000.
   */
  readonly lockDurationMs?: number;
  /** The number of jobs that all workers together run at the same time. Null removes the limit. */
  readonly globalConcurrency?: number | null;
  /** The time for which a finished tracked job is kept, in milliseconds. A dead letter keeps it longer. Default one day. */
  readonly statusRetentionMs?: number;
  /** The time after which a dead letter is deleted, in milliseconds. Null, the default, keeps it until it is purged. */
  readonly deadLetterRetentionMs?: number | null;
}

/** The options of `queue.work()`. */
export interface WorkerOptions extends QueueSettings {
  /** The number of jobs that this worker runs at the same time. Default 1. */
  readonly concurrency?: number;
  /**
   * The time limit of an attempt, in milliseconds. Then `signal` fires and the attempt fails. By default there is none,
   * and a job that has run for five minutes causes a warning.
   */
  readonly timeoutMs?: number;
  /**
   * With the client option `tracing`, starts a new trace for each run, which links to the span that added the job. Set
   * it for jobs that postpone or re-add themselves, whose trace would never end. Default false.
   */
  readonly tracePerRun?: boolean;
}

/** A job, as its handler receives it. */
export interface Job<V = unknown> {
  /** The id that `add` returned. It stays the same across retries. */
  readonly id: string;
  /** The name that the job was added with, if any. */
  readonly name?: string | undefined;
  /** The deserialized value. */
  readonly value: V;
  /** The key, or null if the job has none. */
  readonly key: string | null;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** The priority with which the job was added. A numeric one counts as `low`. */
  readonly priority: JobPriority;
  /** The time at which the job entered the queue, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The record's headers. Those that start with `odradek.` hold the job's metadata. */
  readonly headers: readonly RecordHeader[];
  /** The topic of the job's record. */
  readonly topic: string;
  /** The partition of the job's record, or -1 for a job that BullMQ has added. */
  readonly partition: number;
  /** The offset of the job's record, or -1 for a job that BullMQ has added. */
  readonly offset: number;
}

/** The options of `context.postpone()`. */
export interface PostponeOptions {
  /** With `key`, no job with this job's key is delivered during the delay. That requires `fairness: 'key'`. Default `job`. */
  readonly scope?: 'job' | 'key';
  /** @internal True if no work was done, so that the delivery does not count against a rate limit. */
  readonly isUnstarted?: boolean;
}

/** The second argument of a job handler, as a worker passes it. */
export interface WorkerJobContext {
  /**
   * Fires when the handler should stop. Its reason is a `ClientError` with the code `TIMED_OUT`, `LOCK_LOST`,
   * `JOB_CANCELLED` or `CLOSED`.
   */
  readonly signal: AbortSignal;
  /**
   * Calls `run` in a transaction that also acknowledges the job, and commits it. The records and jobs that
   * `run` adds become visible exactly once. Call it as the last step of the handler. It fails with
   * `INVALID_STATE` for a job that BullMQ has added.
   */
  readonly transaction: <T>(run: (tx: Transaction) => T | Promise<T>, options?: CallOptions) => Promise<T>;
  /**
   * Stores a JSON value of up to 16 KiB as the progress of a tracked job. It need not be awaited: only the newest
   * value is sent, and the promise rejects only for `options`. For a job that is not tracked, it stores nothing.
   * If the value is larger or has no JSON form, the call throws `SERIALIZATION_FAILED`, or with `options` rejects with it.
   */
  readonly progress: (value: unknown, options?: CallbackOptions) => Promise<void>;
  /**
   * Appends a line to the log of a tracked job, which `queue.getJobLogs` returns. It need not be awaited, and the
   * promise rejects only for `options`. For a job that is not tracked, it has no effect. Requires feature level 21.
   */
  readonly log: (line: string, options?: CallbackOptions) => Promise<void>;
  /**
   * Ends the attempt by throwing, and runs the job again after `delayMs`. The attempt is not counted.
   *
   * @throws KafkaError `UNSUPPORTED_VERSION` below feature level 15, which fails the attempt
   * @throws ClientError `INVALID_STATE` with the scope `key`, if the job has no key or the queue has no fairness
   */
  readonly postpone: (delayMs: number, options?: PostponeOptions) => never;
  /** Replaces the value of a tracked job for its later attempts, for example with a cursor. Requires feature level 18. */
  readonly update: (value: unknown, options?: CallbackOptions) => Promise<void>;
  /**
   * Resolves if the job has no unfinished children. Otherwise it ends the attempt by throwing, and the job runs again
   * once they have finished. That attempt is not counted. Requires feature level 18.
   */
  readonly waitForChildren: (options?: CallOptions) => Promise<void>;
  /** Returns the statuses of the job's children in a flow, with their results, in the order in which they were added. */
  readonly children: <R = unknown>(options?: CallOptions) => Promise<JobStatus<R>[]>;
}

/**
 * A `WorkerJobContext` that may lack `log`, `update` and `waitForChildren`, as one that a test builds. Handlers can call
 * these methods without a check, but the types of their arguments are checked only on a `WorkerJobContext`.
 */
export type JobContext = Omit<WorkerJobContext, 'log' | 'update' | 'waitForChildren'> &
  Omissible<Pick<WorkerJobContext, 'log' | 'update' | 'waitForChildren'>>;

/** Runs a job. Returning acknowledges the job, and throwing fails the attempt. */
export type JobHandler<V = unknown, R = unknown, Context extends JobContext = JobContext> = (
  job: Job<V>,
  context: Context,
) => R | Promise<R>;

/** The events of a worker. Each call of the handler leads to one of `completed`, `failed`, `postponed` and `lost`. */
export type WorkerEvents<V = unknown, R = unknown> = {
  /** The cluster has durably stored a job's acknowledgement. The job is never delivered again. */
  completed: {
    /** The finished job. */
    readonly job: Job<V>;
    /** The value that the handler returned. */
    readonly result: R;
  };
  /** The cluster has recorded a failed attempt. */
  failed: {
    /** The job whose attempt failed. */
    readonly job: Job<V>;
    /** The error that the handler threw, `TIMED_OUT` or `JOB_CANCELLED`. */
    readonly error: Error;
    /** False if the job becomes a dead letter or was cancelled. */
    readonly willRetry: boolean;
  };
  /** The cluster has recorded that the handler postponed its job, or lets it wait for its children. */
  postponed: {
    /** The postponed job. */
    readonly job: Job<V>;
    /** The time until the job runs again, in milliseconds. */
    readonly delayMs: number;
  };
  /** The outcome of an attempt was not confirmed, for example after a failover. The job may run again. */
  lost: {
    /** The job that this worker no longer holds. */
    readonly job: Job<V>;
    /** The reason. */
    readonly error: Error;
  };
  /**
   * The worker cannot fetch jobs, or has moved an undecodable job to the dead letters. It keeps running.
   * Without a listener, the error is logged as a warning.
   */
  error: {
    /** The error. */
    readonly error: Error;
  };
};

/** The options of `queue.request()`. */
export interface RequestOptions extends Abortable {
  /** The time to wait for the result, in milliseconds. The job is not cancelled afterwards. Default 30,000. */
  readonly timeoutMs?: number;
  /** Tracks the job under this id. If an unfinished job has the id, the call waits for the result of that job. */
  readonly jobId?: string;
  /** Waits for a run that starts after this call, instead of one that is under way. See the option of `add`. */
  readonly rerun?: boolean;
  /** The job's key. */
  readonly key?: string;
  /** The job's priority. Default `normal`. */
  readonly priority?: JobPriority;
  /** Additional record headers. */
  readonly headers?: HeadersInput;
}

/** The options of `queue.waitForJob()`. */
export interface WaitForJobOptions extends Abortable {
  /** The time to wait, in milliseconds. The job is not cancelled afterwards. By default there is no limit. */
  readonly timeoutMs?: number;
}

/** The options of `worker.close()` and `queue.close()`. */
export interface WorkerCloseOptions {
  /**
   * The time to wait for running jobs, in milliseconds. Then their signals fire, and they are released without
   * counting an attempt. By default there is no limit, but a client with an edition waits at most 8 s for an
   * unreachable cluster.
   */
  readonly timeoutMs?: number;
  /** Ends the wait as `timeoutMs` does. The call still closes, and resolves. */
  readonly signal?: AbortSignal | undefined;
}
