/** With `allJobs`, extends the lists and the dead letters of `Admin` to the jobs that only the status topic has. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { check } from '../../../core/client/option-rules.ts';
import { abortedError } from '../../../core/client/waiting.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { statusTopicOf } from '../../protocol/job-tracking.ts';
import { lastStackOf } from '../tracking/job-details.ts';
import { isClaimable, type StoredStatus } from '../tracking/status-topic.ts';
import { unsupported } from '../unsupported.ts';
import { filterOf, Matcher } from './dead-letter-records.ts';
import { checkLetterLimit, listDeadLetters, removeDeadLetters } from './dead-letters.ts';
import type { JobPage, ListedJob, ListJobsOptions } from './job-types.ts';
import { LIST_OPTIONS, listJobs } from './jobs.ts';
import { batchesOf, filled, joined, mapped, NO_JOBS, type Pages } from './pages.ts';
import { awaitPendingLetters } from './pending-letters.ts';
import { type StoredJob, StoredJobs } from './stored-jobs.ts';
import type {
  DeadLetter,
  DeadLetterFilter,
  DeadLetterPage,
  DeadLetterSelection,
  ListDeadLettersOptions,
  RemoveDeadLettersOptions,
  RemovedDeadLetters,
} from './types.ts';

/** The position of a failed job of BullMQ. Its order names one failure, so it never selects a later one. */
const POSITION = /^job:\d+:(.+)$/s;
const positionOf = ({ id, tracking }: StoredStatus) => `job:${tracking.order}:${id}`;
const REDRIVE = { state: 'failed', resetsAttempts: true, resetsStarts: true } as const;
const none: Pages<never> = async () => NO_JOBS;

export async function listAllJobs(
  calls: AdminCalls,
  queue: string,
  options: ListJobsOptions,
): Promise<JobPage> {
  if (!calls.cluster.runtime.allJobs) return await listJobs(calls, queue, options);
  check('listJobs', LIST_OPTIONS, options);
  const { state } = options;
  const ticketless: Pages<StoredJob> = async (limit, from) => {
    const stored = new StoredJobs(calls, queue);
    const counts = await stored.count();
    if (!counts) return NO_JOBS;
    const claimable = (wanted: 'waiting' | 'running') =>
      (state ?? wanted) === wanted && counts.claimable[wanted] > 0
        ? stored.withContents(stored.claimable(wanted))
        : none;
    const held =
      (state ?? 'waiting') === 'waiting' && counts.held > counts.claimable.waiting
        ? filled(stored.withContents(stored.ticketed('waiting'), ({ tracking }) => tracking.isHeld === true))
        : none;
    return await joined(claimable('running'), joined(claimable('waiting'), held))(limit, from);
  };
  return await joined(
    (limit, from) => listJobs(calls, queue, { state, limit, from }),
    mapped(ticketless, (job) => listedJobOf(job, queue, calls.cluster.runtime.clock.wallMs())),
  )(options.limit ?? 100, options.from);
}

function listedJobOf(
  { status, content: { key, value, headers } }: StoredJob,
  queue: string,
  nowMs: number,
): ListedJob {
  const { id, attempts, addedAt, startedAt = nowMs, tracking } = status;
  const isRunning = status.state === 'running';
  return {
    id,
    state: isRunning ? 'running' : 'waiting',
    attempts,
    worker: isRunning ? (tracking.worker ?? null) : null,
    runningMs: isRunning ? Math.max(0, Math.round(nowMs - startedAt)) : null,
    retryAtMs: null,
    topic: statusTopicOf(queue),
    partition: -1,
    offset: -1,
    timestamp: tracking.enteredAt ?? addedAt,
    key,
    value,
    headers,
  };
}

export async function listAllDeadLetters(
  calls: AdminCalls,
  queue: string,
  options: ListDeadLettersOptions,
): Promise<DeadLetterPage> {
  if (options.from === undefined) await awaitPendingLetters(calls, queue);
  if (!calls.cluster.runtime.allJobs) return await listDeadLetters(calls, queue, options);
  const { limit: wanted = 100, from: start, ...filter } = options;
  checkLetterLimit(wanted);
  const stored = new StoredJobs(calls, queue);
  const { pages, matches } = failedJobs(calls, stored, filter);
  const { jobs, next } = await joined<DeadLetter>(
    async (limit, from) => {
      const { letters, next } = await listDeadLetters(calls, queue, { ...inTopic(filter), limit, from });
      return { jobs: letters, next };
    },
    async (limit, from) =>
      (await stored.count())?.claimable.failed
        ? await mapped(filled(stored.withContents(pages, matches)), letterOf)(limit, from)
        : NO_JOBS,
  )(wanted, start);
  return { letters: jobs, next };
}

