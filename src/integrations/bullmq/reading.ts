/** The part of a backend that reads jobs, their children and the queue's settings. */

import type { DependenciesOpts, JobJson, JobState, JobType } from 'bullmq';
import { ClientError } from '../../core/client/errors.ts';
import type { ChildState, IndexRange, JobListName } from '../../queues/protocol/job-calls.ts';
import { parseJobKey } from '../../queues/protocol/job-tracking.ts';
import { indexRange, numberOrNone } from './coercion.ts';
import { jobJsonOf } from './jobs.ts';
import { bullKeyOf } from './names.ts';
import { jsonOfOther, listOfOther, type OtherJob } from './other-jobs.ts';
import { countSchedulers } from './schedulers.ts';
import type { QueueScope } from './scope.ts';

/** Our names of the settings that the owner applies. */
export const SETTINGS: Readonly<Record<string, string>> = {
  max: 'rateJobs',
  duration: 'rateIntervalMs',
  'opts.maxLenEvents': 'eventsMax',
};
const LISTS: Readonly<Record<string, JobListName | undefined>> = {
  wait: 'waiting',
  waiting: 'waiting',
  prioritized: 'prioritized',
  delayed: 'delayed',
  'waiting-children': 'waiting-children',
  active: 'running',
  completed: 'completed',
  failed: 'failed',
};
const CHILDREN = {
  processed: 'completed',
  unprocessed: 'pending',
  ignored: 'ignored',
  failed: 'failed',
} as const;
const CHILDREN_PER_PAGE = 20;

/** Returns undefined for `paused`, because the jobs of a paused queue stay `waiting`, and for `repeat`. */
export function listOf(type: string): JobListName | undefined {
  if (Object.hasOwn(LISTS, type) || type === 'paused' || type === 'repeat') return LISTS[type];
  throw new ClientError('INVALID_CONFIG', `Unknown job state: ${type}`);
}

export class Reading {
  readonly #scope: QueueScope;
  /** BullMQ looks up each id of a list in the same turn, and the lookup of a plain job can be a scan. */
  readonly #listed = new Map<string, OtherJob>();

  constructor(scope: QueueScope) {
    this.#scope = scope;
  }

  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const listed = this.#listed.get(jobId);
    this.#listed.delete(jobId);
    const job = await this.#scope.session.query('job', { id: `${jobId}` });
    if (job) return this.#scope.shownJob(jobJsonOf(job));
    const other = listed ?? (await this.#scope.others.find(`${jobId}`, 'read'));
    return other && jsonOfOther(other);
  }

  async getState(jobId: string): Promise<JobState | 'unknown'> {
    const own = await this.#scope.session.query('state', { id: `${jobId}` });
    const other = own ? undefined : await this.#scope.others.find(`${jobId}`, 'read');
    const state = other ? listOfOther(other) : own;
    return state === 'running' ? 'active' : (state ?? 'unknown');
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    const list = listOf(state);
    return (await this.getState(jobId)) === (list === 'running' ? 'active' : list);
  }

  async isFinished(jobId: string, returnValue = false): Promise<number | [number, string]> {
    const own = await this.#scope.session.query('job', { id: `${jobId}` });
    const other = own ? undefined : await this.#scope.others.find(`${jobId}`, 'read');
    const job = other ? { ...other.status, result: jsonOfOther(other).returnvalue } : own;
    const status = job ? ['completed', 'failed'].indexOf(job.state) + 1 : -1;
    const missing = `Missing key for job ${this.#scope.toKey(jobId)}. isFinished`;
    return returnValue
      ? [status, job ? ((status === 1 ? job.result : job.error) ?? 'null') : missing]
      : status;
  }

