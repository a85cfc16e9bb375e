/** Finds the locked jobs that prevent the removal of a flow, at a cost that does not grow with the flow. */

import type { JobQueryResults } from '../../protocol/job-calls.ts';
import { parseJobKey } from '../../protocol/job-tracking.ts';
import type { ClaimStore } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';

type Locks = JobQueryResults['locks'];

/** The number of links that one search follows. */
const LINKS_MAX = 1_000;
/**
 * Stands for a job's children from an index on. Clients ask for every key in `others` that they have not seen, so
 * all releases follow it. The first number makes it differ from the previous one. No job has such an id.
 */
const CURSOR = /^odradek\.children:(\d+):(\d+):(.*)$/s;

/** Returns whether jobs or their unfinished descendants are locked, and the keys for which the caller must ask next. */
export const findLocks = (store: ClaimStore, ids: readonly string[]): Locks =>
  (ids.some((id) => CURSOR.test(id)) ? undefined : searchDown(store, ids)) ?? listChildren(store, ids);

/** True if the job or an unfinished descendant in this queue is locked. */
export const hasLocks = (store: ClaimStore, job: ClaimableJob): boolean =>
  searchDown(store, [job.id])?.isLocked ?? searchUp(store, job);

/** Returns undefined if the jobs have too many descendants. */
function searchDown(store: ClaimStore, ids: readonly string[]): Locks | undefined {
  const others: string[] = [];
  const own = new Set(ids);
  let links = 0;
  for (const id of own) {
    const job = store.get(id);
    store.maps.cost += 100;
    if (!job) continue;
    if (store.isLocked(job)) return { isLocked: true, others: [] };
    links += store.children.count(job, 'pending');
    if (links > LINKS_MAX) return undefined;
    for (const key of store.children.keys(job, 'pending')) {
      const child = parseJobKey(key);
      if (child.queue === store.rules.queue) own.add(child.id);
      else others.push(key);
    }
  }
  return { isLocked: false, others };
}

/** Checks only the jobs themselves. Their children come first in `others`, so that cursors do not pile up. */
function listChildren(store: ClaimStore, ids: readonly string[]): Locks {
  const children: string[] = [];
  const cursors: string[] = [];
  let left = LINKS_MAX;
  for (const given of ids) {
    const [, page = 0, start = 0, id = given] = CURSOR.exec(given) ?? [];
    const job = store.get(id);
    if (!job) continue;
    if (store.isLocked(job)) return { isLocked: true, others: [] };
    if (store.children.count(job, 'pending') === 0) continue;
    const keys = store.children.sorted(job, Number(start), left);
    const end = Number(start) + keys.length;
    left -= keys.length;
    children.push(...keys.filter((key) => store.children.stateOf(job, key) === 'pending'));
    if (end < store.children.count(job))
      cursors.push(store.keyOf({ id: `odradek.children:${Number(page) + 1}:${end}:${id}` }));
  }
  store.maps.cost += 100 * (ids.length + LINKS_MAX - left);
  return { isLocked: false, others: [...children, ...cursors] };
}

/** Starts at the running jobs, which are in memory. A lock more than `LINKS_MAX` levels down is left to `findLocks`. */
function searchUp(store: ClaimStore, root: ClaimableJob): boolean {
  const seen = new Set<ClaimableJob>();
  for (const running of store.lists.running.walk()) {
    let job = store.isLocked(running) ? running : undefined;
    for (let levels = 0; job && !seen.has(job); job = waitingParentOf(store, job)) {
      if (job === root) return true;
      if (levels++ === LINKS_MAX) break;
      seen.add(job);
      store.maps.cost += 100;
    }
  }
  return false;
}

function waitingParentOf(store: ClaimStore, job: ClaimableJob): ClaimableJob | undefined {
  const parent = job.parent?.queue === store.rules.queue ? store.get(job.parent.id) : undefined;
  return parent && store.children.stateOf(parent, store.keyOf(job)) === 'pending' ? parent : undefined;
}
