/** Lists and discards the jobs that have entered a queue. Their states come from the partition leaders. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { only } from '../../../core/client/admin/retry.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { check, checkedLater, integer, object, oneOf, shown } from '../../../core/client/option-rules.ts';
import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import { CALL_RULES } from '../../../core/client/waiting.ts';
import { firstIndex } from '../../../core/platform/binary-search.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { ATTEMPTS_HEADER, JOB_ID_HEADER, positionalJobId } from '../../protocol/delay-headers.ts';
import {
  DiscardShareRecords,
  type ListedShareRange,
  ListShareRecords,
  SHARE_RANGES_PER_REQUEST_MAX,
  SHARE_RECORD_STATES,
} from '../../protocol/messages/share-records.ts';
import { checkQueueName, PRIORITIES, queueTopicNames } from '../names.ts';
import { foreignTopics } from '../ownership.ts';
import type { JobPage, ListedJob, ListedJobState, ListJobsOptions } from './job-types.ts';
import { findTopic, type PartitionRef, partitionsOf, readCommitted } from './partition-reads.ts';

const lenientDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
const PAGE_BYTES_MAX = 16 * 2 ** 20;
export const LIST_OPTIONS = object({
  ...CALL_RULES,
  state: oneOf(...SHARE_RECORD_STATES),
  limit: integer(1, 1_000),
  from: checkedLater,
});

type Offsets = { readonly firstOffset: number; readonly lastOffset: number };

const spanEnds = new WeakMap<ListedJob, number>();

/**
 * Returns the last offset of the transaction markers and aborted records that follow a job of `jobsIn`, or else its own.
 * They must be discarded with it: the leader would count them as waiting, and keep a range for each.
 */
export const spanEndOf = (job: ListedJob): number => spanEnds.get(job) ?? job.offset;