  async getJobLogs(
    jobId: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    const { items, total } = await this.#scope.session.range('log', {
      id: `${jobId}`,
      ...indexRange(start, end),
      isReversed: !asc,
    });
    return { logs: items, count: total };
  }

  getDeduplicationJobId(deduplicationId: string): Promise<string | null> {
    return this.#scope.session.query('deduplicated', { id: `${deduplicationId}` });
  }

  async getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    const [counts, schedules] = await Promise.all([
      this.#scope.session.query('counts', { dueBefore: delayedTimestamp }),
      types.includes('repeat') ? countSchedulers(this.#scope) : 0,
    ]);
    const others = await this.#countOthers(types.includes('delayed') ? delayedTimestamp : undefined);
    return types.map((type) => {
      const list = LISTS[type] as JobListName;
      return type === 'repeat' ? schedules : (counts[list] ?? 0) + (others?.[list] ?? 0);
    });
  }

  async getCountsPerPriority(priorities: number[]): Promise<number[]> {
    const counts = await this.#scope.session.query('priorityCounts', { priorities: priorities.map(Number) });
    const { waiting = 0 } = (await this.#countOthers()) ?? {};
    return counts.map((count, at) => count + (Number(priorities[at]) === 0 ? waiting : 0));
  }

  async getRanges(types: JobType[], start = 0, end = 1, asc = false): Promise<[string][]> {
    const listed: OtherJob[][] = [];
    const ranges = types.map(async (type) => {
      const list = LISTS[type];
      if (!list) return [];
      const { ids, others } = await this.#range(list, { ...indexRange(start, end), isReversed: !asc });
      const items = ids.concat(others.map(({ status }) => status.id));
      listed.push(others);
      // BullMQ reverses the states that Redis keeps in lists.
      return asc && (list === 'waiting' || list === 'running') ? items.reverse() : items;
    });
    const lists = await Promise.all(ranges);
    for (const job of listed.flat()) this.#listed.set(job.status.id, job);
    if (this.#listed.size > 0) this.#scope.link.cluster.runtime.timers.soon(() => this.#listed.clear());
    return lists as [string][];
  }

  async getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    const counts = await this.#scope.session.query('childCounts', { id: `${jobId}` });
    return types.map((type) => counts?.[CHILDREN[type as keyof typeof CHILDREN]] ?? 0);
  }

  async getDependencies(jobId: string, opts: DependenciesOpts = {}): Promise<object> {
    const names = Object.keys(CHILDREN) as (keyof typeof CHILDREN)[];
    const paged = names.filter((name) => opts[name]);
    const parts = (paged.length > 0 ? paged : names).map(async (name) => {
      const cursor = numberOrNone(opts[name]?.cursor) ?? 0;
      const count = numberOrNone(opts[name]?.count) ?? (opts[name] ? CHILDREN_PER_PAGE : 0);
      const { items, total } = await this.#children(jobId, CHILDREN[name], cursor, cursor + count - 1);
      const values = items.map(([key, text]) => [key, name === 'processed' ? JSON.parse(text) : text]);
      const isMap = name === 'processed' || name === 'ignored';
      const next = cursor + count < total || name === 'failed' ? cursor + count : 0;
      return {
        [name]: isMap ? Object.fromEntries(values) : items.map(([key]) => key),
        ...(opts[name] && { [`next${name[0]?.toUpperCase()}${name.slice(1)}Cursor`]: next }),
      };
    });
    return Object.assign({}, ...(await Promise.all(parts)));
  }

  async getProcessedChildrenValues(jobId: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.#children(jobId, 'completed', 0, -1)).items);
  }

  async getIgnoredChildrenFailures(jobId: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.#children(jobId, 'ignored', 0, -1)).items);
  }

  /** BullMQ pages only through the finished or unfinished children of a job. */
  async paginate(
    key: string,
    { start, end, fetchJobs }: { start: number; end: number; fetchJobs?: boolean },
  ): Promise<{ cursor: string; items: { id: string; v?: unknown }[]; total: number; jobs: JobJson[] }> {
    const [, id, kind] =
      /^(.*):(processed|dependencies)$/s.exec(key.slice(this.#scope.toKey('').length)) ?? [];
    if (id === undefined) throw new ClientError('INVALID_CONFIG', `${key} is not a list of children`);
    const state = kind === 'processed' ? 'completed' : 'pending';
    const { items, total } = await this.#scope.session.range('children', {
      id,
      state,
      ...indexRange(start, end),
    });
    const children = (fetchJobs ? items : []).map(([child]) => parseJobKey(child));
    const jobs = await Promise.all(
      children.map(({ queue, id }) => this.#scope.link.session(queue).query('job', { id })),
    );
    return {
      cursor: '0',
      items: items.map(([child, text]) => ({
        id: this.#scope.shownKey(bullKeyOf(child)),
        ...(text !== null && { v: JSON.parse(text) }),
      })),
      total,
      jobs: jobs.flatMap((job) => (job ? this.#scope.shownJob(jobJsonOf(job)) : [])),
    };
  }

  async getMetrics(
    state: 'completed' | 'failed',
    start = 0,
    end = -1,
  ): Promise<[string[], string[], number]> {
    const { count, sinceMs, earlierCount, items, total } = await this.#scope.session.range('metrics', {
      state,
      ...indexRange(start, end),
    });
    return [[count, sinceMs, earlierCount].map(String), items.map(String), total];
  }

  async getClientList(): Promise<string[]> {
    const clients = await this.#scope.session.query('clients', {});
    // The owner does not keep addresses, but Bull Board ignores a client without one.
    return [
      clients
        .map(({ client, name }) => `id=${client} addr=unknown name=${name.replace(/\s/g, '_')}`)
        .join('\n'),
    ];
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    const { settings, isPaused } = await this.#scope.session.query('settings', {});
    const fieldOf = (name: string) => Object.keys(SETTINGS).find((field) => SETTINGS[field] === name) ?? name;
    const meta = Object.fromEntries(settings.map(([name, value]) => [fieldOf(name), String(value)]));
    return isPaused ? { ...meta, paused: '1' } : meta;
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta();
    return fields.map((field) => meta[field] ?? null);
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMeta())[field] ?? null;
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return (await this.getQueueMetaField(field)) !== null;
  }

  async isMaxed(): Promise<boolean> {
    return (await this.#scope.session.query('settings', {})).isFull;
  }

  /** Without a limit and a running interval, the result is -2, as in Redis. */
  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    return (await this.#scope.session.query('throttledMs', { jobs: Number(maxJobs) || undefined })) ?? -2;
  }

  async #countOthers(dueBefore?: number): Promise<Record<JobListName, number> | undefined> {
    const { others } = this.#scope;
    return (await others.mayExist()) ? await others.count(dueBefore) : undefined;
  }

  /** The other jobs follow BullMQ's own in both directions. */
  async #range(list: JobListName, range: IndexRange): Promise<{ ids: string[]; others: OtherJob[] }> {
    const { session, others } = this.#scope;
    const { start, end, isReversed = false } = range;
    const { items: ids, total } = await session.range('list', { list, ...range });
    if (!(await others.mayExist())) return { ids, others: [] };
    if (start < 0 || end < -1) {
      const size = total + (await others.count())[list];
      const [first, last] = [start < 0 ? Math.max(0, size + start) : start, end < 0 ? size + end : end];
      return last < 0
        ? { ids: [], others: [] }
        : await this.#range(list, { start: first, end: last, isReversed });
    }
    const last = end < 0 ? Number.POSITIVE_INFINITY : end - total;
    return { ids, others: await others.slice(list, Math.max(0, start - total), last, isReversed) };
  }

  async #children(jobId: string, state: ChildState, start: number, end: number) {
    const { items, total } = await this.#scope.session.range('children', {
      id: `${jobId}`,
      state,
      ...indexRange(start, end),
    });
    return {
      items: items.map(([key, text]): [string, string] => [this.#scope.shownKey(bullKeyOf(key)), text ?? '']),
      total,
    };
  }
}
