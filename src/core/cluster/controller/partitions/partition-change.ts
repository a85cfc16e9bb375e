/**
 * Computes changes to a partition's replicas, leader, ISR and eligible leader replicas (ELR, KIP-966). All
 * partition changes go through this file, which is the only place that increments partition and leader
 * epochs.
 */

import { assert } from '../../../platform/assert.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
} from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';

type PartitionRecord = RecordOf<'Partition'>;

/** A partition's replicas and its reassignment in progress, if any. */
export type Assignment = Pick<PartitionImage, 'replicas' | 'reassignment'>;

/** The desired state of a partition and the constraints on electing its leader. */
export interface PartitionGoal {
  /** The cluster metadata, used to check which brokers are alive and which replicas are corrupt. */
  readonly image: MetadataImage;
  /** The desired ISR. If no leader can be elected, `leaderlessIsr` determines the ISR instead. */
  readonly isr: readonly number[];
  /**
   * The broker id of a replica that may have lost records that it acknowledged. It is not in the desired ISR.
   */
  readonly lost?: number;
  /** The topic's `min.insync.replicas`, which may exceed the number of replicas. */
  readonly minIsr: number;
  /** A live broker that must give up leadership. */
  readonly leaving?: number;
  /**
   * Allows an unclean election: as a last resort, a replica that may lack acknowledged records becomes
   * leader.
   */
  readonly unclean: boolean;
  /** The replicas that may become the leader, in the order of preference. Defaults to all, in their own order. */
  readonly candidates?: readonly number[];
  /** Replaces the ISR and ELR, after the logs have shown that some of their members lack committed records. */
  readonly trusted?: readonly number[];
}

interface Election {
  readonly leader: number;
  readonly isr: readonly number[];
  readonly unclean?: boolean;
}

/**
 * Returns the metadata record that moves a partition to the desired state (`goal`) and replica assignment, or
 * `undefined` if nothing changes.
 */
export function changePartition(
  before: PartitionImage,
  goal: PartitionGoal,
  assignment: Assignment = before,
): PartitionRecord | undefined {
  const assigned = withTrusted(withReplicas(before, assignment), goal);
  const advanced = completeReassignment(advance(assigned, goal), goal);
  const after = completeDespiteFullDisks(assigned, advanced, goal) ?? advanced;
  const isSame =
    after.leader === before.leader &&
    after.reassignment === before.reassignment &&
    sameSet(after.isr, before.isr) &&
    sameSet(after.elr, before.elr) &&
    after.replicas.length === before.replicas.length &&
    after.replicas.every((id, i) => id === before.replicas[i]);
  return isSame ? undefined : partitionRecord(before, after);
}

/** Replaces the replica set. This may remove the current leader, in which case `advance` elects a new one. */
function withReplicas(partition: PartitionImage, { replicas, reassignment }: Assignment): PartitionImage {
  if (replicas === partition.replicas && reassignment === partition.reassignment) return partition;
  const isKept = (id: number) => replicas.includes(id);
  return {
    ...partition,
    replicas,
    reassignment,
    isr: partition.isr.filter(isKept),
    elr: partition.elr.filter(isKept),
  };
}

function withTrusted(partition: PartitionImage, { trusted }: PartitionGoal): PartitionImage {
  return trusted ? { ...partition, leader: NO_LEADER, isr: trusted, elr: [] } : partition;
}

/**
 * Computes the leader, ISR and ELR that come as close to the desired state as the partition's replicas allow.
 */
function advance(before: PartitionImage, wanted: PartitionGoal): PartitionImage {
  const isReplica = (id: number) => before.replicas.includes(id);
  const minIsr = Math.min(wanted.minIsr, replicationFactorOf(before));
  const isPossible = minIsr === wanted.minIsr && wanted.isr.every(isReplica);
  const goal = isPossible ? wanted : { ...wanted, isr: wanted.isr.filter(isReplica), minIsr };
  const { leader, isr, unclean } = avoidDegraded(elect(before, goal), before, goal);
  // Compute the eligible leader replicas (ELR, KIP-966). The high watermark does not advance while the ISR is
  // below min.insync.replicas, so replicas that leave the ISR in that state still have all committed records
  // and can safely be elected.
  const elr =
    unclean || isr.length >= goal.minIsr
      ? []
      : trustedReplicas(before, goal).filter((id) => !isr.includes(id));
  const isRecorded = unclean && goal.image.featureLevel >= FEATURE_LEVEL.outdatedReplicas;
  return { ...before, leader, isr, elr, ...(isRecorded && { uncleanEpoch: before.leaderEpoch + 1 }) };
}

/**
 * Completes a reassignment once all target replicas are in sync (KIP-455). The old replicas stay until then,
 * so a lagging replica delays the move but does not reduce durability.
 */
