/**
 * Reads from single partitions, one request at a time. A consumer would prefetch and keep polling, which is
 * wasteful for one page of dead letters.
 */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { check, isUnknownTopic, only } from '../../../core/client/admin/retry.ts';
import { describeTopics } from '../../../core/client/admin/topics.ts';
import type { DescribeOptions, TopicDescription } from '../../../core/client/admin/types.ts';
import { continues } from '../../../core/client/cluster/lineage.ts';
import type { PartitionMetadata } from '../../../core/client/cluster/metadata-cache.ts';
import type { Attempt } from '../../../core/client/cluster/rpc.ts';
import {
  EARLIEST_TIMESTAMP,
  LATEST_TIMESTAMP,
  listOffset,
} from '../../../core/client/consumer/offset-resolver.ts';
import { ISOLATION } from '../../../core/client/consumer/options.ts';
import type { TopicPartition } from '../../../core/client/topic-partition.ts';
import { loadCodec } from '../../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { Fetch } from '../../../core/protocol/messages/fetch.ts';
import { AbortedBatches } from '../../../core/protocol/reading/aborted-batches.ts';
import { fetchRequest } from '../../../core/protocol/reading/read-requests.ts';
import { verifyFetched } from '../../../core/protocol/reading/verify-fetched.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../../core/protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { PRIORITIES, queueTopicNames } from '../names.ts';
import { foreignTopics } from '../ownership.ts';

const FETCH_BYTES = 256 * 1024;

/** The topic id ensures that offsets are never applied to a recreated topic. */
export interface PartitionRef extends TopicPartition {
  readonly topicId: string;
}

/** Returns undefined if the topic does not exist. */
export async function findTopic(
  calls: AdminCalls,
  name: string,
  options?: DescribeOptions,
): Promise<TopicDescription | undefined> {
  try {
    return only(await describeTopics(calls, [name], options));
  } catch (error) {
    if (isUnknownTopic(error)) return undefined;
    throw error;
  }
}

/** Looks up the topics that hold a queue's jobs, highest priority first. A missing topic is undefined. */
export async function jobTopics(calls: AdminCalls, queue: string): Promise<(TopicDescription | undefined)[]> {
  const names = queueTopicNames(queue);
  const foreign = await foreignTopics(calls, queue, ['high', 'low']);
  const own = PRIORITIES.filter((priority) => !foreign.some(({ role }) => role === priority));
  return await Promise.all(own.map((priority) => findTopic(calls, names[priority])));
}

export const partitionsOf = (topic: TopicDescription | undefined): PartitionRef[] =>
  topic?.partitions.map(({ partition }) => ({ topic: topic.name, topicId: topic.topicId, partition })) ?? [];

/** Sends a request to the leader of a partition, with retries. After a planned switch, `send` gets the topic's new id. */
export async function atLeader<T>(
  calls: AdminCalls,
  of: PartitionRef,
  send: (leaderId: number, metadata: PartitionMetadata, topicId: string, attempt: Attempt) => Promise<T>,
): Promise<T> {
  const results = await calls.sendToLeaders([of], async (_, metadata, attempt) => {
    const topic = calls.cluster.metadata.topic(of.topic);
    if (!topic || (topic.topicId !== of.topicId && !(await continues(calls.cluster, topic, of.topicId))))
      throw new KafkaError('UNKNOWN_TOPIC_ID', `the topic ${of.topic} was deleted and recreated`);
    return send(metadata.leaderId ?? -1, metadata, topic.topicId, attempt);
  });
  return only(results);
}

/** Looks up the log start offset, the last stable offset or the high watermark. */
export async function offsetOf(
  calls: AdminCalls,
  of: PartitionRef,
  which: 'start' | 'stable' | 'end',
): Promise<number> {
  const timestamp = which === 'start' ? EARLIEST_TIMESTAMP : LATEST_TIMESTAMP;
  const isolation = which === 'stable' ? ISOLATION.read_committed : ISOLATION.read_uncommitted;
  return (
    await atLeader(calls, of, (_, metadata) =>
      listOffset(calls.cluster, of.topic, metadata, timestamp, isolation),
    )
  ).offset;
}

/**
 * Yields the committed records below `end`, which must not exceed the last stable offset. `skip` returns the first
 * wanted offset at or after its argument. Records that are deleted meanwhile are left out.
 */
export async function* readCommitted(
  calls: AdminCalls,
  of: PartitionRef,
  end: number,
  skip: (offset: number) => number,
): AsyncGenerator<RecordData> {
  for (let offset = skip(0); offset < end;) {
    const fetched = await atLeader(calls, of, (leaderId, { leaderEpoch }, topicId) =>
      fetchAt(calls, { ...of, topicId }, offset, leaderId, leaderEpoch),
    );
    const aborted = new AbortedBatches(fetched.abortedTransactions ?? []);
    offset = skip(Math.max(offset, fetched.logStartOffset));
    for (const batch of fetched.records.flatMap(splitBatches)) {
      const header = readBatchHeader(batch);
      const isData = !aborted.has(header) && (header.attributes & ATTRIBUTE.control) === 0;
      if (lastOffsetOf(header) < offset) continue;
      await loadCodec(compressionOf(batch));
      const isWanted = ({ offset: at }: RecordData) => at >= offset && at < end && skip(at) === at;
      if (isData) yield* decodeRecords(batch).filter(isWanted);
      offset = skip(lastOffsetOf(header) + 1);
    }
  }
}

async function fetchAt(
  { cluster }: AdminCalls,
  { topic, topicId, partition }: PartitionRef,
  fetchOffset: number,
  leaderId: number,
  currentLeaderEpoch: number,
) {
  const read = { topicId, partition, offset: fetchOffset, lastFetchedEpoch: -1 };
  const request = fetchRequest([read], () => currentLeaderEpoch, {
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: FETCH_BYTES,
    partitionMaxBytes: FETCH_BYTES,
    isolationLevel: ISOLATION.read_committed,
  });
  const response = await cluster.send(leaderId, Fetch, request);
  check(response);
  const result = only(only(response.responses).partitions);
  if (result.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE && result.logStartOffset > fetchOffset)
    return result;
  check(result);
  verifyFetched(result.records, `${topic}-${partition}`);
  // The high watermark of a new leader can briefly trail that of its predecessor.
  if (result.records.every(({ length }) => length === 0))
    throw new KafkaError(
      'OFFSET_NOT_AVAILABLE',
      `${topic}-${partition} returned no records at offset ${fetchOffset}`,
    );
  return result;
}
