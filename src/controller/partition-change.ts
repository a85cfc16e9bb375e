/**
 * Changes of one partition: its replicas, its leader, its ISR, and the other replicas that still hold
 * everything acknowledged (ELR, KIP-966). Every change of a partition in the cluster is made in this file, the
 * one place where its epochs rise.
 */

import {
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
} from '../metadata/image.ts';
import type { RecordOf } from '../metadata/records.ts';

type PartitionRecord = RecordOf<'Partition'>;

/** The replicas that a partition has, and the reassignment that they are a part of. */
export type Assignment = Pick<PartitionImage, 'replicas' | 'reassignment'>;

/** The wanted state of a partition, and the limits to reaching it. */
export interface PartitionGoal {
  /** Tells which brokers are alive, and whose copies are damaged: those are waited for only where there is no other. */
  readonly image: MetadataImage;
  /** The wanted ISR. If nobody can lead, `lastStanding` decides which replicas stay in the ISR. */
  readonly isr: readonly number[];
  /** A replica outside the wanted ISR whose copy may no longer hold everything that it acknowledged. */
  readonly lost?: number;
  /** `min.insync.replicas`, which may exceed the number of replicas. */
  readonly minIsr: number;
  /** A broker that may not go on leading, though it is alive. */
  readonly leaving?: number;
  /** True when, with nobody else left, a replica may lead that may miss acknowledged records. */
  readonly unclean: boolean;
}

interface Election {
  readonly leader: number;
  readonly isr: readonly number[];
  readonly unclean?: boolean;
}

/**
 * Returns the record that brings the partition to the goal, and to other replicas if an assignment says so;
 * `undefined` when it is there already.
 */
export function changePartition(
  before: PartitionImage,
  goal: PartitionGoal,
  assignment: Assignment = before,
): PartitionRecord | undefined {
  const after = completeReassignment(advance(withReplicas(before, assignment), goal), goal);
  const isSame =
    after.leader === before.leader &&
    after.reassignment === before.reassignment &&
    sameSet(after.isr, before.isr) &&
    sameSet(after.elr, before.elr) &&
    after.replicas.every((id, i) => id === before.replicas[i]);
  return isSame ? undefined : partitionRecord(before, after);
}

/** Gives the partition other replicas. The leader may be none of them, until `advance` elects another. */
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

/** Brings the leader, the ISR and the ELR as near to the goal as the partition's replicas allow. */
function advance(before: PartitionImage, wanted: PartitionGoal): PartitionImage {
  const isReplica = (id: number) => before.replicas.includes(id);
  const minIsr = Math.min(wanted.minIsr, replicationFactorOf(before));
  const isPossible = minIsr === wanted.minIsr && wanted.isr.every(isReplica);
  const goal = isPossible ? wanted : { ...wanted, isr: wanted.isr.filter(isReplica), minIsr };
  const { leader, isr, unclean } = elect(before, goal);
  // Every trusted replica holds the records below the high watermark, which stands still while the ISR is
  // smaller than min.insync.replicas.
  const elr =
    unclean || isr.length >= goal.minIsr
      ? []
      : trustedReplicas(before, goal).filter((id) => !isr.includes(id));
  return { ...before, leader, isr, elr };
}

/**
 * Leaves the partition with its target replicas as soon as all of them are in sync (KIP-455). The others stay
 * until then, so a copy that lags delays the move and endangers nothing.
 */
function completeReassignment(partition: PartitionImage, goal: PartitionGoal): PartitionImage {
  const { reassignment, isr, leader } = partition;
  if (!reassignment || leader === NO_LEADER) return partition;
  const { target } = reassignment;
  if (!target.every((id) => isr.includes(id))) return partition;
  const moved = withReplicas(partition, { replicas: target, reassignment: null });
  const completed = advance(moved, { ...goal, isr: target });
  return completed.leader === NO_LEADER ? partition : completed;
}

/** Makes `leader`, a member of the ISR, the leader. */
export function moveLeader(before: PartitionImage, leader: number): PartitionRecord {
  return partitionRecord(before, { ...before, leader });
}

