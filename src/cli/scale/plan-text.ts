/** Formats the plan of `cluster scale` and `cluster remove`. */

import type { BrokerLogs } from '../../client/admin/health/partition-health.ts';
import type { PlacedPartition } from '../../client/admin/rebalance/layout.ts';
import { toReassignment } from '../../client/admin/rebalance/placement.ts';
import { afterMoves } from '../../client/admin/rebalance/plan.ts';
import {
  type ClusterPlan,
  type ClusterState,
  MIN_ISR,
  topicsWithoutSpare,
} from '../../client/admin/rebalance/target.ts';
import { addTo } from '../../client/grouping.ts';
import { movesJson } from '../execute-reassignments.ts';
import { table } from '../output.ts';
import { sizeText } from '../partition-table.ts';

const NAMES_MAX = 8;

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

function listOf(topics: readonly string[]): string {
  const names = [...new Set(topics)];
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return `${names.slice(0, NAMES_MAX).join(', ')}${more}`;
}

/** Explains topics that only the nodes can see. Their names begin with a tilde. */
export const hiddenTopicsText = (names: readonly string[]): string =>
  `the replicas of ${listOf(names)} cannot be moved or increased: a restore stages "~restoring" topics, and a standby ` +
  'keeps "~deleted" ones. Repeat this command when the restore has finished or the standby has deleted them';

/** Returns the reasons why a plan achieves less than the operator may expect. */
export function planWarnings(state: ClusterState, plan: ClusterPlan, logs: BrokerLogs): string[] {
  const strict = topicsWithoutSpare(state, plan);
  const hidden = [...logs.values()]
    .flat()
    .flatMap(({ replicas }) => replicas.flatMap(({ topic }) => (topic.startsWith('~') ? topic : [])));
  const warnings = hidden.length > 0 ? [hiddenTopicsText(hidden)] : [];
  if (strict.length > 0)
    warnings.push(
      `${MIN_ISR} will require all replicas of ${listOf(strict)}, so one failure will stop writes. Lower it in these topics, or in all with --min-insync-replicas`,
    );
  return warnings;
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
