/** The public types of tracked jobs. */

/** The state of a tracked job. `completed`, `failed` and `cancelled` are final. */
export type JobState =
  'waiting' | 'delayed' | 'waiting-children' | 'running' | 'retrying' | 'completed' | 'failed' | 'cancelled';

/**
 * The status of a tracked job. It is also the JSON value of the job's key in the topic `<queue>.status`, so a page
 * can follow it with `table` or `subscribe`. Times are in milliseconds since the epoch.
 */
export interface JobStatus<R = unknown, P = unknown> {
  /** The id of the job. */
  readonly id: string;
  /** The queue that runs the job. */
  readonly queue: string;
  /** The current state. */
  readonly state: JobState;
  /** The number of attempts that have started. */
  readonly attempts: number;
  /** The last value that the handler passed to `progress`. */
  readonly progress?: P;
  /** The value that the handler returned. */
  readonly result?: R;
  /** The last error with its causes, or the reason for a cancellation. End users see only the text of a leading `[public: …]`. */
  readonly error?: string;
  /** The time at which the job was added. */
  readonly addedAt: number;
  /** The end of a delay or of a long backoff. */
  readonly dueAt?: number;
  /** The start of the last attempt. */
  readonly startedAt?: number;
  /** The time at which the state became final. */
  readonly finishedAt?: number;
  /** The job's name. The status topic has it only for the jobs of flows, and for those that BullMQ has added. */
  readonly name?: string;
  /** The id of the job's parent in a flow. */
  readonly parent?: string;
  /** The number of the job's children in a flow. */
  readonly children?: number;
}
