/** Starts, cancels and lists partition reassignments. */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import {
  AlterPartitionReassignments,
  type AlterPartitionReassignmentsRequest,
} from '../../protocol/messages/alter-partition-reassignments.ts';
import { ListPartitionReassignments } from '../../protocol/messages/list-partition-reassignments.ts';
import { addTo } from '../grouping.ts';
import type { AdminCalls } from './calls.ts';
import { check } from './retry.ts';
import type { NewReassignment, OngoingReassignment, ReassignmentResult } from './types.ts';

type WantedPartition = AlterPartitionReassignmentsRequest['topics'][number]['partitions'][number];

async function checked<R extends Parameters<typeof check>[0]>(request: Promise<R>): Promise<R> {
  const response = await request;
  check(response);
  return response;
}

/** Starts or cancels reassignments. */
export async function alterReassignments(
  calls: AdminCalls,
  reassignments: readonly NewReassignment[],
): Promise<ReassignmentResult[]> {
  const byTopic = new Map<string, WantedPartition[]>();
  for (const { topic, partition, replicas } of reassignments)
    addTo(byTopic, topic, { partitionIndex: partition, replicas: replicas && [...replicas] });
  const topics = [...byTopic].map(([name, partitions]) => ({ name, partitions }));
  const request = { timeoutMs: calls.timeoutMs, allowReplicationFactorChange: true, topics };
  const response = await calls.retry((attempt) =>
    checked(calls.cluster.sendAny(AlterPartitionReassignments, request, attempt)),
  );
  return response.responses.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode, errorMessage }) => ({
      topic: name,
      partition: partitionIndex,
      error: errorCode === ERROR_CODE.NONE ? undefined : errorFor(errorCode, errorMessage),
    })),
  );
}

/** Lists the reassignments in progress. */
export async function listReassignments(calls: AdminCalls): Promise<OngoingReassignment[]> {
  const request = { timeoutMs: calls.timeoutMs, topics: null };
  const response = await calls.retry((attempt) =>
    checked(calls.cluster.sendAny(ListPartitionReassignments, request, attempt)),
  );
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
