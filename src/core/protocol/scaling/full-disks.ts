/**
 * Plans around full disks. A replica on one cannot catch up, so a move that keeps it completes only if the other
 * replicas of the target suffice for `min.insync.replicas`.
 */

import type { ClusterState } from './cluster-state.ts';
import type { Host, PlacedPartition } from './layout.ts';
import { type Move, rebalance } from './plan.ts';

/** Returns the nodes whose disks are full, and will not get below the ceiling by deleting the logs that have left. */
const overfullOf = (hosts: readonly Host[]): Host[] =>
  hosts.filter(({ isDiskFull, isDown, disk }) => isDiskFull && !isDown && disk?.excessBytes);

/** Returns the full nodes that stay in the cluster, and have replicas to give away. */
export const fullNodesOf = ({ hosts, partitions }: ClusterState): Host[] =>
  overfullOf(hosts).filter(
    ({ id, acceptsReplicas }) =>
      acceptsReplicas && partitions.some(({ replicas, sizeBytes }) => sizeBytes > 0 && replicas.includes(id)),
  );

/** Rebalances all partitions except those whose moves would wait for disks that no move can relieve. */
export function rebalanceAroundFullDisks(
  { partitions, hosts, minIsrs }: Pick<ClusterState, 'partitions' | 'hosts' | 'minIsrs'>,
  movesMax: number,
): Move[] {
  const moves = rebalance(partitions, hosts, movesMax);
  const isRelieved = (id: number): boolean =>
    moves.some(({ from, replicas }) => from.replicas.includes(id) && !replicas.includes(id));
  const stuck = overfullOf(hosts).flatMap(({ id }) => (isRelieved(id) ? [] : id));
  // A plan of the maximum size may not have reached every disk.
  if (stuck.length === 0 || moves.length >= movesMax) return moves;
  const movable = partitions.filter(
    ({ topic, replicas }) =>
      replicas.filter((id) => !stuck.includes(id)).length >=
      Math.min(minIsrs.get(topic) ?? 1, replicas.length),
  );
  return rebalance(movable, hosts, movesMax);
}

/** Returns the full nodes that a move waits for. It is empty while the move has anything else to wait for. */
export function fullBlockersOf(
  { replicas, isr = replicas }: PlacedPartition,
  hosts: readonly Host[],
): Host[] {
  const missing = replicas.filter((id) => !isr.includes(id));
  const full = overfullOf(hosts).filter(({ id }) => missing.includes(id));
  return full.length === missing.length ? full : [];
}
