/**
 * Gives options the meaning that they have on Redis. Its scripts convert or ignore what has the wrong type, and programs
 * rely on that for values from the environment, such as `'0.5'` or `Number(undefined)`. The owner's checks are strict.
 */

import type { JobsOptions, KeepJobs, WorkerOptions } from 'bullmq';
import type { ClaimRequest, IndexRange } from '../../queues/protocol/job-calls.ts';
import { numberOf } from './jobs.ts';

const LOCK_MS = 30_000;
const METRICS_MINUTES_MAX = 200_000;

export type Keep = boolean | number | KeepJobs | undefined;

/** Returns undefined for anything that is not a number or a numeric string. */
export function numberOrNone(value: unknown): number | undefined {
  const number = numberOf(value);
  return Number.isNaN(number) ? undefined : number;
}

export const indexRange = (start: unknown, end: unknown): IndexRange => ({
  start: Math.trunc(numberOf(start) ?? 0),
  end: Math.trunc(numberOf(end) ?? 0),
});

function withNumbers<Options extends object>(options: Options, ...names: string[]): Options {
  const copy = { ...options } as Record<string, unknown>;
  for (const name of names) if (name in copy) copy[name] = numberOrNone(copy[name]);
  return copy as Options;
}

/** As on Redis, a text that is not a number counts as true, even `'false'`. */
export function coercedKeep(keep: unknown): Keep {
  if (keep === undefined || typeof keep === 'boolean') return keep;
  if (keep && typeof keep === 'object') return withNumbers(keep as KeepJobs, 'age', 'count', 'limit');
  return numberOrNone(keep) ?? Boolean(keep);
}

export function coercedJobOptions<Options extends JobsOptions>(opts: Options): Options {
  const { backoff, deduplication, removeOnComplete, removeOnFail } = opts;
  return Object.assign(withNumbers(opts, 'keepLogs'), {
    backoff: backoff && typeof backoff === 'object' ? withNumbers(backoff, 'jitter') : backoff,
    deduplication: deduplication ? withNumbers(deduplication, 'ttl') : undefined,
    removeOnComplete: coercedKeep(removeOnComplete),
    removeOnFail: coercedKeep(removeOnFail),
  });
}

/** A limiter without `max` limits nothing. */
export function claimRequestOf(opts: Partial<WorkerOptions>, lock: string, name = opts.name): ClaimRequest {
  const jobs = numberOrNone(opts.limiter?.max);
  const intervalMs = Math.abs(numberOf(opts.limiter?.duration) ?? Number.NaN);
  return {
    lock: `${lock}`,
    lockMs: numberOrNone(opts.lockDuration) ?? LOCK_MS,
    worker: name?.toString(),
    rateLimit: jobs === undefined ? undefined : { jobs, intervalMs },
  };
}

export const stallRuleOf = (opts: Partial<WorkerOptions>): { stallsMax: number; intervalMs: number } => ({
  stallsMax: numberOrNone(opts.maxStalledCount) ?? 1,
  intervalMs: numberOrNone(opts.stalledInterval) ?? LOCK_MS,
});

export function metricsMinutesOf({ metrics }: Partial<WorkerOptions>): number | undefined {
  const minutes = numberOrNone(metrics?.maxDataPoints) ?? 0;
  return minutes > 0 ? Math.min(METRICS_MINUTES_MAX, Math.ceil(minutes)) : undefined;
}
