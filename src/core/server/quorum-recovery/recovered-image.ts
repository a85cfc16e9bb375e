/**
 * Derives the first metadata image of a recovered quorum from a survivor's image. Does no I/O.
 *
 * The lost voters may have committed changes that the survivor never saw, and their epochs and ids live on in clients
 * and partition logs. Every counter therefore jumps past any value that the old quorum can plausibly have reached.
 */

import { EPOCH_MAX } from '../../cluster/coordinator/transactions/transaction.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../../cluster/metadata/image.ts';
import type { MetadataRecord } from '../../cluster/metadata/records.ts';
import { nextProducerIdAt } from '../../cluster/metadata/sections/producer-ids.ts';
import { remoteLogIn } from '../../cluster/metadata/sections/remote-logs.ts';
import type { ReplicaKey } from '../../cluster/raft/types.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';

/** The jump of leader, partition and group epochs. Their 31 bits allow about 2,000 recoveries. */
const EPOCH_JUMP = 1_000_000;
/** Producer ids follow the clock. This jump covers an old controller whose clock was 37 hours ahead. */
const PRODUCER_ID_JUMP = 2 ** 37;
/** The jump of the serial numbers of owned producer ids, which wrap around at 2^32. */
const SERIAL_JUMP = 100_000_000;

/** What the surviving node knows. */
export interface Survivor {
  readonly self: ReplicaKey;
  readonly image: MetadataImage;
  /** The ids of the nodes whose data is permanently gone. */
  readonly lost: readonly number[];
  readonly nowWallMs: number;
  /** Returns the end offset of this node's replica, or undefined if its log is missing or corrupt. */
  endOffsetOf(partition: PartitionImage): number | undefined;
}

/**
 * The best surviving replica of a partition is `in-sync` as far as the survivor knows, or `out-of-sync` and may lack
 * acknowledged records. With `no-replica`, none survives.
 */
export type PartitionOutcome = 'in-sync' | 'out-of-sync' | 'no-replica';

/** Chooses the replicas from which a partition continues. */
export function chooseReplicas(
  { self, image, lost, endOffsetOf }: Survivor,
  partition: PartitionImage,
): { readonly outcome: PartitionOutcome; readonly isr: readonly number[] } {
  const isIntact = (id: number) =>
    id === self.id
      ? endOffsetOf(partition) !== undefined
      : !lost.includes(id) && !image.isCorrupt(id, partition);
  const surviving = partition.replicas.filter(isIntact);
  const trusted = [...partition.isr, ...partition.elr];
  // The old in-sync replicas stay electable, in case one of their disks returns after all.
  if (surviving.length === 0) return { outcome: 'no-replica', isr: trusted };
  const inSync = surviving.filter((id) => trusted.includes(id));
  const best = inSync.length > 0 ? inSync : surviving;
  // The metadata may be outdated, so no two replicas are known to match. All others must catch up with this one.
  const isr = best.includes(self.id) ? [self.id] : best.slice(0, 1);
  return { outcome: inSync.length > 0 ? 'in-sync' : 'out-of-sync', isr };
}

