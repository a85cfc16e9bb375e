import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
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
} from '../../../core/protocol/schema.ts';

const RECORDS = FEATURE_LEVEL.jobRecords;

/** The commands that change a tracked job. Those from `update` on require the feature level of job records. */
export const JOB_COMMAND = {
  /** Adds `jobs` unless the id is in use. `token` becomes the token of the first job. */
  add: 0,
  /** Cancels the unfinished job with this id. `token` identifies the request, so that it can be retried. */
  cancel: 1,
  /** Cancels the job of a record unless an attempt after `attempt` is running. `text` is the reason. */
  drain: 2,
  /** Asks for the lease on a delivered ticket, or renews it. */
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
  /** Reports that a dead letter is in its queue again. `jobs` holds its content, unless the job is known to have it. */
  redriven: 12,
  /** Ends the lease without an outcome, because the worker is closing or has lost its lock. */
  release: 13,
  /** Replaces the content with that in `jobs`. With a `lease`, only its holder may do that. */
  update: 14,
  /** Moves a job that is not running to `topic`, `priority` or the due time. `jobs` may supply missing content. */
  reschedule: 15,
  /** Ends a delay or backoff. `jobs` may supply missing content. */
  promote: 16,
  /** Runs a finished job again. */
  rerun: 17,
  /** Adds `jobs` below the unfinished job with this id. `token` identifies the request. */
  addChildren: 18,
  /** Ends the lease if the job has unfinished children, and lets the job wait for them. */
  suspend: 19,
  /** Reports that a job's dead letter was purged. */
  purged: 20,
  /** Removes up to `JOBS_CLEANED_MAX` jobs that entered the state `text` at least `delayMs` ago. */
  clean: 21,
  /** Reports the position at which the ticket that was due at `dueAt` has left the delay topic. */
  placed: 22,
  /** Adds the claimable job whose JSON is the value in `jobs`. Requires a transaction, and the level of committed jobs. */
  addClaimable: 23,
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
  /** Another attempt has the lease, so the worker stops and returns the record. */
  lost: 6,
  /** The command was applied, and the job no longer needs this ticket, so the worker acknowledges it. */
  spent: 7,
  /** The job is not due yet, so the worker postpones the record by `number`. */
  early: 8,
} as const;

/** The limit of a result as JSON, in bytes. */
export const JOB_RESULT_BYTES_MAX = 2 ** 20;
/** The limit of a progress value as JSON, in bytes. The leader holds it in memory while the job is unfinished. */
export const JOB_PROGRESS_BYTES_MAX = 16 * 2 ** 10;
/**
 * The limits of a flow. `jobs` and `bytes` apply to each part, which is stored in one batch. The other two keep a
 * tracking header readable for every worker.
 */
export const FLOW_LIMITS = { jobs: 10_000, bytes: 4 * 2 ** 20, depth: 32, children: 99_999 } as const;
/** The number of jobs that one `clean` command removes. */
export const JOBS_CLEANED_MAX = 2_000;
/** The `text` of a `clean` command for the waiting jobs that have no ticket yet. */
export const HELD_JOBS = 'held';
/** Precedes the state in the `text` of a `clean` command for only the job of its token. Earlier nodes reject it. */
export const ONE_JOB = 'one:';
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
  /** The index of the job's parent, which precedes it. It is -1 for a root, or a child of the command's job. */
  parent: int32().default(-1).optional(),
  name: string(1024).nullable().optional(),
  /** The id of a child, if it is not its token. */
  id: string(1024).nullable().optional().sinceProtocol(RECORDS),
  /** The numeric priority, or -1. */
  priority: int32().default(-1).optional().sinceProtocol(RECORDS),
  /** The `StoredJobOptions` as JSON. */
  options: string(2048).nullable().optional().sinceProtocol(RECORDS),
  /** True if more children are going to be added. */
  isOpen: bool().optional().sinceProtocol(RECORDS),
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
  /** For `start`, the longest postponement that the verdict `early` may ask for. Workers of earlier releases omit it. */
  delayMs: int64().optional(),
  /**
   * For `rerun` and the `clean` of one job: its `addedAt`. For the `clean` of a state: the latest `finishedAt` of the
   * tracked jobs to remove. 0 means any. Owners of earlier releases ignore both.
   */
  dueAt: int64().optional(),
  /** The record's tracking header. A worker of an earlier release sends it only with `start`. */
  tracking: string(1024).optional(),
  /** The queue of the record, for `start` and `redriven`. */
  queue: string(249).optional(),
  replace: bool().optional(),
  jobs: array(newJob, FLOW_LIMITS.jobs).optional(),
  /** Names one attempt of a worker: its member id, a space, and a number. Workers of earlier releases omit it. */
  lease: string(256).optional().sinceProtocol(RECORDS, { ignorable: true }),
  /** True for every `start` of an attempt but the first. */
  isRenewal: bool().optional().sinceProtocol(RECORDS, { ignorable: true }),
  /** The error of `fail` with its stack, for the dead letter. */
  detail: string().nullable().optional().sinceProtocol(RECORDS, { ignorable: true }),
  /** Identifies a request whose `token` is that of the job, so that it can be retried. For `add`, it names a receipt. */
  request: string(64).optional().sinceProtocol(RECORDS),
  /** For `add`: if the id is in use, a run with this content must still start after the command. */
  rerun: bool().optional().sinceProtocol(RECORDS),
  /** For `addChildren`: more children are going to be added. */
  isOpen: bool().optional().sinceProtocol(RECORDS),
  /** For `reschedule`: the numeric priority in `topic`, or -1. */
  priority: int32().default(-1).optional().sinceProtocol(RECORDS),
  /** For `reschedule`: true if `delayMs` and `dueAt` apply. */
  isTimed: bool().optional().sinceProtocol(RECORDS),
});

export type JobCommandInput = Infer<typeof jobCommand>;
export type JobCommand = Complete<JobCommandInput>;

const jobResult = struct({
  errorCode: int16(),
  verdict: int8(),
  /** The error message, the error of a failed job, or the token of the job or first child that a request names. */
  text: string().nullable(),
  /** What the holder of a lease needs to know about its job. Leaders of earlier releases grant no leases. */
  grant: struct({
    attempt: int32(),
    /** The job's own limit, or 0. */
    attemptsMax: int32(),
    children: int32(),
    toleratesFailures: bool(),
    /** True if the job's content is newer than its ticket. */
    isUpdated: bool(),
  })
    .nullable()
    .optional()
    .sinceProtocol(RECORDS, { ignorable: true }),
  /** For `retry`, the backoff, or -1 if the queue decides it. For `clean`, the number of removed jobs. */
  number: int64().default(-1).optional().sinceProtocol(RECORDS, { ignorable: true }),
});

export type JobResult = Infer<typeof jobResult>;

/** Runs commands on the leader of a queue's status topic, in order. It responds once their effects are durable. */
export const UpdateJobs = api({
  key: 10095,
  name: 'UpdateJobs',
  since: 15,
  access: [{ operation: 'write', on: 'topic', named: 'topic' }],
  request: struct({ topic: string(), commands: array(jobCommand, JOB_COMMANDS_MAX) }),
  response: struct({
    results: array(jobResult),
    /** Every later change of these jobs has at least this offset in the status topic. */
    offset: int64(),
    /** True if a `start` had to store its ticket's position. Such a start loses no time if it travels with an outcome. */
    hasPlaced: bool().optional().sinceProtocol(20, { ignorable: true }),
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
