/** Reads and clears the reports of tombstones that a group has missed. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { AlterMissedDeletions, DescribeMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { AdminCalls } from './calls.ts';
import { groupLag } from './group-lag.ts';
import type { GroupLag, MissedDeletions } from './operation-types.ts';
import type { AdminRequests, OtherGroups } from './requests.ts';
import type { GroupDescription } from './types.ts';

/** Describes a group with its lag, and with the tombstones that it has missed. */
export async function describeGroupLag(
  admin: AdminRequests,
  calls: AdminCalls,
  group: GroupDescription,
  others: OtherGroups | undefined,
): Promise<GroupLag> {
  const [lag, missedDeletions] = await Promise.all([
    groupLag(admin, group, others),
    calls.retry((attempt) => missedDeletionsOf(calls.cluster, group.groupId, attempt)),
  ]);
  return { ...group, ...lag, ...(missedDeletions.length > 0 && { missedDeletions }) };
}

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
