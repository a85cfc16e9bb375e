/** The attempts at claimable jobs: a worker claims a job with a lock, and only the holder of that lock ends the attempt. */

import { withMargin } from '../../../core/platform/time/job-time.ts';
import type { ChangeArgs, Claimed, ClaimRequest, JobChangeResults } from '../../protocol/job-calls.ts';
import { endDeduplication } from './adding.ts';
import { type ClaimStore, JobConflict } from './claim-store.ts';
import type { ClaimableJob, Content } from './claimable-job.ts';
import { hasPendingChildren, settle } from './flows.ts';
import {
  correctInterval,
  countStart,
  hasRoom,
  ownThrottledMs,
  rateLimitOf,
  STALLS_SETTING,
  THROTTLED,
  throttledMs,
} from './limits.ts';
import { nextWaiting } from './overtaking.ts';
import { expire } from './removal.ts';
import { advanceAfter } from './schedules.ts';
import { delay, enqueue, firstDueAt, promoteDue } from './waiting.ts';

const NO_LOCK = '0';
/** Running jobs stay in memory. A queue that lacks it may still run this many, so that it can recover. */
const SCARCE_MEMORY = { running: 100, retryMs: 250 };
/** The pauses of a worker that has found only jobs which are about to be removed with their flow. */
const CASCADE_RETRY_MS = { searching: 1, skipped: 100 };
const MINUTE_MS = 60_000;
/** BullMQ's default: a job fails once it has lost its worker more often. */
const STALLS_MAX = 1;

export function throttle(store: ClaimStore, ms: number): boolean {
  const wasRunning = throttledMs(store, 0) > 0;
  store.counters.starts = ms > 0 ? THROTTLED : 0;
  store.counters.throttledUntilMs =
    store.rules.nowMs() + withMargin(Math.ceil(ms), store.rules.delayMarginMs());
  store.saveCounters();
  return wasRunning;
}

/** The job's partition has taken its slot and permit, but perhaps in an earlier interval. */
export function permit(store: ClaimStore, args: ChangeArgs<'permit'>): JobChangeResults['permit'] {
  if (args.rateLimit) store.others?.noteWorkerRate(args.rateLimit);
  const limit = rateLimitOf(store, args.rateLimit);
  correctInterval(store, limit);
  const waitMs = ownThrottledMs(store, limit?.jobs);
  const isGranted = waitMs === 0 && hasRoom(store);
  if (isGranted && limit) {
    countStart(store, limit);
    store.saveCounters();
  }
  return { isGranted, throttledMs: waitMs };
}

export function claim(store: ClaimStore, request: ClaimRequest): Claimed {
  promoteDue(store);
  if (request.rateLimit) store.others?.noteWorkerRate(request.rateLimit);
  // Only our workers leave schedules to the owner. As on Redis, a BullMQ worker ignores the limiters of others.
  const limit = rateLimitOf(
    store,
    request.rateLimit ?? (request.advancesSchedule ? store.others?.workerRate : undefined),
  );
  correctInterval(store, limit);
  const waitMs = ownThrottledMs(store, limit?.jobs);
  if (waitMs > 0) return { throttledMs: waitMs };
  if (!hasRoom(store)) return {};
  const job = nextWaiting(store);
  if (!job) return { dueAt: firstDueAt(store) };
  if (typeof job === 'string') return { throttledMs: CASCADE_RETRY_MS[job] };
  if (store.lists.running.size >= SCARCE_MEMORY.running && store.rules.lacksMemory())
    return { throttledMs: SCARCE_MEMORY.retryMs };
  const denied = store.others?.take(limit !== undefined && job.failsFor === undefined);
  if (denied) return denied;
  if (request.advancesSchedule) advanceAfter(store, job);
  if (limit && job.failsFor === undefined) countStart(store, limit);
  store.move(job, 'running');
  job.lock = request.lock === NO_LOCK ? undefined : request.lock;
  job.worker = request.worker ?? job.worker;
  job.startedAt = store.callMs;
  job.starts++;
  extend(store, job, request.lockMs);
  store.events.add(['active', job.id, 'prev', 'waiting']);
  return { job: store.viewOf(job) };
}

