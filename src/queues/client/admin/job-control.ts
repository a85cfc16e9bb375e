/** Finds and cancels single jobs wherever they are, and pauses and drains whole queues. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { alterConfigs } from '../../../core/client/admin/configs.ts';
import { check, object, ofType } from '../../../core/client/option-rules.ts';
import { Producer } from '../../../core/client/producer/producer.ts';
import { CALL_RULES } from '../../../core/client/waiting.ts';
import { jsonSafe } from '../../../core/platform/text/json-safe.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { uuidFrom } from '../../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import {
  DELAY_HEADER_PREFIX,
  JOB_ID_HEADER,
  REPLY_ERROR_HEADER,
  REPLY_ID_HEADER,
} from '../../protocol/delay-headers.ts';
import { type JobContent, trackingOf, trackingText } from '../../protocol/job-tracking.ts';
import { HELD_JOBS, JOB_COMMAND, JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import { wasIgnored } from '../adding/ignored.ts';
import { lookupId, withoutTracking } from '../adding/job-options.ts';
import { checkQueueName, queueTopicNames } from '../names.ts';
import {
  hasStatusTopic,
  isClaimable,
  isFinal,
  StatusTopic,
  type StoredStatus,
} from '../tracking/status-topic.ts';
import { explainUnknownConfig } from '../unsupported.ts';
import { listDeadLetters } from './dead-letters.ts';
import { contentOf, type DelayEntry, delayEntries, delayedIdOf, targetOf } from './delay-entries.ts';
import type { DrainedJobs, DrainOptions, FoundJob } from './job-control-types.ts';
import type { ListedJob } from './job-types.ts';
import { discardJobs, jobsIn, spanEndOf } from './jobs.ts';
import { findTopic, jobTopics, offsetOf, type PartitionRef, partitionsOf } from './partition-reads.ts';
import type { DeadLetter } from './types.ts';

const DRAIN_OPTIONS = object({ ...CALL_RULES, delayed: ofType('boolean') });
const POSITION = /^(.+)-(\d{1,9})-(\d{1,15})$/;
const BATCH_JOBS = 1_000;
const BATCH_BYTES = 16 * 2 ** 20;

export async function setQueuePaused(calls: AdminCalls, queue: string, isPaused: boolean): Promise<void> {
  await jobPartitions(calls, queue);
  await calls
    .change(undefined, (attempt) =>
      alterConfigs(calls.cluster, { group: queue }, { 'share.paused': isPaused || null }, attempt),
    )
    .catch((error) =>
      Promise.reject(explainUnknownConfig(FEATURE_LEVEL.jobLeases, 'pausing a queue requires', error)),
    );
}

export async function findJob(calls: AdminCalls, queue: string, id: string): Promise<FoundJob | undefined> {
  const partitions = await jobPartitions(calls, queue);
  const [found] = await new StatusTopic(calls, queue).read([lookupId(id)]);
  if (!found) {
    const { job, entry } = await locate(calls, queue, partitions, id);
    if (job) return { id, state: job.state, job };
    if (entry) return { id, state: 'delayed', delayedUntil: entry.dueMs, delayedJob: contentOf(entry) };
    const deadLetter = await deadLetterOf(calls, queue, id);
    return deadLetter && { id, state: 'failed', deadLetter };
  }
  const { tracking, serializedResult: _, ...status } = found.status;
  const { state, dueAt } = status;
  const of = partitions.find(
    ({ topic, partition }) => topic === tracking.topic && partition === tracking.partition,
  );
  const job = of && !isFinal(status) ? await jobAt(calls, queue, of, tracking.offset) : undefined;
  const deadLetter =
    state === 'failed' && !isClaimable(found.status)
      ? await deadLetterOf(calls, status.queue, id)
      : undefined;
  return {
    id,
    state,
    status: jsonSafe(status),
    ...(job && { job }),
    ...(dueAt !== undefined && { delayedUntil: dueAt }),
    ...(deadLetter && { deadLetter }),
  };
}

export async function cancelJob(calls: AdminCalls, queue: string, id: string): Promise<boolean> {
  checkQueueName(queue);
  return (await cancelTracked(calls, queue, lookupId(id))) || (await cancelUntracked(calls, queue, id));
}

async function cancelTracked(calls: AdminCalls, owner: string, id: string): Promise<boolean> {
  if (id.startsWith('odradek.') || !(await hasStatusTopic(calls, owner))) return false;
  const command = { type: JOB_COMMAND.cancel, id, token: uuidFrom(calls.cluster.runtime.random.bytes(16)) };
  return (await new StatusTopic(calls, owner).send(command)).verdict === JOB_VERDICT.applied;
}

/** Searches the queue for a job, and removes it unless it is running. */
export async function cancelUntracked(
  calls: AdminCalls,
  queue: string,
  id: string,
  scanMax?: number,
): Promise<boolean> {
  const { job, entry } = await locate(calls, queue, await jobPartitions(calls, queue), id, scanMax);
  // The queue of a flow's root owns its children, and can also cancel a running one.
  const { owner = queue } = trackingOf(job?.headers ?? []) ?? {};
  if (owner !== queue && (await cancelTracked(calls, owner, id))) return true;
  const remover = new Remover(calls, queue, 'the job was cancelled');
  try {
    return (
      (job ? await remover.fromQueue([job]) : await remover.fromDelayTopic(entry ? [entry] : [])).length > 0
    );
  } finally {
    await remover.close();
  }
}

