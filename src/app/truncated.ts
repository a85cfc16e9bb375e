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

export const isPruned = (error: unknown): boolean =>
  error instanceof KafkaError &&
  ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'].includes(error.code);
