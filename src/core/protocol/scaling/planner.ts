/** The one planner of all operations. The controller runs it, and so does a client for a dry run. */

import { type ClusterState, isHiddenTopic } from './cluster-state.ts';
import { rebalanceAroundFullDisks } from './full-disks.ts';
import { domainOf, type Host, type PlacedPartition } from './layout.ts';
import { DISK_PERCENT_MAX, type Goal, leavingOf } from './operation.ts';
import { afterMoves, drain, type Move, replaceDead, spreadTo } from './plan.ts';
import { type ClusterPlan, MIN_ISR, planRemoval, planScale, topicsWithoutSpare } from './target.ts';
import type { ClusterOperationMove } from './types.ts';

const NAMES_MAX = 8;
/** By default, a node rejects writes once at most 5% of its disk is left. */
const SAFE_PERCENT_MAX = 95;

/**
 * Plans what is left to do for a goal.
 * @param balancedMax the number of moves after which balancing stops
 * @throws KafkaError if the goal cannot be reached in this state
 */
export function planOperation(
  whole: ClusterState,
  goal: Goal,
  balancedMax = Number.POSITIVE_INFINITY,
): ClusterPlan {
  const { kind, nodes } = goal;
  // Only dead replicas of hidden topics are replaced, because a restore relies on the leaders that it has found.
  const partitions = whole.partitions.filter(({ topic }) => kind === 'replace' || !isHiddenTopic(topic));
  const state = { ...whole, partitions };
  const { hosts, voters } = state;
  const only = (moves: Move[], emptied: readonly number[] = []): ClusterPlan => ({
    voters,
    defaults: {},
    minIsrs: [],
    moves,
    unplaced: afterMoves(partitions, moves).filter(({ replicas }) =>
      replicas.some((id) => emptied.includes(id)),
    ),
  });
  const factor = goal.replicationFactor ?? undefined;
  switch (kind) {
    case 'scale': {
      const target = {
        factor,
        minIsr: goal.minInsyncReplicas ?? undefined,
        voters: goal.voters ?? undefined,
      };
      return planScale(state, target, balancedMax);
    }
    case 'remove':
      return planRemoval(state, nodes, factor);
    case 'drain':
      return only(drain(partitions, hosts, ...nodes), nodes);
    case 'rebalance':
      return only(balancedMax > 0 ? rebalanceAroundFullDisks(state, balancedMax) : []);
    case 'replace':
      return only(replaceDead(partitions, hosts, nodes), nodes);
    case 'repair': {
      const moves = spreadTo(partitions, hosts, nodes);
      const unplaced = spreadTo(afterMoves(partitions, moves), withEndlessRoom(hosts), nodes);
      return { ...only(moves), unplaced: unplaced.map(({ from }) => from) };
    }
  }
}

export const withEndlessRoom = (hosts: readonly Host[]): Host[] =>
  hosts.map((host) => ({ ...host, disk: undefined, isDegraded: false, isSilent: false }));

/** Describes a move from the replicas that the partition had before any move in progress. */
export function describeMove({ from: placed, replicas: to }: Move): ClusterOperationMove {
  const { topic, partition, sizeBytes, original: from = placed.replicas } = placed;
  return { topic, partition, from, to, totalBytes: to.filter((id) => !from.includes(id)).length * sizeBytes };
}

export function listOf(topics: readonly string[]): string {
  const names = [...new Set(topics)];
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return `${names.slice(0, NAMES_MAX).join(', ')}${more}`;
}

export const topicsOf = (partitions: readonly Pick<PlacedPartition, 'topic'>[]): string =>
  listOf(partitions.map(({ topic }) => topic));

/** Explains topics that only the nodes can see. */
export const hiddenTopicsText = (names: readonly string[]): string =>
  `the replicas of ${listOf(names)} cannot be moved or increased: a restore stages "~restoring" topics, and a standby ` +
  'keeps "~deleted" ones. Repeat this command when the restore has finished or the standby has deleted them';

/** Returns the moves after which a partition is in fewer racks or on fewer machines, although it has as many replicas. */
export function narrowing(moves: readonly Move[], hosts: readonly Host[], kind: 'rack' | 'machine'): Move[] {
  // A rack or machine without a name is not known to be shared or lost.
  const domains = new Map(
    hosts.map((host) => [host.id, host[kind] === null ? host.id : domainOf(host)[kind]]),
  );
  const count = (ids: readonly number[]) => new Set(ids.map((id) => domains.get(id))).size;
  return moves.filter(
    ({ from, replicas }) => count(replicas) < Math.min(count(from.replicas), replicas.length),
  );
}