export async function drainQueue(
  calls: AdminCalls,
  queue: string,
  options: DrainOptions,
): Promise<DrainedJobs> {
  check('drain', DRAIN_OPTIONS, options);
  checkQueueName(queue);
  let count = (await hasStatusTopic(calls, queue)) ? await drainHeld(calls, queue, options) : 0;
  const remover = new Remover(calls, queue, 'the queue was drained');
  try {
    // The delay topic comes first, because its jobs move to the queue. Those that are due count as waiting.
    const nowMs = calls.cluster.runtime.clock.wallMs();
    // A job without a delay is due at its timestamp, which may be ahead of this clock.
    const isKept = ({ dueMs, timestamp }: DelayEntry) =>
      !options.delayed && dueMs > nowMs && dueMs !== timestamp;
    const remove = async (wanted: 'jobs' | 'retries') => {
      const isEnd = (entry: DelayEntry) => wanted === 'jobs' && isKept(entry);
      for await (const entries of inBatches(delayEntries(calls, queue, wanted), isEnd))
        count += (await remover.fromDelayTopic(entries)).length;
    };
    if (!options.delayed) await remove('retries');
    await remove('jobs');
    for (const of of await jobPartitions(calls, queue)) {
      // The end is fixed first, so that a drain terminates although producers keep adding jobs.
      const end = await offsetOf(calls, of, 'end');
      await remover.untilStable(of, end);
      for await (const jobs of inBatches(
        jobsIn(calls, queue, of, 0, undefined),
        ({ offset }) => offset >= end,
      ))
        count += (await remover.fromQueue(jobs)).length;
    }
    // Jobs may have begun a long backoff meanwhile.
    await remove('retries');
  } finally {
    await remover.close();
  }
  return { count };
}

/** Removes the tracked jobs that wait without a ticket, and waits until the tickets of the others are in the queue. */
async function drainHeld(calls: AdminCalls, queue: string, { delayed }: DrainOptions): Promise<number> {
  const owner = new StatusTopic(calls, queue);
  const { held = 0, claimable } = (await owner.countIfSupported()) ?? {};
  let count = await owner.clean(HELD_JOBS, 0, held);
  if (delayed && claimable) count += await owner.cleanClaimable('delayed', claimable.delayed);
  await owner.flush();
  return count;
}

/** Removes jobs, and informs whatever waits for them: the status of a tracked job, and the caller of a request. */
export class Remover {
  readonly #calls: AdminCalls;
  readonly #queue: string;
  readonly #reason: string;
  readonly #producer: Producer;
  readonly #statusTopics = new Map<string, Promise<StatusTopic | undefined>>();

  constructor(calls: AdminCalls, queue: string, reason: string) {
    this.#calls = calls;
    this.#queue = queue;
    this.#reason = reason;
    this.#producer = new Producer(calls.cluster, { lingerMs: 0, batchBytes: 16_384 });
  }

  /** Waits briefly for the transactions below `end`, which may be moving due jobs into the partition. */
  async untilStable(of: PartitionRef, end: number): Promise<void> {
    const calls = this.#calls;
    const deadlineMs = calls.cluster.runtime.clock.monotonicMs() + 1_000;
    const attempt = async () => {
      if ((await offsetOf(calls, of, 'stable')) < end) throw new KafkaError('OFFSET_NOT_AVAILABLE');
    };
    // The jobs of a transaction that stays open have not been added yet.
    await calls.cluster.retry(deadlineMs, attempt, calls.signal).catch(() => {});
  }

