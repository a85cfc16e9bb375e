/**
 * The limits on the starts of claimable jobs, as BullMQ defines them. The owner applies them to its own jobs. If the
 * queue also has share partitions, a start additionally requires a grant from `shared-limits.ts`.
 */

import { NO_LIMITS, type OwnerLimits } from '../../metadata/sections/queue-limiters.ts';
import type { JobRateLimit } from '../../protocol/job-calls.ts';
import type { ClaimStore } from './claim-store.ts';

/** The `starts` of an interval in which no job may start. */
export const THROTTLED = Number.MAX_SAFE_INTEGER;
/** As in BullMQ, the interval of another worker's limiter stays in force, unless it is longer by more than this. */
const OTHER_INTERVAL_MS_MAX = 3_600_000;
/** The setting in which the owner remembers the `maxStalledCount` of BullMQ's workers. */
export const STALLS_SETTING = 'odradek.stallsMax';
export const INT32_MAX = 2 ** 31 - 1;
/** The permits of a shorter interval would expire on their way from the coordinator. */
const SHARED_INTERVAL_MS_MIN = 100;
export const SHARED_MS_MAX = 2 ** 48;

function concurrencyOf(store: ClaimStore): number {
  const configured = store.rules.config().concurrencyLimit || Number.POSITIVE_INFINITY;
  return Math.min(configured, store.setting('concurrency') ?? configured);
}

export const isFull = (store: ClaimStore): boolean =>
  store.lists.running.size + (store.others?.running ?? 0) >= concurrencyOf(store);

/** Ignores the slots of share partitions, of which the metadata may be out of date. */
export const hasRoom = (store: ClaimStore): boolean =>
  !store.rules.config().isPaused && store.lists.running.size < concurrencyOf(store);

export const mayStart = (store: ClaimStore): boolean => hasRoom(store) && (store.others?.mayGetSlot ?? true);

function globalRateOf(store: ClaimStore): JobRateLimit | undefined {
  const [jobs, intervalMs] = [store.setting('rateJobs'), store.setting('rateIntervalMs')];
  return jobs !== undefined && intervalMs !== undefined ? { jobs, intervalMs } : undefined;
}

export function rateLimitOf(store: ClaimStore, ofWorker?: JobRateLimit): JobRateLimit | undefined {
  const { rateLimit } = store.rules.config();
  const global = globalRateOf(store);
  if (!rateLimit) return global ?? ofWorker;
  const { records: jobs, intervalMs } = rateLimit;
  return global && global.jobs / global.intervalMs <= jobs / intervalMs ? global : { jobs, intervalMs };
}

/** An interval that a wrong clock has started in the future counts from now. */
export function correctInterval(store: ClaimStore, limit: JobRateLimit | undefined): void {
  const { counters, rules } = store;
  if (!limit || counters.starts === THROTTLED) return;
  const latestMs = rules.nowMs() + Math.floor(limit.intervalMs);
  if (counters.throttledUntilMs <= latestMs + OTHER_INTERVAL_MS_MAX) return;
  counters.throttledUntilMs = latestMs;
  store.saveCounters();
}

/** Returns the rest of the current interval if the owner has seen this many starts in it, and otherwise 0. */
export function ownThrottledMs({ counters, rules }: ClaimStore, jobs = THROTTLED): number {
  return counters.starts >= jobs ? Math.max(0, counters.throttledUntilMs - rules.nowMs()) : 0;
}

/** Like `ownThrottledMs`, for the starts of all jobs. */
export const throttledMs = (store: ClaimStore, jobs: number): number =>
  ownThrottledMs(store, jobs) || (store.others?.throttledMs(jobs) ?? 0);

export function countStart({ counters, rules }: ClaimStore, { intervalMs }: JobRateLimit): void {
  if (counters.throttledUntilMs <= rules.nowMs()) {
    counters.starts = 0;
    counters.throttledUntilMs = rules.nowMs() + Math.floor(intervalMs);
  }
  counters.starts++;
}

/** Returns the settings with the limits in effect, whichever API has set them. */
export function settingsOf(store: ClaimStore): [string, string | number][] {
  const settings = new Map(store.settings.entries());
  const [concurrency, rate] = [concurrencyOf(store), rateLimitOf(store)];
  settings.delete(STALLS_SETTING);
  if (concurrency < (store.setting('concurrency') ?? Number.POSITIVE_INFINITY))
    settings.set('concurrency', concurrency);
  if (rate) settings.set('rateJobs', rate.jobs).set('rateIntervalMs', rate.intervalMs);
  return [...settings];
}

/** Returns the limits that BullMQ has set, in the coordinator's form. BullMQ accepts any number. */
export function ownerLimitsOf(store: ClaimStore, ofWorker: JobRateLimit | undefined): OwnerLimits {
  const [setting, global] = [store.setting('concurrency'), globalRateOf(store)];
  const concurrency = setting === undefined ? -1 : Math.min(INT32_MAX, Math.max(0, Math.ceil(setting)));
  const rate = global ?? ofWorker;
  if (!rate || rate.intervalMs < 1) return { ...NO_LIMITS, concurrency };
  const intervalMs = Math.min(SHARED_MS_MAX, Math.floor(rate.intervalMs));
  const factor = Math.ceil(SHARED_INTERVAL_MS_MIN / intervalMs);
  const rateJobs = Math.min(INT32_MAX, factor * Math.max(1, Math.ceil(rate.jobs)));
  return { concurrency, rateJobs, rateIntervalMs: factor * intervalMs, isWorkerRate: !global };
}