/** Returns the redundancy that a plan gives up, and why it achieves less than the operator may expect. */
export function planWarnings(state: ClusterState, plan: ClusterPlan, goal: Goal): string[] {
  const { hosts } = state;
  const moved = (moves: readonly Move[]) => topicsOf(moves.map(({ from }) => from));
  const warnings = [];
  const fewer = plan.moves.filter(({ from, replicas }) => replicas.length < from.replicas.length);
  const single = fewer.filter(({ replicas }) => replicas.length === 1);
  if (single.length > 0)
    warnings.push(
      `only one replica will remain of ${moved(single)}, so the loss of one disk will lose records`,
    );
  else if (fewer.length > 0)
    warnings.push(`fewer replicas will remain of ${moved(fewer)}, so they will survive fewer failures`);
  for (const kind of ['rack', 'machine'] as const) {
    const narrowed = narrowing(plan.moves, hosts, kind);
    if (narrowed.length > 0)
      warnings.push(`replicas of ${moved(narrowed)} will share a ${kind}, so its failure can stop writes`);
  }
  const lowered = plan.minIsrs.filter(({ from, to }) => to < from);
  if (lowered.length > 0)
    warnings.push(
      `${MIN_ISR} of ${topicsOf(lowered)} is lowered before the moves, and stays so if you cancel them`,
    );
  const tolerated = ({ length }: readonly number[]) => Math.floor((length - 1) / 2);
  if (tolerated(plan.voters) < tolerated(state.voters))
    warnings.push(
      `the metadata quorum will tolerate fewer failed voters: ${tolerated(plan.voters)} instead of ${tolerated(state.voters)}`,
    );
  const strict = topicsWithoutSpare(state, plan);
  if (strict.length > 0)
    warnings.push(
      `${MIN_ISR} will require all replicas of ${listOf(strict)}, so one failure will stop writes. Lower it in these topics, or in all with --min-insync-replicas`,
    );
  const affected = hosts.filter(({ id }) => goal.kind === 'scale' || leavingOf(goal).includes(id));
  const hidden = [
    ...affected.flatMap(({ unknownTopics = [] }) => unknownTopics),
    ...state.partitions.flatMap(({ topic, replicas }) =>
      affected.some(({ id }) => replicas.includes(id)) ? topic : [],
    ),
  ].filter(isHiddenTopic);
  if (hidden.length > 0) warnings.push(hiddenTopicsText(hidden));
  const usable = hosts.filter(({ id, acceptsReplicas }) => acceptsReplicas && !leavingOf(goal).includes(id));
  // For `scale`, a full disk is an obstacle instead.
  const crowded = usable.flatMap(({ id, disk, isDiskFull }) =>
    disk?.excessBytes && !(isDiskFull && goal.kind === 'scale') ? `${id}` : [],
  );
  if (crowded.length > 0 && plan.moves.length === 0 && (goal.kind === 'scale' || goal.kind === 'rebalance'))
    warnings.push(
      `the disk of node ${listOf(crowded)} stays above ${goal.diskPercentMax ?? DISK_PERCENT_MAX}%, because no other node can take its replicas without giving up a rack or machine: add a node to its rack, or free space`,
    );
  if (plan.moves.length === 0 && goal.kind === 'scale') warnings.push(...unspreadWarning(state));
  if ((goal.diskPercentMax ?? 0) > SAFE_PERCENT_MAX && plan.moves.length > 0)
    warnings.push(
      `with --max-disk-percent above ${SAFE_PERCENT_MAX}, the copies can fill a disk, which then rejects writes`,
    );
  const unlabelled = usable.flatMap(({ id, rack }) => (rack === null ? `${id}` : []));
  if (unlabelled.length > 0 && unlabelled.length < usable.length)
    warnings.push(
      `node ${listOf(unlabelled)} has no rack, unlike the others. This plan assumes that it shares a rack with no other machine: set "rack" on all nodes`,
    );
  return warnings;
}

/** Explains the replicas that would move to a rack or machine of their own if it had room. */
function unspreadWarning({ hosts, partitions: all }: ClusterState): string[] {
  const ids = hosts.map(({ id }) => id);
  const partitions = all.filter(({ topic }) => !isHiddenTopic(topic));
  const wanted = spreadTo(
    afterMoves(partitions, spreadTo(partitions, hosts, ids)),
    withEndlessRoom(hosts),
    ids,
  );
  if (wanted.length === 0) return [];
  const added = new Set(
    wanted.flatMap(({ from, replicas }) => replicas.filter((id) => !from.replicas.includes(id))),
  );
  const targets = hosts.filter(({ id }) => added.has(id));
  const racks = [...new Set(targets.flatMap(({ rack }) => rack ?? []))];
  return [
    `replicas of ${topicsOf(wanted.map(({ from }) => from))} still share a rack or machine, because node ${targets.map(({ id }) => id).join(', ')} has no room or is degraded: ` +
      `add a node${racks.length > 0 ? ` to rack ${racks.join(' and ')}` : ''}, or free space, and repeat this command`,
  ];
}