  /** Removes jobs of one partition, given in offset order, and returns those that were not running. */
  async fromQueue(listed: readonly ListedJob[]): Promise<ListedJob[]> {
    const idle = listed.filter(({ state }) => state !== 'running');
    const verdicts = await Promise.all(idle.map((job) => this.#cancelTracked(job)));
    const jobs = idle.filter((_, at) => verdicts[at] !== JOB_VERDICT.busy);
    const ranges: { firstOffset: number; lastOffset: number }[] = [];
    for (const job of jobs) {
      const last = ranges.at(-1);
      if (last?.lastOffset === job.offset - 1) last.lastOffset = spanEndOf(job);
      else ranges.push({ firstOffset: job.offset, lastOffset: spanEndOf(job) });
    }
    const discarded = jobs[0] ? await discardJobs(this.#calls, this.#queue, jobs[0], ranges) : [];
    const isDiscarded = ({ offset }: ListedJob) =>
      discarded.some(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset);
    const removed = idle.filter((job, at) => verdicts[at] === JOB_VERDICT.applied || isDiscarded(job));
    await Promise.all(removed.map(({ headers }) => this.#reply(headers)));
    return removed;
  }

  /** Returns the entries that had not left the delay topic yet. */
  async fromDelayTopic(entries: readonly DelayEntry[]): Promise<DelayEntry[]> {
    const topic = queueTopicNames(this.#queue).delayed;
    const removed = entries.map(async (entry) => {
      const { key, headers } = entry;
      const job = { topic: targetOf(entry) ?? this.#queue, partition: -1, offset: -1, attempts: 0, headers };
      if ((await this.#cancelTracked(job)) === JOB_VERDICT.applied) return true;
      const ignored = wasIgnored(
        await this.#producer.send({ topic, partition: 0, key, value: null }, { signal: this.#calls.signal }),
      );
      if (!ignored) await this.#reply(headers);
      return !ignored;
    });
    const outcomes = await Promise.all(removed);
    return entries.filter((_, at) => outcomes[at]);
  }

  close(): Promise<void> {
    return this.#producer.close();
  }

  /** The status changes first. Otherwise a crash in between would make the job look completed. */
  async #cancelTracked(job: Pick<ListedJob, 'topic' | 'partition' | 'offset' | 'attempts' | 'headers'>) {
    const { topic, partition, offset, attempts: attempt, headers } = job;
    const tracking = trackingOf(headers);
    const id = tracking && headerOf(headers, JOB_ID_HEADER);
    if (!tracking || !id) return undefined;
    const { owner, token } = tracking;
    const finding =
      this.#statusTopics.get(owner) ??
      hasStatusTopic(this.#calls, owner).then((exists) =>
        exists ? new StatusTopic(this.#calls, owner) : undefined,
      );
    this.#statusTopics.set(owner, finding);
    const command = {
      type: JOB_COMMAND.drain,
      id: readUtf8(id),
      token,
      topic,
      partition,
      offset,
      attempt,
      tracking: trackingText(tracking),
      text: this.#reason,
    };
    return (await (await finding)?.send(command))?.verdict;
  }

  async #reply(headers: readonly RecordHeader[]): Promise<void> {
    const key = headerOf(headers, REPLY_ID_HEADER);
    const topic = queueTopicNames(this.#queue).replies;
    if (!key || !(this.#calls.cluster.metadata.topic(topic) ?? (await findTopic(this.#calls, topic)))) return;
    await this.#producer.send({
      topic,
      partition: 0,
      key,
      value: null,
      headers: { [REPLY_ERROR_HEADER]: this.#reason },
    });
  }
}

const headerOf = (headers: readonly RecordHeader[], name: string): Uint8Array | null | undefined =>
  headers.findLast(({ key }) => key === name)?.value;

/** Returns the partitions that hold a queue's jobs, highest priority first. */
export async function jobPartitions(calls: AdminCalls, queue: string): Promise<PartitionRef[]> {
  checkQueueName(queue);
  const topics = await jobTopics(calls, queue);
  if (!topics.some((topic) => topic?.name === queue))
    throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no queue "${queue}"`);
  return topics.flatMap(partitionsOf);
}

/** Finds an unfinished job without a status. Unless it is delayed or its id is its position, that scans the queue. */
export async function locate(
  calls: AdminCalls,
  queue: string,
  partitions: readonly PartitionRef[],
  id: string,
  scanMax = Number.POSITIVE_INFINITY,
  hasDelays = true,
): Promise<{ readonly job?: ListedJob; readonly entry?: DelayEntry }> {
  const [, topic, partition, offset] = POSITION.exec(id) ?? [];
  const named = partitions.find((of) => of.topic === topic && of.partition === Number(partition));
  const job = named && (await jobAt(calls, queue, named, Number(offset)));
  if (job?.id === id) return { job };
  let scanned = 0;
  const giveUp = () => {
    if (calls.cluster.runtime.allJobs)
      calls.cluster.warnOnce(
        `A search by id has stopped after ${scanMax} jobs of ${queue}, so a job that is not tracked may exist although it was not found; use admin.findJob or admin.cancelJob, which search all, or add such jobs with a jobId`,
      );
    return {};
  };
  for await (const entry of hasDelays ? delayEntries(calls, queue, 'jobs', id) : []) {
    if (delayedIdOf(entry) === id || readUtf8(headerOf(entry.headers, JOB_ID_HEADER) ?? entry.key) === id)
      return { entry };
    if (++scanned >= scanMax) return giveUp();
  }
  // A job returns from a long backoff, or from the dead letters, to the end of its own partition.
  for (const of of named ? [named] : partitions)
    for await (const each of jobsIn(calls, queue, of, named ? Number(offset) : 0, undefined)) {
      if (each.id === id) return { job: each };
      if (++scanned >= scanMax) return giveUp();
    }
  return {};
}

async function jobAt(
  calls: AdminCalls,
  queue: string,
  of: PartitionRef,
  offset: number,
): Promise<ListedJob | undefined> {
  for await (const job of jobsIn(calls, queue, of, offset, undefined))
    return job.offset === offset ? job : undefined;
  return undefined;
}

/** Returns the job at the position that its id names, unless it has finished or moved. */
export async function plainJobAt(
  calls: AdminCalls,
  queue: string,
  id: string,
): Promise<ListedJob | undefined> {
  const [, topic = '', partition, offset] = POSITION.exec(id) ?? [];
  const of = partitionsOf(await findTopic(calls, topic))[Number(partition)];
  const job = of && (await jobAt(calls, queue, of, Number(offset)));
  return job?.id === id ? job : undefined;
}

/** True if a failed job's dead letter has yet to be written, by its owner or from its ticket. */
export async function awaitsDeadLetter(
  calls: AdminCalls,
  { queue, tracking }: StoredStatus,
): Promise<boolean> {
  const of = partitionsOf(await findTopic(calls, tracking.topic))[tracking.partition];
  return (
    tracking.isUnsent === true ||
    (of !== undefined && (await jobAt(calls, queue, of, tracking.offset)) !== undefined)
  );
}

/** Reads the content of a tracked job from its ticket or dead letter. A search for those ends after `scanMax` records. */
export async function ticketContentOf(
  calls: AdminCalls,
  { id, queue, state, tracking }: StoredStatus,
  scanMax: number,
): Promise<JobContent | undefined> {
  const own = ({ key, value, headers }: JobContent) => ({
    key,
    value,
    headers: withoutTracking(headers).filter((header) => !header.key.startsWith(DELAY_HEADER_PREFIX)),
  });
  const isTicket = ({ headers }: Pick<JobContent, 'headers'>) =>
    trackingOf(headers)?.token === tracking.token;
  if (state === 'completed' || state === 'cancelled') return undefined;
  if (state === 'failed') {
    if (scanMax === 0) return undefined;
    const letter = Number.isFinite(scanMax)
      ? (await listDeadLetters(calls, queue, { limit: scanMax })).letters.findLast(isTicket)
      : await deadLetterOf(calls, queue, id, tracking.token);
    return letter && own(letter);
  }
  if (tracking.offset >= 0) {
    const of = partitionsOf(await findTopic(calls, tracking.topic))[tracking.partition];
    const job = of && (await jobAt(calls, queue, of, tracking.offset));
    return job && isTicket(job) ? own(job) : undefined;
  }
  if (scanMax === 0 || state === 'waiting-children') return undefined;
  const { job, entry } = await locate(calls, queue, await jobPartitions(calls, queue), id, scanMax);
  const ticket = job ?? (entry && { ...contentOf(entry), headers: entry.headers });
  return ticket && isTicket(ticket) ? own(ticket) : undefined;
}

/** Returns the newest dead letter with this id, or that of one tracked job. */
export async function deadLetterOf(
  calls: AdminCalls,
  queue: string,
  id: string,
  token?: string,
): Promise<DeadLetter | undefined> {
  let [letter, from]: [DeadLetter | undefined, string | undefined] = [undefined, undefined];
  do {
    const { letters, next } = await listDeadLetters(calls, queue, { ids: [id], from });
    letter =
      letters.findLast(({ headers }) => token === undefined || trackingOf(headers)?.token === token) ??
      letter;
    from = next;
  } while (from !== undefined);
  return letter;
}

/** Groups the items up to the first for which `isEnd` is true. */
async function* inBatches<T extends { readonly value: Uint8Array | null }>(
  items: AsyncIterable<T>,
  isEnd: (item: T) => boolean,
): AsyncGenerator<T[]> {
  let [batch, bytes]: [T[], number] = [[], 0];
  for await (const item of items) {
    if (isEnd(item)) break;
    bytes += item.value?.length ?? 0;
    if (batch.push(item) < BATCH_JOBS && bytes < BATCH_BYTES) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}
