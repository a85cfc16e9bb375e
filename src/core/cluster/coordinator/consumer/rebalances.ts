import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import { JOIN_EPOCH, LEAVE_EPOCH } from '../validate.ts';

export interface Rebalance {
  readonly groupId: string;
  readonly groupEpoch: number;
  readonly members: number;
  readonly assignor: string;
}

/** Finds the rebalances in `records`: the groups whose epoch differs from that in the image `before`. */
export function rebalancesIn(before: MetadataImage, records: readonly MetadataRecord[]): Rebalance[] {
  const rebalances: Rebalance[] = [];
  for (const record of records) {
    if (record.type !== 'Group') continue;
    const { groupId, groupEpoch, assignorName: assignor } = record;
    const group = before.groups.get(groupId);
    if (groupEpoch === group?.groupEpoch) continue;
    const members = new Set(group?.members.keys());
    for (const change of records) {
      if (change.type === 'GroupMember' && change.groupId === groupId) members.add(change.memberId);
      if (change.type === 'RemoveGroupMember' && change.groupId === groupId) members.delete(change.memberId);
    }
    rebalances.push({ groupId, groupEpoch, members: members.size, assignor });
  }
  return rebalances;
}

/** Infers the reason for a rebalance from the member epoch of the heartbeat that triggered it. */
export function reasonOf(memberEpoch: number): string {
  if (memberEpoch === JOIN_EPOCH) return 'a member joined';
  return memberEpoch <= LEAVE_EPOCH ? 'a member left' : 'its subscription or the topics changed';
}