export async function listJobs(
  calls: AdminCalls,
  queue: string,
  options: ListJobsOptions = {},
): Promise<JobPage> {
  checkQueueName(queue);
  check('listJobs', LIST_OPTIONS, options);
  const { limit = 100, from = '0:0:0' } = options;
  const start = /^(\d):(\d{1,9}):(\d{1,15})$/.exec(from)?.slice(1).map(Number) as
    | [number, number, number]
    | undefined;
  if (start === undefined)
    throw new ClientError('INVALID_CONFIG', `listJobs: from must be the next of a page, not ${shown(from)}`);
  const names = queueTopicNames(queue);
  const topics = await Promise.all(PRIORITIES.map((priority) => findTopic(calls, names[priority])));
  if (!topics.some((topic) => topic?.name === queue))
    throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no queue "${queue}"`);
  const others = PRIORITIES.filter((priority, rank) => priority !== 'normal' && topics[rank]);
  const foreign = others.length > 0 ? await foreignTopics(calls, queue, others) : [];
  const jobs: ListedJob[] = [];
  let bytes = 0;
  for (const [rank, topic] of topics.entries())
    for (const of of partitionsOf(topic)) {
      const order = rank - start[0] || of.partition - start[1];
      if (order < 0 || foreign.some(({ role }) => names[role] === of.topic)) continue;
      for await (const job of jobsIn(calls, queue, of, order === 0 ? start[2] : 0, options.state)) {
        if (jobs.length >= limit || bytes >= PAGE_BYTES_MAX)
          return { jobs, next: `${rank}:${of.partition}:${job.offset}` };
        jobs.push(job);
        bytes += job.value?.length ?? 0;
      }
    }
  return { jobs, next: undefined };
}

/**
 * Finishes the jobs at these ascending offsets that wait for a worker or a backoff, and returns their offsets. After
 * a retry, the result lacks the jobs that the failed request had finished.
 */
export async function discardJobs(
  calls: AdminCalls,
  groupId: string,
  { topic, partition }: TopicPartition,
  ranges: readonly Offsets[],
): Promise<Offsets[]> {
  const discarded: Offsets[][] = [];
  for (let at = 0; at < ranges.length; at += SHARE_RANGES_PER_REQUEST_MAX) {
    const request = {
      groupId,
      topic,
      partition,
      ranges: ranges.slice(at, at + SHARE_RANGES_PER_REQUEST_MAX),
    };
    const responses = await calls.sendToLeaders([{ topic, partition }], (_, { leaderId }, attempt) =>
      calls.cluster.send(leaderId ?? -1, DiscardShareRecords, request, attempt),
    );
    discarded.push(only(responses).discarded);
  }
  return discarded.flat();
}

export async function rangesOf(
  calls: AdminCalls,
  groupId: string,
  { topic, partition }: TopicPartition,
  fromOffset: number,
  wanted: ListJobsOptions['state'],
  rangesMax: number,
): Promise<ListedShareRange[]> {
  const state = wanted === undefined ? -1 : SHARE_RECORD_STATES.indexOf(wanted);
  const responses = await calls.sendToLeaders([{ topic, partition }], (_, { leaderId }) =>
    calls.cluster.send(leaderId ?? -1, ListShareRecords, {
      groupId,
      topic,
      partition,
      fromOffset,
      state,
      rangesMax,
    }),
  );
  return only(responses).ranges;
}

/** Yields the unfinished jobs that have a state, or whose range passes a test. */
export async function* jobsIn(
  calls: AdminCalls,
  queue: string,
  of: PartitionRef,
  fromOffset: number,
  wanted: ListJobsOptions['state'] | ((range: ListedShareRange) => boolean),
): AsyncGenerator<ListedJob> {
  const state = typeof wanted === 'function' ? undefined : wanted;
  for (let offset = fromOffset, hasMore = true; hasMore;) {
    const listed = await rangesOf(calls, queue, of, offset, state, SHARE_RANGES_PER_REQUEST_MAX);
    const ranges = typeof wanted === 'function' ? listed.filter(wanted) : listed;
    const rangeFrom = (at: number) => ranges[firstIndex(ranges, ({ lastOffset }) => lastOffset >= at)];
    const skip = (at: number) => Math.max(at, rangeFrom(at)?.firstOffset ?? Number.POSITIVE_INFINITY);
    offset = (listed.at(-1)?.lastOffset ?? -1) + 1;
    hasMore = listed.length === SHARE_RANGES_PER_REQUEST_MAX;
    const ended = (job: ListedJob, nextOffset: number) => {
      const end = Math.min(nextOffset - 1, (rangeFrom(job.offset) as ListedShareRange).lastOffset);
      if (end > job.offset) spanEnds.set(job, end);
      return job;
    };
    let previous: ListedJob | undefined;
    for await (const record of readCommitted(calls, of, offset, skip)) {
      if (previous) yield ended(previous, record.offset);
      previous = jobOf(of, record, stateOf(rangeFrom(record.offset) as ListedShareRange));
    }
    if (previous) yield ended(previous, offset);
  }
}

const stateOf = (range: ListedShareRange): ListedJobState => ({
  state: SHARE_RECORD_STATES[range.state] ?? 'waiting',
  attempts: range.deliveryCount,
  worker: range.memberId,
  runningMs: range.runningMs < 0 ? null : range.runningMs,
  retryAtMs: range.retryAtMs < 0 ? null : range.retryAtMs,
});

function jobOf({ topic, partition }: TopicPartition, record: RecordData, state: ListedJobState): ListedJob {
  const { offset, timestamp } = record;
  const text = (name: string) => {
    const value = record.headers.findLast(({ key }) => key === name)?.value;
    return value ? lenientDecoder.decode(value) : undefined;
  };
  // The bytes are copied, so that one job does not keep a whole response in memory.
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  return {
    id: text(JOB_ID_HEADER) ?? positionalJobId(topic, partition, offset),
    ...state,
    // The leader counts the attempts before a long backoff only once it has read the record.
    attempts: Math.max(state.attempts, Number(text(ATTEMPTS_HEADER)) || 0),
    topic,
    partition,
    offset,
    timestamp,
    key: copy(record.key),
    value: copy(record.value),
    headers: record.headers.map(({ key, value }) => ({ key, value: copy(value) })),
  };
}