function completeReassignment(partition: PartitionImage, goal: PartitionGoal): PartitionImage {
  const { reassignment, isr, leader } = partition;
  if (!reassignment || leader === NO_LEADER) return partition;
  const { target } = reassignment;
  if (!target.every((id) => isr.includes(id))) return partition;
  const moved = withReplicas(partition, { replicas: target, reassignment: null });
  const completed = advance(moved, { ...goal, isr: target, candidates: target });
  return completed.leader === NO_LEADER ? partition : completed;
}

/**
 * Completes a reassignment whose only missing target replicas are old ones on full disks. Those do not fetch until
 * they have room, and often only the completion of reassignments makes room.
 *
 * It starts from `before`, because `advanced` may have dropped a full replica from the ISR or ELR in favor of one that
 * is about to be deleted. Returns undefined if the reassignment must wait, because completing it would:
 *
 * - leave the committed records on fewer running replicas than `min.insync.replicas`, or than the old ones in sync;
 * - stop writes that `advanced` accepts.
 */
function completeDespiteFullDisks(
  before: PartitionImage,
  advanced: PartitionImage,
  goal: PartitionGoal,
): PartitionImage | undefined {
  const { image, isr } = goal;
  if (!advanced.reassignment || !isr.includes(before.leader)) return undefined;
  const { original, target } = advanced.reassignment;
  const full = target.filter((id) => original.includes(id) && image.isActive(id) && hasFullDisk(image, id));
  if (full.length === 0 || !target.every((id) => isr.includes(id) || full.includes(id))) return undefined;
  const moved = withReplicas(before, { replicas: target, reassignment: null });
  const completed = advance(moved, { ...goal, candidates: target, unclean: false });
  if (!isr.includes(completed.leader)) return undefined;

  const minIsrOf = (partition: PartitionImage) => Math.min(goal.minIsr, replicationFactorOf(partition));
  // The ELR counts only if a removal ends the leader epoch. Otherwise the leader could commit more records before it
  // learns that the added replicas have raised the effective `min.insync.replicas`.
  const isNewEpoch = original.some((id) => !target.includes(id));
  const copies = target.filter((id) => isr.includes(id) || (isNewEpoch && completed.elr.includes(id)));
  const oldCopies = original.filter((id) => isr.includes(id));
  if (copies.length < Math.max(minIsrOf(completed), Math.min(oldCopies.length, target.length)))
    return undefined;

  const isWritable = (partition: PartitionImage) =>
    partition.isr.filter((id) => !hasFullDisk(image, id)).length >= minIsrOf(partition);
  return isWritable(advanced) && !isWritable(completed) ? undefined : completed;
}

function hasFullDisk(image: MetadataImage, brokerId: number): boolean {
  return image.broker(brokerId)?.degradation?.cause === 'full-disk';
}

/** Returns the record that transfers partition leadership to broker `leader`, which must be in the ISR. */
export function moveLeader(before: PartitionImage, leader: number): PartitionRecord {
  return partitionRecord(before, { ...before, leader });
}

/** Bumps only the partition epoch, so that AlterPartition requests based on the old epoch are rejected. */
export function fenceChanges(before: PartitionImage): PartitionRecord {
  return partitionRecord(before, before);
}

/**
 * Returns a record that only bumps the leader and partition epochs. The leader then cannot add a follower to
 * the ISR on the basis of a Fetch request sent before the bump.
 */
export function fenceFetches(before: PartitionImage): PartitionRecord {
  return { ...partitionRecord(before, before), leaderEpoch: before.leaderEpoch + 1 };
}

function partitionRecord(before: PartitionImage, after: PartitionImage): PartitionRecord {
  // Removing a replica also bumps the leader epoch. The removed replica deletes its log, so if it is added
  // back later, the leader must not consider it in sync because of Fetch requests from before the removal.
  const isRemoval = !before.replicas.every((id) => after.replicas.includes(id));
  const isNewEpoch = after.leader !== before.leader || isRemoval;
  const { topicId, partition, replicas, isr, elr, leader, reassignment, uncleanEpoch = -1 } = after;
  // Listing the fields is faster than a spread, which matters when a failover changes thousands of
  // partitions.
  const record: PartitionRecord = {
    type: 'Partition',
    topicId,
    partition,
    replicas,
    isr,
    elr,
    leader,
    leaderEpoch: before.leaderEpoch + (isNewEpoch ? 1 : 0),
    partitionEpoch: before.partitionEpoch + 1,
    reassignment,
    uncleanEpoch,
  };
  assertValid(record);
  return record;
}

/**
 * Returns the replicas known to have every acknowledged record: ISR and ELR members that are not lost or
 * corrupt.
 */
function trustedReplicas(before: PartitionImage, goal: PartitionGoal): number[] {
  const isIntact = (id: number) => id !== goal.lost && !goal.image.isCorrupt(id, before);
  return [...before.isr, ...before.elr].filter(isIntact).sort((a, b) => a - b);
}

/**
 * Keeps the current leader if possible. Otherwise elects from the ISR, then from the ELR, and finally from
 * all live replicas if unclean election is allowed.
 */
