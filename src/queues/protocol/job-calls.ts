/**
 * The calls on claimable jobs, with their arguments and results. Nodes validate the arguments with these schemas.
 * Clients import only the types. Values, results and progress are JSON text, which a node never rewrites.
 */

import * as z from 'zod';
import { utf8Bytes } from '../../core/protocol/bytes/utf8.ts';
import { JOBS_ADDED_MAX } from './messages/job-calls.ts';

/** The states of a claimable job. One that is removed has no record. */
export const CLAIMABLE_STATES = [
  'waiting',
  'delayed',
  'waiting-children',
  'running',
  'completed',
  'failed',
] as const;
export type ClaimableState = (typeof CLAIMABLE_STATES)[number];

/** The states as they are counted and listed. `waiting` then excludes the jobs that have a priority. */
const list = z.enum([...CLAIMABLE_STATES, 'prioritized']);
export type JobListName = z.infer<typeof list>;

/** `ignored` is a failure that the parent tolerates. */
export const CHILD_STATES = ['pending', 'completed', 'ignored', 'failed'] as const;
export type ChildState = (typeof CHILD_STATES)[number];

/** It becomes part of a record's key, in which UTF-8 would replace half of a surrogate pair. */
const name = z
  .string()
  .refine(
    (text) => text !== '' && (text.length < 342 || utf8Bytes(text) <= 1024) && !/\p{Surrogate}/u.test(text),
    'must be valid Unicode of 1 to 1,024 bytes',
  );
const jobId = name.refine((id) => !id.startsWith('odradek.'), 'must not start with "odradek."');
const queue = z.string().regex(/^[\w.-]{1,200}$/);
const text = z.string();
const label = z.string().max(1024);
/** The queue, a colon and the id of a job. */
const jobKey = z.string().max(1300);
/** A message to a child names both parts, and an invalid one would block all later messages to that queue. */
const childKey = jobKey.refine((key) => {
  const [, queueName, id] = /^([^:]*):(.*)$/s.exec(key) ?? [];
  return queue.safeParse(queueName).success && name.safeParse(id).success;
}, 'must be a queue, a colon and an id');
const time = z
  .number()
  .min(-(2 ** 53))
  .max(2 ** 53);
const count = z
  .number()
  .min(0)
  .max(2 ** 53);
/** A sum of times, which can exceed their limit. */
const instant = z.number();
const index = z.int();
const flag = z.boolean().optional();
const headers = z.array(z.tuple([label, text])).max(100);

/** How many finished jobs stay, and for how long. `limit` bounds the removals by age for each finished job. */
const keep = z.object({ count: count.optional(), ageMs: count.optional(), limit: count.optional() });
export type KeepRule = z.infer<typeof keep>;

/** The options that workers apply. The owner only stores them. */
export const claimableOptions = z.object({
  attempts: count.optional(),
  backoff: z
    .object({ type: z.enum(['fixed', 'exponential']), delayMs: count, jitter: count.optional() })
    .optional(),
  keepCompleted: keep.optional(),
  keepFailed: keep.optional(),
  keepLogs: count.optional(),
});
export type ClaimableOptions = z.infer<typeof claimableOptions>;

/**
 * What a child's failure does to its parent. `fail` fails it, and `continue` runs it at once. It stops waiting for the
 * child with `ignore`, and also forgets the child with `remove`. By default it waits until the child is retried.
 */
const onFailure = z.enum(['fail', 'continue', 'ignore', 'remove']);
export const parentLink = z.object({ queue, id: name, onFailure: onFailure.optional() });
export type ParentLink = z.infer<typeof parentLink>;

export const newJob = z.object({
  /** Defaults to the queue of the call. */
  queue: queue.optional(),
  /** Defaults to the next number of the queue. */
  id: jobId.optional(),
  name: label,
  value: text,
  headers: headers.optional(),
  options: claimableOptions.optional(),
  addedAt: time,
  delayMs: time.optional(),
  /** 0 runs first, and then the lowest number. */
  priority: count.optional(),
  isLifo: flag,
  deduplication: z
    .object({
      id: name,
      /** Without it, the id is in use until the job has finished. */
      ms: count.optional(),
      /** A duplicate restarts that time. */
      extends: flag,
      /** A duplicate replaces a delayed job, or only restarts its delay. */
      replaces: flag,
      reschedules: flag,
      /** The last duplicate of a running job is added when that has finished. */
      keepsLast: flag,
    })
    .optional(),
  parent: parentLink.optional(),
  /** A job of a flow passes through the queue of its parent, which starts to wait for it, and is then `linked`. */
  route: z.enum(['parent', 'linked']).optional(),
  /** The number of children that follow. */
  children: count.optional(),
  /** Set by the node for the role `adder`: neither the job nor its children join an existing job that has its id. */
  onlyAdds: flag,
});
export type NewJob = z.infer<typeof newJob>;

