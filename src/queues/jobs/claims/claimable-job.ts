/** A claimable job as its owner holds it, and its two records. They have the form of any tracked job's records. */

import * as z from 'zod';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import {
  CLAIMABLE_STATES,
  type ClaimableJobView,
  type ClaimableOptions,
  type ClaimableState,
  claimableOptions,
  type JobListName,
  type NewJob,
  type ParentLink,
  parentLink,
  type Tick,
  tick,
} from '../../protocol/job-calls.ts';
import { CONTENT_KEY_PREFIX, contentHeaders, contentIn } from '../../protocol/job-tracking.ts';
import { CLAIMABLE_TOKEN_PREFIX } from '../../protocol/messages/job-calls.ts';
import type { RecordContent } from '../../scheduler/routing.ts';
import { memberText, parseJson, pooledBytes } from '../job-format.ts';
import type { Row } from '../store/rows.ts';

/** The status of a claimable job starts with this, so it is recognized without being parsed. */
export const STATUS_START = `{"tracking":{"token":"${CLAIMABLE_TOKEN_PREFIX}`;
/** About the heap of a job without its texts. */
const JOB_BYTES = 900;
const NO_HEADERS: NonNullable<NewJob['headers']> = [];
const NO_OPTIONS: ClaimableOptions = {};
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });

export type Content = Pick<ClaimableJobView, 'value' | 'headers' | 'options'>;

export const contentOf = ({ value, headers = NO_HEADERS, options = NO_OPTIONS }: NewJob): Content => ({
  value,
  headers,
  options,
});

export const listOf = ({ state, priority }: ClaimableJob): JobListName =>
  state === 'waiting' && priority > 0 ? 'prioritized' : state;

/** Its content and its children are in the store, and are read only when they are needed. */
export class ClaimableJob implements Row {
  readonly id: string;
  readonly token: string;
  readonly name: string;
  readonly addedAt: number;
  state: ClaimableState = 'waiting';
  priority = 0;
  /** The delay that the job has, or that starts once its children have finished. */
  delayMs = 0;
  dueAt: number | undefined = undefined;
  /** The time at which the job last became ready to run, unless that is `addedAt`. A delay must not look like a stall. */
  enteredAt: number | undefined = undefined;
  /** `ClaimableJobView` describes these. */
  starts = 0;
  attempts = 0;
  stalls = 0;
  startedAt: number | undefined = undefined;
  finishedAt: number | undefined = undefined;
  worker: string | undefined = undefined;
  error: string | undefined = undefined;
  progress: string | undefined = undefined;
  result: string | undefined = undefined;
  isSerialized = false;
  isLifo: boolean | undefined = undefined;
  deduplicationId: string | undefined = undefined;
  tick: Tick | undefined = undefined;
  failsFor: string | undefined = undefined;

  parent: ParentLink | undefined = undefined;
  /** True if the parent was in another queue and is gone. */
  isOrphan = false;
  /** The number of children that are announced, but have not arrived. */
  missingChildren = 0;

  lock: string | undefined = undefined;
  lockMs = 0;
  /** A monotonic time. It is not stored, so a new owner grants a whole `lockMs`. */
  lockedUntilMs = 0;
  /** True if the lock has not been renewed since the last check for stalled jobs. */
  isSuspect = false;

  /** The fields of `ClaimStore`. */
  rank = 0;
  order = 0;
  bytes = 0;
  isChargedAsRunning = false;
  isStored = false;
  isRemoved = false;
  indexKeys: Row['indexKeys'] = undefined;
  /** Set from a change of the content until its record is written. */
  newContent: Content | undefined = undefined;

  constructor(id: string, token: string, name: string, addedAt: number) {
    this.id = id;
    this.token = token;
    this.name = name;
    this.addedAt = addedAt;
  }

  get isFinished(): boolean {
    return this.state === 'completed' || this.state === 'failed';
  }

  /** The place that the job's state calls for in the list of that state. */
  get wantedRank(): number {
    return this.state === 'waiting' ? this.priority : (this.dueAt ?? this.finishedAt ?? 0);
  }

  /** V8 needs up to two bytes for each character. */
  get sizeBytes(): number {
    const { id, name, error = '', progress = '', result = '' } = this;
    return JOB_BYTES + 2 * (id.length + name.length + error.length + progress.length + result.length);
  }

  viewWith({ value, headers, options }: Content): ClaimableJobView {
    return {
      id: this.id,
      name: this.name,
      state: this.state,
      value,
      headers,
      options,
      addedAt: this.addedAt,
      delayMs: this.delayMs,
      priority: this.priority,
      starts: this.starts,
      attempts: this.attempts,
      stalls: this.stalls,
      startedAt: this.startedAt,
      finishedAt: this.finishedAt,
      worker: this.worker,
      error: this.error,
      progress: this.progress,
      result: this.result,
      isLifo: this.isLifo,
      parent: this.parent,
      deduplicationId: this.deduplicationId,
      tick: this.tick,
      failsFor: this.failsFor,
    };
  }
}

