import { asError } from '../../platform/as-error.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import { ClientError } from '../errors.ts';
import type { TopicPartition } from '../topic-partition.ts';

/**
 * The maximum wait for an unknown partition, which may have been added too recently for all brokers to know
 * it.
 */
const PARTITION_WAIT_MS = 5_000;

/**
 * Returns the topic, once it exists and has that partition.
 *
 * @throws ClientError `INVALID_STATE` where there is no such partition after 5,000 ms
 * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` when the topic did not appear in time
 */
export async function knownPartition(
  cluster: Cluster,
  name: string,
  partition: number,
  deadlineMs: number,
): Promise<TopicMetadata> {
  const topic = await cluster.topic(name, deadlineMs);
  if (topic.partitions[partition] !== undefined) return topic;
  const untilMs = Math.min(deadlineMs, cluster.runtime.clock.monotonicMs() + PARTITION_WAIT_MS);
  try {
    return await cluster.topicWithPartition(name, partition, untilMs);
  } catch (cause) {
    throw new ClientError('INVALID_STATE', asError(cause).message, { cause });
  }
}

/** Returns all partitions of a topic, once it exists. */
export async function partitionsOf(
  cluster: Cluster,
  topic: string,
  deadlineMs: number,
): Promise<TopicPartition[]> {
  const { partitions } = await cluster.topic(topic, deadlineMs);
  return partitions.map((_, partition) => ({ topic, partition }));
}