/** The schedule that has added a job, and the time, delay and number of its tick. */
export const tick = z.object({ id: name, atMs: instant, delayMs: instant, count });
export type Tick = z.infer<typeof tick>;

/** A schedule has one job at a time that has not started. The worker that starts it adds the next. */
const scheduleRule = z.object({
  everyMs: z
    .number()
    .min(1)
    .max(2 ** 53)
    .optional(),
  offsetMs: time.optional(),
  cron: label.optional(),
  timeZone: label.optional(),
  startAt: time.optional(),
  endAt: time.optional(),
  limit: count.optional(),
  /** Whatever the client wants to read back. */
  details: text.optional(),
  job: newJob,
});
export const schedule = scheduleRule.extend({ nextAt: instant, count });
export type Schedule = z.infer<typeof schedule>;

/** What the queues of a flow tell each other. `id` and `ids` are jobs of the receiver. */
export const flowMessage = z.discriminatedUnion('type', [
  z.object({ type: z.literal('add'), jobs: z.array(newJob).max(JOBS_ADDED_MAX) }),
  z.object({
    type: z.literal('child'),
    id: name,
    child: childKey,
    /** `discarded` is a removal that also removes a parent without other children. `rejected` has another parent. */
    change: z.enum(['added', 'retried', 'completed', 'failed', 'removed', 'discarded', 'rejected']),
    /** The result or the error. */
    text: text.optional(),
    onFailure: onFailure.optional(),
  }),
  /** The parent has gone and its children are removed or `orphaned`, or it no longer needs those that are `idle`. */
  z.object({
    type: z.literal('parent'),
    parent: jobKey,
    ids: z.array(name),
    change: z.enum(['removed', 'orphaned', 'idle']),
  }),
]);
export type FlowMessage = z.infer<typeof flowMessage>;

const rateLimit = z.object({ jobs: count, intervalMs: count });
export type JobRateLimit = z.infer<typeof rateLimit>;

/** A lock of `0` is none. It also lets a call override the lock of another worker. */
const claim = z.object({
  lock: label,
  lockMs: count,
  worker: label.optional(),
  /** Applies unless the queue has a limit of its own. */
  rateLimit: rateLimit.optional(),
  /** True if the owner must add the next job of a schedule, because the worker does not. */
  advancesSchedule: flag,
});
export type ClaimRequest = z.infer<typeof claim>;

const byId = z.object({ id: text });
const attemptEnd = byId.extend({
  lock: label,
  error: text.optional(),
  /** Replace the job's headers of the same names. */
  headers: headers.optional(),
  /** Claims another job in the same step. */
  next: claim.optional(),
});
const finished = z.enum(['completed', 'failed']);
/** Inclusive indexes. A negative one counts from the end. */
const range = z.object({ start: index, end: index, isReversed: flag });
export type IndexRange = z.infer<typeof range>;
/** The name of an event, the id of its job or null, and then the names and values of its other fields. */
const event = z.tuple([label, label.nullable()], text);
export type QueueEvent = z.infer<typeof event>;
const metricsMinutes = z.int().min(1).max(200_000).optional();
const none = z.object({});