/** Raises the partition epoch alone, so that changes based on the previous one are refused. */
export function fenceChanges(before: PartitionImage): PartitionRecord {
  return partitionRecord(before, before);
}

/** Raises both epochs and changes nothing else, so that earlier fetches prove nothing any more. */
export function fenceFetches(before: PartitionImage): PartitionRecord {
  return { ...partitionRecord(before, before), leaderEpoch: before.leaderEpoch + 1 };
}

function partitionRecord(before: PartitionImage, after: PartitionImage): PartitionRecord {
  // A replica that leaves deletes its copy. Should it come back, what it had fetched before must prove nothing,
  // and fetches count for one leader epoch only.
  const isRemoval = !before.replicas.every((id) => after.replicas.includes(id));
  const isNewEpoch = after.leader !== before.leader || isRemoval;
  const { topicId, partition, replicas, isr, elr, leader, reassignment } = after;
  // Named one by one, because to copy all of them takes longer, and a failover changes thousands of partitions.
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
  };
  assertSound(record);
  return record;
}

/** Returns the members of the ISR and the ELR whose copies are sound: they hold everything acknowledged. */
function trustedReplicas(before: PartitionImage, goal: PartitionGoal): number[] {
  const isSound = (id: number) => id !== goal.lost && !goal.image.isDamaged(id, before);
  return [...before.isr, ...before.elr].filter(isSound).sort((a, b) => a - b);
}

/**
 * Keeps the present leader if it may stay. Otherwise takes one from the ISR, else from the ELR, else (only if
 * allowed) any live replica.
 */
function elect(before: PartitionImage, goal: PartitionGoal): Election {
  const { image, isr } = goal;
  const canLead = (id: number) => image.isActive(id) && image.serves(id, before);
  const mayStay = before.leader !== goal.leaving && image.serves(before.leader, before);
  if (mayStay && isr.includes(before.leader)) return { leader: before.leader, isr };
  const fromIsr = before.replicas.find((id) => isr.includes(id) && canLead(id));
  if (fromIsr !== undefined) return { leader: fromIsr, isr };
  const trusted = trustedReplicas(before, goal);
  const fromElr = before.replicas.find((id) => trusted.includes(id) && canLead(id));
  if (fromElr !== undefined) return { leader: fromElr, isr: [fromElr] };
  const anybody = goal.unclean ? before.replicas.find(canLead) : undefined;
  if (anybody !== undefined) return { leader: anybody, isr: [anybody], unclean: true };
  return { leader: NO_LEADER, isr: lastStanding(before, goal, isr, trusted) };
}

/**
 * Returns the replicas that a partition without a leader waits for, which become its ISR: the wanted ISR,
 * else the trusted members of the previous one, else one replica of the ELR. If no copy can be trusted, these
 * are damaged ones, which somebody may mend; nobody is waited for when all copies are lost. Where that leaves
 * no room for an ELR, all trusted replicas become the ISR: as long as nobody leads, they miss nothing.
 */
function lastStanding(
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

/** Checked before every write, in production too. */
function assertSound(record: PartitionRecord): void {
  const { replicas, isr, elr, leader, reassignment } = record;
  const broken =
    (leader !== NO_LEADER && !isr.includes(leader) && 'the leader is not in the ISR') ||
    (!isr.every((id) => replicas.includes(id)) && 'the ISR has a member that is no replica') ||
    (!elr.every((id) => replicas.includes(id)) && 'the ELR has a member that is no replica') ||
    (elr.some((id) => isr.includes(id)) && 'the ELR overlaps the ISR') ||
    (!areDistinct(isr) && 'the ISR names a replica twice') ||
    (!areDistinct(replicas) && 'a replica is named twice') ||
    (reassignment &&
      !sameSet([...new Set([...reassignment.original, ...reassignment.target])], replicas) &&
      'the replicas are not those before and after the reassignment');
  if (broken) throw new Error(`${broken}: ${JSON.stringify(record)}`);
}

function areDistinct(ids: readonly number[]): boolean {
  return ids.every((id, at) => ids.indexOf(id) === at);
}

function sameSet(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}
