/** Finds where the partitions of the cluster are, for the plans that move them. */

import type { Connection } from '../../../cli/connection.ts';
import type { OngoingReassignment } from '../../node.ts';
import { partitionName } from '../../topic-partition.ts';
import { gatherLogs } from '../health/cluster-state.ts';
import { ReplicaLogs } from '../health/partition-health.ts';
import type { Host, PlacedPartition } from './layout.ts';

export interface Places {
  readonly hosts: readonly Host[];
  readonly partitions: readonly PlacedPartition[];
}

/** A partition that is on its way counts as being there already, so that a plan does not move it twice. */
export async function findPlaces({ client, admin }: Pick<Connection, 'client' | 'admin'>): Promise<Places> {
  const [cluster, listed, ongoing] = await Promise.all([
    admin.describeCluster(),
    admin.listTopics(),
    admin.listPartitionReassignments(),
  ]);
  const [topics, sizes] = await Promise.all([
    admin.describeTopics(listed.map(({ name }) => name)),
    gatherLogs(client, cluster),
  ]);
  const logs = new ReplicaLogs(sizes);
  const isCordoned = (id: number) => sizes.get(id)?.some((dir) => dir.isCordoned) ?? false;
  const underWay = new Map(ongoing.map((each) => [partitionName(each), each]));
  return {
    hosts: cluster.brokers.map(({ id, rack, machine, isFenced }) => ({
      id,
      rack,
      machine,
      takes: !isFenced && !isCordoned(id),
    })),
    partitions: topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partition, replicas, leader }) => ({
        topic,
        partition,
        sizeBytes: logs.find(topic, partition, leader)?.sizeBytes ?? 0,
        replicas: withoutLeaving(replicas, underWay.get(partitionName({ topic, partition }))),
      })),
    ),
  };
}

function withoutLeaving(
  replicas: readonly number[],
  ongoing: OngoingReassignment | undefined,
): readonly number[] {
  return ongoing ? replicas.filter((id) => !ongoing.removingReplicas.includes(id)) : replicas;
}
