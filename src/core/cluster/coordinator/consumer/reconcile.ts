/**
 * Moves a member one step towards its target assignment (KIP-848, "Reconciliation Process"). Partitions
 * change owners only here. A partition is assigned only when no other member owns it, and a member owns a
 * partition until it acknowledges the revocation.
 */

import { isSubset, NO_PARTITIONS, overlaps, type PartitionKey } from '../partitions.ts';

/** The partitions that a member holds, and its epoch. */
export interface Holding {
  readonly memberEpoch: number;
  /**
   * The member's previous epoch. It is still accepted, because the member may have missed the response that
   * carried the new epoch.
   */
  readonly previousMemberEpoch: number;
  /** The partitions that the member may own. */
  readonly assigned: ReadonlySet<PartitionKey>;
  /**
   * Partitions whose revocation the member has not yet acknowledged. They cannot be assigned to another
   * member.
   */
  readonly pendingRevocation: ReadonlySet<PartitionKey>;
}

export interface ReconcileInput {
  readonly target: ReadonlySet<PartitionKey>;
  readonly targetEpoch: number;
  /** The partitions that the member reports as owned, or null if they are unknown. */
  readonly owned: ReadonlySet<PartitionKey> | null;
  /** The partitions that other members are assigned or are still revoking. */
  readonly heldByOthers: ReadonlySet<PartitionKey>;
}

/** Moves a member one step towards its target assignment. Returns the same object if nothing changes. */
export function reconcile<H extends Holding>(member: H, input: ReconcileInput): H {
  let { memberEpoch } = member;
  if (member.pendingRevocation.size > 0) {
    // A revocation completes only when a later heartbeat reports that the member no longer owns the
    // partitions.
    if (input.owned === null || overlaps(input.owned, member.pendingRevocation)) return member;
    // Bump the epoch so that in-flight commits for the revoked partitions are rejected.
    memberEpoch += 1;
  }
  const { target, targetEpoch } = input;
  if (!isSubset(member.assigned, target)) {
    const assigned = new Set<PartitionKey>();
    const pendingRevocation = new Set<PartitionKey>();
    for (const key of member.assigned) (target.has(key) ? assigned : pendingRevocation).add(key);
    return advance(member, memberEpoch, assigned, pendingRevocation);
  }
  const assigned = new Set(member.assigned);
  for (const key of target) if (!assigned.has(key) && !input.heldByOthers.has(key)) assigned.add(key);
  return advance(member, targetEpoch, assigned, NO_PARTITIONS);
}

/**
 * True if the member has reached its target assignment and no longer needs the shorter heartbeat interval of
 * a rebalance.
 */
export function isSettled(member: Holding, target: ReadonlySet<PartitionKey>, targetEpoch: number): boolean {
  return (
    member.memberEpoch === targetEpoch &&
    member.pendingRevocation.size === 0 &&
    member.assigned.size === target.size
  );
}

function advance<H extends Holding>(
  member: H,
  memberEpoch: number,
  assigned: ReadonlySet<PartitionKey>,
  pendingRevocation: ReadonlySet<PartitionKey>,
): H {
  const moved = memberEpoch !== member.memberEpoch;
  const same =
    !moved &&
    assigned.size === member.assigned.size &&
    pendingRevocation.size === 0 &&
    member.pendingRevocation.size === 0;
  if (same) return member;
  const previousMemberEpoch = moved ? member.memberEpoch : member.previousMemberEpoch;
  return { ...member, memberEpoch, previousMemberEpoch, assigned, pendingRevocation };
}
