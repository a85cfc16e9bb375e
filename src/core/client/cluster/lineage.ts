/** Looks up which topics a restored or promoted topic continues. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { DescribeTopicOrigins, type TopicLineage } from '../../protocol/messages/topic-origins.ts';
import { continuedEnd } from '../../protocol/recovery/lineage.ts';
import type { Cluster } from './cluster.ts';

/** Returns the origins of a topic, which has none unless it was restored or promoted. */
export async function lineageOf(cluster: Cluster, topic: string, topicId: string): Promise<TopicLineage> {
  try {
    return await cluster.sendHedged(DescribeTopicOrigins, { topic, topicId });
  } catch (error) {
    // A cluster with an older node cannot have stored origins.
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION')
      return { restoredMs: 0, origins: [] };
    // The topic may have been recreated, and a retry would then get the same id from the cache.
    cluster.requestUpdate();
    throw error;
  }
}

/** Returns whether a topic is a restored or promoted copy of the one that had `formerId`. */
export async function continues(
  cluster: Cluster,
  { name, topicId }: { readonly name: string; readonly topicId: string },
  formerId: string,
): Promise<boolean> {
  return (await lineageOf(cluster, name, topicId)).origins.some((origin) => origin.topicId === formerId);
}

interface SwitchedPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly formerTopicId: string;
}

/** Returns the offset below which a consumer's partition continues its former topic, if it does. */
export async function formerEndOf(
  cluster: Cluster,
  { topic, topicId, partition, formerTopicId }: SwitchedPartition,
): Promise<number | undefined> {
  try {
    return continuedEnd((await lineageOf(cluster, topic, topicId)).origins, formerTopicId, partition);
  } catch (error) {
    // A principal that may read only some keys starts at the beginning, which skips nothing.
    if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED') return undefined;
    throw error;
  }
}
