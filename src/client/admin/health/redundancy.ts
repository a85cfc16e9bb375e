/** Reads the state from which `failure-impact.ts` derives what the failure of one node would affect. */

import { type FailureImpact, failureImpacts } from '../../../protocol/failure-impact.ts';
import { INTERNAL_SUFFIX } from '../../../protocol/internal-topics.ts';
import { DescribeConfigs } from '../../../protocol/messages/describe-configs.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { partitionName } from '../../topic-partition.ts';
import type { Admin } from '../admin.ts';
import { AdminCalls } from '../calls.ts';
import { TOPIC_RESOURCE } from '../configs.ts';
import { fetchReassignments } from './cluster-health.ts';

const TOPICS_PER_REQUEST = 500;

/** Covers the topics that the caller may describe. */
export async function describeFailureImpacts(admin: Admin, cluster: Cluster): Promise<FailureImpact[]> {
  const [{ brokers }, { currentVoters }, described, moving] = await Promise.all([
    admin.describeCluster(),
    admin.describeQuorum(),
    admin.describeTopics(),
    fetchReassignments(admin),
  ]);
  const topics = described.filter(({ isInternal }) => !isInternal);
  const names = topics.map(({ name }) => name);
  const [minIsrs, groups] = await Promise.all([
    fetchMinIsrs(cluster, names),
    names.some((name) => INTERNAL_SUFFIX.test(name)) ? admin.listGroups() : [],
  ]);
  const groupIds = new Set(groups.map(({ groupId }) => groupId));
  return failureImpacts({
    nodes: brokers.flatMap(({ id, isFenced }) => (isFenced ? [] : id)),
    voters: currentVoters.map(({ replicaId }) => replicaId),
    topics: topics.map(({ name, queue, partitions }) => ({
      name,
      queue,
      partitions: partitions.map(({ partition, replicas, isr }) => {
        const adding = moving.get(partitionName({ topic: name, partition }))?.addingReplicas ?? [];
        const factor = Math.max(1, replicas.filter((id) => !adding.includes(id)).length);
        return { isr, minIsr: Math.min(minIsrs.get(name) ?? 1, factor) };
      }),
    })),
    isGroup: (id) => groupIds.has(id),
  });
}

/** Returns the `min.insync.replicas` of those topics that still exist and whose configs the caller may read. */
export async function fetchMinIsrs(
  cluster: Cluster,
  topics: readonly string[],
): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (let at = 0; at < topics.length; at += TOPICS_PER_REQUEST) {
    const resources = topics.slice(at, at + TOPICS_PER_REQUEST).map((resourceName) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName,
      configurationKeys: ['min.insync.replicas'],
    }));
    const request = { resources, includeSynonyms: false, includeDocumentation: false };
    const { results } = await new AdminCalls(cluster, {}).retry(() =>
      cluster.sendHedged(DescribeConfigs, request),
    );
    for (const { resourceName, configs } of results)
      if (configs[0]) found.set(resourceName, Number(configs[0].value));
  }
  return found;
}
