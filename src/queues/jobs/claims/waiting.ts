/** How a claimable job comes to wait: for a worker or for its due time, now or once more. */

import type { ChangeArgs } from '../../protocol/job-calls.ts';
import { type ClaimStore, JobConflict } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';

/** The number of due jobs that one call promotes. */
const PROMOTED_MAX = 1_000;

/** Lets a job wait for a worker. `prev` is its former state, as events name it. */
export function enqueue(store: ClaimStore, job: ClaimableJob, prev?: string, isFirst = false): void {
  store.move(job, 'waiting', isFirst);
  store.events.add(prev ? ['waiting', job.id, 'prev', prev] : ['waiting', job.id]);
}

export function delay(store: ClaimStore, job: ClaimableJob, delayMs: number, fromMs = store.callMs): void {
  const dueAt = fromMs + Math.max(0, delayMs);
  job.delayMs = delayMs;
  job.dueAt = dueAt + store.rules.advanceMs();
  store.move(job, 'delayed');
  store.events.add(['delayed', job.id, 'delay', String(dueAt)]);
}

/** Returns the first due time by the callers' clock. */
export function firstDueAt({ lists, rules }: ClaimStore): number | undefined {
  const dueAt = lists.delayed.first?.rank;
  return dueAt === undefined ? undefined : Math.ceil(dueAt - rules.advanceMs());
}

export function promoteDue(store: ClaimStore): void {
  for (let count = 0; count < PROMOTED_MAX && (firstDueAt(store) ?? Number.NaN) <= store.callMs; count++) {
    promote(store, store.lists.delayed.first as ClaimableJob);
    if (store.isSpent) break;
  }
}

export function promote(store: ClaimStore, job: ClaimableJob | undefined): void {
  if (job?.state !== 'delayed') throw new JobConflict('other-state');
  job.delayMs = 0;
  enqueue(store, job, 'delayed');
}

export function reschedule(store: ClaimStore, { id, delayMs }: ChangeArgs<'reschedule'>): void {
  const job = store.require(id);
  if (job.state !== 'delayed') throw new JobConflict('other-state');
  delay(store, job, delayMs);
}

export function reprioritize(store: ClaimStore, { id, priority, isFirst }: ChangeArgs<'reprioritize'>): void {
  const job = store.require(id);
  job.priority = priority;
  if (job.state === 'waiting') store.move(job, 'waiting', isFirst);
  else store.save(job);
}

export function retry(store: ClaimStore, args: ChangeArgs<'retry'>): void {
  const job = store.require(args.id);
  const { state, parent } = job;
  if (state !== args.state || job.order !== (args.order ?? job.order)) throw new JobConflict('other-state');
  if (args.resetsAttempts) job.attempts = 0;
  if (args.resetsStarts) job.starts = 0;
  if (state === 'failed') job.error = undefined;
  job.result = job.startedAt = job.finishedAt = undefined;
  enqueue(store, job, state, args.isFirst && job.priority === 0);
  if (parent && !job.isOrphan)
    store.send(parent.queue, { type: 'child', id: parent.id, child: store.keyOf(job), change: 'retried' });
}

/** Returns true if jobs may be left. */
export function retryAll(store: ClaimStore, { state, limit, untilMs }: ChangeArgs<'retryAll'>): boolean {
  const list = store.lists[state];
  for (let count = 0; count < Math.max(1, limit) && !store.isSpent; count++) {
    const job = list.first;
    if (!job || job.rank > untilMs) return false;
    // Unlike the promotion of one job, BullMQ's `promoteJobs` keeps `job.delay`.
    if (state === 'delayed') enqueue(store, job, 'delayed');
    else retry(store, { id: job.id, state });
  }
  return true;
}
