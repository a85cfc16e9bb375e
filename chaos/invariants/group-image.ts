import type { GroupImage, MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { awaitsCut } from './log-starts.ts';
import { InvariantViolation } from './violation.ts';

/** Checks a group's committed state and the transition from its state in the `previous` image. */
export function checkGroup(previous: MetadataImage, after: GroupImage): void {
  const before = previous.groups.get(after.id);
  // The members of a share group share its partitions (KIP-932).
  if (after.kind !== 'share') checkOwners(after);
  checkNames(after);
  if (before !== undefined) checkEpochs(before, after);
  if (before !== undefined && before.members.size > 0) checkOffsets(previous, before, after);
}

/** Each partition has at most one owner, counting partitions pending revocation (KIP-848). */
function checkOwners({ id, members }: GroupImage): void {
  const owners = new Map<string, string>();
  for (const member of members.values()) {
    for (const { topicId, partitions } of [
      ...member.assignedPartitions,
      ...member.partitionsPendingRevocation,
    ]) {
      for (const partition of partitions) {
        const key = `${topicId}-${partition}`;
        const other = owners.get(key);
        if (other !== undefined && other !== member.memberId)
          fail('partition with two owners', `${key} in group ${id}: ${other} and ${member.memberId}`);
        owners.set(key, member.memberId);
      }
    }
  }
}

/** Each instance id belongs to at most one member (KIP-345). */
function checkNames({ id, members }: GroupImage): void {
  const holders = new Map<string, string>();
  for (const { memberId, instanceId } of members.values()) {
    if (instanceId === null) continue;
    const other = holders.get(instanceId);
    if (other !== undefined)
      fail('two members with one instance id', `${instanceId} in group ${id}: ${other} and ${memberId}`);
    holders.set(instanceId, memberId);
  }
}

function checkEpochs(before: GroupImage, after: GroupImage): void {
  if (after.groupEpoch < before.groupEpoch || after.assignmentEpoch < before.assignmentEpoch)
    fail('group epoch goes back', after.id);
  for (const { memberId, memberEpoch } of after.members.values()) {
    const { memberEpoch: epoch = -1 } = before.members.get(memberId) ?? {};
    // A static member that has left temporarily has a negative epoch.
    if (memberEpoch >= 0 && memberEpoch < epoch)
      fail('member epoch goes back', `${after.id}, ${memberId}: ${epoch} to ${memberEpoch}`);
  }
}

/** Committed offsets must not decrease, because group members in the workloads never seek. */
function checkOffsets(previous: MetadataImage, before: GroupImage, after: GroupImage): void {
  for (const [topicId, partitions] of after.offsets) {
    const known = before.offsets.get(topicId);
    if (known === undefined || known === partitions) continue;
    // The first cut after a reversal undoes the commits that the failover has lost, while dead members are still listed.
    if (awaitsCut(previous, topicId)) continue;
    for (const [partition, { offset }] of partitions) {
      const { offset: knownOffset = -1 } = known.get(partition) ?? {};
      if (offset < knownOffset)
        fail('offset of a member goes back', `${after.id}, ${partition}: ${knownOffset} to ${offset}`);
    }
  }
}

function fail(rule: string, message: string): never {
  throw new InvariantViolation(rule, message);
}
