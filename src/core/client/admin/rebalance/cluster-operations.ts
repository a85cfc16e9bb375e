/** Plans, starts, describes and cancels the operation of a cluster. */

import type { Api, ResponseOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  CancelClusterOperation,
  DescribeClusterOperation,
  StartClusterOperation,
} from '../../../protocol/messages/cluster-operations.ts';
import type { ClusterState } from '../../../protocol/scaling/cluster-state.ts';
import { type Goal, goalOf, isFinal, leavingOf } from '../../../protocol/scaling/operation.ts';
import { previewOf } from '../../../protocol/scaling/requests.ts';
import { DEFAULT_FACTOR, MIN_ISR } from '../../../protocol/scaling/target.ts';
import type {
  ClusterOperation,
  ClusterOperationGoal,
  ClusterOperationPlan,
} from '../../../protocol/scaling/types.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import type { AdminCalls } from '../calls.ts';
import { fetchMinIsrs } from '../min-isrs.ts';
import type { AdminRequests } from '../requests.ts';
import { check } from '../retry.ts';
import { readPlacement } from './placement.ts';

async function call<Request>(
  calls: AdminCalls,
  api: Api<Request, ResponseOf<typeof DescribeClusterOperation>>,
  request: Request,
): Promise<ClusterOperation | undefined> {
  const { operation } = await calls.retry(async (attempt) => {
    const response = await calls.cluster.sendAny(api, request, attempt);
    check(response);
    return response;
  });
  return (operation as ClusterOperation | null) ?? undefined;
}

export async function startOperation(
  calls: AdminCalls,
  wanted: ClusterOperationGoal,
): Promise<ClusterOperation> {
  const goal = goalOf(wanted);
  return (await call(calls, StartClusterOperation, { ...goal, nodes: [...goal.nodes] })) as ClusterOperation;
}

export function describeOperation(calls: AdminCalls): Promise<ClusterOperation | undefined> {
  return call(calls, DescribeClusterOperation, {}).catch((error: unknown) => {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return undefined;
    throw error;
  });
}

export async function cancelOperation(calls: AdminCalls, id: number): Promise<boolean> {
  const operation = await call(calls, CancelClusterOperation, { id });
  return operation?.id === id && (operation.state === 'cancelled' || !isFinal(operation.state));
}

export async function planOperation(
  admin: AdminRequests,
  cluster: Cluster,
  wanted: ClusterOperationGoal,
): Promise<ClusterOperationPlan> {
  const goal = goalOf(wanted);
  return previewOf(goal, await readClusterState(admin, cluster, goal)).preview;
}

/** Reads what the planner needs for a goal. It lacks the topics that the caller may not describe. */
export async function readClusterState(
  admin: AdminRequests,
  cluster: Cluster,
  goal: Goal,
): Promise<ClusterState> {
  const [{ hosts, partitions }, { currentVoters }] = await Promise.all([
    readPlacement(admin, (id) => !leavingOf(goal).includes(id), goal.diskPercentMax),
    admin.describeQuorum(),
  ]);
  const voters = currentVoters.map(({ replicaId }) => replicaId).sort((a, b) => a - b);
  const readMinIsrs = () => fetchMinIsrs(cluster, [...new Set(partitions.map(({ topic }) => topic))]);
  if (goal.kind !== 'scale' && goal.kind !== 'remove') {
    // Only full disks make these plans depend on configs, which their callers need not be allowed to read.
    const isNeeded = goal.kind === 'rebalance' && hosts.some(({ isDiskFull }) => isDiskFull);
    const minIsrs = isNeeded ? await readMinIsrs().catch(noneIfDenied) : new Map<string, number>();
    return { hosts, partitions, voters, minIsrs, defaults: [] };
  }
  const defaults = await Promise.all(
    hosts
      .filter(({ isDown, isSilent }) => !isDown && !isSilent)
      .map(async ({ id }) => {
        const configs = await admin.describeConfigs({ broker: id });
        const minIsr = configs.find(({ name, source }) => name === MIN_ISR && source !== 'default');
        const factor = configs.find(({ name }) => name === DEFAULT_FACTOR);
        return { factor: Number(factor?.value ?? 1), minIsr: minIsr && Number(minIsr.value) };
      }),
  );
  return { hosts, partitions, voters, minIsrs: await readMinIsrs(), defaults };
}

function noneIfDenied(error: unknown): Map<string, number> {
  if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED') return new Map();
  throw error;
}
