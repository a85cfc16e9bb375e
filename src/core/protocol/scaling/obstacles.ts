/** Finds and explains the reasons why an operation stands still. */

import { type ClusterState, isHiddenTopic } from './cluster-state.ts';
import { fullNodesOf } from './full-disks.ts';
import type { Host, PlacedPartition } from './layout.ts';
import { DISK_PERCENT_MAX, type Goal, leavingOf } from './operation.ts';
import { hiddenTopicsText, planOperation, topicsOf, withEndlessRoom } from './planner.ts';
import type { ClusterOperationObstacle as Obstacle } from './types.ts';

const MESSAGE_LENGTH_MAX = 2000;

export const obstacle = (
  code: Obstacle['code'],
  message: string,
  nodes: readonly number[] = [],
): Obstacle => ({
  code,
  message: message.slice(0, MESSAGE_LENGTH_MAX),
  nodes,
});

/** Returns the nodes that are down, and are a target of a move or its only sources. */
export function blockersOf(move: PlacedPartition, { hosts }: ClusterState): number[] {
  const needed = move.isOffline ? [...move.replicas, ...(move.removing ?? [])] : move.replicas;
  return hosts.flatMap(({ id, isDown }) => (isDown && needed.includes(id) ? id : []));
}

export function nodeDown(moves: readonly PlacedPartition[], state: ClusterState): Obstacle | null {
  const down = [...new Set(moves.flatMap((move) => blockersOf(move, state)))].sort((a, b) => a - b);
  return down.length > 0 ? obstacle('node-down', nodeDownText(down), down) : null;
}

export const nodeDownText = (down: readonly number[]): string =>
  `the move is waiting for node ${down.join(', ')}, which is down: start it, or run "odradek cluster remove ${down.join(' ')}"`;

export function silentNodes(hosts: readonly Host[]): Obstacle {
  const ids = hosts.map(({ id }) => id);
  return obstacle('node-down', `node ${ids.join(', ')} does not describe its disk`, ids);
}

export function noProgress(moves: readonly PlacedPartition[], { hosts }: ClusterState): Obstacle {
  const behind = hosts.filter(({ id }) =>
    moves.some(({ replicas, isr }) => replicas.includes(id) && !isr?.includes(id)),
  );
  const faulty = behind.filter(({ isDegraded, disk }) => isDegraded || disk?.isNearlyFull);
  const ids = (faulty.length > 0 ? faulty : behind).map(({ id }) => id);
  const remedy =
    faulty.length > 0
      ? 'its disk is nearly full or it is degraded, as "odradek cluster describe" shows'
      : 'the throttle may be below the rate at which producers write. Repeat the command with a higher --throttle';
  return obstacle(
    'no-progress',
    `node ${ids.join(', ')} is not catching up with ${topicsOf(moves)}: ${remedy}`,
    ids,
  );
}

const hasSpareInRack = ({ rack }: Host, { hosts }: ClusterState): boolean =>
  hosts.some((each) => each.rack === rack && each.acceptsReplicas && (each.disk?.roomBytes ?? 1) > 0);

/** Returns the racks that can take a further replica of a partition without sharing one with those that stay. */
function racksFor({ replicas }: PlacedPartition, { nodes, kind }: Goal, { hosts }: ClusterState): string[] {
  const staying = hosts.filter(
    ({ id }) => replicas.includes(id) && (kind === 'repair' || !nodes.includes(id)),
  );
  const unused = hosts.filter(({ rack }) => !staying.some((each) => each.rack === rack));
  return [...new Set(unused.flatMap(({ rack }) => rack ?? []))].sort();
}

