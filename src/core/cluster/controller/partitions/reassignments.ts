/**
 * Partition reassignment (KIP-455). This file starts reassignments, and `partition-change.ts` completes them.
 */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type {
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse,
} from '../../../protocol/messages/alter-partition-reassignments.ts';
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from '../../../protocol/messages/list-partition-reassignments.ts';
import { lacksSpareReplica, NO_SPARE_REPLICA } from '../../../protocol/recovery/spare-replica.ts';
import {
  type MetadataImage,
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
} from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { partitionsByTopic } from '../../metadata/resolve-topic.ts';
import { type Decision, Draft } from '../draft.ts';
import { attempt, countBy, unknownPartition } from '../responses.ts';
import { checkReplicationFactor, type TopicPolicy } from '../topics/topic-policy.ts';
import { checkManualReplicas } from './new-partitions.ts';
import { type Assignment, changePartition } from './partition-change.ts';
import { goalOf } from './partitions.ts';

/** Begins, replaces and cancels reassignments. */
export function alterReassignments(
  image: MetadataImage,
  request: AlterPartitionReassignmentsRequest,
  policy: TopicPolicy,
): Decision<AlterPartitionReassignmentsResponse> {
  requireLevel(image, FEATURE_LEVEL.reassignment, 'partition reassignment requires', {
    reason: 'older ones would not delete removed replicas',
  });
  const { allowReplicationFactorChange, topics } = request;
  const nameOf = (topic: string, index: number) => `${topic}-${index}`;
  const named = countBy(
    topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex }) => nameOf(name, partitionIndex)),
    ),
  );
  const records: RecordOf<'Partition'>[] = [];
  /** The topics whose new replication factor leaves no spare replica. */
  const withoutSpare = new Map<string, number>();
  const responses = topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex, replicas }) => ({
      partitionIndex,
      ...attempt(() => {
        if ((named.get(nameOf(name, partitionIndex)) ?? 0) > 1)
          throw new KafkaError('INVALID_REQUEST', 'the request names the partition twice');
        const topic = image.topicByName(name);
        const partition = topic?.partitions[partitionIndex];
        if (!topic || !partition) throw unknownPartition(name, partitionIndex);
        if (replicas) checkTarget(image, partition, replicas, allowReplicationFactorChange);
        if (replicas) checkReplicationFactor(policy, name, replicas.length, replicationFactorOf(partition));
        const record = reassign(image, topic, partition, replicas);
        if (record) records.push(record);
        const factor = replicas?.length ?? 0;
        if (
          record &&
          factor !== replicationFactorOf(partition) &&
          lacksSpareReplica(factor, topic.config.minInsyncReplicas)
        )
          withoutSpare.set(name, factor);
      }),
    })),
  }));
  const draft = new Draft(image);
  draft.pushAll(records);
  for (const [topic, replicationFactor] of withoutSpare)
    draft.note({ topic, replicationFactor }, NO_SPARE_REPLICA, 'warn');
  const reply = () => ({
    throttleTimeMs: 0,
    allowReplicationFactorChange,
    errorCode: 0,
    errorMessage: null,
    responses,
  });
  return { draft, reply };
}

function checkTarget(
  image: MetadataImage,
  partition: PartitionImage,
  target: readonly number[],
  mayChangeFactor: boolean,
): void {
  checkManualReplicas(image, target, target.length, partition.replicas);
  const factor = replicationFactorOf(partition);
  if (!mayChangeFactor && target.length !== factor)
    throw new KafkaError(
      'INVALID_REPLICATION_FACTOR',
      `the partition has ${factor} replicas, the target [${target.join(', ')}] has ${target.length}`,
    );
}

/** Starts a reassignment to `target`, or cancels the current one if `target` is null. */
export function reassign(
  image: MetadataImage,
  topic: TopicImage,
  partition: PartitionImage,
  target: readonly number[] | null,
): RecordOf<'Partition'> | undefined {
  if (!target && !partition.reassignment) throw new KafkaError('NO_REASSIGNMENT_IN_PROGRESS');
  const original = partition.reassignment?.original ?? partition.replicas;
  const goal = { ...goalOf(image, topic, partition), unclean: false };
  const record = changePartition(partition, goal, assignmentFor(original, target ?? original));
  if (record && leavesTooFewInSync(topic, partition, record)) throw tooFewInSyncError(partition);
  return record;
}

/**
 * Returns the replicas that a partition has while it is reassigned: the original replicas plus the new ones.
 * If `target` only reorders the original replicas, no data needs copying and it takes effect immediately.
 */
function assignmentFor(original: readonly number[], target: readonly number[]): Assignment {
  const added = target.filter((id) => !original.includes(id));
  if (added.length === 0 && target.length === original.length)
    return { replicas: target, reassignment: null };
  return { replicas: [...original, ...added], reassignment: { original, target } };
}

/**
 * True if the change would leave too few in-sync replicas. Cancelling or replacing a reassignment deletes the
 * replicas that it added, which may be among the last to have the acknowledged records.
 */
function leavesTooFewInSync(topic: TopicImage, before: PartitionImage, after: PartitionImage): boolean {
  const removesEligibleReplica = [...before.isr, ...before.elr].some((id) => !after.replicas.includes(id));
  const isLeaderless = after.leader === NO_LEADER && before.leader !== NO_LEADER;
  return removesEligibleReplica && (isLeaderless || after.isr.length < minIsrOf(topic, after));
}

function tooFewInSyncError({ isr }: PartitionImage): KafkaError {
  return new KafkaError(
    'INVALID_REPLICA_ASSIGNMENT',
    `too few of the other replicas are in sync; keep more of [${isr.join(', ')}], or wait until others are`,
  );
}

/** Lists the reassignments in progress for the requested partitions, or for all partitions. */
export function listReassignments(
  image: MetadataImage,
  { topics: requested }: ListPartitionReassignmentsRequest,
): Decision<ListPartitionReassignmentsResponse> {
  const wanted =
    requested && partitionsByTopic(requested.map(({ name, partitionIndexes }) => [name, partitionIndexes]));
  const topics = image
    .sortedTopics()
    .filter(({ name }) => !wanted || wanted.has(name))
    .map(({ name, partitions }) => ({
      name,
      partitions: partitions
        .filter(({ partition }) => wanted?.get(name)?.has(partition) ?? true)
        .flatMap(inProgress),
    }))
    .filter(({ partitions }) => partitions.length > 0);
  const response = { throttleTimeMs: 0, errorCode: 0, errorMessage: null, topics };
  return { draft: new Draft(image), reply: () => response };
}

function inProgress({ partition: partitionIndex, replicas, reassignment }: PartitionImage) {
  if (!reassignment) return [];
  const { original, target } = reassignment;
  const addingReplicas = target.filter((id) => !original.includes(id));
  const removingReplicas = original.filter((id) => !target.includes(id));
  return [{ partitionIndex, replicas: [...replicas], addingReplicas, removingReplicas }];
}
