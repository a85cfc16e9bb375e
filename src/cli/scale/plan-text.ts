/** Formats the plan of `cluster scale` and `cluster remove`. */

import type { PlannedReassignment } from '../../client/node.ts';
import { toReassignment } from '../../core/client/admin/rebalance/placement.ts';
import { addTo } from '../../core/client/grouping.ts';
import type { ClusterState } from '../../core/protocol/scaling/cluster-state.ts';
import type { PlacedPartition } from '../../core/protocol/scaling/layout.ts';
import { afterMoves } from '../../core/protocol/scaling/plan.ts';
import { listOf } from '../../core/protocol/scaling/planner.ts';
import { type ClusterPlan, MIN_ISR } from '../../core/protocol/scaling/target.ts';
import type { ClusterOperationMove } from '../../core/protocol/scaling/types.ts';
import { movesJson } from '../execute-reassignments.ts';
import { table } from '../output.ts';
import { sizeText } from '../partition-table.ts';

export function reassignmentOf({
  topic,
  partition,
  from,
  to,
  totalBytes,
}: ClusterOperationMove): PlannedReassignment {
  const sizeBytes = totalBytes / Math.max(1, to.filter((id) => !from.includes(id)).length);
  return { topic, partition, currentReplicas: from, replicas: to, sizeBytes, bytesToCopy: totalBytes };
}

export function planJson(
  state: ClusterState,
  { voters, defaults, minIsrs, moves }: ClusterPlan,
  throttle: number | undefined,
): object {
  return {
    voters: { from: state.voters, to: voters },
    defaults,
    minInsyncReplicas: minIsrs,
    ...movesJson(moves.map(toReassignment), throttle),
  };
}

/** Returns no lines if the plan changes nothing. */
export function planLines(state: ClusterState, { voters, defaults, minIsrs, moves }: ClusterPlan): string[] {
  const factors = moves.map(({ from, replicas }) => ({
    topic: from.topic,
    from: from.replicas.length,
    to: replicas.length,
  }));
  return [
    ...(`${voters}` === `${state.voters}` ? [] : [`Voters: ${state.voters} -> ${voters}`]),
    ...Object.entries(defaults).map(([name, value]) => `Default for new topics: ${name}=${value}`),
    ...topicLines('Replication factor', factors),
    ...topicLines(MIN_ISR, minIsrs),
    ...(moves.length > 0 ? [loadTable(state, afterMoves(state.partitions, moves))] : []),
  ];
}

function topicLines(what: string, changes: ClusterPlan['minIsrs']): string[] {
  const byChange = new Map<string, string[]>();
  for (const { topic, from, to } of changes) if (from !== to) addTo(byChange, `${from} -> ${to}`, topic);
  return Array.from(byChange, ([change, topics]) => `${what} ${change}: ${listOf(topics)}`);
}

function loadTable({ hosts, partitions }: ClusterState, after: readonly PlacedPartition[]): string {
  const rows = hosts.map(({ id }) => {
    const planned = loadOf(after, id);
    return [id, ...loadOf(partitions, id).map((now, column) => `${now} -> ${planned[column]}`)];
  });
  return table(['node', 'size', 'replicas', 'leaders', 'queues'], rows);
}

function loadOf(partitions: readonly PlacedPartition[], id: number): (string | number)[] {
  const held = partitions.filter(({ replicas }) => replicas.includes(id));
  const led = held.filter(({ replicas }) => replicas[0] === id);
  const bytes = held.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  return [sizeText(bytes), held.length, led.length, led.filter(({ ownsQueue }) => ownsQueue).length];
}