/** The last status of a job that was removed before it had finished is `cancelled`, for those who wait for it. */
export function statusRecord(
  job: ClaimableJob,
  queue: string,
  children: number,
  nowMs: number,
): RecordContent {
  const { progress, result } = job;
  const isCancelled = job.isRemoved && !job.isFinished;
  // Readers take any error of a completed job for the failure to store its result.
  const showsError = job.state !== 'completed' && !isCancelled;
  const text = JSON.stringify({
    tracking: {
      token: job.token,
      order: job.order,
      enteredAt: job.enteredAt,
      priority: job.priority || undefined,
      delayMs: job.delayMs || undefined,
      counted: job.attempts || undefined,
      stalls: job.stalls || undefined,
      lock: job.lock,
      lockMs: job.lock === undefined ? undefined : job.lockMs,
      worker: job.worker,
      earlierError: showsError ? undefined : job.error,
      isLifo: job.isLifo,
      deduplicationId: job.deduplicationId,
      tick: job.tick,
      failsFor: job.failsFor,
      parent: job.parent,
      isOrphan: job.isOrphan || undefined,
      missingChildren: job.missingChildren || undefined,
    },
    id: job.id,
    queue,
    state: isCancelled ? 'cancelled' : job.state,
    attempts: job.starts,
    addedAt: job.addedAt,
    dueAt: job.dueAt,
    startedAt: job.startedAt,
    finishedAt: isCancelled ? nowMs : job.finishedAt,
    error: showsError ? job.error : undefined,
    name: job.name,
    parent: job.parent?.id,
    children: children === 0 ? undefined : children + job.missingChildren,
  });
  const raw =
    (progress === undefined ? '' : `,"progress":${progress}`) +
    (result === undefined ? '' : `,"${job.isSerialized ? 'serializedResult' : 'result'}":${result}`);
  return { key: pooledBytes(job.id), value: pooledBytes(raw === '' ? text : `${text.slice(0, -1)}${raw}}`) };
}

export const contentRecord = (token: string, { value, headers, options }: Content): RecordContent => ({
  key: pooledBytes(CONTENT_KEY_PREFIX + token),
  value: pooledBytes(options === NO_OPTIONS ? '{}' : JSON.stringify(options)),
  headers: contentHeaders({
    key: null,
    value: pooledBytes(value),
    headers: headers.map(([key, text]) => ({ key, value: pooledBytes(text) })),
  }),
});

export const textOf = (bytes: Uint8Array | null): string => (bytes ? lenient.decode(bytes) : '');

/** Returns undefined for a tombstone, or for a record that has no content. */
export function parseContent({ value, headers }: Pick<RecordData, 'value' | 'headers'>): Content | undefined {
  const content = value && contentIn(headers);
  const { data: options } = content ? claimableOptions.safeParse(parseJson(textOf(value))) : {};
  if (!content || !options) return undefined;
  return {
    value: textOf(content.value),
    headers: content.headers.map(({ key, value }) => [key, textOf(value)]),
    options,
  };
}

const number = z.number().optional();
const string = z.string().optional();
const storedStatus = z.object({
  tracking: z.object({
    token: z.string().regex(/^~\d{1,16}$/),
    order: z.int(),
    enteredAt: number,
    priority: number,
    delayMs: number,
    counted: number,
    stalls: number,
    lock: string,
    lockMs: number,
    worker: string,
    earlierError: string,
    isLifo: z.boolean().optional(),
    deduplicationId: string,
    tick: tick.optional(),
    failsFor: string,
    parent: parentLink.optional(),
    isOrphan: z.boolean().optional(),
    missingChildren: number,
  }),
  id: z.string(),
  state: z.enum(CLAIMABLE_STATES),
  attempts: z.number(),
  addedAt: z.number(),
  dueAt: number,
  startedAt: number,
  finishedAt: number,
  error: string,
  name: z.string(),
});

/** Returns undefined unless the status is valid, because any producer can write records. */
export function parseJob(json: string): ClaimableJob | undefined {
  const parsed = parseJson(json);
  const { data: status } = storedStatus.safeParse(parsed);
  if (!status) return undefined;
  const { tracking, name, addedAt } = status;
  const job = new ClaimableJob(status.id, tracking.token, name, addedAt);
  const member = (key: string) => (parsed[key] === undefined ? undefined : memberText(json, key));
  job.state = status.state;
  job.starts = status.attempts;
  job.dueAt = status.dueAt;
  job.startedAt = status.startedAt;
  job.finishedAt = status.finishedAt;
  job.error = status.error ?? tracking.earlierError;
  job.progress = member('progress');
  job.isSerialized = parsed.serializedResult !== undefined;
  job.result = member(job.isSerialized ? 'serializedResult' : 'result');
  job.order = tracking.order;
  job.enteredAt = tracking.enteredAt;
  job.priority = tracking.priority ?? 0;
  job.delayMs = tracking.delayMs ?? 0;
  job.attempts = tracking.counted ?? 0;
  job.stalls = tracking.stalls ?? 0;
  job.lock = tracking.lock;
  job.lockMs = tracking.lockMs ?? 0;
  job.worker = tracking.worker;
  job.isLifo = tracking.isLifo;
  job.deduplicationId = tracking.deduplicationId;
  job.tick = tracking.tick;
  job.failsFor = tracking.failsFor;
  job.parent = tracking.parent;
  job.isOrphan = tracking.isOrphan ?? false;
  job.missingChildren = tracking.missingChildren ?? 0;
  job.rank = job.wantedRank;
  job.isStored = true;
  return job;
}