function extend(store: ClaimStore, job: ClaimableJob, lockMs: number): void {
  job.lockMs = lockMs;
  job.lockedUntilMs = store.rules.monotonicMs() + lockMs;
  job.isSuspect = false;
}

/** Returns the ids of the jobs that no longer have their lock. */
export function renew(store: ClaimStore, { locks, lockMs }: ChangeArgs<'renew'>): string[] {
  return locks.flatMap(([id, lock]) => {
    const job = store.get(id);
    if (job?.lock !== lock || !store.isLocked(job)) return id;
    // A new owner grants the stored time, so a worker that asks for more must not lose it.
    if (lockMs > job.lockMs) store.save(job);
    extend(store, job, lockMs);
    return [];
  });
}

function checkHolder(store: ClaimStore, job: ClaimableJob, lock: string): void {
  if (lock !== NO_LOCK && !store.isLocked(job)) throw new JobConflict('unlocked');
  if (lock !== NO_LOCK && job.lock !== lock) throw new JobConflict('other-lock');
  if (job.state !== 'running') throw new JobConflict('other-state');
}

/** Returns a job's headers, with these in place of those of the same names. */
export const withHeaders = (
  store: ClaimStore,
  job: ClaimableJob,
  headers: Content['headers'],
): Content['headers'] => [
  ...store.contentOf(job).headers.filter(([key]) => !headers.some(([other]) => other === key)),
  ...headers,
];

function endAttempt(store: ClaimStore, job: ClaimableJob, args: ChangeArgs<'finish' | 'release'>): void {
  const { lock, error, headers } = args;
  checkHolder(store, job, lock);
  job.error = error ?? job.error;
  if (headers) store.saveContent(job, { headers: withHeaders(store, job, headers) });
}

/** The attempt has ended, so a claim that fails must not fail the call. The worker's next claim reports that error. */
function claimNext(store: ClaimStore, next: ClaimRequest | undefined): Claimed {
  settle(store);
  if (!next) return {};
  if (!next.advancesSchedule) return claim(store, next);
  promoteDue(store);
  const job = nextWaiting(store);
  return typeof job === 'string' || job?.tick ? {} : claim(store, next);
}

export function finish(store: ClaimStore, args: ChangeArgs<'finish'>): Claimed {
  const { id, state, result, keep, metricsMinutes } = args;
  const { events, lists } = store;
  const job = store.require(id);
  const { parent } = job;
  if (state === 'completed' && hasPendingChildren(store, job)) throw new JobConflict('pending-children');
  if (state === 'completed' && store.children.count(job, 'failed') > 0)
    throw new JobConflict('failed-children');
  endAttempt(store, job, args);
  job.attempts++;
  job.finishedAt = store.callMs;
  if (state === 'failed') job.failsFor = undefined;
  else [job.result, job.isSerialized] = [result, args.isSerialized ?? false];
  store.move(job, state);
  store.outcomes?.count(state === 'completed' ? 'accepted' : 'rejected');
  if (job.deduplicationId !== undefined) endDeduplication(store, job);
  const text = state === 'completed' ? (result ?? 'null') : (job.error ?? '');
  if (parent && !job.isOrphan && (state === 'completed' || parent.onFailure)) {
    const { onFailure } = parent;
    store.send(parent.queue, {
      type: 'child',
      id: parent.id,
      child: store.keyOf(job),
      change: state,
      text,
      onFailure,
    });
  }
  const isExhausted = state === 'failed' && job.attempts >= (store.contentOf(job).options.attempts ?? 0);
  if (keep) expire(store, job, keep);
  settle(store);
  events.add([state, id, state === 'completed' ? 'returnvalue' : 'failedReason', text, 'prev', 'active']);
  if (isExhausted) events.add(['retries-exhausted', id, 'attemptsMade', String(job.attempts)]);
  if (metricsMinutes) countFinished(store, state, metricsMinutes);
  const next = claimNext(store, args.next);
  if (lists.waiting.size + lists.running.size === 0 && next.dueAt === undefined)
    events.add(['drained', null]);
  return next;
}