export const JOB_CHANGES = {
  /** A dry run only checks the jobs. */
  add: z.object({ jobs: z.array(newJob).max(JOBS_ADDED_MAX), isDryRun: flag }),
  claim,
  /** Counts a job that is not claimable against the rate limit, unless the queue may not start one now. */
  permit: z.object({ rateLimit: rateLimit.optional() }),
  renew: z.object({ locks: z.array(z.tuple([text, label])), lockMs: count }),
  finish: attemptEnd.extend({
    state: finished,
    result: text.optional(),
    /** True if `result` wraps the bytes of a serde. */
    isSerialized: flag,
    keep: keep.optional(),
    /** The number of minutes for which finished jobs are counted. */
    metricsMinutes,
  }),
  /** Ends an attempt, after which the job waits again or is delayed. */
  release: attemptEnd.extend({ delayMs: time.optional(), isFirst: flag, isCounted: flag }),
  /** Ends an attempt if the job has to wait for any of its children, or for this one. */
  suspend: byId.extend({ lock: label, child: jobKey.optional() }),
  /** With `isFallback`, the `stallsMax` of the last check without that flag takes precedence. */
  recoverStalled: z.object({ stallsMax: count, intervalMs: count, isFallback: flag }),
  /** With `order`, the job must not have changed its state since it had that order. */
  retry: byId.extend({
    order: index.optional(),
    state: finished,
    isFirst: flag,
    resetsAttempts: flag,
    resetsStarts: flag,
  }),
  /** Retries the jobs that had finished by a time, or promotes delayed ones. */
  retryAll: z.object({ state: z.enum(['completed', 'failed', 'delayed']), limit: count, untilMs: time }),
  promote: byId,
  reschedule: byId.extend({ delayMs: time }),
  reprioritize: byId.extend({ priority: count, isFirst: flag }),
  update: byId.extend({ value: text }),
  progress: byId.extend({ progress: text }),
  /** This and the next also accept the id of any other tracked job. */
  log: byId.extend({ line: text, keep: count.optional() }),
  trimLog: byId.extend({ keep: count }),
  remove: byId.extend({ withChildren: z.boolean() }),
  /** Removes one failed job as `clean` does. `order` is that of `retry`. */
  purge: byId.extend({ order: index.optional() }),
  removeIdleChildren: byId,
  leaveParent: byId,
  drain: z.object({ withDelayed: z.boolean() }),
  clean: z.object({ list, untilMs: time, limit: count }),
  obliterate: z.object({ withRunning: z.boolean(), limit: count }),
  /** Frees a deduplication id, if that job or any job has it. */
  endDeduplication: byId.extend({ jobId: text.optional() }),
  setSchedule: scheduleRule.extend({ id: name, nextAt: time.optional() }),
  /** Adds the next job of a schedule, unless the job `after` is no longer its latest. */
  advanceSchedule: byId.extend({ after: text, nextAt: time.optional(), count, job: newJob }),
  removeSchedule: byId,
  /** Null removes a setting. The owner applies `concurrency`, `rateJobs`, `rateIntervalMs` and `eventsMax`. */
  configure: z.object({ settings: z.array(z.tuple([name, z.union([label, time]).nullable()])).max(100) }),
  /** Starts no job for this long. With 0, it ends the current interval of the rate limit. */
  throttle: z.object({ ms: count }),
  /** With `metricsMinutes`, a `completed` or `failed` event is counted as by `finish`. */
  publish: z.object({ event, metricsMinutes, eventsMax: count.optional() }),
  trimEvents: z.object({ eventsMax: count }),
  /** Returns the messages for another queue that follow the one that was delivered last. */
  outbox: z.object({ to: queue, delivered: count }),
  deliver: z.object({ from: queue, messages: z.array(z.tuple([count, flowMessage])) }),
};

export const JOB_QUERIES = {
  job: byId,
  state: byId,
  /** With `dueBefore`, only the delayed jobs that are due before it are counted. */
  counts: z.object({ dueBefore: time.optional() }),
  priorityCounts: z.object({ priorities: z.array(time).max(1_000) }),
  /** `between` replaces the indexes with the rank and order of the lowest and the highest job. Earlier nodes ignore it. */
  list: range.extend({ list, between: z.tuple([instant, index, instant, index]).optional() }),
  log: range.extend({ id: text }),
  children: range.extend({ id: text, state: z.enum(CHILD_STATES) }),
  childCounts: byId,
  childState: byId.extend({ child: jobKey }),
  /** Tells whether these jobs or their unfinished descendants in this queue are locked. */
  locks: z.object({ ids: z.array(text) }),
  deduplicated: byId,
  schedule: byId,
  schedules: range,
  settings: none,
  /** With `jobs`, it returns 0 unless the interval has had that many. */
  throttledMs: z.object({ jobs: count.optional() }),
  metrics: range.extend({ state: finished }),
  /** Lists a client for a while, or without a name ends that and its waits. */
  attend: z.object({ client: label, name: label.optional(), isWorker: flag }),
  clients: none,
  /**
   * Returns null unless a job can be claimed, or the first due time or `hasPlainJobs` is not the known one. A wait with
   * `upkeep` lists its client under that name and always has a result. If `isIdle`, it ends once the queue is not.
   */
  work: z.object({
    client: label,
    dueAt: instant.optional(),
    knowsPlainJobs: flag,
    upkeep: z.object({ name: label, isIdle: flag }).optional(),
  }),
  /** Returns null unless there are events after that id. Without an id, it returns only the newest id. */
  events: z.object({ after: count.optional() }),
};

export interface ClaimableJobView {
  readonly id: string;
  readonly name: string;
  readonly state: ClaimableState;
  readonly value: string;
  readonly headers: readonly (readonly [string, string])[];
  readonly options: ClaimableOptions;
  readonly addedAt: number;
  readonly delayMs: number;
  readonly priority: number;
  /** The attempts that have started, those that were counted when they ended, and those that lost their worker. */
  readonly starts: number;
  readonly attempts: number;
  readonly stalls: number;
  readonly startedAt: number | undefined;
  readonly finishedAt: number | undefined;
  readonly worker: string | undefined;
  readonly error: string | undefined;
  readonly progress: string | undefined;
  readonly result: string | undefined;
  readonly isLifo: boolean | undefined;
  readonly parent: ParentLink | undefined;
  readonly deduplicationId: string | undefined;
  readonly tick: Tick | undefined;
  /** Set if the worker must fail the job instead of running it: `stalled`, or the key of a child that has failed. */
  readonly failsFor: string | undefined;
}

