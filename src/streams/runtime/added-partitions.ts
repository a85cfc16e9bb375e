/** What an application does about partitions that are added to its inputs. */

import { fetchCommitted } from '../../core/client/consumer/offset-resolver.ts';
import { keyOf } from '../../core/client/topic-partition.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { Metadata } from '../../core/protocol/messages/metadata.ts';
import type { Subtopology } from '../topology/types.ts';
import { decodeMetadata } from './commit-metadata.ts';
import { type Context, lookupDeadline } from './context.ts';
import { RestartError, resetAdvice, StreamsError } from './failures.ts';

/** The lookups of `firstPartitionCountOf`, by topic id and current partition count. */
export type FirstCounts = Map<string, Promise<number>>;

/** A reset alone would read the old and the new record of a moved key in any order. */
export const GROWN_TABLE_ADVICE =
  'a reset alone gives wrong rows, because a moved key has records in two partitions. First write the current rows to a new or recreated topic';

/**
 * Returns the partition count with which the application began to read a topic, where that matters: `from: 'latest'`
 * must not skip the records of a later partition, and a table cannot order the records of a key that has moved.
 * @throws StreamsError if a table has new partitions. The coordinator notices that only for a task with a store.
 */
export async function firstPartitionCountOf(
  context: Context,
  { sourceTopics, tableTopics, stores }: Subtopology,
  topic: string,
  known: FirstCounts,
): Promise<number | undefined> {
  const { cluster, settings } = context;
  const isTable = tableTopics.includes(topic);
  const matters = isTable ? stores.length === 0 : settings.from === 'latest' && sourceTopics.includes(topic);
  if (!matters) return undefined;
  const { topicId, partitions } = await cluster.topic(topic, lookupDeadline(cluster));
  const key = keyOf(topicId, partitions.length);
  const lookup = known.get(key) ?? fetchFirstCount(context, topic, topicId, partitions.length, isTable);
  known.set(key, lookup);
  lookup.catch(() => known.delete(key));
  return lookup;
}

async function fetchFirstCount(
  { cluster, settings }: Context,
  topic: string,
  topicId: string,
  length: number,
  isTable: boolean,
): Promise<number> {
  const all = Array.from({ length }, (_, partition) => ({ topic, topicId, partition }));
  const committed = await fetchCommitted(cluster, settings.applicationId, all, undefined, false);
  const commits = all.map(({ partition }) =>
    decodeMetadata(committed.get(keyOf(topicId, partition))?.metadata ?? null),
  );
  const counts = commits.flatMap((commit) =>
    commit && (commit.tableReadAtMs !== undefined) === isTable ? (commit.firstPartitions ?? []) : [],
  );
  // An earlier release recorded no count, but committed each partition as soon as it had a task.
  if (counts.length === 0 && !isTable) return commits.findLastIndex(Boolean) + 1 || all.length;
  const first = Math.min(all.length, ...counts);
  if (!isTable || first === all.length) return first;
  throw new StreamsError(
    'INCORRECT_PARTITIONS',
    `the table ${topic} has grown from ${first} to ${all.length} partitions, so the changes of a row are no longer in order; ${GROWN_TABLE_ADVICE}. Then ${resetAdvice(settings.applicationId)}`,
  );
}

/**
 * A watermark that ignored a new partition would make its first records late. The coordinator is asked, because it
 * learns of new partitions before any producer, and because the commit depends on that node anyway.
 * @throws RestartError if a topic has more partitions than `counts` says
 */
export async function confirmPartitionCounts(
  { cluster, settings }: Context,
  counts: ReadonlyMap<string, number>,
  signal: AbortSignal,
): Promise<void> {
  const request = {
    topics: [...counts.keys()].map((name) => ({ topicId: ZERO_UUID, name })),
    allowAutoTopicCreation: false,
  };
  const { topics } = await cluster.retry(
    lookupDeadline(cluster),
    () => cluster.coordinators.send(settings.applicationId, Metadata, request, () => ERROR_CODE.NONE),
    signal,
  );
  for (const { name, partitions } of topics) {
    if (name === null || partitions.length <= (counts.get(name) ?? 0)) continue;
    await cluster.topicWithPartition(name, partitions.length - 1, lookupDeadline(cluster));
    throw new RestartError(`the topic ${name} has new partitions`);
  }
}
