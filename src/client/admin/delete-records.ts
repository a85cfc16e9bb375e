import { DeleteRecords } from '../../protocol/messages/delete-records.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { PartitionMetadata } from '../cluster/metadata-cache.ts';
import type { PartitionOffset } from '../consumer/options.ts';
import { check, only } from './retry.ts';

/**
 * Sends DeleteRecords to the leader, without retrying. Returns the new low watermark of the in-sync replicas.
 */
export async function deleteRecords(
  cluster: Cluster,
  { topic, partition, offset }: PartitionOffset,
  { leaderId = -1 }: PartitionMetadata,
): Promise<number> {
  const response = await cluster.send(leaderId, DeleteRecords, {
    topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
    timeoutMs: cluster.limits.requestTimeoutMs,
  });
  const answer = only(only(response.topics).partitions);
  check(answer);
  return answer.lowWatermark;
}
