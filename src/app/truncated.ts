/** Decides whether a view can be computed again from its topics. */

import { type Admin, KafkaError } from '../client/node.ts';

/** Returns a topic that no longer has its first records, or that has been pruned. */
export async function firstTruncated(admin: Admin, topics: readonly string[]): Promise<string | undefined> {
  for (const topic of new Set(topics)) {
    const described = await admin
      .describeTopics([topic])
      .catch((error: unknown) => (isPruned(error) ? undefined : Promise.reject(error)));
    if (!described) return topic;
    const partitions = described[0].partitions.map(({ partition }) => ({ topic, partition }));
    if ((await admin.listOffsets(partitions, 'earliest')).some(({ offset }) => offset > 0)) return topic;
  }
  return undefined;
}

/** Returns an upper bound, because compaction and transactions leave gaps between offsets. */
export async function countRecords(admin: Admin, topics: readonly string[]): Promise<number> {
  if (topics.length === 0) return 0;
  const partitions = (await admin.describeTopics(topics)).flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition })),
  );
  const sumOf = async (end: 'earliest' | 'latest') =>
    (await admin.listOffsets(partitions, end)).reduce((sum, { offset }) => sum + offset, 0);
  const first = await sumOf('earliest');
  return (await sumOf('latest')) - first;
}

export const isPruned = (error: unknown): boolean =>
  error instanceof KafkaError &&
  ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'].includes(error.code);
