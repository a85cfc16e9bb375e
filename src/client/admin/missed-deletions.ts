/** Reads and clears the reports of tombstones that a group has missed. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { AlterMissedDeletions, DescribeMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { AdminCalls } from './calls.ts';
import type { MissedDeletions } from './operation-types.ts';

/** Makes one attempt. A node of an earlier release has no reports. */
export async function missedDeletionsOf(
  cluster: Cluster,
  groupId: string,
  attempt: Attempt | number,
): Promise<MissedDeletions[]> {
  try {
    const { partitions } = await cluster.sendAny(DescribeMissedDeletions, { groupId }, attempt);
    return partitions.map(({ topic, partition, offset, timeMs }) => ({ topic, partition, offset, timeMs }));
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return [];
    throw error;
  }
}

export async function clearMissedDeletions(calls: AdminCalls, groupId: string): Promise<void> {
  const request = { groupId, clears: true, partitions: [] };
  await calls.retry((attempt) => calls.cluster.sendAny(AlterMissedDeletions, request, attempt));
}
