/**
 * Counts, lists, finds and removes the plain jobs of a queue: those of which its status topic has no record. They share
 * its partitions, delay topic and dead-letter topic with the tickets of tracked jobs.
 */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { ATTEMPTS_HEADER, DELAY_HEADER_PREFIX } from '../../protocol/delay-headers.ts';
import { type JobContent, trackingOf } from '../../protocol/job-tracking.ts';
import { JOB_STATES } from '../../protocol/messages/list-jobs.ts';
import { PRIORITIES, type QueueTopicNames, queueTopicNames } from '../names.ts';
import { foreignTopics, isForeign } from '../ownership.ts';
import type { JobStateCounts } from '../tracking/job-record-types.ts';
import type { JobState, JobStatus } from '../tracking/job-status.ts';
import type { TopicCounts } from '../tracking/status-topic.ts';
import { unsupported } from '../unsupported.ts';
import { countDeadLetters, listDeadLetters, removeDeadLetters } from './dead-letters.ts';
import { contentOf, type DelayEntry, delayedIdOf, delayPage, targetOf, textOf } from './delay-entries.ts';
import { deadLetterOf, jobPartitions, locate, Remover } from './job-control.ts';
import type { ListedJob } from './job-types.ts';
import { listJobs } from './jobs.ts';
import { batchesOf, filled, NO_JOBS, type Page, type Pages } from './pages.ts';
import { QueueSurvey } from './survey.ts';
import type { DeadLetter } from './types.ts';

/** The number of records that a count or a lookup reads at most. */
export const SCANNED_JOBS_MAX = 1_000;
const STATES: readonly JobState[] = ['waiting', 'running', 'retrying', 'delayed', 'failed'];
const DENIALS: readonly string[] = ['TOPIC_AUTHORIZATION_FAILED', 'GROUP_AUTHORIZATION_FAILED'];

/** It has one of `job`, `entry` and `letter`. `addedAt` is the time at which that was written. */
export interface PlainJob {
  readonly status: JobStatus;
  readonly content: JobContent;
  /** The topic in which the job runs. */
  readonly topic: string | undefined;
  readonly job?: ListedJob;
  readonly entry?: DelayEntry;
  readonly letter?: DeadLetter;
}

export const isDenied = (error: unknown): boolean =>
  error instanceof KafkaError && DENIALS.includes(error.code);

export class PlainJobs {
  readonly #calls: AdminCalls;
  readonly #queue: string;

  constructor(calls: AdminCalls, queue: string) {
    this.#calls = calls;
    this.#queue = queue;
  }

