/** The types of `outbox().bullmq`. They do not import BullMQ's, so that a program compiles without that package. */

/** The finished jobs that stay: none (true), all (false), this many, or those within `age` seconds and `count`. */
export type BullMqKeepJobs = boolean | number | Readonly<Partial<Record<'age' | 'count' | 'limit', number>>>;

/** The options of BullMQ's `Queue.add`, except those of flows and job schedulers. */
export interface BullMqJobOptions {
  /** The job's id. The job is ignored while the queue has a job with this id, even a finished one. */
  readonly jobId?: string | undefined;
  /** The number of attempts. */
  readonly attempts?: number | undefined;
  /** The pause between attempts: a fixed number of milliseconds, or a strategy. */
  readonly backoff?:
    | number
    | {
        /** `fixed`, `exponential`, or a name for the worker's `backoffStrategy`. */
        readonly type: string;
        /** The first pause, in milliseconds. */
        readonly delay?: number;
        /** The random fraction of each pause, from 0 to 1. */
        readonly jitter?: number;
      }
    | undefined;
  /** The time from `timestamp` until the job is due, in milliseconds. */
  readonly delay?: number | undefined;
  /** The job's creation time, in milliseconds since the epoch. Defaults to the time of the call. */
  readonly timestamp?: number | undefined;
  /** From 0, which runs first, to 2,097,151. */
  readonly priority?: number | undefined;
  /** Puts the job before the other waiting jobs. */
  readonly lifo?: boolean | undefined;
  /** Ignores or merges jobs with the same deduplication id. */
  readonly deduplication?:
    | {
        /** The deduplication id. */
        readonly id: string;
        /** The time from the delivery for which the id is in use, in milliseconds. By default, until the job has finished. */
        readonly ttl?: number;
        /** A duplicate restarts `ttl`. */
        readonly extend?: boolean;
        /** A duplicate replaces a delayed job. */
        readonly replace?: boolean;
        /** A duplicate restarts the delay of a delayed job. */
        readonly reschedule?: boolean;
        /** The last duplicate of an active job is added when that job has finished. */
        readonly keepLastIfActive?: boolean;
      }
    | undefined;
  /** The completed jobs that stay. */
  readonly removeOnComplete?: BullMqKeepJobs | undefined;
  /** The failed jobs that stay. */
  readonly removeOnFail?: BullMqKeepJobs | undefined;
  /** The number of log lines to keep. */
  readonly keepLogs?: number | undefined;
  /** The number of stack traces to keep. */
  readonly stackTraceLimit?: number | undefined;
  /** The maximum size of the data as JSON, in bytes. */
  readonly sizeLimit?: number | undefined;
  /** The context for a worker with BullMQ's option `telemetry`. */
  readonly telemetry?:
    | {
        /** The serialized context. */
        readonly metadata?: string;
        /** Starts a new trace in the worker. */
        readonly omitContext?: boolean;
      }
    | undefined;
}

/** The options of BullMQ's `Queue` that affect its jobs. */
export interface BullMqQueueOptions {
  /** The queue's prefix. Default `bull`. */
  readonly prefix?: string | undefined;
  /** Only its Redis database number is used, which is part of the queue's name unless it is 0. */
  readonly connection?: unknown;
  /** The options that apply unless `add` overrides them. */
  readonly defaultJobOptions?: BullMqJobOptions | undefined;
}

/** Adds jobs to one BullMQ queue, in one database transaction. */
export interface BullMqOutbox<Data = unknown> {
  /**
   * Adds a job as BullMQ's `Queue.add` does, if the transaction commits. Requires feature level 23.
   * @throws ClientError `INVALID_RECORD`, also for `parent` and `repeat`, or the other errors of `Outbox.add`
   */
  add(name: string, data: Data, options?: BullMqJobOptions): Promise<void>;
}
