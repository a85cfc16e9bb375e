/** Translates changes of the cluster metadata into assignments for this broker's replicas. */

import { brokerConfigIn, COPY_RATE } from '../../cluster/metadata/broker-configs.ts';
import { deltaOf } from '../../cluster/metadata/delta.ts';
import { erasingConfigOf } from '../../cluster/metadata/erasing-config.ts';
import {
  type MetadataImage,
  minIsrOf,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
} from '../../cluster/metadata/image.ts';
import { gapsIn } from '../../cluster/metadata/lineage.ts';
import { firstOffsetOf } from '../../cluster/metadata/sections/topics.ts';
import type { ErasureSchedule } from '../../platform/erasure.ts';
import type { Logger } from '../../platform/ports.ts';
import { DEFAULT_BYTES_PER_SEC, hasDefaultThrottle, ifRunning } from '../../protocol/scaling/operation.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { AssignmentDelta, PartitionAssignment, PartitionId } from '../../storage/replication/types.ts';

/**
 * Compares two metadata images, and returns the broker's replicas that changed or must be removed. A replica
 * is removed when its topic is deleted or its partition has moved to other brokers. A new erasure deadline changes all replicas.
 */
export function assignmentDelta(
  before: MetadataImage,
  after: MetadataImage,
  brokerId: number,
  erasure: ErasureSchedule | undefined,
  erasureBefore: ErasureSchedule | undefined,
): AssignmentDelta {
  const { changed, removed } = deltaOf(before.topics, after.topics);
  const isSameDeadline = erasure?.deadlineMs === erasureBefore?.deadlineMs;
  return {
    changed: isSameDeadline
      ? changed.flatMap((topic) =>
          changedPartitions(after, before.topics.get(topic.id), topic, brokerId, erasure),
        )
      : after
          .sortedTopics()
          .flatMap((topic) => changedPartitions(after, undefined, topic, brokerId, erasure)),
    removed: [
      ...removed.flatMap((topic) => replicasOn(topic, brokerId)),
      ...changed.flatMap((topic) => movedAway(before.topics.get(topic.id), topic, brokerId)),
    ],
  };
}

function changedPartitions(
  image: MetadataImage,
  before: TopicImage | undefined,
  topic: TopicImage,
  brokerId: number,
  erasure: ErasureSchedule | undefined,
): PartitionAssignment[] {
  const logConfig = erasure ? erasingConfigOf(topic, image, erasure) : topic.config;
  return topic.partitions
    .filter((partition, index) => {
      const isChanged = before?.partitions[index] !== partition || before.config !== topic.config;
      return isChanged && partition.replicas.includes(brokerId);
    })
    .map((partition) => ({
      // Fields are listed explicitly: a spread is several times slower, and a failover may change thousands
      // of partitions.
      topicId: topic.id,
      partition: partition.partition,
      replicas: partition.replicas,
      isr: partition.isr,
      elr: partition.elr,
      leader: partition.leader,
      leaderEpoch: partition.leaderEpoch,
      partitionEpoch: partition.partitionEpoch,
      uncleanEpoch: partition.uncleanEpoch,
      topicName: topic.name,
      replicationFactor: replicationFactorOf(partition),
      isCopying: isCopying(partition, brokerId),
      minInSyncReplicas: minIsrOf(topic, partition),
      logConfig,
      firstOffset: firstOffsetOf(topic, partition.partition),
      // A rewind changes the leader epoch, and a promotion or a restore changes the topic's config.
      rewinds: image.rewinds.get(topic.id)?.get(partition.partition),
      gaps: gapsIn(image, topic.id, partition.partition),
    }));
}

function isCopying({ reassignment, isr }: PartitionImage, brokerId: number): boolean {
  return reassignment?.original.includes(brokerId) === false && !isr.includes(brokerId);
}

function replicasOn({ id: topicId, partitions }: TopicImage, brokerId: number): PartitionId[] {
  return partitions
    .filter(({ replicas }) => replicas.includes(brokerId))
    .map(({ partition }) => ({ topicId, partition }));
}

function movedAway(before: TopicImage | undefined, after: TopicImage, brokerId: number): PartitionId[] {
  if (!before) return [];
  const isStill = (partition: number) => after.partitions[partition]?.replicas.includes(brokerId) === true;
  const partitions = before.partitions.filter(({ partition }) => !isStill(partition));
  return replicasOn({ ...before, partitions }, brokerId);
}

/**
 * Removes the logs of topics that were deleted, and of partitions that were reassigned, while this broker was
 * down. No delta may report them, because the image can skip from before a topic's creation to after its
 * deletion.
 *
 * Call it once this broker's registration is applied. The registration is committed after everything that the
 * broker ever applied, so a replica that is missing from the image by then was definitely removed. Do not
 * call it if the data directory belonged to no cluster at startup: its logs are of unknown origin and must be
 * kept.
 */
export function removeStrayLogs(
  image: MetadataImage,
  brokerId: number,
  logs: LogDirectory,
  replicas: ReplicaManager,
  logger: Logger,
): void {
  const removed = Array.from(logs.all(), ({ topicId, partition }) => ({ topicId, partition })).filter(
    ({ topicId, partition }) => !image.partition(topicId, partition)?.replicas.includes(brokerId),
  );
  if (removed.length === 0) return;
  logger.info({ logs: removed.length }, 'Removing logs that are no longer assigned to this broker');
  void replicas.applyAssignments({ changed: [], removed });
}

/** Returns the replication throttle, in bytes per second, for partitions being reassigned to this broker. */
export function copyRateOf(image: MetadataImage, brokerId: number): number {
  const goal = ifRunning(image.operation)?.goal;
  const fallback = goal && hasDefaultThrottle(goal) ? DEFAULT_BYTES_PER_SEC : Number.POSITIVE_INFINITY;
  return goal?.throttleBytesPerSec ?? Number(brokerConfigIn(image, brokerId, COPY_RATE) ?? fallback);
}