/** Without a job, it has the time until the rate limit ends, or else the first due time, if there is one. */
export interface Claimed {
  readonly job?: ClaimableJobView;
  readonly throttledMs?: number;
  readonly dueAt?: number | undefined;
}

/** The first items of a range. `rest` is the range of the others. */
export interface Page<Item> {
  readonly items: Item[];
  readonly total: number;
  readonly rest?: Pick<QueryArgs<'list'>, 'start' | 'end' | 'between'> | undefined;
}

/** The reasons for which the state of a job or queue rules a call out. */
export type Conflict =
  | 'missing'
  | 'unlocked'
  | 'other-lock'
  | 'other-state'
  | 'pending-children'
  | 'failed-children'
  | 'missing-parent'
  | 'other-parent'
  | 'scheduled'
  | 'tick-in-use'
  | 'ticks-in-use'
  | 'not-paused'
  | 'has-running';

/** A conflict, or the code and message of an error. */
export type CallFailure = Conflict | [errorCode: number, message: string];

/** The id of the job that was added or that it duplicates. It is null if the job went on to another queue. */
export type AddResult = string | null | { readonly conflict: Conflict };

export interface JobChangeResults {
  add: AddResult[];
  claim: Claimed;
  permit: { readonly isGranted: boolean; readonly throttledMs: number };
  /** The ids whose lock is lost. */
  renew: string[];
  finish: Claimed;
  release: Claimed;
  suspend: boolean;
  recoverStalled: string[];
  retry: null;
  /** True if the call must be repeated, as for `drain` and `obliterate`. */
  retryAll: boolean;
  promote: null;
  reschedule: null;
  reprioritize: null;
  update: null;
  progress: null;
  /** The number of lines. */
  log: number;
  trimLog: null;
  /** False if the job or an unfinished descendant in this queue is locked. */
  remove: boolean;
  purge: null;
  removeIdleChildren: null;
  leaveParent: null;
  drain: boolean;
  clean: { readonly ids: string[]; readonly hasMore: boolean };
  obliterate: boolean;
  endDeduplication: boolean;
  setSchedule: { readonly id: string; readonly delayMs: number };
  advanceSchedule: string | null;
  removeSchedule: boolean;
  /** The number of settings that were added or removed. */
  configure: number;
  /** True if an interval was running. */
  throttle: boolean;
  publish: number;
  trimEvents: number;
  /** The first messages, and the stamp of the last one. */
  outbox: { readonly messages: [stamp: number, message: FlowMessage][]; readonly lastStamp: number };
  /** The results of the added jobs that did not get their own id, by their keys. */
  deliver: [key: string, result: AddResult][];
}

export interface JobQueryResults {
  job: ClaimableJobView | null;
  state: JobListName | null;
  counts: Record<JobListName, number>;
  priorityCounts: number[];
  list: Page<string>;
  log: Page<string>;
  children: Page<[key: string, text: string | null]>;
  childCounts: Record<ChildState, number> | null;
  childState: ChildState | null;
  /** `others` has the keys of the unfinished descendants in other queues. */
  locks: { readonly isLocked: boolean; readonly others: string[] };
  deduplicated: string | null;
  schedule: Schedule | null;
  schedules: Page<[id: string, nextAt: number]>;
  settings: {
    readonly settings: [string, string | number][];
    readonly isPaused: boolean;
    readonly isFull: boolean;
  };
  /** Null if no interval is running. */
  throttledMs: number | null;
  /** The counts per minute, newest first, and the total now and at the start of the current minute. */
  metrics: Page<number> & { readonly count: number; readonly sinceMs: number; readonly earlierCount: number };
  /** The queues whose messages nobody has delivered. */
  attend: string[];
  clients: { readonly client: string; readonly name: string }[];
  /** `dueAt` is 0 if a job can be claimed now. `hasPlainJobs` means that the queue's topics may have records. */
  work: {
    readonly dueAt?: number | undefined;
    readonly hasPlainJobs: boolean;
    /** True if no job runs and no message is undelivered. Nodes before protocol version 23 omit it. */
    readonly isIdle?: boolean;
  } | null;
  events: { readonly lastId: number; readonly events: [id: number, event: QueueEvent][] } | null;
}

export type JobChange = keyof typeof JOB_CHANGES;
export type JobQuery = keyof typeof JOB_QUERIES;
export type ChangeArgs<Name extends JobChange> = z.infer<(typeof JOB_CHANGES)[Name]>;
export type QueryArgs<Name extends JobQuery> = z.infer<(typeof JOB_QUERIES)[Name]>;
