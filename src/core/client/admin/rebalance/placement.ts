/** Reads the current replica placement from the cluster, and runs the planners in `protocol/scaling/` on it. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { type DiskReport, type Placement, placementOf } from '../../../protocol/scaling/cluster-state.ts';
import type { PlacedPartition } from '../../../protocol/scaling/layout.ts';
import { DISK_PERCENT_MAX } from '../../../protocol/scaling/operation.ts';
import { afterMoves, drain, type Move, rebalance } from '../../../protocol/scaling/plan.ts';
import { topicsOf } from '../../../protocol/scaling/planner.ts';
import { ClientError } from '../../errors.ts';
import { partitionName } from '../../topic-partition.ts';
import { fetchBrokerLogs } from '../health/cluster-health.ts';
import type { PlannedReassignment } from '../operation-types.ts';
import type { AdminRequests } from '../requests.ts';
import type { LogDirDescription } from '../types.ts';

export interface ReadPlacement extends Placement {
  /** The moves in progress of `partitions`, from their original replicas to their targets. */
  readonly moving: readonly PlannedReassignment[];
}

export async function planRebalance(admin: AdminRequests): Promise<PlannedReassignment[]> {
  const { hosts, partitions } = await readPlacement(admin);
  return rebalance(partitions, hosts).map(toReassignment);
}

export async function planDrain(admin: AdminRequests, broker: number): Promise<PlannedReassignment[]> {
  const { hosts, partitions, moving } = await readPlacement(admin, (id) => id !== broker);
  if (!hosts.some(({ id }) => id === broker))
    throw new ClientError('INVALID_CONFIG', `planDrain: there is no broker ${JSON.stringify(broker)}`);
  const moves = drain(partitions, hosts, broker);
  checkPlaced(afterMoves(partitions, moves).filter(({ replicas }) => replicas.includes(broker)));
  const planned = [
    ...moves.map(toReassignment),
    ...moving.filter(
      ({ currentReplicas, replicas }) => currentReplicas.includes(broker) && !replicas.includes(broker),
    ),
  ];
  // An empty plan would say that the broker is empty.
  const hidden = planned.length === 0 ? (await admin.countReplicas()).get(broker)?.hidden : 0;
  if (hidden)
    throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', `node ${broker} ${hiddenReplicasText(hidden)}`);
  return planned;
}

/** @throws KafkaError if a plan that must be complete has left partitions as they are */
export function checkPlaced(unplaced: readonly PlacedPartition[]): void {
  if (unplaced.length > 0)
    throw new KafkaError(
      'INVALID_REPLICA_ASSIGNMENT',
      `no suitable node is healthy and has room for ${topicsOf(unplaced)} below ${DISK_PERCENT_MAX}% of its disk: add a node, or free space`,
    );
}

export const hiddenReplicasText = (count: number): string =>
  `still has replicas of topics that this principal may not describe (${count})`;

export function toReassignment({ from, replicas }: Move): PlannedReassignment {
  const { topic, partition, replicas: currentReplicas, sizeBytes } = from;
  const added = replicas.filter((id) => !currentReplicas.includes(id));
  return { topic, partition, currentReplicas, replicas, sizeBytes, bytesToCopy: added.length * sizeBytes };
}

/**
 * Reads the brokers, their disks, and the replicas of every partition.
 * @param mustRespond selects the running brokers without whose sizes and drain state the plan would be wrong
 */
export async function readPlacement(
  admin: AdminRequests,
  mustRespond: (id: number) => boolean = () => true,
  diskPercentMax: number | null = null,
): Promise<ReadPlacement> {
  const [cluster, listed, ongoing] = await Promise.all([
    admin.describeCluster(),
    admin.describeTopics(null),
    admin.listPartitionReassignments(),
  ]);
  const dirs = new Map(await fetchBrokerLogs(admin, cluster));
  for (const { id, isFenced } of cluster.brokers)
    if (!isFenced && !dirs.has(id) && mustRespond(id)) dirs.set(id, await admin.describeLogDirs(id, null));
  const nodes = cluster.brokers.map(({ id, rack, machine, isFenced, degradation }) => {
    const [dir] = dirs.get(id) ?? [];
    const isCordoned = dir?.isCordoned ?? false;
    return {
      id,
      rack,
      machine,
      isDown: isFenced,
      isCordoned,
      isDegraded: degradation !== undefined,
      isDiskFull: dir?.isFull === true,
      report: dir && reportOf(dir),
    };
  });
  const inProgress = new Map(ongoing.map((each) => [partitionName(each), each]));
  const topics = listed
    .filter(({ isInternal }) => !isInternal)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, queue, partitions }) => ({
      name,
      queue,
      partitions: partitions.map(({ partition, replicas, isr, leader }) => {
        const move = inProgress.get(partitionName({ topic: name, partition }));
        const target = move?.replicas.filter((id) => !move.removingReplicas.includes(id)) ?? replicas;
        const original = move?.replicas.filter((id) => !move.addingReplicas.includes(id));
        return { partition, target, original, isr, leader };
      }),
    }));
  const placement = placementOf(nodes, topics, diskPercentMax);
  const moving = placement.partitions.flatMap(({ original, ...from }) =>
    original ? toReassignment({ from: { ...from, replicas: original }, replicas: from.replicas }) : [],
  );
  return { ...placement, moving };
}

function reportOf({ totalBytes, usableBytes, trashBytes, replicas }: LogDirDescription): DiskReport {
  const logs = new Map<string, Map<number, number>>();
  for (const { topic, partition, sizeBytes } of replicas)
    logs.set(topic, (logs.get(topic) ?? new Map()).set(partition, sizeBytes));
  return {
    space: totalBytes && usableBytes !== undefined ? { totalBytes, usableBytes, trashBytes } : undefined,
    logs,
  };
}
