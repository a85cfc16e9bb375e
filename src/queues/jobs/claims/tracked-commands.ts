/** Lets the commands and lists of tracked jobs reach claimable ones, which share their topic and their ids. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { CLAIMABLE_STATES, type ClaimableState, newJob } from '../../protocol/job-calls.ts';
import { CLAIMABLE_TOKEN_PREFIX } from '../../protocol/messages/job-calls.ts';
import {
  HELD_JOBS,
  JOB_COMMAND,
  JOBS_CLEANED_MAX,
  type JobCommand,
  type JobResult,
} from '../../protocol/messages/update-jobs.ts';
import { isAdding, mayReopen } from '../command-checks.ts';
import { parseJson } from '../job-format.ts';
import type { JobTable } from '../job-table.ts';
import type { JobState } from '../tracked-job.ts';
import type { JobPage } from '../tracked-store.ts';
import { APPLIED, IGNORED, invalid, rejection, UNTRACKED, verdict } from '../verdicts.ts';
import { addJobs, checkJobs } from './adding.ts';
import type { ClaimStore } from './claim-store.ts';
import { type ClaimableJob, textOf } from './claimable-job.ts';
import { settle } from './flows.ts';
import { isAffected, mayOvertake } from './overtaking.ts';
import { isScheduled, jobsUntil, removeJob } from './removal.ts';
import { delay, promote, reprioritize, retry } from './waiting.ts';

const isClaimable = (state: string): state is ClaimableState => CLAIMABLE_STATES.includes(state as never);

/** Runs a command that `checkCommand` has accepted, on whichever kind of job it concerns. */
export function execute(
  table: JobTable,
  store: ClaimStore,
  command: JobCommand,
  isCommitted: boolean,
): JobResult {
  const { type, id, token } = command;
  if (type === JOB_COMMAND.addClaimable) {
    // A request could be retried, and only a session of `RunJobCalls` would recognize that.
    if (!isCommitted) return invalid('only a transaction can add a claimable job with a command');
    const added = addClaimable(store, command);
    table.store.writeGroup(store.takeRecords());
    return added;
  }
  const request = type === JOB_COMMAND.cancel ? token : command.request;
  if (store.size === 0 || table.store.requests.has(request)) return table.execute(command, isCommitted);
  const job = store.get(id);
  store.callMs = store.rules.nowMs() - store.rules.advanceMs();
  let result: JobResult | undefined;
  if (isAdding(command)) result = freeIds(store, command);
  else if (job && mayReopen(command)) result = UNTRACKED;
  else if (type === JOB_COMMAND.clean) result = clean(store, command, table.execute(command, isCommitted));
  else if (job && (type === JOB_COMMAND.cancel || job.token === token)) {
    result = change(store, job, command);
    if (result === APPLIED && request !== '') table.store.requests.set(request, job.token);
  }
  settle(store);
  // A tombstone of an id must precede the status that takes its place.
  table.store.writeGroup(store.takeRecords());
  return result ?? table.execute(command, isCommitted);
}

/** True if a command touches no claimable job that a stored cascade may yet change. */
export function sparesCascades(store: ClaimStore, { type, id, jobs }: JobCommand): boolean {
  if (!store.cascades.isPending) return true;
  if (type === JOB_COMMAND.clean) return false;
  if (type !== JOB_COMMAND.addClaimable)
    return [id, ...jobs.map((job) => job.id ?? id)].every((each) => !isAffected(store, each));
  const { data: job } = singleJob.safeParse(parseJson(textOf(jobs[0]?.value ?? null)));
  return !job || mayOvertake(store, { name: 'add', args: { jobs: [job] } });
}

/** Nothing has checked the writer's permissions on other queues, so the job must not be part of a flow. */
const singleJob = newJob.omit({ queue: true, parent: true, route: true, children: true }).strict();

function addClaimable(store: ClaimStore, { jobs }: JobCommand): JobResult {
  const { data: job } = singleJob.safeParse(parseJson(textOf(jobs[0]?.value ?? null)));
  if (!job || jobs.length > 1)
    return invalid('the command requires one claimable job that is not part of a flow');
  try {
    checkJobs(store, [job]);
  } catch (error) {
    if (error instanceof KafkaError) return rejection(error);
    throw error;
  }
  const isDuplicate = job.id !== undefined && store.hasId(job.id);
  store.callMs = store.rules.nowMs() - store.rules.advanceMs();
  addJobs(store, [job]);
  settle(store);
  return isDuplicate ? IGNORED : APPLIED;
}

function cancel(store: ClaimStore, job: ClaimableJob): void {
  removeJob(store, job, { change: 'removed', children: 'removed', hasEvent: true });
}

