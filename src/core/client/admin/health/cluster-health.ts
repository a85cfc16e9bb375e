/** Collects a health report from the brokers. A broker that does not respond leaves gaps but causes no error. */

import {
  BROKER_VERSION,
  OPEN_LISTENERS,
  OVERDUE_ERASURES,
} from '../../../protocol/messages/describe-configs.ts';
import type { TopicPartition } from '../../consumer/options.ts';
import { partitionName } from '../../topic-partition.ts';
import type { ClusterHealth } from '../operation-types.ts';
import type { AdminRequests } from '../requests.ts';
import type { ClusterDescription } from '../types.ts';
import { clockOf, differingSettingsIn } from './disagreements.ts';
import {
  type BrokerLogs,
  countStates,
  type ReassignmentsByPartition,
  ReplicaLogs,
  topicHealth,
  worstFirst,
} from './partition-health.ts';

export async function describeHealth(admin: AdminRequests): Promise<ClusterHealth> {
  const cluster = await admin.describeCluster();
  const [quorum = null, topics, logs, moving, configs, counts] = await Promise.all([
    admin.bestEffort((quick) => quick.describeQuorum()),
    admin.listTopics().then((listed) => admin.describeTopics(listed.map(({ name }) => name))),
    fetchBrokerLogs(admin, cluster),
    fetchReassignments(admin),
    queryBrokers(admin, cluster, (quick, broker) => quick.describeConfigs({ broker })),
    admin.bestEffort((quick) => quick.countReplicas()),
  ]);
  const replicaLogs = new ReplicaLogs(logs);
  const byTopic = await Promise.all(
    topics.map(async (topic) => {
      const health = topicHealth(topic, replicaLogs, 1, moving);
      // `min.insync.replicas` is needed only to classify unhealthy partitions. Reading it costs one request
      // per topic, so skip it if all partitions are healthy.
      if (health.every(({ state }) => state === 'ok')) return health;
      return topicHealth(topic, replicaLogs, await minInSyncReplicas(admin, topic.name), moving);
    }),
  );
  const partitions = byTopic.flat().sort(worstFirst);
  const brokers = cluster.brokers.map((broker) => {
    const dirs = logs.get(broker.id);
    const open = configs.get(broker.id)?.find(({ name }) => name === OPEN_LISTENERS)?.value;
    const overdue = configs.get(broker.id)?.find(({ name }) => name === OVERDUE_ERASURES)?.value;
    const version = versionOf(configs.get(broker.id));
    return {
      ...broker,
      ...(version && { version }),
      leaderCount: partitions.filter(({ leader }) => leader === broker.id).length,
      replicaCount:
        counts?.get(broker.id)?.total ??
        partitions.filter(({ replicas }) => replicas.some((each) => each.broker === broker.id)).length,
      logBytes:
        dirs?.flatMap(({ replicas }) => replicas).reduce((sum, log) => sum + log.sizeBytes, 0) ?? null,
      isDiskFull: dirs?.some(({ isFull }) => isFull) ?? false,
      isCordoned: dirs?.some(({ isCordoned }) => isCordoned) ?? false,
      openListeners: open ? open.split(',') : [],
      ...(overdue && { overdueErasures: overdue.split('\n') }),
      ...clockOf(configs.get(broker.id)),
    };
  });
  const { clusterId, controllerId = null } = cluster;
  const differingSettings = differingSettingsIn(configs.values());
  return {
    clusterId,
    controllerId,
    brokers,
    quorum,
    partitions,
    partitionCounts: countStates(partitions),
    ...(differingSettings.length > 0 && { differingSettings }),
  };
}

/** Returns the version in a broker's configs, if it has responded. Every build that reports none is 0.1.0. */
export function versionOf(
  configs: readonly { name: string; value: string | null }[] | undefined,
): string | undefined {
  return configs && (configs.find(({ name }) => name === BROKER_VERSION)?.value ?? '0.1.0');
}

/** Sends a request to every unfenced broker, and returns the results of those that respond, by broker id. */
export async function queryBrokers<T>(
  admin: AdminRequests,
  { brokers }: ClusterDescription,
  request: (admin: AdminRequests, broker: number) => Promise<T>,
): Promise<Map<number, T>> {
  const results = await Promise.all(
    brokers
      .filter(({ isFenced }) => !isFenced)
      .map(async ({ id }) => [id, await admin.bestEffort((quick) => request(quick, id))] as const),
  );
  return new Map(results.flatMap(([id, result]) => (result === undefined ? [] : [[id, result] as const])));
}

/** Describes the log directories of every broker that responds, for the given partitions or for all. */
export function fetchBrokerLogs(
  admin: AdminRequests,
  cluster: ClusterDescription,
  of: readonly TopicPartition[] | null = null,
): Promise<BrokerLogs> {
  return queryBrokers(admin, cluster, (quick, broker) => quick.describeLogDirs(broker, of));
}

/** Returns the reassignments in progress, or none if the controller does not respond. */
export async function fetchReassignments(admin: AdminRequests): Promise<ReassignmentsByPartition> {
  const listed = await admin.bestEffort((quick) => quick.listPartitionReassignments());
  return new Map(listed?.map((each) => [partitionName(each), each]));
}

/** Returns the topic's `min.insync.replicas`, or 1 if its configs cannot be read. */
async function minInSyncReplicas(admin: AdminRequests, topic: string): Promise<number> {
  const configs = await admin.bestEffort((quick) => quick.describeConfigs({ topic }));
  return Number(configs?.find(({ name }) => name === 'min.insync.replicas')?.value ?? 1);
}
