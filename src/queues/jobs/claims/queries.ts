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
} from '../../protocol/job-calls.ts';
import type { Key } from '../../trees/keys.ts';
import { deduplicationOf } from './adding.ts';
import { tokenOf } from './changes.ts';
import type { ClaimStore } from './claim-store.ts';
import { listOf } from './claimable-job.ts';
import { findLocks } from './flow-locks.ts';
import { isFull, mayStart, rateLimitOf, settingsOf, throttledMs } from './limits.ts';
import type { Ranked } from './ranked-list.ts';
import { firstDueAt } from './waiting.ts';

const PAGE = { count: 2_500, bytes: 2 ** 20 };

/** The shell serves the others, which concern clients and not jobs. */
export type StoreQuery = Exclude<JobQuery, 'attend' | 'clients'>;

type Queries = { [Name in StoreQuery]: (store: ClaimStore, args: QueryArgs<Name>) => JobQueryResults[Name] };

/** Returns the start of a range. `sizeOf` is needed if items can be large. */
function pageOf<Item>(
  total: number,
  range: IndexRange,
  itemAt: (index: number) => Item,
  sizeOf: (item: Item) => number = () => 0,
): Page<Item> {
  const start = Math.max(0, range.start < 0 ? total + range.start : range.start);
  const end = Math.min(total - 1, range.end < 0 ? total + range.end : range.end);
  const items: Item[] = [];
  for (let [at, bytes] = [start, 0]; at <= end && items.length < PAGE.count && bytes < PAGE.bytes; at++) {
    const item = itemAt(range.isReversed ? total - 1 - at : at);
    items.push(item);
    bytes += sizeOf(item);
  }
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

/** Workers shift the indexes between two pages, so the rest of a range is also named by its first and last job. */
function listPage(store: ClaimStore, args: QueryArgs<'list'>): Page<string> {
  const { list, first, size } = spanOf(store, args.list);
  const { between, isReversed } = args;
  const jobAt = (at: number) => list.slice(first + at, first + at + 1)[0] as Ranked;
  const flipped = ({ start, end }: IndexRange) =>
    isReversed ? { start: size - 1 - end, end: size - 1 - start } : { start, end };
  let range: IndexRange = args;
  if (between) {
    const start = Math.max(0, list.countBefore(between[0], between[1]) - first);
    const end = Math.min(size, list.countBefore(between[2], between[3] + 1) - first) - 1;
    if (end < start) return { items: [], total: size };
    range = { ...flipped({ start, end }), isReversed };
  }
  const page = pageOf(
    size,
    range,
    (at) => jobAt(at).id,
    ({ length }) => length,
  );
  store.maps.cost += 100 * page.items.length;
  if (!page.rest) return page;
  const [low, high] = [jobAt(flipped(page.rest).start), jobAt(flipped(page.rest).end)];
  return { ...page, rest: { ...page.rest, between: [low.rank, low.order, high.rank, high.order] } };
}

export const QUERIES: Queries = {
  job(store, { id }) {
    const job = store.get(id);
    return job ? store.viewOf(job) : null;
  },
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
  list: listPage,
  log(store, args) {
    const token = tokenOf(store, args.id) ?? '';
    return pageOf(
      store.logs.count(token),
      args,
      (at) => store.logs.line(token, at),
      ({ length }) => length,
    );
  },
  children(store, args) {
    const job = store.get(args.id) ?? { token: '' };
    const childAt = (at: number) => store.children.at(job, args.state, at);
    return pageOf(
      store.children.count(job, args.state),
      args,
      childAt,
      ([key, text]) => key.length + (text?.length ?? 0),
    );
  },
  childCounts(store, { id }) {
    const job = store.get(id);
    const counts = CHILD_STATES.map((state) => [state, job && store.children.count(job, state)]);
    return job ? (Object.fromEntries(counts) as Record<ChildState, number>) : null;
  },
  childState: (store, { id, child }) => store.children.stateOf(store.require(id), child) ?? null,
  locks: (store, { ids }) => findLocks(store, ids),
  deduplicated: (store, { id }) => deduplicationOf(store, id)?.jobId ?? null,
  schedule: (store, { id }) => store.schedules.get(id) ?? null,
  schedules: ({ schedules }, range) =>
    pageOf(schedules.size, range, (at) => {
      const place = schedules.placeAt(at) as Key;
      return [schedules.keyAt(place), place[0] as number];
    }),
  settings: (store) => ({
    settings: settingsOf(store),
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
      ...pageOf(minutes.length, args, (at) => minutes[at] as number),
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