function elect(before: PartitionImage, goal: PartitionGoal): Election {
  const { image, isr, candidates = before.replicas } = goal;
  const canLead = (id: number) => image.isActive(id) && image.serves(id, before);
  const mayStay = before.leader !== goal.leaving && image.serves(before.leader, before);
  if (mayStay && isr.includes(before.leader)) return { leader: before.leader, isr };
  const fromIsr = candidates.find((id) => isr.includes(id) && canLead(id));
  if (fromIsr !== undefined) return { leader: fromIsr, isr };
  const trusted = trustedReplicas(before, goal);
  const fromElr = candidates.find((id) => trusted.includes(id) && canLead(id));
  if (fromElr !== undefined) return { leader: fromElr, isr: [fromElr] };
  const uncleanLeader = goal.unclean ? candidates.find(canLead) : undefined;
  if (uncleanLeader !== undefined) return { leader: uncleanLeader, isr: [uncleanLeader], unclean: true };
  return { leader: NO_LEADER, isr: leaderlessIsr(before, goal, isr, trusted) };
}

/**
 * Moves leadership from a degraded broker to a healthy member of the ISR, and removes degraded members as far as
 * `min.insync.replicas` allows. A slow replica is the last to go, because it still accepts writes. A replica that
 * joins with this change takes over only with a later one.
 */
function avoidDegraded(
  election: Election,
  partition: PartitionImage,
  { image, minIsr, leaving, candidates = partition.replicas }: PartitionGoal,
): Election {
  const { isr } = election;
  if (election.leader === NO_LEADER || !isr.some((id) => image.isDegraded(id))) return election;
  const costOf = (id: number): number => {
    const cause = image.broker(id)?.degradation?.cause;
    return cause === undefined ? 0 : cause === 'slow-disk' || cause === 'lagging' ? 1 : 2;
  };
  const canLead = (id: number) => id !== leaving && image.isActive(id) && image.serves(id, partition);
  // Among full disks a new leader could commit nothing, and so could not even serve its latest records (KIP-207).
  const isFull = (id: number) => hasFullDisk(image, id);
  const isFutile = isFull(election.leader) && isr.filter((id) => !isFull(id)).length < minIsr;
  const leader = (isFutile ? [] : candidates)
    .filter((id) => isr.includes(id) && partition.isr.includes(id) && canLead(id))
    .reduce((best, id) => (costOf(id) < costOf(best) ? id : best), election.leader);
  const removed = isr
    .filter((id) => id !== leader && costOf(id) > 0)
    .sort((a, b) => costOf(b) - costOf(a))
    .slice(0, Math.max(0, isr.length - minIsr));
  return { ...election, leader, isr: isr.filter((id) => !removed.includes(id)) };
}

/**
 * Returns the ISR to store for a leaderless partition. `trusted` lists the replicas known to have every
 * acknowledged record. The result is the first non-empty set of these: the desired ISR, the trusted members
 * of the previous ISR, or one member of the ELR (eligible leader replicas).
 *
 * If that set reaches `min.insync.replicas`, the caller clears the ELR. All trusted replicas are then
 * returned, so that they stay electable. This is safe because they cannot fall behind while there is no
 * leader.
 *
 * If no replica is trusted, corrupt replicas stay in the ISR because they may be repaired. The ISR is empty
 * when all of its members have lost their data.
 */
function leaderlessIsr(
  before: PartitionImage,
  goal: PartitionGoal,
  isr: readonly number[],
  trusted: readonly number[],
): readonly number[] {
  if (trusted.length === 0) return before.isr.filter((id) => id !== goal.lost);
  const kept = isr.length > 0 ? isr : before.isr.filter((id) => trusted.includes(id));
  const waiting = kept.length > 0 ? kept : trusted.slice(0, 1);
  return waiting.length < goal.minIsr ? waiting : trusted;
}

/** Asserts the partition invariants before every write, in production too. */
function assertValid(record: PartitionRecord): void {
  const { replicas, isr, elr, leader, reassignment } = record;
  const broken =
    (leader !== NO_LEADER && !isr.includes(leader) && 'the leader is not in the ISR') ||
    (!isr.every((id) => replicas.includes(id)) && 'the ISR has a member that is not a replica') ||
    (!elr.every((id) => replicas.includes(id)) && 'the ELR has a member that is not a replica') ||
    (elr.some((id) => isr.includes(id)) && 'the ELR overlaps the ISR') ||
    (!areDistinct(isr) && 'the ISR names a replica twice') ||
    (!areDistinct(replicas) && 'a replica is named twice') ||
    (reassignment &&
      !sameSet([...new Set([...reassignment.original, ...reassignment.target])], replicas) &&
      'the replicas are not the union of the original and target replicas');
  assert(!broken, 'a partition change is consistent', { broken, record });
}

function areDistinct(ids: readonly number[]): boolean {
  return ids.every((id, at) => ids.indexOf(id) === at);
}

function sameSet(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}
