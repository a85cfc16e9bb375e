/** The schedules of claimable jobs. Each has one job that has not started, whose id names the schedule and the tick. */

import { asError } from '../../../core/platform/as-error.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { ChangeArgs, NewJob, Schedule, Tick } from '../../protocol/job-calls.ts';
import { nextTick } from '../../scheduler/cron.ts';
import { createJob } from './adding.ts';
import { type ClaimStore, JobConflict } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';
import { isScheduled, removeJob } from './removal.ts';

/** The number of ticks whose job may exist already before an interval gives up. */
const TAKEN_TICKS_MAX = 32;

const jobIdOf = (id: string, atMs: number): string => `repeat:${id}:${atMs}`;

/** Returns the tick of an interval after `lastAt`, or its first one. Ticks that are over are skipped. */
function intervalTick(
  { everyMs = 1, offsetMs = 0, startAt }: Pick<Schedule, 'everyMs' | 'offsetMs' | 'startAt'>,
  lastAt: number | undefined,
  nowMs: number,
): number {
  const aligned = Math.floor(nowMs / everyMs) * everyMs + offsetMs;
  const upcoming = aligned > nowMs ? aligned : aligned + everyMs;
  if (lastAt !== undefined) return Math.floor(lastAt + everyMs < nowMs ? upcoming : lastAt + everyMs);
  return Math.floor(startAt === undefined && offsetMs > 0 ? upcoming : Math.max(startAt ?? 0, nowMs));
}

function addTick(
  store: ClaimStore,
  id: string,
  schedule: Schedule,
  job: NewJob,
  count: number,
  dueAt = schedule.nextAt,
): Tick {
  const { nextAt: atMs } = schedule;
  const tick = { id, atMs, delayMs: Math.max(0, dueAt - store.callMs), count };
  const { name, value } = schedule.job;
  const { headers, options, priority, isLifo } = job;
  const added = {
    name,
    value,
    headers,
    options,
    priority,
    isLifo,
    addedAt: store.callMs,
    delayMs: tick.delayMs,
  };
  store.schedules.set(id, schedule);
  store.counters.id++;
  createJob(store, jobIdOf(id, atMs), added, tick);
  return tick;
}

export function setSchedule(
  store: ClaimStore,
  { id, nextAt: wantedAt = store.callMs, ...rule }: ChangeArgs<'setSchedule'>,
): { id: string; delayMs: number } {
  const { everyMs } = rule;
  const before = store.schedules.get(id);
  const lastAt = before?.everyMs === everyMs ? before?.nextAt : undefined;
  const pending = before && store.get(jobIdOf(id, before.nextAt));
  const isReplaced = pending?.state === 'delayed' || pending?.state === 'waiting';
  let nextAt = everyMs ? intervalTick(rule, lastAt, store.callMs) : wantedAt;
  const ownOffsetMs = rule.offsetMs || (everyMs ? Math.floor(nextAt % everyMs) : 0);
  if (isReplaced && everyMs) nextAt = lastAt ?? nextAt;
  const isTaken = () => store.hasId(jobIdOf(id, nextAt)) && !(isReplaced && nextAt === before?.nextAt);
  for (let skipped = 0; isTaken(); skipped++) {
    if (!everyMs && !isReplaced) throw new JobConflict('tick-in-use');
    if (skipped === TAKEN_TICKS_MAX) throw new JobConflict('ticks-in-use');
    // The job of this tick was promoted. Its replacement needs another id, but keeps the due time.
    nextAt += everyMs ?? 1;
  }
  if (isReplaced) removeJob(store, pending, { change: 'discarded' });
  const offsetMs = isReplaced ? (rule.offsetMs ?? before?.offsetMs) : ownOffsetMs;
  const { delayMs } = addTick(
    store,
    id,
    { ...rule, offsetMs, nextAt, count: before?.count ?? 1 },
    rule.job,
    1,
    everyMs ? nextAt : wantedAt,
  );
  return { id: jobIdOf(id, nextAt), delayMs };
}

export function advanceSchedule(store: ClaimStore, args: ChangeArgs<'advanceSchedule'>): string | null {
  const { id, after, job, count } = args;
  const schedule = store.schedules.get(id);
  if (!schedule || after !== jobIdOf(id, schedule.nextAt)) return null;
  const nextAt = schedule.everyMs ? intervalTick(schedule, schedule.nextAt, store.callMs) : args.nextAt;
  if (nextAt === undefined) return null;
  if (store.hasId(jobIdOf(id, nextAt))) {
    store.events.add(['duplicated', jobIdOf(id, nextAt)]);
    return null;
  }
  addTick(store, id, { ...schedule, nextAt, count: schedule.count + 1 }, job, count);
  return jobIdOf(id, nextAt);
}

/** Adds the job that follows this one, for a worker that does not. @throws KafkaError if it cannot */
export function advanceAfter(store: ClaimStore, job: ClaimableJob): void {
  const { tick } = job;
  const schedule = tick && isScheduled(store, job) && store.schedules.get(tick.id);
  if (!tick || !schedule) return;
  const {
    cron,
    timeZone = 'UTC',
    limit = Number.POSITIVE_INFINITY,
    endAt = Number.POSITIVE_INFINITY,
  } = schedule;
  if (tick.count >= limit || store.callMs > endAt) return;
  let nextAt: number | undefined;
  try {
    if (cron !== undefined)
      nextAt = nextTick({ expression: cron, timeZone }, Math.max(tick.atMs, store.callMs));
  } catch (cause) {
    const message = `only a BullMQ worker can run the job ${job.id}: ${asError(cause).message}`;
    throw new KafkaError('INVALID_CONFIG', message, { cause });
  }
  if ((nextAt ?? 0) <= endAt)
    advanceSchedule(store, { id: tick.id, after: job.id, nextAt, count: tick.count + 1, job: schedule.job });
}

export function removeSchedule(store: ClaimStore, id: string): boolean {
  const schedule = store.schedules.get(id);
  const job = schedule && store.get(jobIdOf(id, schedule.nextAt));
  if (job?.state === 'delayed') removeJob(store, job, { hasEvent: true });
  return store.schedules.delete(id);
}
