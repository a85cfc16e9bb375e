/** Reads the current replica placement from the cluster, and runs the planners in `plan.ts` on it. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { ClientError } from '../../errors.ts';
import { partitionName } from '../../topic-partition.ts';
import { fetchBrokerLogs } from '../health/cluster-health.ts';
import { type BrokerLogs, ReplicaLogs } from '../health/partition-health.ts';
import type { PlannedReassignment } from '../operation-types.ts';
import type { AdminRequests } from '../requests.ts';
import type { OngoingReassignment } from '../types.ts';
import type { Host, PlacedPartition } from './layout.ts';
import { drain, type Move, rebalance } from './plan.ts';

export interface Placement {
  readonly hosts: readonly Host[];
  readonly partitions: readonly PlacedPartition[];
  readonly logs: BrokerLogs;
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
  const planned = [
    ...drain(partitions, hosts, broker).map(toReassignment),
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

export const hiddenReplicasText = (count: number): string =>
  `still has replicas of topics that this principal may not describe (${count})`;

/** Describes a reassignment in progress as a move from the original replicas. */
function ongoingMove(
  { topic, partition, replicas, addingReplicas, removingReplicas }: OngoingReassignment,
  sizeBytes: number,
): PlannedReassignment {
  return {
    topic,
    partition,
    currentReplicas: replicas.filter((id) => !addingReplicas.includes(id)),
    replicas: replicas.filter((id) => !removingReplicas.includes(id)),
    sizeBytes,
    bytesToCopy: addingReplicas.length * sizeBytes,
  };
}

export function toReassignment({ from, replicas }: Move): PlannedReassignment {
  const { topic, partition, replicas: currentReplicas, sizeBytes } = from;
  const added = replicas.filter((id) => !currentReplicas.includes(id));
  return { topic, partition, currentReplicas, replicas, sizeBytes, bytesToCopy: added.length * sizeBytes };
}

/**
 * Reads the brokers and the replicas of every partition. Reassignments in progress are treated as complete,
 * so that a plan does not move the same partition twice.
 * @param mustRespond selects the running brokers without whose sizes and drain state the plan would be wrong
 */
export async function readPlacement(
  admin: AdminRequests,
  mustRespond: (id: number) => boolean = () => true,
): Promise<Placement> {
  const [cluster, listed, ongoing] = await Promise.all([
    admin.describeCluster(),
    admin.describeTopics(null),
    admin.listPartitionReassignments(),
  ]);
  const topics = listed.filter(({ isInternal }) => !isInternal).sort((a, b) => (a.name < b.name ? -1 : 1));
  const tracked = new Set(topics.flatMap(({ name, queue }) => (name === `${queue}.status` ? queue : [])));
  const sizes = new Map(await fetchBrokerLogs(admin, cluster));
  for (const { id, isFenced } of cluster.brokers)
    if (!isFenced && !sizes.has(id) && mustRespond(id)) sizes.set(id, await admin.describeLogDirs(id, null));
  const logs = new ReplicaLogs(sizes);
  const isCordoned = (id: number) => sizes.get(id)?.some((dir) => dir.isCordoned) ?? false;
  const inProgress = new Map(ongoing.map((each) => [partitionName(each), each]));
  const placement = {
    logs: sizes,
    hosts: cluster.brokers.map(({ id, rack, machine, isFenced }) => ({
      id,
      rack,
      machine,
      acceptsReplicas: !isFenced && !isCordoned(id),
      isDown: isFenced,
    })),
    partitions: topics.flatMap(({ name: topic, queue, partitions }) =>
      partitions.map(({ partition, replicas, leader }) => ({
        topic,
        partition,
        queue,
        ownsQueue: partition === 0 && topic === (tracked.has(queue) ? `${queue}.status` : queue),
        priorityOf: topic === `${queue}.high` || topic === `${queue}.low` ? queue : undefined,
        isOffline: leader === undefined,
        sizeBytes:
          logs.find(topic, partition, leader)?.sizeBytes ??
          Math.max(...replicas.map((id) => logs.find(topic, partition, id)?.sizeBytes ?? 0)),
        removing: inProgress.get(partitionName({ topic, partition }))?.removingReplicas,
        replicas: withoutLeaving(replicas, inProgress.get(partitionName({ topic, partition }))),
      })),
    ),
  };
  const moving = placement.partitions.flatMap((placed) => {
    const move = inProgress.get(partitionName(placed));
    return move ? [ongoingMove(move, placed.sizeBytes)] : [];
  });
  return { ...placement, moving };
}

function withoutLeaving(
  replicas: readonly number[],
  ongoing: OngoingReassignment | undefined,
): readonly number[] {
  return ongoing ? replicas.filter((id) => !ongoing.removingReplicas.includes(id)) : replicas;
}
