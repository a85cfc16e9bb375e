/** Updates all affected partitions when a broker is fenced, is unfenced, shuts down or loses data. */

import {
  type BrokerImage,
  type MetadataImage,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
} from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import type { Draft } from '../draft.ts';
import { changePartition, fenceChanges, type PartitionGoal } from './partition-change.ts';

/**
 * Returns a partition's default desired state: keep the live ISR members, and the current leader if possible. A
 * partition without a leader stays without one, because its election must compare the logs first (`log-ends.ts`).
 */
export function goalOf(image: MetadataImage, topic: TopicImage, partition: PartitionImage): PartitionGoal {
  const goal = electionGoalOf(image, topic, partition);
  return partition.leader === NO_LEADER ? { ...goal, candidates: [] } : goal;
}

/** Like `goalOf`, but any replica is a candidate. Pass the result through `LogEnds.refine`. */
export function electionGoalOf(
  image: MetadataImage,
  topic: TopicImage,
  partition: PartitionImage,
): PartitionGoal {
  return {
    image,
    isr: partition.isr.filter((id) => image.serves(id, partition)),
    minIsr: topic.config.minInsyncReplicas,
    unclean: topic.config.uncleanLeaderElection,
  };
}

/** The data that a restarted broker has lost: none, its unsynced writes, also some journaled ones, or all of it (empty disk). */
export type Loss = 'none' | 'unsynced' | 'journaled' | 'all';

/** Removes newly fenced brokers from every ISR and elects new leaders for their partitions. */
function leaveFenced(draft: Draft, brokerIds: readonly number[]): void {
  changeAll(draft, (topic, partition) =>
    brokerIds.some((id) => partition.isr.includes(id))
      ? changePartition(partition, goalOf(draft.image, topic, partition))
      : undefined,
  );
}

/**
 * Moves leadership away from degraded brokers, and removes them from the ISRs that can spare them. Also completes the
 * reassignments that wait only for a full disk.
 */
export function leaveDegraded(draft: Draft): void {
  changeAll(draft, (topic, partition) => {
    const { reassignment, leader, isr, replicas } = partition;
    const affected = reassignment && leader !== NO_LEADER ? replicas : isr;
    return affected.some((id) => draft.image.isDegraded(id))
      ? changePartition(partition, goalOf(draft.image, topic, partition))
      : undefined;
  });
}

/**
 * Removes a restarted broker from every ISR. Replicas that may have lost acknowledged records also leave the
 * ELR.
 */
export function leaveRestarted(draft: Draft, brokerId: number, loss: Loss): void {
  changeAll(draft, (topic, partition) => {
    if (!partition.isr.includes(brokerId) && !partition.elr.includes(brokerId)) return undefined;
    const goal = goalOf(draft.image, topic, partition);
    const lost = isLost(topic, partition, loss);
    return changePartition(partition, lost ? { ...goal, lost: brokerId } : goal);
  });
}

/**
 * True if a restarted broker's replica may have lost acknowledged records. That is the case if its disk is
 * empty or its journal was corrupt, or if it crashed and the topic acknowledges writes before fsync (`flush=os`).
 * As in Kafka, a partition's only replica is still trusted after a crash, because no better copy exists.
 */
function isLost(topic: TopicImage, partition: PartitionImage, loss: Loss): boolean {
  const isSole = replicationFactorOf(partition) === 1 && partition.isr.length <= 1;
  if (loss === 'journaled') return !isSole;
  return loss === 'unsynced' ? topic.config.flush === 'os' && !isSole : loss === 'all';
}

/**
 * Moves leadership away from a broker in controlled shutdown and removes it from every ISR. If a partition
 * has no other eligible leader, the broker keeps leading it until it is fenced.
 */
