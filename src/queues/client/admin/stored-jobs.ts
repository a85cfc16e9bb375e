/** Reads the jobs of a status topic with their contents, by how they are delivered. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import type { JobContent } from '../../protocol/job-tracking.ts';
import { CLAIMABLE_TOKEN_PREFIX } from '../../protocol/messages/job-calls.ts';
import type { JobState } from '../tracking/job-status.ts';
import {
  hasStatusTopic,
  isClaimable,
  StatusTopic,
  type StoredStatus,
  type TopicCounts,
} from '../tracking/status-topic.ts';
import { batchesOf, type Pages } from './pages.ts';

const NO_CONTENT: JobContent = { key: null, value: null, headers: [] };
/** An owner lists its claimable jobs after the others, by rank. */
const FIRST_CLAIMABLE = `0 ${CLAIMABLE_TOKEN_PREFIX}-Infinity`;
const LAST_CLAIMABLE = `0 ${CLAIMABLE_TOKEN_PREFIX}Infinity`;

export interface StoredJob {
  readonly status: StoredStatus;
  readonly content: JobContent;
}

export class StoredJobs {
  readonly topic: StatusTopic;
  readonly #calls: AdminCalls;
  readonly #queue: string;

  constructor(calls: AdminCalls, queue: string) {
    this.topic = new StatusTopic(calls, queue);
    this.#calls = calls;
    this.#queue = queue;
  }

  /** Returns undefined unless the queue has a status topic that can list its jobs. */
  async count(): Promise<TopicCounts | undefined> {
    return (await hasStatusTopic(this.#calls, this.#queue)) ? await this.topic.countIfSupported() : undefined;
  }

  /** Lists the jobs that BullMQ has added. */
  claimable(state: JobState): Pages<StoredStatus> {
    return async (limit, from = FIRST_CLAIMABLE) => {
      const { jobs, next } = await this.#page(state, limit, from, false);
      return { jobs: jobs.filter(isClaimable), next };
    };
  }

  /** Returns the time of the newest failure of BullMQ's jobs, by its worker's clock. */
  async lastFailureMs(): Promise<number | undefined> {
    return (await this.#page('failed', 1, LAST_CLAIMABLE, true)).jobs[0]?.finishedAt;
  }

  /** Lists the other tracked jobs. */
  ticketed(state: JobState, isNewestFirst = false): Pages<StoredStatus> {
    return async (limit, from) => {
      const { jobs, next } = await this.#page(state, limit, from, isNewestFirst);
      return {
        jobs: jobs.filter((status) => !isClaimable(status)),
        next: next?.includes(CLAIMABLE_TOKEN_PREFIX) ? undefined : next,
      };
    };
  }

  /** Yields those of the other tracked jobs that had entered a state by a time. */
  async *until(state: JobState, untilMs: number): AsyncGenerator<StoredStatus[]> {
    const { counts, claimable } = await this.topic.count();
    for await (const statuses of batchesOf(this.ticketed(state), counts[state] - claimable[state])) {
      yield statuses.filter((job) => (job.finishedAt ?? job.startedAt ?? job.addedAt) <= untilMs);
      if ((statuses.at(-1)?.finishedAt ?? 0) > untilMs) return;
    }
  }

  withContents(pages: Pages<StoredStatus>, isWanted = (_: StoredStatus) => true): Pages<StoredJob> {
    return async (limit, from) => {
      const { jobs, next } = await pages(limit, from);
      return { jobs: await this.read(jobs.filter(isWanted)), next };
    };
  }

  async read(statuses: readonly StoredStatus[]): Promise<StoredJob[]> {
    const contents = await this.topic.contents(statuses.map(({ tracking }) => tracking.token));
    return statuses.map((status, at) => ({ status, content: contents[at] ?? NO_CONTENT }));
  }

  /** The CLI prints positions for a shell, so they have no space. */
  async #page(state: JobState, limit: number, from: string | undefined, isNewestFirst: boolean) {
    const request = { state, limit, from: from?.replace('/', ' ') ?? null, isNewestFirst };
    const { statuses, next } = await this.topic.list(request);
    return { jobs: statuses, next: next?.replace(' ', '/') };
  }
}
