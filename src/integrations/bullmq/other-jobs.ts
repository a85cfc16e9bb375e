/** Shows BullMQ the jobs of its queue that were added through another API: the tracked ones, and then the plain ones. */

import type { JobJson } from 'bullmq';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { warnOfDefault } from '../../core/platform/editions.ts';
import { batchesOf, NO_JOBS, type Pages } from '../../queues/client/admin/pages.ts';
import { findTopic } from '../../queues/client/admin/partition-reads.ts';
import { type PlainJob, PlainJobs } from '../../queues/client/admin/plain-jobs.ts';
import { type StoredJob, StoredJobs } from '../../queues/client/admin/stored-jobs.ts';
import { foreignTopics } from '../../queues/client/ownership.ts';
import { lenientText } from '../../queues/client/replies.ts';
import { nameOf } from '../../queues/client/tracking/job-details.ts';
import type { JobState } from '../../queues/client/tracking/job-status.ts';
import { isClaimable } from '../../queues/client/tracking/status-topic.ts';
import type { JobListName } from '../../queues/protocol/job-calls.ts';
import { JOBS_LISTED_MAX } from '../../queues/protocol/messages/list-jobs.ts';
import type { Connection } from './connection.ts';
import { DEFAULT_NAME } from './jobs.ts';

export type OtherJob = StoredJob | PlainJob;

/** Our states in each of BullMQ's lists. A cancelled job is in none, like one that BullMQ has removed. */
export const STATES: Readonly<Record<JobListName, readonly JobState[]>> = {
  waiting: ['waiting'],
  prioritized: [],
  delayed: ['retrying', 'delayed'],
  'waiting-children': ['waiting-children'],
  running: ['running'],
  completed: ['completed'],
  failed: ['failed'],
};
const LISTS = Object.keys(STATES) as JobListName[];

export const isPlain = (job: OtherJob): job is PlainJob => 'topic' in job;

export const listOfOther = ({ status }: OtherJob): JobListName | undefined =>
  LISTS.find((list) => STATES[list].includes(status.state));

export class OtherJobs {
  readonly calls: AdminCalls;
  readonly stored: StoredJobs;
  readonly plain: PlainJobs;
  readonly #link: Connection;
  readonly #queue: string;

  constructor(link: Connection, queue: string) {
    this.calls = new AdminCalls(link.cluster, { timeoutMs: link.timeoutMs });
    this.stored = new StoredJobs(this.calls, queue);
    this.plain = new PlainJobs(this.calls, queue);
    this.#link = link;
    this.#queue = queue;
  }

  /**
   * True if an operation must also cover other jobs. Call it after the operation's call to the owner, whose response
   * has the hint, so that a queue without such jobs costs no request.
   */
  mayExist(): boolean | Promise<boolean> {
    const { hasOtherJobs } = this.#link.session(this.#queue);
    const { allJobs, warnings } = this.#link.cluster.runtime;
    if (hasOtherJobs && allJobs === undefined)
      warnOfDefault(
        warnings,
        { queue: this.#queue },
        "BullMQ's counts, lists, removals and retries omit the jobs that another API has added",
        'allJobs',
      );
    return allJobs === true && (hasOtherJobs ?? this.#isQueue());
  }

  /** With `dueBefore`, only the delayed jobs that are due before it are counted. */
  async count(dueBefore?: number): Promise<Record<JobListName, number>> {
    const tracked = await this.stored.topic.count();
    const plain = await this.plain.ifReadable(this.plain.count(tracked), undefined);
    const sum = (total: number, state: JobState) =>
      total + tracked.counts[state] - tracked.claimable[state] + (plain?.[state] ?? 0);
    const counts = Object.fromEntries(LISTS.map((list) => [list, STATES[list].reduce(sum, 0)]));
    if (dueBefore !== undefined) {
      counts.delayed = 0;
      for await (const jobs of this.#batches('delayed', false, JOBS_LISTED_MAX))
        counts.delayed += jobs.filter(({ status }) => (status.dueAt ?? 0) < dueBefore).length;
    }
    return counts as Record<JobListName, number>;
  }

  /** Returns the jobs between two inclusive indexes. These lists have no index, so it reads the jobs before them too. */
  async slice(list: JobListName, start: number, end: number, isNewestFirst: boolean): Promise<OtherJob[]> {
    const found: OtherJob[] = [];
    if (end < start) return found;
    let index = 0;
    for await (const jobs of this.#batches(list, isNewestFirst, Math.min(JOBS_LISTED_MAX, end + 100))) {
      found.push(...jobs.slice(Math.max(0, start - index), end + 1 - index));
      index += jobs.length;
      if (index > end) break;
    }
    return found;
  }

  /** A change searches the whole queue and fails if it may not, because it must not miss its job. */
  async find(id: string, purpose: 'read' | 'change'): Promise<OtherJob | undefined> {
    if (!(await this.mayExist())) return undefined;
    const [{ status = undefined } = {}] = await this.stored.topic.read([id]);
    if (status && !isClaimable(status) && status.state !== 'cancelled')
      return (await this.stored.read([status]))[0];
    return await (purpose === 'read'
      ? this.plain.ifReadable(this.plain.find(id), undefined)
      : this.plain.find(id, Number.POSITIVE_INFINITY));
  }

  async *#batches(
    list: JobListName,
    isNewestFirst: boolean,
    limit: number,
  ): AsyncGenerator<readonly OtherJob[]> {
    const { stored, plain } = this;
    for (const state of STATES[list]) {
      const readable: Pages<PlainJob> = (...page) => plain.ifReadable(plain.pages(state)(...page), NO_JOBS);
      yield* batchesOf(stored.withContents(stored.ticketed(state, isNewestFirst)), undefined, limit);
      yield* batchesOf(readable, undefined, limit);
    }
  }

  /** A queue with only plain jobs has no owner to give the hint, and an older owner gives none. An unrelated topic of its name has no jobs. */
  async #isQueue(): Promise<boolean> {
    return (
      (await findTopic(this.calls, this.#queue)) !== undefined &&
      (await foreignTopics(this.calls, this.#queue, ['normal'])).length === 0
    );
  }
}

export function jsonOfOther(job: OtherJob): JobJson {
  const { status, content } = job;
  const { id, state, attempts, addedAt, dueAt = addedAt, result } = status;
  const stack = isPlain(job) && job.letter?.stack;
  return {
    id,
    name: nameOf(status, content.headers) ?? DEFAULT_NAME,
    data: dataOf(content.value),
    opts: {},
    progress: status.progress ?? 0,
    delay: listOfOther(job) === 'delayed' ? Math.max(0, dueAt - addedAt) : 0,
    priority: 0,
    timestamp: addedAt,
    attemptsStarted: attempts,
    attemptsMade: state === 'running' ? Math.max(0, attempts - 1) : attempts,
    stalledCounter: 0,
    processedOn: status.startedAt,
    finishedOn: status.finishedAt,
    failedReason: status.error,
    stacktrace: stack ? JSON.stringify([stack]) : undefined,
    returnvalue: result === undefined ? undefined : stringifyExact(result),
  } as JobJson;
}

/** A value that is not JSON becomes a string, because BullMQ would fail the whole list. */
function dataOf(value: Uint8Array | null): string {
  const text = value ? lenientText(value) : 'null';
  try {
    JSON.parse(text);
    return text;
  } catch {
    return JSON.stringify(text);
  }
}
