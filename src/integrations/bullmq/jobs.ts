/** Converts between BullMQ's jobs and claimable ones. What only BullMQ needs travels in headers. */

import type { JobJson, JobsOptions, KeepJobs } from 'bullmq';
import type {
  ClaimableJobView,
  ClaimableOptions,
  Claimed,
  KeepRule,
  NewJob,
  ParentLink,
} from '../../queues/protocol/job-calls.ts';
import { bullKeyOf, qualifiedNameOf, queueOf } from './names.ts';

export type Headers = [name: string, value: string][];
type Options = JobsOptions & { repeat?: object; prevMillis?: number };

/** The name of a job that was added without one, as in Bull. */
export const DEFAULT_NAME = '__default__';
const HEADER = { options: 'bullmq.options', stack: 'bullmq.stacktrace', telemetry: 'bullmq.telemetry' };
const FAILURE_FLAGS = { fail: 'fpof', continue: 'cpof', ignore: 'idof', remove: 'rdof' } as const;
/** A failure must be recorded however long its message is. Three bytes per character stay below the node's limit. */
const ERROR_CHARS_MAX = 300_000;
/** Our workers cannot call a custom backoff strategy, so they use the default of a queue. */
const DEFAULT_BACKOFF = { type: 'exponential', delayMs: 1_000 } as const;

/** Redis turns numeric strings into numbers, and programs rely on that for values from the environment. */
export const numberOf = (value: unknown): number | undefined =>
  value === undefined || value === null || value === '' ? undefined : clamped(Number(value));

/** JSON has no infinity, and no limit or delay beyond this differs from it in effect. */
export const clamped = (value: number): number =>
  Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value));

const atLeastZero = (value: unknown): number | undefined =>
  (numberOf(value) ?? -1) < 0 ? undefined : numberOf(value);

export function keepRuleOf(option: boolean | number | KeepJobs | undefined): KeepRule | undefined {
  if (option === undefined || option === null || option === false) return undefined;
  if (typeof option !== 'object') return { count: option === true ? 0 : atLeastZero(option) };
  const { age, count, limit } = option as { age?: number; count?: number; limit?: number };
  return {
    count: atLeastZero(count),
    ageMs: atLeastZero(age) && clamped(Number(age) * 1_000),
    limit: atLeastZero(limit),
  };
}

function backoffOf(backoff: Options['backoff']): ClaimableOptions['backoff'] {
  if (!backoff) return undefined;
  const { type, delay, jitter } =
    typeof backoff === 'number' ? { type: 'fixed', delay: backoff, jitter: 0 } : backoff;
  return type === 'fixed' || type === 'exponential'
    ? { type: type as 'fixed' | 'exponential', delayMs: atLeastZero(delay) || 0, jitter }
    : DEFAULT_BACKOFF;
}

export function contentOf(name: string, value: string, opts: Options): NewJob {
  const { attempts, backoff, removeOnComplete, removeOnFail, keepLogs, deduplication } = opts;
  return {
    name: `${name ?? ''}`,
    value,
    headers: [[HEADER.options, JSON.stringify(opts)]],
    options: {
      attempts: atLeastZero(attempts) || undefined,
      backoff: backoffOf(backoff),
      keepCompleted: keepRuleOf(removeOnComplete),
      keepFailed: keepRuleOf(removeOnFail),
      keepLogs: atLeastZero(keepLogs),
    },
    addedAt: 0,
    delayMs: numberOf(opts.delay) || undefined,
    priority: numberOf(opts.priority) || undefined,
    isLifo: opts.lifo ? true : undefined,
    deduplication: deduplication && {
      id: `${deduplication.id}`,
      ms: atLeastZero(deduplication.ttl),
      extends: Boolean(deduplication.extend),
      replaces: Boolean(deduplication.replace),
      reschedules: Boolean((deduplication as { reschedule?: boolean }).reschedule),
      keepsLast: Boolean(deduplication.keepLastIfActive),
    },
  };
}

export function newJobOf({ name, data, opts, timestamp, parent }: JobJson, id: string | undefined): NewJob {
  const job = contentOf(name, data, opts);
  job.id = id ? `${id}` : undefined;
  job.addedAt = Number(timestamp);
  if (parent) {
    const [onFailure] = Object.entries(FAILURE_FLAGS).find(([, flag]) => parent[flag]) ?? [];
    job.parent = {
      queue: queueOf(parent.queueKey),
      id: `${parent.id}`,
      onFailure: onFailure as ParentLink['onFailure'],
    };
  }
  return job;
}

/** Returns what a failed attempt stores. The oldest stack traces go first if there is no room for all. */
export function failureOf(fields: Record<string, string | undefined> = {}): {
  error?: string;
  headers?: Headers;
} {
  const { failedReason, stacktrace, tm } = fields;
  if (stacktrace === undefined) return {};
  let stack = stacktrace;
  if (stack.length > ERROR_CHARS_MAX) {
    const traces = (JSON.parse(stack) as string[]).map((trace) => trace.slice(0, ERROR_CHARS_MAX / 10));
    for (stack = JSON.stringify(traces); stack.length > ERROR_CHARS_MAX; stack = JSON.stringify(traces))
      traces.shift();
  }
  const headers: Headers = [[HEADER.stack, stack]];
  if (tm) headers.push([HEADER.telemetry, tm]);
  return { error: `${failedReason ?? ''}`.slice(0, ERROR_CHARS_MAX), headers };
}

export function jobJsonOf(job: ClaimableJobView): JobJson {
  const { id, parent, tick, failsFor } = job;
  const header = (name: string) => job.headers.find(([key]) => key === name)?.[1];
  const opts: Options = JSON.parse(header(HEADER.options) ?? '{}');
  const metadata = header(HEADER.telemetry);
  if (metadata) opts.telemetry = { ...opts.telemetry, metadata };
  if (tick) {
    // The owner decides when a tick is due, and adds the next job itself after one of our workers.
    Object.assign(opts, { jobId: id, delay: tick.delayMs, repeat: { ...opts.repeat, count: tick.count } });
    if (opts.prevMillis) opts.prevMillis = tick.atMs;
  }
  const queueKey = parent && qualifiedNameOf(parent.queue);
  return {
    id,
    name: job.name,
    data: job.value,
    opts,
    progress: JSON.parse(job.progress ?? '0'),
    delay: job.delayMs,
    priority: job.priority,
    timestamp: job.addedAt,
    attemptsStarted: job.starts,
    attemptsMade: job.attempts,
    stalledCounter: job.stalls,
    finishedOn: job.finishedAt,
    processedOn: job.startedAt,
    processedBy: job.worker,
    repeatJobKey: tick?.id,
    deduplicationId: job.deduplicationId,
    failedReason: job.error,
    deferredFailure:
      failsFor &&
      (failsFor === 'stalled'
        ? 'job stalled more than allowable limit'
        : `child ${bullKeyOf(failsFor)} failed`),
    stacktrace: header(HEADER.stack),
    returnvalue: job.result,
    parentKey: parent && `${queueKey}:${parent.id}`,
    parent: parent && {
      id: parent.id,
      queueKey,
      ...(parent.onFailure && { [FAILURE_FLAGS[parent.onFailure]]: true }),
    },
  } as JobJson;
}

/** Returns a job and its id, the time until the rate limit ends, and the first due time. Each is 0 if there is none. */
export const nextJobOf = ({ job, throttledMs = 0, dueAt = 0 }: Claimed): unknown[] =>
  job ? [jobJsonOf(job), job.id, 0, 0] : [null, 0, throttledMs, dueAt];