export function leaveForShutdown(draft: Draft, brokerId: number): number {
  return changeAll(draft, (topic, partition) => {
    if (!partition.isr.includes(brokerId)) return undefined;
    const record = changePartition(partition, {
      ...goalOf(draft.image, topic, partition),
      isr: partition.isr.filter((id) => id !== brokerId),
      leaving: brokerId,
      unclean: false,
    });
    return record?.leader === NO_LEADER ? undefined : record;
  });
}

/** Moves leadership away from a broker's corrupt replicas, and removes them from the ISR and ELR. */
export function removeCorruptReplicas(draft: Draft, brokerId: number): void {
  changeAll(draft, (topic, partition) => {
    const { isr, elr } = partition;
    if (!isr.includes(brokerId) && !elr.includes(brokerId)) return undefined;
    return changePartition(partition, goalOf(draft.image, topic, partition));
  });
}

/**
 * Elects leaders for leaderless partitions where possible. `decide` adjusts a partition's goal, or returns undefined
 * to postpone its election. Returns the number of partitions changed.
 */
export function electMissingLeaders(
  draft: Draft,
  countMax: number,
  decide: (goal: PartitionGoal, partition: PartitionImage) => PartitionGoal | undefined,
): number {
  return changeAll(
    draft,
    (topic, partition) => {
      if (partition.leader !== NO_LEADER) return undefined;
      const goal = decide(electionGoalOf(draft.image, topic, partition), partition);
      return goal && changePartition(partition, goal);
    },
    countMax,
  );
}

/** Updates a topic's ISRs and ELRs in the same entry as its config change, so that both apply atomically. */
export function applyTopicConfig(draft: Draft, before: TopicImage): void {
  const topic = draft.image.topics.get(before.id);
  if (!topic) return;
  const records = topic.partitions.map((partition) => {
    const change = changePartition(partition, goalOf(draft.image, topic, partition));
    // Bump the partition epoch when min.insync.replicas rises, so that ISR changes from a leader that still
    // uses the old value are rejected. Otherwise that leader could shrink the ISR below the new minimum and
    // keep acknowledging writes, while the removed replicas stay eligible to lead (ELR) without having those
    // writes.
    const isHigher = minIsrOf(topic, partition) > minIsrOf(before, partition);
    return change ?? (isHigher ? fenceChanges(partition) : undefined);
  });
  draft.pushAll(records.filter((record) => record !== undefined));
}

/** The number of partitions that the broker leads. */
export function countLed(image: MetadataImage, brokerId: number): number {
  let led = 0;
  for (const topic of image.topics.values())
    for (const partition of topic.partitions) if (partition.leader === brokerId) led++;
  return led;
}

/**
 * Calls `change` for each partition in topic name order, and adds the returned records to the draft, up to
 * `countMax`. Returns the number of partitions changed.
 */
export function changeAll(
  draft: Draft,
  change: (topic: TopicImage, partition: PartitionImage) => RecordOf<'Partition'> | undefined,
  countMax = Number.POSITIVE_INFINITY,
): number {
  const records: RecordOf<'Partition'>[] = [];
  for (const topic of draft.image.sortedTopics()) {
    for (const partition of topic.partitions) {
      if (records.length >= countMax) break;
      const record = change(topic, partition);
      if (record) records.push(record);
    }
  }
  draft.pushAll(records);
  return records.length;
}

/**
 * Fences brokers and elects new leaders for their partitions. All of the brokers are fenced before any
 * election, so leadership cannot pass to one that is about to be fenced. If they are a partition's only
 * in-sync replicas, each stays eligible to lead when it returns.
 */
export function fence(draft: Draft, brokers: readonly BrokerImage[], reason: string): void {
  for (const { id: brokerId, epoch: brokerEpoch, inControlledShutdown } of brokers) {
    draft.push({ type: 'BrokerChange', brokerId, brokerEpoch, fenced: true, inControlledShutdown });
    draft.note({ brokerId, brokerEpoch, reason }, 'Fenced a broker');
  }
  const brokerIds = brokers.map((broker) => broker.id);
  leaveFenced(draft, brokerIds);
}