/** An id is free once its job has finished, as for any tracked job. Returns a result if one is still in use. */
function freeIds(store: ClaimStore, { type, id, jobs, replace, rerun }: JobCommand): JobResult | undefined {
  const root = store.get(id);
  const children = jobs.flatMap((job) => (job.id !== null && store.get(job.id)) || []);
  const used = children.find(({ isFinished }) => !isFinished);
  if (used) return invalid(`the jobId ${JSON.stringify(used.id)} of a child is in use by an unfinished job`);
  if (root && !root.isFinished) {
    if (type === JOB_COMMAND.addChildren || rerun)
      return invalid(
        `BullMQ has added the job ${JSON.stringify(id)}, so it accepts neither addChildren nor rerun`,
      );
    if (!replace) return verdict('ignored', root.token);
    cancel(store, root);
  } else if (root && type === JOB_COMMAND.add) children.push(root);
  for (const job of children) removeJob(store, job, { change: 'removed', hasEvent: true });
  return undefined;
}

function change(store: ClaimStore, job: ClaimableJob, command: JobCommand): JobResult {
  const { id, state } = job;
  const { type, jobs, isTimed, dueAt, delayMs, topic, priority } = command;
  if (state === 'completed' || state === 'failed') {
    if (type !== JOB_COMMAND.rerun) return IGNORED;
    retry(store, { id, state, resetsAttempts: true, resetsStarts: true });
  } else if (type === JOB_COMMAND.cancel) {
    if (isScheduled(store, job))
      return invalid(
        `the job ${JSON.stringify(id)} belongs to a job scheduler of BullMQ; remove that instead`,
      );
    cancel(store, job);
  } else if (type === JOB_COMMAND.update) {
    // The audit log takes an update with a lease for a worker's own, and nothing here could verify that.
    if (command.lease !== '') return invalid('a job that BullMQ has added has no lease');
    const value = textOf(jobs[0]?.value ?? null);
    if (parseJson(value) === undefined)
      return invalid('the value of a job that BullMQ has added must be JSON');
    store.saveContent(job, { value });
  } else if (type === JOB_COMMAND.promote && state === 'delayed') promote(store, job);
  else if (type === JOB_COMMAND.reschedule && state !== 'running') {
    const isHigh = topic.endsWith('.high');
    // BullMQ has no priority above the default, and its 0 is not one of ours.
    const rank = priority < 0 && topic.endsWith('.low') ? 1 : Math.max(priority, priority < 0 ? 0 : 1);
    if (topic !== '') reprioritize(store, { id, priority: rank, isFirst: isHigh });
    const waitMs = dueAt ? dueAt - store.rules.nowMs() : delayMs;
    if (isTimed && state === 'waiting-children') {
      job.delayMs = Math.max(0, waitMs);
      store.save(job);
    } else if (isTimed && waitMs > 0)
      delay(store, job, waitMs, store.callMs + (dueAt ? 0 : store.rules.delayMarginMs()));
    else if (isTimed && state === 'delayed') promote(store, job);
  } else return IGNORED;
  return APPLIED;
}

/** Fills up what the command has removed of the other tracked jobs. */
function clean(store: ClaimStore, { text, delayMs }: JobCommand, others: JobResult): JobResult {
  const state = text === HELD_JOBS ? 'waiting' : (text ?? '');
  let number = Math.max(0, others.number ?? 0);
  const untilMs = delayMs > 0 ? store.callMs - delayMs : Number.POSITIVE_INFINITY;
  for (const list of state === 'waiting' ? ([state, 'prioritized'] as const) : [state].filter(isClaimable))
    for (const job of jobsUntil(store, list, untilMs)) {
      if (number >= JOBS_CLEANED_MAX) break;
      if (!job.isFinished && ((job.startedAt ?? 0) > untilMs || isScheduled(store, job))) continue;
      removeJob(store, job, { change: 'discarded', hasEvent: !job.isFinished });
      number++;
    }
  return { ...others, number };
}

export const countOf = (store: ClaimStore, state: JobState): number =>
  isClaimable(state) ? store.lists[state].size : 0;

/** Lists the jobs in one state. The claimable ones follow the others, and their cursor has their rank and order. */
export function pageOf(
  table: JobTable,
  store: ClaimStore,
  state: JobState,
  { isNewestFirst, from, limit }: { isNewestFirst: boolean; from: string | null; limit: number },
): JobPage {
  const [, order, rank] = /^(\S+) ~(\S+)$/.exec(from ?? '') ?? [];
  const own =
    rank === undefined ? table.store.page(state, isNewestFirst, from, limit) : { keys: [], next: null };
  if (own.next !== null || !isClaimable(state)) return own;
  const list = store.lists[state];
  const count = limit - own.keys.length;
  const edge = isNewestFirst ? list.size : 0;
  const at =
    rank === undefined ? edge : list.countBefore(Number(rank), Number(order) + (isNewestFirst ? 1 : 0));
  const jobs = isNewestFirst ? list.slice(at - count - 1, at).reverse() : list.slice(at, at + count + 1);
  const [next] = jobs.splice(count);
  return {
    keys: [...own.keys, ...jobs.map(({ id }) => id)],
    next: next ? `${next.order} ${CLAIMABLE_TOKEN_PREFIX}${next.rank}` : null,
  };
}
