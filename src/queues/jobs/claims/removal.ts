/** Removes claimable jobs, and tells their parents and children. */

import type { ChangeArgs, JobListName, KeepRule } from '../../protocol/job-calls.ts';
import { END } from '../../trees/keys.ts';
import { type ClaimStore, JobConflict } from './claim-store.ts';
import { type ClaimableJob, listOf } from './claimable-job.ts';
import { hasLocks } from './flow-locks.ts';

/** The number of jobs that one finished job removes by their age, unless its rule has a limit. */
const AGED_MAX = 1_000;
/** This many of the oldest jobs are cleaned in the order of their list, as BullMQ does. */
const SORTED_MAX = 1_000;
/** The names of the states in events. */
const EVENT_STATES: Partial<Record<JobListName, string>> = { waiting: 'wait', running: 'active' };

export interface Removal {
  /** What the parent is told. With `discarded`, a parent in this queue that has no other child is removed too. */
  readonly change?: 'removed' | 'discarded';
  /** What happens to the children. Default `orphaned`. */
  readonly children?: 'removed' | 'orphaned' | 'idle';
  readonly hasEvent?: boolean;
  /** A deduplication with a time outlasts a job that has expired. */
  readonly isExpiry?: boolean;
}

/** Removes the job at once. `settle` applies the effects on its flow. */
export function removeJob(store: ClaimStore, job: ClaimableJob, removal: Removal): void {
  const { id, token, parent, state, deduplicationId } = job;
  const { change, children = 'orphaned' } = removal;
  const isAwaited = state !== 'completed' && !(state === 'failed' && parent?.onFailure);
  const tellsParent = parent && change && isAwaited && !job.isOrphan;
  if (tellsParent)
    store.send(parent.queue, {
      type: 'child',
      id: parent.id,
      child: store.keyOf(job),
      // An earlier release would remove the parent in another queue too.
      change: parent.queue === store.rules.queue || store.rules.hasCascades() ? change : 'removed',
    });
  if (deduplicationId && !removal.isExpiry && store.deduplications.get(deduplicationId)?.jobId === id)
    store.deduplications.delete(deduplicationId);
  const prev = removal.hasEvent ? (EVENT_STATES[listOf(job)] ?? listOf(job)) : undefined;
  const count = store.children.count(job);
  const affectsChildren =
    count > 0 && (children !== 'orphaned' || store.children.countIn(job, store.rules.queue) < count);
  // The job's event follows those of its parent and its children.
  if (affectsChildren || (prev && tellsParent))
    store.cascades.add({ type: 'children', id, token, change: children, prev });
  else if (prev) store.events.add(['removed', id, 'prev', prev]);
  store.delete(job, affectsChildren);
}

/** True for the latest job of a schedule, which must stay or the schedule would end. */
export const isScheduled = (store: ClaimStore, { tick }: ClaimableJob): boolean =>
  tick !== undefined && store.schedules.get(tick.id)?.nextAt === tick.atMs;

export function remove(store: ClaimStore, { id, withChildren }: ChangeArgs<'remove'>): boolean {
  const job = store.get(id);
  if (!job) return true;
  if (isScheduled(store, job)) throw new JobConflict('scheduled');
  if (withChildren ? hasLocks(store, job) : store.isLocked(job)) return false;
  removeJob(store, job, {
    change: 'removed',
    children: withChildren ? 'removed' : 'orphaned',
    hasEvent: true,
  });
  return true;
}

export function purge(store: ClaimStore, { id, order }: ChangeArgs<'purge'>): void {
  const job = store.require(id);
  if (job.state !== 'failed' || job.order !== (order ?? job.order)) throw new JobConflict('other-state');
  removeJob(store, job, { change: 'discarded' });
}

/** Removes the finished jobs that a rule does not keep, after `job` has finished. */
export function expire(store: ClaimStore, job: ClaimableJob, { count, ageMs, limit }: KeepRule): void {
  const list = store.lists[job.state];
  const drop = (each: ClaimableJob) => removeJob(store, each, { change: 'removed', isExpiry: true });
  if (count === 0) {
    drop(job);
    return;
  }
  if (ageMs !== undefined) {
    const aged = list.countBefore(store.callMs - ageMs, Number.POSITIVE_INFINITY);
    for (let left = Math.min(aged, limit ?? AGED_MAX); left >= 1 && !store.isSpent; left--)
      drop(list.first as ClaimableJob);
  }
  while (count !== undefined && list.size > count && !store.isSpent) drop(list.first as ClaimableJob);
}

