/** Computes consumer lag from a group's committed offsets and the end offsets of its partitions. */

import { countOffsets } from '../../protocol/recovery/offset-gaps.ts';
import { BEST_EFFORT_TIMEOUT_MS, ignoreFailure } from './calls.ts';
import type { GroupLag, PartitionLag } from './operation-types.ts';
import type { AdminRequests, OtherGroups } from './requests.ts';
import type { GroupDescription } from './types.ts';

export async function groupLag(
  admin: AdminRequests,
  group: Pick<GroupDescription, 'groupId' | 'members' | 'isShareGroup'>,
  others?: OtherGroups,
): Promise<Pick<GroupLag, 'partitions' | 'totalLag'>> {
  const progress = new Map<string, PartitionLag>();
  const put = (row: PartitionLag) => progress.set(`${row.topic}\n${row.partition}`, row);
  for (const { memberId, assignment } of group.members) {
    for (const which of assignment)
      put({
        ...which,
        committedOffset: null,
        endOffset: null,
        lag: null,
        memberId: group.isShareGroup ? null : memberId,
      });
  }
  const offsets =
    others && group.isShareGroup
      ? await others.fetchOffsets(group.groupId, true)
      : (await admin.fetchOffsets(group.groupId)).map((each) => ({ ...each, lag: null }));
  for (const { topic, partition, offset, lag = null } of offsets) {
    const memberId = progress.get(`${topic}\n${partition}`)?.memberId ?? null;
    put({ topic, partition, committedOffset: offset, endOffset: null, lag, memberId });
  }
  const rows = [...progress.values()].sort((a, b) =>
    a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.partition - b.partition,
  );
  // Use a short timeout, so that an offline partition does not delay the whole result.
  const quick = admin.with({ timeoutMs: BEST_EFFORT_TIMEOUT_MS });
  const partitions = await Promise.all(rows.map((row) => withEnd(quick, row)));
  return { partitions, totalLag: totalLag(partitions) };
}

async function withEnd(admin: AdminRequests, row: PartitionLag): Promise<PartitionLag> {
  const [listed] = (await admin.listOffsets([row], 'latest').catch(ignoreFailure)) ?? [];
  const endOffset = listed?.offset ?? null;
  const { committedOffset } = row;
  const lag =
    endOffset === null || committedOffset === null
      ? null
      : countOffsets(listed?.gaps, committedOffset, endOffset);
  return { ...row, endOffset, lag: row.lag ?? lag };
}

export function totalLag(partitions: readonly PartitionLag[]): number {
  return partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0);
}
