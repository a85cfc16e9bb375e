/**
 * A caller learns that a job has failed before its dead letter is written. Calls on dead letters therefore first wait
 * for those that are on their way.
 */

import { type AdminCalls, BEST_EFFORT_TIMEOUT_MS, ignoreFailure } from '../../../core/client/admin/calls.ts';
import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import { throwIfAborted } from '../../../core/client/waiting.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import {
  type ListedShareRange,
  SHARE_RANGES_PER_REQUEST_MAX,
  SHARE_RECORD_STATES,
} from '../../protocol/messages/share-records.ts';
import { queueTopicNames } from '../names.ts';
import { jobPartitions } from './job-control.ts';
import { rangesOf } from './jobs.ts';
import { findTopic, offsetOf, partitionsOf } from './partition-reads.ts';
import { StoredJobs } from './stored-jobs.ts';

const POLL_MS = 20;
/** The workers of older failures have rejected their tickets by now, so the partitions show those. */
const NEWEST_FAILURES = 20;

/** Gives up after a short time, and skips what it may not read, so that the existing dead letters stay usable. */
export async function awaitPendingLetters(calls: AdminCalls, queue: string): Promise<void> {
  await calls
    .run({ timeoutMs: BEST_EFFORT_TIMEOUT_MS }, async (limited) => {
      for (const step of [awaitReported, awaitRejected, awaitMarkers])
        await step(limited, queue).catch(ignoreFailure);
    })
    .catch(ignoreFailure);
}

/** A worker reports the failure of a tracked job before it rejects the ticket. Without a ticket, the owner writes the letter. */
async function awaitReported(calls: AdminCalls, owner: string): Promise<void> {
  const stored = new StoredJobs(calls, owner);
  const { counts, claimable } = (await stored.count()) ?? {};
  if (counts?.failed === claimable?.failed) return;
  const { jobs } = await stored.ticketed('failed', true)(NEWEST_FAILURES, undefined);
  await Promise.all(
    jobs.map(async ({ id, queue, tracking }) => {
      if (tracking.isUnsent)
        await until(calls, async () => !(await stored.topic.byToken(id, tracking.token))?.tracking.isUnsent);
      else if (tracking.isDead && tracking.offset >= 0)
        await awaitFinished(calls, queue, tracking, tracking.offset);
    }),
  );
}

/** A rejected record has neither a holder nor a backoff. It is listed as retrying, and as running during its transaction. */
const mayBeRejected = ({ state, memberId, retryAtMs }: ListedShareRange): boolean =>
  SHARE_RECORD_STATES[state] !== 'waiting' && memberId === null && retryAtMs < 0;

async function awaitRejected(calls: AdminCalls, queue: string): Promise<void> {
  const awaitIn = async (of: TopicPartition): Promise<void> => {
    for (const state of ['retrying', 'running'] as const) {
      const ranges = await rangesOf(calls, queue, of, 0, state, SHARE_RANGES_PER_REQUEST_MAX);
      const last = ranges.findLast(mayBeRejected);
      // A job in its worker's transaction looks the same, but runs again after an abort.
      if (last) await awaitFinished(calls, queue, of, last.lastOffset, mayBeRejected);
    }
  };
  await Promise.all((await jobPartitions(calls, queue)).map(awaitIn));
}

/** A committed transaction becomes visible in the dead-letter topic only with its marker. */
async function awaitMarkers(calls: AdminCalls, queue: string): Promise<void> {
  for (const of of partitionsOf(await findTopic(calls, queueTopicNames(queue).dead))) {
    const end = await offsetOf(calls, of, 'end');
    await until(calls, async () => (await offsetOf(calls, of, 'stable')) >= end);
  }
}

const awaitFinished = (
  calls: AdminCalls,
  queue: string,
  of: TopicPartition,
  offset: number,
  isPending: (range: ListedShareRange) => boolean = () => true,
): Promise<void> =>
  until(calls, async () => {
    const [range] = await rangesOf(calls, queue, of, offset, undefined, 1);
    return range?.firstOffset !== offset || !isPending(range);
  });

async function until(calls: AdminCalls, isDone: () => Promise<boolean>): Promise<void> {
  while (!(await isDone())) {
    await sleep(calls.cluster.runtime.realTime.timers, POLL_MS);
    throwIfAborted(calls.signal);
  }
}
