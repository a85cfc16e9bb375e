import type { TopicDescription, TopicPartition } from '../client/node.ts';

/**
 * Returns all partitions of a topic, or just the partition `only`.
 * @throws Error if that partition does not exist
 */
export function partitionsOf(
  topic: TopicDescription | undefined,
  only: number | undefined,
): readonly TopicPartition[] {
  if (topic === undefined) throw new Error('the cluster returned no metadata for the topic');
  const { name, partitions } = topic;
  if (only === undefined) return partitions.map(({ partition }) => ({ topic: name, partition }));
  if (only < partitions.length) return [{ topic: name, partition: only }];
  throw new Error(`topic ${name} has no partition ${only}; it has partitions 0 to ${partitions.length - 1}`);
}