export async function removeAllDeadLetters(
  calls: AdminCalls,
  queue: string,
  action: 'redrive' | 'purge',
  selection: DeadLetterSelection,
  options: RemoveDeadLettersOptions,
): Promise<RemovedDeadLetters> {
  const filter = filterOf(selection);
  // Positions name dead letters that exist already.
  if (!filter.positions) await awaitPendingLetters(calls, queue);
  if (!calls.cluster.runtime.allJobs)
    return await removeDeadLetters(calls, queue, action, selection, options);
  let { count, skipped } = await removeDeadLetters(
    calls,
    queue,
    action,
    selection === 'all' ? selection : inTopic(filter),
    options,
  );
  const stored = new StoredJobs(calls, queue);
  const { pages, matches } = failedJobs(calls, stored, filter);
  const { claimable, backlog } = (await stored.count()) ?? {};
  // The count alone would reach the jobs that fail again, if others leave the list meanwhile.
  const endMs = (claimable?.failed && (await stored.lastFailureMs())) || Number.POSITIVE_INFINITY;
  for await (const batch of batchesOf(pages, claimable?.failed ?? 0)) {
    const selected = batch.filter((status) => (status.finishedAt ?? 0) <= endMs && matches(status));
    if (selected.length === 0) continue;
    if (!backlog) throw unsupported(FEATURE_LEVEL.allJobs, "redriving or purging BullMQ's jobs requires");
    if (calls.signal?.aborted) throw abortedError(calls.signal);
    // A job that another operator has changed meanwhile has another order, and is not counted.
    const named = selected.map(({ id, tracking: { order } }) => ({ id, order }));
    const done = await (action === 'purge'
      ? stored.topic.changeClaimable('purge', named)
      : stored.topic.changeClaimable(
          'retry',
          named.map((job) => ({ ...job, ...REDRIVE })),
        ));
    count += done.length;
    options.onProgress?.(count);
  }
  return { count, skipped };
}

/** Returns the part of a filter that concerns the dead-letter topic. */
const inTopic = (filter: DeadLetterFilter): DeadLetterFilter =>
  Array.isArray(filter.positions)
    ? { ...filter, positions: filter.positions.filter((each) => !POSITION.test(each)) }
    : filter;

/** Returns the failed jobs of BullMQ that may match a filter, and its test. Named jobs are looked up. */
function failedJobs(calls: AdminCalls, stored: StoredJobs, filter: DeadLetterFilter) {
  const matcher = new Matcher(inTopic(filter), calls.cluster.runtime.clock.wallMs());
  const positions = filter.positions && new Set(filter.positions);
  const named = filter.positions?.flatMap((each) => POSITION.exec(each)?.[1] ?? []) ?? filter.ids;
  const ids = [...new Set(named)];
  const byId: Pages<StoredStatus> = async (limit, from) => {
    const end = (Number(from) || 0) + limit;
    const found = await stored.topic.read(ids.slice(end - limit, end));
    return {
      jobs: found.flatMap((each) =>
        each?.status.state === 'failed' && isClaimable(each.status) ? each.status : [],
      ),
      next: end < ids.length ? `${end}` : undefined,
    };
  };
  return {
    pages: named ? byId : stored.claimable('failed'),
    matches: (status: StoredStatus) =>
      positions?.has(positionOf(status)) !== false && matcher.matches(failureOf(status)),
  };
}

const failureOf = ({ id, error = '', finishedAt = 0 }: StoredStatus) => ({
  id,
  error,
  failedAtMs: finishedAt,
});

const letterOf = ({ status, content: { key, value, headers } }: StoredJob): DeadLetter => ({
  position: positionOf(status),
  ...failureOf(status),
  stack: lastStackOf(headers) ?? null,
  attempts: status.attempts,
  source: null,
  key,
  value,
  headers,
  hasPayload: true,
});