export function countFinished(store: ClaimStore, state: 'completed' | 'failed', minutesMax: number): void {
  const { counters, callMs, minutes } = store;
  const tally = counters[state] ?? { count: 0, sinceMs: callMs, earlierCount: 0 };
  const passed = Math.min(Math.floor(callMs / MINUTE_MS) - Math.floor(tally.sinceMs / MINUTE_MS), minutesMax);
  if (passed > 0) {
    const idle: number[] = new Array(passed - 1).fill(0);
    minutes.set(
      state,
      idle.concat(tally.count - tally.earlierCount, minutes.get(state) ?? []).slice(0, minutesMax),
    );
    tally.sinceMs = callMs;
    tally.earlierCount = tally.count;
  }
  tally.count++;
  counters[state] = tally;
}

export function release(store: ClaimStore, args: ChangeArgs<'release'>): Claimed {
  const { id, delayMs, isFirst, isCounted, next } = args;
  const job = store.require(id);
  endAttempt(store, job, args);
  // Jobs that were due before the failure go ahead of its retry.
  if (isCounted && delayMs === undefined) promoteDue(store);
  if (isCounted) job.attempts++;
  store.outcomes?.count(isCounted ? 'released' : 'postponed');
  if (delayMs === undefined) enqueue(store, job, 'active', isFirst);
  else delay(store, job, delayMs);
  return next ? claimNext(store, next) : { throttledMs: throttledMs(store, 0) };
}

export function suspend(store: ClaimStore, { id, lock, child }: ChangeArgs<'suspend'>): boolean {
  const job = store.require(id);
  if (store.children.count(job, 'failed') > 0) throw new JobConflict('failed-children');
  if (
    child === undefined ? !hasPendingChildren(store, job) : store.children.stateOf(job, child) !== 'pending'
  )
    return false;
  checkHolder(store, job, lock);
  store.move(job, 'waiting-children');
  store.events.add(['waiting-children', id, 'prev', 'active']);
  return true;
}

/** Remembers the limit of BullMQ's workers, so that the checks of our workers, which have none, apply it too. */
function stallsMaxOf(
  { settings }: ClaimStore,
  { stallsMax, isFallback }: ChangeArgs<'recoverStalled'>,
): number {
  const known = settings.get(STALLS_SETTING);
  if (isFallback) return typeof known === 'number' ? known : stallsMax;
  if (stallsMax !== (known ?? STALLS_MAX)) settings.set(STALLS_SETTING, stallsMax);
  return stallsMax;
}

/** Lets the running jobs wait again that have no lock, and had none renewed since the previous check. */
export function recoverStalled(store: ClaimStore, args: ChangeArgs<'recoverStalled'>): string[] {
  const stallsMax = stallsMaxOf(store, args);
  const nowMs = store.rules.monotonicMs();
  // Each worker has its own interval, and a long one must not delay the checks of the others.
  if (nowMs < store.stallCheckMs + args.intervalMs - 1) return [];
  store.stallCheckMs = nowMs;
  const stalled: string[] = [];
  // The job that has started first ends up first.
  for (const job of [...store.lists.running.walk()].reverse()) {
    const isStalled = job.isSuspect && !store.isLocked(job) && !store.isSpent;
    job.isSuspect = true;
    if (!isStalled) continue;
    const hasSchedule = job.tick !== undefined && store.schedules.get(job.tick.id) !== undefined;
    if (++job.stalls > stallsMax && !hasSchedule) job.failsFor = 'stalled';
    enqueue(store, job, 'active', true);
    store.events.add(['stalled', job.id]);
    store.rules.onStalled(job);
    store.outcomes?.count('expired');
    stalled.push(job.id);
  }
  return stalled;
}