  /** The role `caller` may not read plain jobs. As with topics, a principal is shown only what it may read. */
  async ifReadable<T>(read: Promise<T>, otherwise: T): Promise<T> {
    try {
      return await read;
    } catch (error) {
      if (!isDenied(error)) throw error;
      this.#calls.cluster.warnOnce(
        `Counts, lists and lookups omit the jobs of ${this.#queue} that this principal may not read; grant it the role worker, or set allJobs to false`,
      );
      return otherwise;
    }
  }

  /** Lists the jobs by priority, partition and offset, or by due time. */
  pages(state: JobState): Pages<PlainJob> {
    return filled((limit, from) => this.#page(state, limit, from));
  }

  /** Leaders count tickets too. A few records are read to tell them apart, and otherwise the tracked jobs are subtracted. */
  async count({ counts, claimable, held, backlog, missed }: TopicCounts): Promise<JobStateCounts> {
    const records = await this.#countRecords(missed);
    const hasTickets = JOB_STATES.some((state) => counts[state] > claimable[state]);
    // A job in a long backoff is retrying, but its ticket is delayed. A prefetched job is waiting, but its ticket is running.
    const moved: Partial<JobStateCounts> = {
      delayed: counts.retrying - (records.retrying ?? 0),
      running: counts.waiting - held - (records.waiting ?? 0),
    };
    const countIn = async (state: JobState): Promise<number> => {
      const total = records[state] ?? 0;
      // The ticket of a deleted job stays until its handler has ended.
      if (total === 0 || (!hasTickets && (state !== 'running' || !backlog))) return total;
      const page =
        total > SCANNED_JOBS_MAX
          ? undefined
          : await this.ifReadable(this.#page(state, SCANNED_JOBS_MAX), undefined);
      if (page && page.next === undefined) return page.jobs.length;
      const tickets = counts[state] - (state === 'waiting' ? held : claimable[state]);
      return Math.max(0, total - tickets - Math.max(0, moved[state] ?? 0));
    };
    return Object.fromEntries(
      await Promise.all(JOB_STATES.map(async (state) => [state, await countIn(state)])),
    );
  }

  /** Only a waiting job whose id is not its position requires a scan, which ends after `scanMax` records. */
  async find(id: string, scanMax = SCANNED_JOBS_MAX): Promise<PlainJob | undefined> {
    const [calls, queue] = [this.#calls, this.#queue];
    const partitions = await jobPartitions(calls, queue).catch(unlessUnknown);
    if (!partitions) return undefined;
    const { job, entry } = await locate(calls, queue, partitions, id, scanMax, await this.#mayUse('delayed'));
    const letter = job || entry ? undefined : await deadLetterOf(calls, queue, id);
    if (letter && !(await this.#mayUse('dead'))) return undefined;
    const found = job ? this.#ofJob(job) : entry ? this.#ofEntry(entry) : letter && this.#ofLetter(letter);
    return found && this.#isPlain(found) ? found : undefined;
  }

  /** Yields the jobs that had entered a state by a time. */
  async *until(state: JobState, untilMs: number): AsyncGenerator<readonly PlainJob[]> {
    if (!STATES.includes(state)) return;
    const total = state === 'failed' ? undefined : ((await this.#countRecords())[state] ?? 0);
    const countMax = total ?? (await countDeadLetters(this.#calls, this.#queue));
    for await (const jobs of batchesOf(this.pages(state), countMax)) {
      if (Number.isFinite(untilMs) && jobs.some(({ entry }) => entry && !entry.timestamp))
        throw unsupported(FEATURE_LEVEL.allJobs, 'selecting delayed jobs by their age requires');
      yield jobs.filter(({ status }) => status.addedAt <= untilMs);
    }
  }

  /** Removes jobs, given in the order of their list. Returns those that had not started meanwhile. */
  async remove(jobs: readonly PlainJob[], reason: string): Promise<PlainJob[]> {
    const letters = jobs.flatMap(({ letter }) => letter ?? []);
    const purged = new Set<string>();
    const onRemoved = ({ position }: DeadLetter) => purged.add(position);
    if (letters.length > 0)
      await removeDeadLetters(this.#calls, this.#queue, 'purge', letters, { onRemoved });
    const partitions = new Map<string, ListedJob[]>();
    for (const job of jobs.flatMap(({ job }) => job ?? [])) {
      const key = `${job.topic}-${job.partition}`;
      if (!partitions.get(key)?.push(job)) partitions.set(key, [job]);
    }
    const remover = new Remover(this.#calls, this.#queue, reason);
    try {
      const gone = await Promise.all([
        remover.fromDelayTopic(jobs.flatMap(({ entry }) => entry ?? [])),
        ...Array.from(partitions.values(), (listed) => remover.fromQueue(listed)),
      ]);
      const removed = new Set<unknown>(gone.flat());
      return jobs.filter(({ job, entry, letter }) =>
        letter ? purged.has(letter.position) : removed.has(job ?? entry),
      );
    } finally {
      await remover.close();
    }
  }

  /** False if an unrelated topic has the name. */
  async #mayUse(role: 'delayed' | 'dead'): Promise<boolean> {
    return (await foreignTopics(this.#calls, this.#queue, [role])).length === 0;
  }

  /** With the owner's `missed`, the tickets that are not written yet count as records too. */
  #countRecords(missed?: TopicCounts['missed']): Promise<Partial<JobStateCounts>> {
    const queue = this.#queue;
    const names = queueTopicNames(queue);
    // A survey gives up early, but these counts must outlast a failover.
    return this.#calls.retry(async () => {
      const survey = await QueueSurvey.open(this.#calls, [queue]);
      const partitionsOf = (role: keyof QueueTopicNames) =>
        role !== 'normal' && isForeign(queue, survey.ownerOf(names[role]))
          ? []
          : survey.partitionsOf(names[role]);
      const [partitions, [delays], [dead]] = [
        PRIORITIES.flatMap(partitionsOf),
        partitionsOf('delayed'),
        partitionsOf('dead'),
      ];
      const [delayed, failed = 0, ...parts] = await Promise.all([
        delays && survey.count(delays, 'delays', { topic: delays.topic }),
        dead && this.ifReadable(survey.countDeadLetters(queue), 0),
        ...partitions.map((of) =>
          survey.count(of, 'partitions', { groupId: queue, topic: of.topic, partition: of.partition }),
        ),
      ]);
      const sum = (state: ListedJob['state']) => parts.reduce((total, part) => total + part[state], 0);
      const ends = partitions.map(({ topic, partition }, at) => ({
        topic,
        partition,
        endOffset: parts[at]?.endOffset ?? -1,
      }));
      if (delayed) ends.push({ topic: names.delayed, partition: 0, endOffset: delayed.endOffset });
      const unwritten = missed && (await survey.countMissed(queue, missed, ends));
      return {
        waiting: sum('waiting') + (unwritten?.waiting ?? 0),
        running: sum('running'),
        retrying: sum('retrying'),
        delayed: (delayed?.delayed ?? 0) + (unwritten?.delayed ?? 0),
        failed,
      };
    });
  }

  async #page(state: JobState, limit: number, from?: string): Promise<Page<PlainJob>> {
    const [calls, queue] = [this.#calls, this.#queue];
    const pageOf = (jobs: PlainJob[], next: string | undefined) => ({
      jobs: jobs.filter(this.#isPlain),
      next,
    });
    if (state === 'delayed' && (await this.#mayUse('delayed'))) {
      const { entries, next } = await delayPage(calls, queue, 'jobs', limit, from);
      return pageOf(entries.map(this.#ofEntry), next);
    }
    if (state === 'failed' && (await this.#mayUse('dead'))) {
      const { letters, next } = await listDeadLetters(calls, queue, { limit, from });
      return pageOf(letters.map(this.#ofLetter), next);
    }
    if (state !== 'waiting' && state !== 'running' && state !== 'retrying') return NO_JOBS;
    const page = await listJobs(calls, queue, { state, limit, from }).catch(unlessUnknown);
    return page ? pageOf(page.jobs.map(this.#ofJob), page.next) : NO_JOBS;
  }

  /** The child of another queue's flow has its record there, so it counts as plain here. */
  readonly #isPlain = ({ content }: PlainJob): boolean => trackingOf(content.headers)?.owner !== this.#queue;

  readonly #ofJob = (job: ListedJob): PlainJob => {
    const { id, state, attempts, timestamp: addedAt, topic } = job;
    return { status: { id, queue: this.#queue, state, attempts, addedAt }, content: job, topic, job };
  };

  readonly #ofEntry = (entry: DelayEntry): PlainJob => ({
    status: {
      id: delayedIdOf(entry),
      queue: this.#queue,
      state: 'delayed',
      attempts: Number(textOf(entry, ATTEMPTS_HEADER)) || 0,
      addedAt: entry.timestamp ?? 0,
      dueAt: entry.dueMs,
    },
    content: {
      ...contentOf(entry),
      headers: entry.headers.filter(({ key }) => !key.startsWith(DELAY_HEADER_PREFIX)),
    },
    topic: targetOf(entry),
    entry,
  });

  readonly #ofLetter = (letter: DeadLetter): PlainJob => {
    const { id, attempts, error, failedAtMs: finishedAt, source } = letter;
    return {
      status: { id, queue: this.#queue, state: 'failed', attempts, error, addedAt: finishedAt, finishedAt },
      content: letter,
      topic: source?.topic,
      letter,
    };
  };
}

const unlessUnknown = (error: unknown) => (isUnknownTopic(error) ? undefined : Promise.reject(error));
