/** Deletes records from partition logs. */

import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { DeleteRecords } from '../../protocol/messages/delete-records.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { PartitionMetadata } from '../cluster/metadata-cache.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { PartitionOffset } from '../consumer/options.ts';
import type { AdminCalls } from './calls.ts';
import { check, only } from './retry.ts';

/** Returns the new log start offsets. */
export function deleteRecordsBefore(
  calls: AdminCalls,
  offsets: readonly PartitionOffset[],
): Promise<PartitionOffset[]> {
  return calls.sendToLeaders(offsets, async (requested, metadata, attempt) => {
    const offset = await deleteRecords(calls.cluster, requested, metadata, attempt);
    return { topic: requested.topic, partition: requested.partition, offset };
  });
}

/**
 * Sends DeleteRecords to the leader, without retrying. Returns the new low watermark of the in-sync replicas.
 */
export async function deleteRecords(
  cluster: Cluster,
  { topic, partition, offset }: PartitionOffset,
  { leaderId = -1 }: PartitionMetadata,
  attempt: Attempt,
  timeoutMs = cluster.limits.requestTimeoutMs,
): Promise<number> {
  const response = await cluster.send(
    leaderId,
    DeleteRecords,
    {
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
      timeoutMs,
    },
    attempt,
  );
  const result = only(only(response.topics).partitions);
  // Without a timeout, the caller does not wait for the followers.
  if (timeoutMs === 0 && result.errorCode === ERROR_CODE.REQUEST_TIMED_OUT) return result.lowWatermark;
  // The response has no message.
  const causes: Record<number, string> = {
    [ERROR_CODE.THROTTLING_QUOTA_EXCEEDED]: `a backup is copying ${topic}; try again later`,
    [ERROR_CODE.POLICY_VIOLATION]: `${topic} has cleanup.policy=compact, or is a read-only mirror`,
  };
  check({ errorMessage: causes[result.errorCode] ?? null, ...result });
  return result.lowWatermark;
}