/** A committed offset that is past the end of the surviving log. */
export interface RewoundOffset {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

/** Finds the committed offsets that must be lowered, because their groups would otherwise skip new records. */
export function* rewoundOffsets(survivor: Survivor): Generator<RewoundOffset> {
  for (const [groupId, { offsets }] of survivor.image.groups)
    for (const [topicId, ofTopic] of offsets)
      for (const [partition, { offset: from }] of ofTopic) {
        const to = recoveredEndOf(survivor, topicId, partition);
        if (to !== undefined && to < from) yield { groupId, topicId, partition, from, to };
      }
}

function recoveredEndOf(survivor: Survivor, topicId: string, index: number): number | undefined {
  const partition = survivor.image.partition(topicId, index);
  if (!partition || !chooseReplicas(survivor, partition).isr.includes(survivor.self.id)) return undefined;
  const localEnd = survivor.endOffsetOf(partition);
  // A replica that is behind the remote tier continues at the end of that tier.
  return localEnd === undefined
    ? undefined
    : Math.max(localEnd, remoteLogIn(survivor.image, topicId, index).endOffset);
}

/** Returns the recovered image at `index`, in which every broker is fenced and no partition has a leader yet. */
export function recoveredImage(survivor: Survivor, index: number): MetadataImage {
  const { image, nowWallMs } = survivor;
  const records: MetadataRecord[] = [
    ...brokerRecords(survivor),
    ...partitionRecords(survivor),
    ...transactionRecords(image),
    ...groupRecords(survivor),
    ...image.rules.afterQuorumLoss(image),
    { type: 'ProducerIds', nextProducerId: nextProducerIdAt(image, nowWallMs) + PRODUCER_ID_JUMP },
  ];
  const ownership = image.producerIdOwnership;
  if (ownership)
    records.push({
      type: 'ProducerIdOwnership',
      ...ownership,
      nextServiceSerial: ownership.nextServiceSerial + SERIAL_JUMP,
      nextEndUserSerial: ownership.nextEndUserSerial + SERIAL_JUMP,
    });
  return image.apply(records, index);
}

/** Registers every broker again, which fences it and invalidates its broker epoch. */
function* brokerRecords({ self, image }: Survivor): Generator<MetadataRecord> {
  for (const { id, incarnationId, directoryId, listeners, rack, cleanShutdown } of image.sortedBrokers())
    yield {
      type: 'RegisterBroker',
      brokerId: id,
      brokerEpoch: -1,
      incarnationId,
      directoryId: id === self.id ? self.directoryId : directoryId,
      listeners,
      rack,
      cleanShutdown,
    };
}

function* partitionRecords(survivor: Survivor): Generator<MetadataRecord> {
  const recordsUnclean = survivor.image.featureLevel >= FEATURE_LEVEL.outdatedReplicas;
  for (const { partitions } of survivor.image.sortedTopics())
    for (const partition of partitions)
      yield {
        ...partition,
        type: 'Partition',
        isr: chooseReplicas(survivor, partition).isr,
        elr: [],
        leader: NO_LEADER,
        leaderEpoch: partition.leaderEpoch + EPOCH_JUMP,
        partitionEpoch: partition.partitionEpoch + EPOCH_JUMP,
        // The operator has accepted that the chosen replica may lack records, which the others must then discard.
        uncleanEpoch: recordsUnclean ? partition.leaderEpoch + EPOCH_JUMP : -1,
      };
}

/**
 * Gives every transactional id a new producer id at its next use, because partitions may have seen higher producer
 * epochs. A decided transaction stays, with its epochs exhausted, so that its markers are written. Other ids are
 * removed, and partition leaders abort their open transactions as hanging.
 */
function* transactionRecords({ transactions }: MetadataImage): Generator<MetadataRecord> {
  for (const [transactionalId, transaction] of transactions) {
    if (transaction.state === 'PrepareCommit' || transaction.state === 'PrepareAbort') {
      yield { ...transaction, type: 'Transaction', producerEpoch: EPOCH_MAX, previous: null };
      continue;
    }
    for (const groupId of transaction.groupIds)
      yield { type: 'EndPendingOffsets', groupId, transactionalId, isCommitted: false };
    yield { type: 'RemoveTransaction', transactionalId };
  }
}

/** Removes the members of all groups, whose stored assignments may be outdated, so that they join again. */
function* groupRecords(survivor: Survivor): Generator<MetadataRecord> {
  const { image, nowWallMs } = survivor;
  for (const [groupId, group] of image.groups) {
    for (const memberId of group.members.keys()) yield { type: 'RemoveGroupMember', groupId, memberId };
    // A reset needs the topology of an empty streams group, but older nodes expect it to have none.
    const topology = image.featureLevel >= FEATURE_LEVEL.streamsStandbys ? group.topology : null;
    if (group.topology) yield { type: 'GroupTopology', groupId, topology };
    yield {
      type: 'Group',
      groupId,
      groupEpoch: group.groupEpoch + EPOCH_JUMP,
      assignmentEpoch: group.groupEpoch + EPOCH_JUMP,
      assignorName: group.assignorName,
      emptySinceMs: group.members.size > 0 ? nowWallMs : group.emptySinceMs,
      classic: group.classic && { ...group.classic, protocolName: null, leaderId: null },
    };
  }
  for (const { groupId, topicId, partition, to: offset } of rewoundOffsets(survivor)) {
    const commit = {
      topicId,
      partition,
      offset,
      leaderEpoch: -1,
      metadata: '',
      commitTimestampMs: nowWallMs,
    };
    yield { type: 'GroupOffsets', groupId, commits: [commit] };
  }
}
