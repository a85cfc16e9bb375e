/** Starts, cancels and lists partition reassignments. */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import {
  AlterPartitionReassignments,
  type AlterPartitionReassignmentsRequest,
} from '../../protocol/messages/alter-partition-reassignments.ts';
import { ListPartitionReassignments } from '../../protocol/messages/list-partition-reassignments.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { addTo } from '../grouping.ts';
import { check } from './retry.ts';
import type { NewReassignment, OngoingReassignment, ReassignmentResult } from './types.ts';

type WantedPartition = AlterPartitionReassignmentsRequest['topics'][number]['partitions'][number];

/** Starts or cancels reassignments, without retrying. */
export async function alterReassignments(
  cluster: Cluster,
  reassignments: readonly NewReassignment[],
  timeoutMs: number,
  attempt: Attempt,
): Promise<ReassignmentResult[]> {
  const byTopic = new Map<string, WantedPartition[]>();
  for (const { topic, partition, replicas } of reassignments)
    addTo(byTopic, topic, { partitionIndex: partition, replicas: replicas && [...replicas] });
  const topics = [...byTopic].map(([name, partitions]) => ({ name, partitions }));
  const request = { timeoutMs, allowReplicationFactorChange: true, topics };
  const response = await cluster.sendAny(AlterPartitionReassignments, request, attempt);
  check(response);
  return response.responses.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode, errorMessage }) => ({
      topic: name,
      partition: partitionIndex,
      error: errorCode === ERROR_CODE.NONE ? undefined : errorFor(errorCode, errorMessage),
    })),
  );
}

/** Lists the reassignments in progress, without retrying. */
export async function listReassignments(
  cluster: Cluster,
  timeoutMs: number,
  attempt: Attempt,
): Promise<OngoingReassignment[]> {
  const response = await cluster.sendAny(ListPartitionReassignments, { timeoutMs, topics: null }, attempt);
  check(response);
  return response.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, replicas, addingReplicas, removingReplicas }) => ({
      topic: name,
      partition: partitionIndex,
      replicas,
      addingReplicas,
      removingReplicas,
    })),
  );
}
