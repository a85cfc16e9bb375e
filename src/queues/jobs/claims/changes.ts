/** The calls that change claimable jobs. Each checks its input before it changes anything. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { ChangeArgs, JobChange, JobChangeResults, NewJob } from '../../protocol/job-calls.ts';
import { parseJson } from '../job-format.ts';
import { addJobs, checkHeaders, checkJobs, deduplicationOf } from './adding.ts';
import {
  claim,
  countFinished,
  finish,
  permit,
  recoverStalled,
  release,
  renew,
  suspend,
  throttle,
  withHeaders,
} from './attempts.ts';
import { type ClaimStore, JobConflict } from './claim-store.ts';
import { deliver, leaveParent } from './flows.ts';
import { clean, drain, obliterate, purge, remove } from './removal.ts';
import { advanceSchedule, removeSchedule, setSchedule } from './schedules.ts';
import { promote, reprioritize, reschedule, retry, retryAll } from './waiting.ts';

/** @throws KafkaError unless the caller may write to that queue. Its workers would deliver the jobs for the caller. */
export type CheckQueue = (queue: string, use: 'job' | 'parent') => void;

type Changes = {
  [Name in JobChange]: (
    store: ClaimStore,
    args: ChangeArgs<Name>,
    checkQueue: CheckQueue,
  ) => JobChangeResults[Name] extends null ? void : JobChangeResults[Name];
};

function checkRoom(store: ClaimStore): void {
  const full = store.rules.checkRoom();
  if (full) throw full;
}

function checkNew(store: ClaimStore, jobs: readonly NewJob[], checkQueue: CheckQueue): void {
  checkJobs(store, jobs);
  for (const { queue = store.rules.queue, parent } of jobs) {
    checkQueue(queue, 'job');
    if (parent && parent.queue !== store.rules.queue) checkQueue(parent.queue, 'parent');
  }
}

/** These texts become part of a status as they are. */
function checkJson(store: ClaimStore, what: string, text: string | undefined, kind?: 'value'): void {
  store.checkSize(what, text, kind);
  if (text !== undefined && parseJson(text) === undefined)
    throw new KafkaError('INVALID_RECORD', `${what} must be JSON`);
}

function checkFailure(store: ClaimStore, { id, error, headers }: ChangeArgs<'finish' | 'release'>): void {
  store.checkSize("a job's error", error);
  if (headers) checkHeaders(store, withHeaders(store, store.require(id), headers));
}

export const tokenOf = (store: ClaimStore, id: string): string | undefined =>
  (store.get(id) ?? store.rules.tracked.byId(id))?.token;

export const CHANGES: Changes = {
  add(store, { jobs, isDryRun }, checkQueue) {
    checkNew(store, jobs, checkQueue);
    checkRoom(store);
    return isDryRun ? [] : addJobs(store, jobs);
  },
  claim,
  permit,
  renew,
  finish(store, args) {
    checkJson(store, "a job's result", args.result, 'value');
    checkFailure(store, args);
    return finish(store, args);
  },
  release(store, args) {
    checkFailure(store, args);
    return release(store, args);
  },
  suspend,
  recoverStalled,
  retry,
  retryAll,
  promote: (store, { id }) => promote(store, store.get(id)),
  reschedule,
  reprioritize,
  update(store, { id, value }) {
    const job = store.require(id);
    store.checkSize("a job's value", value, 'value');
    store.saveContent(job, { value });
  },
  progress(store, { id, progress }) {
    const job = store.require(id);
    checkJson(store, "a job's progress", progress);
    job.progress = progress;
    store.save(job);
    store.events.add(['progress', id, 'data', progress]);
  },
  log(store, { id, line, keep }) {
    const token = tokenOf(store, id);
    if (token === undefined) throw new JobConflict('missing');
    store.checkSize('a log line', line);
    store.logs.add(token, line);
    const count = store.logs.count(token);
    if (!keep || count <= keep) return count;
    store.cascades.add({ type: 'trimLog', token, keep });
    return Math.floor(keep);
  },
  trimLog: (store, { id, keep }) =>
    store.cascades.add({ type: 'trimLog', token: tokenOf(store, id) ?? '', keep }),
  remove,
  purge,
  removeIdleChildren(store, { id }) {
    if (store.get(id)) store.cascades.add({ type: 'idle', id, skipped: 0 });
  },
  leaveParent: (store, { id }) => leaveParent(store, store.require(id)),
  drain,
  clean,
  obliterate,
  endDeduplication(store, { id, jobId }) {
    const entry = deduplicationOf(store, id);
    return entry !== undefined && entry.jobId === (jobId ?? entry.jobId) && store.deduplications.delete(id);
  },
  setSchedule(store, args, checkQueue) {
    checkQueue(store.rules.queue, 'job');
    checkJobs(store, [args.job]);
    store.checkSize('the options of a schedule', args.details);
    checkRoom(store);
    return setSchedule(store, args);
  },
  // A lack of room does not apply, because a schedule that misses one job ends.
  advanceSchedule(store, args) {
    checkJobs(store, [args.job]);
    return advanceSchedule(store, args);
  },
  removeSchedule: (store, { id }) => removeSchedule(store, id),
  configure({ settings }, args) {
    const before = settings.size;
    for (const [name, value] of args.settings) {
      if (value === null) settings.delete(name);
      else if (settings.get(name) !== value) settings.set(name, value);
    }
    return Math.abs(settings.size - before);
  },
  throttle: (store, { ms }) => throttle(store, ms),
  publish(store, { event, eventsMax, metricsMinutes }) {
    store.checkSize('an event', event.join());
    const [type] = event;
    if (metricsMinutes && (type === 'completed' || type === 'failed'))
      countFinished(store, type, metricsMinutes);
    store.events.add(event);
    store.events.trim(Math.max(1, eventsMax ?? store.eventsMax));
    return store.events.lastId;
  },
  trimEvents: (store, { eventsMax }) => store.events.trim(eventsMax),
  outbox: (store, { to, delivered }) => store.outbox.next(to, delivered),
  // A lack of room does not apply: the sender has accepted the jobs, and the messages behind them would make room.
  deliver(store, args, checkQueue) {
    for (const [, message] of args.messages) {
      if (message.type === 'add') checkNew(store, message.jobs, checkQueue);
      else if (message.type === 'child') store.checkSize("a child's result", message.text, 'value');
    }
    return deliver(store, args);
  },
};