/** Yields the jobs of a list, in the order in which they run or have finished. */
function* jobsIn({ lists }: ClaimStore, list: JobListName): Generator<ClaimableJob> {
  const all = list === 'prioritized' ? lists.waiting.walk(Number.MIN_VALUE) : lists[list].walk();
  for (const job of all) {
    if (list === 'waiting' && job.priority > 0) return;
    yield job;
  }
}

/** Yields the jobs of a list that have finished, started or been added by a time. It reads few others. */
export function* jobsUntil(store: ClaimStore, list: JobListName, untilMs: number): Generator<ClaimableJob> {
  if (list === 'running' || list === 'completed' || list === 'failed') {
    for (const job of jobsIn(store, list)) {
      if ((job.finishedAt ?? job.startedAt ?? job.addedAt) <= untilMs) yield job;
      else if (job.isFinished) return;
    }
    return;
  }
  const { ages } = store.rows.indexes;
  for (let start = ages.rank([list]); ;) {
    const oldest = ages.slice(start, Math.min(start + SORTED_MAX, ages.rank([list, untilMs, END])));
    const last = oldest.at(-1);
    if (!last) return;
    oldest.sort(({ key: a }, { key: b }) => Number(a[2]) - Number(b[2]) || Number(a[3]) - Number(b[3]));
    for (const { value } of oldest) yield store.rows.require(value);
    start = ages.rank([...last.key, END]);
  }
}

/** Returns true if jobs may be left. */
export function drain(store: ClaimStore, { withDelayed }: ChangeArgs<'drain'>): boolean {
  for (const list of ['waiting', 'prioritized', ...(withDelayed ? (['delayed'] as const) : [])] as const)
    for (const job of jobsIn(store, list)) {
      if (store.isSpent) return true;
      if (!isScheduled(store, job)) removeJob(store, job, { change: 'discarded' });
    }
  return false;
}

export function clean(
  store: ClaimStore,
  { list, untilMs, limit }: ChangeArgs<'clean'>,
): { ids: string[]; hasMore: boolean } {
  const ids: string[] = [];
  let visited = 0;
  for (const job of jobsUntil(store, list, untilMs)) {
    if (ids.length >= limit || store.isSpent) return { ids, hasMore: ids.length < limit };
    visited++;
    if (store.isLocked(job) || (!job.isFinished && isScheduled(store, job))) continue;
    removeJob(store, job, { change: 'discarded' });
    ids.push(job.id);
  }
  store.maps.cost += 10 * visited;
  return { ids, hasMore: false };
}

/** Removes everything but the parents that wait for children in other queues. Returns true if something may be left. */
export function obliterate(store: ClaimStore, { withRunning, limit }: ChangeArgs<'obliterate'>): boolean {
  const { lists, counters, rules } = store;
  if (!rules.config().isPaused) throw new JobConflict('not-paused');
  if (lists.running.size > 0 && !withRunning) throw new JobConflict('has-running');
  let count = 0;
  for (const list of [lists.running, lists.delayed, lists.completed, lists.waiting, lists.failed])
    for (let job = list.first; job; job = list.first) {
      if (count++ >= Math.max(1, limit) || store.isSpent) return true;
      removeJob(store, job, { change: 'discarded' });
    }
  // Finish later: removing the parents of these jobs still emits events.
  if (store.inbox.length > 0 || store.cascades.isPending) return true;
  for (const map of [store.schedules, store.deduplications, store.settings, store.minutes])
    for (const key of map.keys()) {
      if (store.isSpent) return true;
      map.delete(key);
    }
  store.events.trim(0);
  Object.assign(counters, { id: 0, starts: 0, throttledUntilMs: 0, completed: undefined, failed: undefined });
  store.saveCounters();
  return false;
}
