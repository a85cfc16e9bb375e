import { api } from '../api.ts';
import {
  array,
  bool,
  bytes,
  type Complete,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
} from '../schema.ts';

/** The commands that change the status of a tracked job. */
export const JOB_COMMAND = {
  /** Adds `jobs` unless the id is in use. `token` becomes the token of the first job. */
  add: 0,
  /** Cancels the unfinished job with this id. `token` identifies the request, so that it can be retried. */
  cancel: 1,
  /** Cancels the job of a record unless an attempt after `attempt` is running. `text` is the reason. */
  drain: 2,
  /** Asks whether a delivered record may run, or may keep running. */
  start: 3,
  /** Stores `text`, which is JSON, as the progress. */
  progress: 4,
  /** Finishes the job. `text` is the result as JSON, or null. */
  complete: 5,
  /** Reports a failed attempt that is going to be retried. `text` is the error. */
  retry: 6,
  /** Reports that the handler has postponed the job by `delayMs`. */
  postpone: 7,
  /** Reports that the job becomes a dead letter. `text` is the error. */
  fail: 8,
  /** Reports that the job's record moves to the delay topic until `dueAt`. */
  moved: 9,
  /** Responds once all earlier jobs are in their queues. */
  flush: 10,
  /** Finishes a job whose result cannot be stored. `text` is the reason. */
  completeWithoutResult: 11,
  /** Reports that a dead letter is in its queue again. For a parent, `jobs` holds its content. */
  redriven: 12,
} as const;

/** The outcomes of a command. */
export const JOB_VERDICT = {
  applied: 0,
  /** The id is in use, or there is nothing to cancel. A worker acknowledges the record without running it. */
  ignored: 1,
  /** The job was cancelled or replaced. */
  cancelled: 2,
  /** The job has failed permanently, so the worker rejects the record with `text`. */
  failed: 3,
  /** The record has no status here and cannot get one, so the worker runs it without. */
  untracked: 4,
  /** A transaction that moves the job's record is still open, or the job to drain is running. */
  busy: 5,
} as const;

/** The limit of a result as JSON, in bytes. */
export const JOB_RESULT_BYTES_MAX = 2 ** 20;
/** The limit of a progress value as JSON, in bytes. The leader holds it in memory while the job is unfinished. */
export const JOB_PROGRESS_BYTES_MAX = 16 * 2 ** 10;
/** The limits of a flow, which is stored in one batch. */
export const FLOW_LIMITS = { jobs: 10_000, bytes: 4 * 2 ** 20, depth: 16 } as const;
/** The number of commands in one request. */
export const JOB_COMMANDS_MAX = 1_000;

const newJob = struct({
  queue: string(249),
  /** The queue's topic for the job's priority. */
  topic: string(249),
  key: bytes().nullable(),
  value: bytes().nullable(),
  headers: array(struct({ key: string(), value: bytes().nullable() })),
  /** The delay by the leader's clock. */
  delayMs: int64().optional(),
  /** The due time, or 0. */
  dueAt: int64().optional(),
  /** The index of the job's parent, which precedes it. It is -1 for the first job. */
  parent: int32().default(-1).optional(),
  name: string(1024).nullable().optional(),
});

/** One command. Transactions write it to the status topic instead of sending it. */
export const jobCommand = struct({
  type: int8(),
  id: string(1024),
  /** Distinguishes the jobs that have had the same id. */
  token: string(256),
  /** The record that the command is about. */
  topic: string(249).optional(),
  partition: int32().optional(),
  offset: int64().optional(),
  attempt: int32().optional(),
  text: string(JOB_RESULT_BYTES_MAX).nullable().optional(),
  /** True if `text` wraps the bytes of a serde. */
  isSerialized: bool().optional(),
  delayMs: int64().optional(),
  dueAt: int64().optional(),
  /** The record's tracking header, for `start` and `redriven`. */
  tracking: string(1024).optional(),
  /** The queue of the record, for `start` and `redriven`. */
  queue: string(249).optional(),
  replace: bool().optional(),
  jobs: array(newJob, FLOW_LIMITS.jobs).optional(),
});

export type JobCommandInput = Infer<typeof jobCommand>;
export type JobCommand = Complete<JobCommandInput>;

const jobResult = struct({
  errorCode: int16(),
  verdict: int8(),
  /** The error message, the error of a failed job, or for `add` the token of the job that has the id. */
  text: string().nullable(),
});

export type JobResult = Infer<typeof jobResult>;

/** Runs commands on the leader of a queue's status topic, in order. It responds once their effects are durable. */
export const UpdateJobs = api({
  key: 10095,
  name: 'UpdateJobs',
  since: 15,
  minVersion: 0,
  maxVersion: 0,
  access: [{ operation: 'write', on: 'topic', named: 'topic' }],
  request: struct({ topic: string(), commands: array(jobCommand, JOB_COMMANDS_MAX) }),
  response: struct({
    results: array(jobResult),
    /** Every later change of these jobs has at least this offset in the status topic. */
    offset: int64(),
  }),
});

/** Returns the bytes that the jobs of a command add to their queues. */
export function contentBytesOf({ jobs = [] }: Pick<JobCommandInput, 'jobs'>): number {
  let total = 0;
  for (const { key, value, headers } of jobs) {
    total += (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers) total += header.key.length + (header.value?.length ?? 0) + 2;
  }
  return total;
}

/** Returns the bytes of a request that count toward `producer_byte_rate`. */
export const addedBytesOf = ({ commands }: { readonly commands: readonly JobCommandInput[] }): number =>
  commands.reduce((sum, command) => sum + contentBytesOf(command) + (command.text?.length ?? 0), 0);
