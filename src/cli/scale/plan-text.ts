/** Formats the plan of `cluster scale` and `cluster remove`. */

import type { PlacedPartition } from '../../client/admin/rebalance/layout.ts';
import { toReassignment } from '../../client/admin/rebalance/placement.ts';
import { afterMoves } from '../../client/admin/rebalance/plan.ts';
import { type ClusterPlan, type ClusterState, MIN_ISR } from '../../client/admin/rebalance/target.ts';
import { addTo } from '../../client/grouping.ts';
import { table } from '../output.ts';
import { sizeText } from '../partition-table.ts';

const NAMES_MAX = 8;

export function planJson(state: ClusterState, { voters, defaults, minIsrs, moves }: ClusterPlan): object {
  return {
    voters: { from: state.voters, to: voters },
    defaults,
    minInsyncReplicas: minIsrs,
    moves: moves.map(toReassignment),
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
  return Array.from(byChange, ([change, topics]) => {
    const names = [...new Set(topics)];
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    return `${what} ${change}: ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
  });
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
