/**
 * Finds and removes untracked jobs that wait for a retry, by id. Such a job is in its partition or in the delay
 * topic, and can move from the first to the second at any time. No search reads waiting jobs or other delayed ones.
 */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { Metadata } from '../../../core/protocol/messages/metadata.ts';
import { retryKeyOf } from '../../protocol/delay-headers.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import { type ListedShareRange, SHARE_RECORD_STATES } from '../../protocol/messages/share-records.ts';
import { PRIORITIES, queueTopicNames } from '../names.ts';
import { isForeign } from '../ownership.ts';
import { type DelayEntry, delayedIdOf, isRetry, retriesWithIds } from './delay-entries.ts';
import { Remover } from './job-control.ts';
import type { ListedJob } from './job-types.ts';
import { jobsIn } from './jobs.ts';

/** The time for which a removal follows a job that is being moved. */
const MOVE_WAIT_MS = 2_000;

export interface Retry {
  readonly id: string;
  /** The key that the job has or would have in the delay topic. It tells jobs with the same id apart. */
  readonly key: string;
  readonly job?: ListedJob;
  readonly entry?: DelayEntry;
}

/** A job that a transaction is moving is listed as running, without a worker. */
const isInBackoff = ({ retryAtMs, memberId, state }: ListedShareRange): boolean =>
  retryAtMs >= 0 || (SHARE_RECORD_STATES[state] === 'running' && memberId === null);

export async function findRetries(
  calls: AdminCalls,
  queue: string,
  ids: ReadonlySet<string>,
): Promise<Retry[]> {
  const { delayed, ...names } = queueTopicNames(queue);
  const topics = await ownTopics(calls, queue, [...PRIORITIES.map((priority) => names[priority]), delayed]);
  const partitions = topics
    .filter(({ name }) => name !== delayed)
    .flatMap(({ name, topicId, partitions }) =>
      partitions.map(({ partitionIndex }) => ({ topic: name as string, topicId, partition: partitionIndex })),
    );
  const found = new Map<string, Retry>();
  await Promise.all(
    partitions.map(async (of) => {
      for await (const job of jobsIn(calls, queue, of, 0, isInBackoff)) {
        const key = retryKeyOf(of.topicId, of.partition, job.offset);
        if (ids.has(job.id) && !trackingOf(job.headers)) found.set(key, { id: job.id, key, job });
      }
    }),
  );
  const hasDelays = topics.some(({ name }) => name === delayed);
  for await (const entry of hasDelays ? retriesWithIds(calls, delayed, [...ids]) : []) {
    const [id, key] = [delayedIdOf(entry), readUtf8(entry.key)];
    if (isRetry(entry) && !trackingOf(entry.headers)) found.set(key, { id, key, entry });
  }
  return [...found.values()];
}

/** Looks the topics up with one request, because every `replace` waits for it. Omits missing and unrelated ones. */
async function ownTopics(calls: AdminCalls, queue: string, names: readonly string[]) {
  const request = {
    topics: names.map((name) => ({ topicId: ZERO_UUID, name })),
    allowAutoTopicCreation: false,
  };
  const { topics } = await calls.retry(() => calls.cluster.sendHedged(Metadata, request));
  return topics.filter(
    ({ name, partitions, queue: owner }) =>
      partitions.length > 0 && (name === queue || !isForeign(queue, owner)),
  );
}

/** Removes those of the jobs that still wait for their retry, and returns true if there were any. */
export async function removeRetries(
  calls: AdminCalls,
  queue: string,
  retries: readonly Retry[],
  reason: string,
): Promise<boolean> {
  if (retries.length === 0) return false;
  const remover = new Remover(calls, queue, reason);
  const left = new Set(retries.map(({ key }) => key));
  const ids = new Set(retries.map(({ id }) => id));
  const deadlineMs = calls.cluster.runtime.clock.monotonicMs() + MOVE_WAIT_MS;
  try {
    await calls.retry(async (attempt) => {
      const current = attempt.number === 0 ? retries : await findRetries(calls, queue, ids);
      for (const { key, job, entry } of current.filter(({ key }) => left.has(key)))
        if (
          (await (job ? remover.fromQueue([job]) : remover.fromDelayTopic(entry ? [entry] : []))).length > 0
        )
          left.delete(key);
      // A job that stays in a transaction for longer is being acknowledged by a worker.
      if (current.some(({ key }) => left.has(key)) && calls.cluster.runtime.clock.monotonicMs() < deadlineMs)
        throw new KafkaError('OFFSET_NOT_AVAILABLE', 'the job is being moved');
    });
  } finally {
    await remover.close();
  }
  return left.size < retries.length;
}
