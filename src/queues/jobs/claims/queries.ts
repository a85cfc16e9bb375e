/** The calls that read claimable jobs. */

import {
  CHILD_STATES,
  type ChildState,
  type IndexRange,
  type JobListName,
  type JobQuery,
  type JobQueryResults,
  type Page,
  type QueryArgs,
} from '../../../protocol/job-calls.ts';
import { deduplicationOf } from './adding.ts';
import { isFull, mayStart, rateLimitOf, throttledMs } from './attempts.ts';
import { tokenOf } from './changes.ts';
import type { ClaimStore } from './claim-store.ts';
import { findLocks, listOf } from './removal.ts';
import { firstDueAt } from './waiting.ts';

const PAGE = { count: 10_000, bytes: 2 ** 20 };

/** The shell serves the others, which concern clients and not jobs. */
export type StoreQuery = Exclude<JobQuery, 'attend' | 'clients'>;

type Queries = { [Name in StoreQuery]: (store: ClaimStore, args: QueryArgs<Name>) => JobQueryResults[Name] };

/** Returns the start of a range. `slice` has an exclusive end, and `sizeOf` is needed if items can be large. */
function pageOf<Item>(
  total: number,
  range: IndexRange,
  slice: (start: number, end: number) => Item[],
  sizeOf: (item: Item) => number = () => 0,
): Page<Item> {
  const start = Math.max(0, range.start < 0 ? total + range.start : range.start);
  const end = Math.min(total - 1, range.end < 0 ? total + range.end : range.end);
  const stop = Math.max(start, Math.min(end + 1, start + PAGE.count));
  if (stop === start) return { items: [], total };
  const all = range.isReversed ? slice(total - stop, total - start).reverse() : slice(start, stop);
  let bytes = 0;
  const items = all.filter((item) => {
    const fits = bytes < PAGE.bytes;
    bytes += sizeOf(item);
    return fits;
  });
  return {
    items,
    total,
    rest: start + items.length > end ? undefined : { start: start + items.length, end },
  };
}

/** Returns the list of a state, and the part of it that has this name. */
function spanOf({ lists }: ClaimStore, name: JobListName) {
  const list = lists[name === 'prioritized' ? 'waiting' : name];
  const plain = list === lists.waiting ? list.countBefore(Number.MIN_VALUE) : list.size;
  return name === 'prioritized'
    ? { list, first: plain, size: list.size - plain }
    : { list, first: 0, size: plain };
}

export const QUERIES: Queries = {
  job: (store, { id }) => store.get(id)?.view ?? null,
  state(store, { id }) {
    const job = store.get(id);
    return job ? listOf(job) : null;
  },
  counts(store, { dueBefore = Number.POSITIVE_INFINITY }) {
    const { lists, rules } = store;
    const { size: waiting } = spanOf(store, 'waiting');
    return {
      waiting,
      prioritized: lists.waiting.size - waiting,
      delayed: lists.delayed.countBefore(dueBefore + rules.advanceMs()),
      'waiting-children': lists['waiting-children'].size,
      running: lists.running.size,
      completed: lists.completed.size,
      failed: lists.failed.size,
    };
  },
  priorityCounts: ({ lists: { waiting } }, { priorities }) =>
    priorities.map((each) => waiting.countBefore(each, Number.POSITIVE_INFINITY) - waiting.countBefore(each)),
  list(store, args) {
    const { list, first, size } = spanOf(store, args.list);
    const slice = (start: number, end: number) => list.slice(first + start, first + end).map(({ id }) => id);
    return pageOf(size, args, slice, ({ length }) => length);
  },
  log(store, args) {
    const token = tokenOf(store, args.id) ?? '';
    const slice = (start: number, end: number) =>
      Array.from({ length: end - start }, (_, at) => store.logs.line(token, start + at));
    return pageOf(store.logs.count(token), args, slice, ({ length }) => length);
  },
  children(store, args) {
    const job = store.get(args.id);
    const keys = [...(job?.children?.[args.state] ?? [])];
    const slice = (start: number, end: number) =>
      keys
        .slice(start, end)
        .map((key): [string, string | null] => [key, (job && store.linkOf(job, key)?.text) ?? null]);
    store.maps.cost += keys.length;
    return pageOf(keys.length, args, slice, ([key, text]) => key.length + (text?.length ?? 0));
  },
  childCounts(store, { id }) {
    const job = store.get(id);
    const counts = CHILD_STATES.map((state) => [state, job?.children?.[state].size ?? 0]);
    return job ? (Object.fromEntries(counts) as Record<ChildState, number>) : null;
  },
  childState: (store, { id, child }) => store.linkOf(store.require(id), child)?.state ?? null,
  locks: (store, { ids }) => findLocks(store, ids),
  deduplicated: (store, { id }) => deduplicationOf(store, id)?.jobId ?? null,
  schedule: (store, { id }) => store.schedules.get(id) ?? null,
  schedules(store, range) {
    const all = Array.from(store.schedules.entries(), ([id, { nextAt }]): [string, number] => [id, nextAt]);
    all.sort(([a, aAt], [b, bAt]) => aAt - bAt || (a < b ? -1 : 1));
    store.maps.cost += 100 * all.length;
    return pageOf(all.length, range, (start, end) => all.slice(start, end));
  },
  settings: (store) => ({
    settings: [...store.settings.entries()],
    isPaused: store.rules.config().isPaused,
    isFull: isFull(store),
  }),
  throttledMs(store, args) {
    const jobs = args.jobs ?? rateLimitOf(store)?.jobs;
    return jobs === undefined ? throttledMs(store, 0) || null : throttledMs(store, jobs);
  },
  metrics(store, args) {
    const minutes = store.minutes.get(args.state) ?? [];
    const { count = 0, sinceMs = 0, earlierCount = 0 } = store.counters[args.state] ?? {};
    return {
      ...pageOf(minutes.length, args, (start, end) => minutes.slice(start, end)),
      count,
      sinceMs,
      earlierCount,
    };
  },
  work(store, args) {
    // The claims of workers also move due jobs while the queue is paused.
    const dueAt = store.lists.waiting.size > 0 && mayStart(store) ? 0 : firstDueAt(store);
    const hasPlainJobs = !args.knowsPlainJobs && store.rules.hasPlainJobs();
    const isNews = dueAt === 0 || (dueAt !== undefined && dueAt < (args.dueAt ?? Number.POSITIVE_INFINITY));
    return isNews || hasPlainJobs ? { dueAt, hasPlainJobs } : null;
  },
  events({ events }, { after }) {
    if (after === undefined) return { lastId: events.lastId, events: [] };
    return events.lastId > after ? { lastId: events.lastId, events: events.read(after) } : null;
  },
};
