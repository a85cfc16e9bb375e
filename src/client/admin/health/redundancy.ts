/** Reads the state from which `failure-impact.ts` derives what the failure of one node would affect. */

import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { DescribeConfigs } from '../../../protocol/messages/describe-configs.ts';
import { type FailureImpact, failureImpacts } from '../../../protocol/recovery/failure-impact.ts';
import { INTERNAL_SUFFIX } from '../../../protocol/topics/internal-topics.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { partitionName } from '../../topic-partition.ts';
import type { Admin } from '../admin.ts';
import { AdminCalls } from '../calls.ts';
import { TOPIC_RESOURCE } from '../configs.ts';
import { check } from '../retry.ts';
import { votersLost } from './cluster-health.ts';
import { staleVotersConfigs } from './voters-config.ts';

const TOPICS_PER_REQUEST = 500;

export interface FailureReport {
  readonly impacts: readonly FailureImpact[] | null;
  /** What is wrong apart from the impacts, and the next steps. It is empty only if the cluster tolerates a failure. */
  readonly advice: readonly string[];
}

/** Covers the topics that the caller may describe. If a request fails, `impacts` is null and `advice` has the cause. */
export async function describeFailureImpacts(admin: Admin, cluster: Cluster): Promise<FailureReport> {
  const unknown = (cause: string): FailureReport => ({
    impacts: null,
    advice: [`The impact of a node failure is unknown: ${cause}`],
  });
  // Only this request has a short timeout: an outage must not delay the report, but a large cluster may.
  const quorum = await admin.bestEffort((quick) => quick.describeQuorum());
  if (!quorum) return unknown('the controller did not describe the cluster.');
  return readReport(admin, cluster, quorum).catch((error: Error) => unknown(error.message));
}

async function readReport(
  admin: Admin,
  cluster: Cluster,
  quorum: Parameters<typeof votersLost>[0],
): Promise<FailureReport> {
  const [description, described, ongoing, counts] = await Promise.all([
    admin.describeCluster(),
    admin.describeTopics(),
    admin.listPartitionReassignments(),
    admin.countReplicas(),
  ]);
  const { brokers } = description;
  const voters = quorum.currentVoters.map(({ replicaId }) => replicaId);
  const moving = new Map(ongoing.map((each) => [partitionName(each), each]));
  const topics = described.filter(({ isInternal }) => !isInternal);
  const names = topics.map(({ name }) => name);
  const [minIsrs, groups, staleConfigs] = await Promise.all([
    fetchMinIsrs(cluster, names),
    names.some((name) => INTERNAL_SUFFIX.test(name)) ? admin.listGroups() : [],
    staleVotersConfigs(admin, description, voters),
  ]);
  const groupIds = new Set(groups.map(({ groupId }) => groupId));
  const lostVoters = votersLost(quorum);
  const impacts = failureImpacts({
    lostVoters,
    nodes: brokers.flatMap(({ id, isFenced }) => (isFenced ? [] : id)),
    voters,
    topics: topics
      .filter(({ name }) => minIsrs.has(name))
      .map(({ name, queue, partitions }) => ({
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
  const offline = topics.flatMap(({ partitions }) => partitions.filter(({ leader }) => leader === undefined));
  const advice = offline.length > 0 ? [`Partitions that are already offline: ${offline.length}.`] : [];
  advice.push(...staleConfigs);
  if ([...counts.values()].some(({ hidden }) => hidden > 0))
    advice.push(
      'The impact of a node failure is unknown for the topics that this principal may not describe.',
    );
  if (impacts.length === 0) return { impacts, advice };
  // More replicas help a topic with fewer than three, but "cluster scale" adds none beyond that.
  const strict = topics.find(({ name, partitions }) =>
    partitions.some(({ replicas }) => replicas.length >= 3 && (minIsrs.get(name) ?? 1) >= replicas.length),
  );
  return {
    impacts,
    advice: [...advice, `To tolerate a failure, ${remedy(brokers, lostVoters, strict?.name)}.`],
  };
}

function remedy(
  nodes: readonly { readonly isFenced: boolean }[],
  lostVoters: readonly number[],
  strictTopic: string | undefined,
): string {
  if (nodes.some(({ isFenced }) => isFenced))
    return 'restart or replace the nodes that are down, and then run "odradek cluster scale"';
  if (lostVoters.length > 0)
    return `remove voter ${lostVoters.join(', ')}, which lost its disk, and add it again with "odradek quorum"`;
  if (strictTopic)
    return `lower min.insync.replicas below the replication factor in topics such as ${strictTopic}`;
  return `${nodes.length < 3 ? 'grow to three nodes and ' : ''}run "odradek cluster scale"`;
}

/** Returns the `min.insync.replicas` of those topics that still exist. @throws KafkaError if one cannot be read */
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
    for (const { resourceName, configs, errorCode, errorMessage } of results) {
      if (errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION) continue;
      check({
        errorCode,
        errorMessage: `cannot read the configs of topic ${resourceName}${errorMessage ? `: ${errorMessage}` : ''}`,
      });
      if (configs[0]) found.set(resourceName, Number(configs[0].value));
    }
  }
  return found;
}