/** Explains full disks that no move relieves. A replica does not leave its rack for that. */
export function fullDisks(all: readonly Host[], state: ClusterState): Obstacle | null {
  if (all.length === 0) return null;
  // A node with a spare one in its rack only waits for the others.
  const alone = all.filter((host) => !hasSpareInRack(host, state));
  const full = alone.length > 0 ? alone : all;
  const ids = full.map(({ id }) => id);
  const racks = [...new Set(full.flatMap(({ rack }) => rack ?? []))].sort();
  const place = racks.length > 1 ? `each of the racks ${racks.join(', ')}` : `rack ${racks[0]}`;
  const disks = ids.length > 1 ? `the disks of nodes ${ids.join(', ')} are` : `the disk of node ${ids[0]} is`;
  const remedy = racks.length > 0 ? `add a node to ${place}` : 'add a node on another machine';
  return obstacle(
    'no-room',
    `${disks} full, and no other node can take the replicas: ${remedy}, or free space`,
    ids,
  );
}

/** Explains why a plan leaves partitions short of its goal. */
export function unplacedObstacle(
  unplaced: readonly PlacedPartition[],
  goal: Goal,
  state: ClusterState,
): Obstacle {
  const { hosts } = state;
  const topics = topicsOf(unplaced);
  if (goal.kind === 'replace') {
    const { moves } = planOperation({ ...state, hosts: withEndlessRoom(hosts), partitions: unplaced }, goal);
    if (moves.length === 0) {
      const message = `the replicas of ${topics} on node ${goal.nodes.join(', ')} cannot be replaced, because they have no leader or every other machine has a replica: start that node, or add one`;
      return obstacle('no-spare', message, goal.nodes);
    }
  }
  const targets = hosts.filter(
    ({ id, acceptsReplicas }) =>
      acceptsReplicas &&
      !leavingOf(goal).includes(id) &&
      unplaced.some(({ replicas }) => !replicas.includes(id)),
  );
  const faulty = targets.flatMap(({ id, isDegraded, isSilent }) => (isDegraded || isSilent ? id : []));
  const isAutomatic = goal.kind === 'replace' || goal.kind === 'repair';
  const freeing = targets.flatMap(({ id, disk }) => (disk?.trashBytes ? id : []));
  const wait =
    freeing.length > 0
      ? `wait until node ${freeing.join(', ')} has deleted its removed logs (limits.trashDelayMs), `
      : '';
  const racks = unplaced.slice(0, 1).flatMap((each) => racksFor(each, goal, state));
  const add = racks.length > 0 ? `add a node to rack ${racks.join(' or ')}` : 'add a node';
  const relievable = fullNodesOf(state).flatMap((host) => (hasSpareInRack(host, state) ? host.id : []));
  const message =
    `no suitable node has room for ${topics} below ${goal.diskPercentMax ?? DISK_PERCENT_MAX}% of its disk` +
    (faulty.length > 0 ? `, and node ${faulty.join(', ')} is degraded or does not respond` : '') +
    `: ${wait}${add}, ${isAutomatic ? 'or free space' : 'free space, or raise --max-disk-percent'}` +
    (relievable.length > 0 && goal.kind !== 'scale'
      ? `. Meanwhile, "odradek cluster rebalance" relieves the full disk of node ${relievable.join(', ')}`
      : '');
  return obstacle(
    'no-room',
    message,
    targets.map(({ id }) => id),
  );
}

/** Finds the replicas that keep nodes from being empty, although no plan can move them. */
export function hiddenReplicas(
  leaving: readonly number[],
  { hosts, partitions }: ClusterState,
): Obstacle | null {
  for (const { id, unknownTopics = [] } of hosts.filter((host) => leaving.includes(host.id))) {
    const held = partitions.flatMap(({ topic, replicas, removing }) =>
      replicas.includes(id) || removing?.includes(id) ? topic : [],
    );
    const hidden = [...held, ...unknownTopics].filter(isHiddenTopic);
    if (held.length + unknownTopics.length === 0) continue;
    const reason =
      hidden.length > 0
        ? hiddenTopicsText(hidden)
        : `it still has replicas of topics that this principal may not describe (${unknownTopics.length})`;
    return obstacle('hidden-replicas', `do not stop node ${id}: ${reason}`, [id]);
  }
  return null;
}
