/**
 * Decides which calls may run while a cascade is stored. Those that touch none of its jobs have the same effect before
 * and after it, so a large removal does not hold up the rest of its queue.
 */

import type { ChangeArgs, JobChange, JobQuery, NewJob, QueryArgs } from '../../protocol/job-calls.ts';
import { jobKeyOf } from '../../protocol/job-tracking.ts';
import type { ClaimStore } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';

/** A job with more ancestors counts as affected. That also ends the search in a flow with a cycle. */
const LEVELS_MAX = 100;
/** Skipping a job only reads it, so one claim skips as many as this number of slices would remove. */
const SKIPPED_SLICES = 4;

export type ParsedQuery = { [Name in JobQuery]: { name: Name; args: QueryArgs<Name> } }[JobQuery];
export type ParsedChange = { [Name in JobChange]: { name: Name; args: ChangeArgs<Name> } }[JobChange];

/** True if the stored cascades may yet change or remove the job with this id, or the children of a removed one. */
export function isAffected(store: ClaimStore, id: string, queue = store.rules.queue): boolean {
  if (!store.cascades.isPending) return false;
  const subjects = store.cascades.subjects(store.rules.queue);
  let job: { readonly queue: string; readonly id: string } | undefined = { queue, id };
  for (let levels = 0; job; levels++) {
    if (!subjects || subjects.has(jobKeyOf(job)) || levels === LEVELS_MAX) return true;
    job = job.queue === store.rules.queue ? store.get(job.id)?.parent : undefined;
  }
  return false;
}

/**
 * Returns the first waiting job that no stored cascade affects. After a bounded number of the flow's jobs it returns
 * `searching`, and the next call continues there. `skipped` means that only jobs of the flow wait.
 */
export function nextWaiting(store: ClaimStore): ClaimableJob | 'searching' | 'skipped' | undefined {
  const { cascades, lists, rules } = store;
  const { first } = lists.waiting;
  if (!first || !isAffected(store, first.id)) return first;
  if (!cascades.subjects(rules.queue)) return 'skipped';
  let count = 0;
  for (const job of lists.waiting.walk(cascades.skippedUntil?.rank, cascades.skippedUntil?.order)) {
    cascades.skippedUntil = { rank: job.rank, order: job.order };
    if (!isAffected(store, job.id)) return job;
    if (++count === SKIPPED_SLICES * rules.sliceJobs) return 'searching';
  }
  return 'skipped';
}

/** A call that can reach any job, such as `clean`, must wait. `claim` checks its job itself. */
export function mayOvertake(store: ClaimStore, { name, args }: ParsedChange): boolean {
  switch (name) {
    case 'claim':
    case 'permit':
    case 'renew':
    case 'recoverStalled':
    case 'advanceSchedule':
    case 'configure':
    case 'throttle':
    case 'publish':
    case 'outbox':
      return true;
    case 'finish':
    case 'release':
    case 'suspend':
    case 'retry':
    case 'promote':
    case 'reschedule':
    case 'reprioritize':
    case 'update':
    case 'progress':
    case 'log':
    case 'remove':
      return !isAffected(store, args.id);
    case 'add':
      return args.jobs.every((job) => mayAdd(store, job));
    case 'deliver':
      return args.messages.every(([, message]) =>
        message.type === 'add'
          ? message.jobs.every((job) => mayAdd(store, job))
          : message.type === 'child' && !isAffected(store, message.id),
      );
    default:
      return false;
  }
}

/** True if a query reads affected jobs. It must wait, so that no caller sees a part of a flow. */
export function seesCascades(store: ClaimStore, { name, args }: ParsedQuery): boolean {
  switch (name) {
    case 'job':
    case 'state':
    case 'log':
    case 'children':
    case 'childCounts':
    case 'childState':
      return isAffected(store, args.id);
    case 'locks':
      return args.ids.some((id) => isAffected(store, id));
    case 'counts':
    case 'priorityCounts':
    case 'list':
    case 'deduplicated':
      return true;
    default:
      return false;
  }
}

/** A duplicate of a job that is about to be removed would be lost with it. */
function mayAdd(store: ClaimStore, { queue, id, parent, deduplication }: NewJob): boolean {
  const holder = deduplication && store.deduplications.get(deduplication.id)?.jobId;
  return !(
    (id !== undefined && isAffected(store, id, queue)) ||
    (parent && isAffected(store, parent.id, parent.queue)) ||
    (holder !== undefined && isAffected(store, holder))
  );
}
