/** Converts protocol responses to the public result types: names replace codes, and undefined replaces -1. */

import { OPERATION, type Operation } from '../../protocol/access/access.ts';
import type { ConsumerGroupDescribeResponse } from '../../protocol/messages/consumer-group-describe.ts';
import type { DescribeClusterResponse } from '../../protocol/messages/describe-cluster.ts';
import type { DescribeConfigsResponse } from '../../protocol/messages/describe-configs.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';
import type { TopicPartition } from '../consumer/options.ts';
import type {
  ClusterDescription,
  ConfigDescription,
  GroupDescription,
  TopicDescription,
  TopicListing,
} from './types.ts';

type WireTopic = MetadataResponse['topics'][number];
type WireGroup = ConsumerGroupDescribeResponse['groups'][number];
type WireConfig = DescribeConfigsResponse['results'][number]['configs'][number];

const CONFIG_SOURCES: Readonly<Record<number, ConfigDescription['source']>> = {
  1: 'topic',
  2: 'dynamic-broker',
  3: 'dynamic-default',
  4: 'static-broker',
  5: 'default',
  6: 'dynamic-broker',
  8: 'group',
};

export function topicListing({ name, topicId, partitions, isInternal }: WireTopic): TopicListing {
  return {
    name: name ?? '',
    topicId,
    isInternal,
    partitionCount: partitions.length,
    replicationFactor: partitions[0]?.replicaNodes.length ?? 0,
  };
}

export function topicDescription(
  name: string,
  { topicId, isInternal, partitions, queue, topicAuthorizedOperations: operations }: WireTopic,
): TopicDescription {
  const described = partitions.map((wire) => ({
    partition: wire.partitionIndex,
    leader: wire.leaderId < 0 ? undefined : wire.leaderId,
    leaderEpoch: wire.leaderEpoch,
    replicas: wire.replicaNodes,
    isr: wire.isrNodes,
    offlineReplicas: wire.offlineReplicas,
    eligibleLeaderReplicas: wire.eligibleLeaderReplicas,
  }));
  described.sort((a, b) => a.partition - b.partition);
  return {
    name,
    topicId,
    isInternal,
    partitions: described,
    ...(queue && { queue }),
    ...authorized(operations),
  };
}

/** Decodes the bit field of authorized operations (KIP-430), which is negative if it was not requested. */
function authorized(bits = -1): { readonly authorizedOperations?: readonly Operation[] } {
  if (bits < 0) return {};
  const names = Object.keys(OPERATION) as (keyof typeof OPERATION)[];
  return {
    authorizedOperations: names.filter((name) => (bits & (1 << OPERATION[name])) !== 0) as Operation[],
  };
}

export function configDescription(wire: WireConfig): ConfigDescription {
  const { name, value, configSource, readOnly, isSensitive, documentation } = wire;
  const source = CONFIG_SOURCES[configSource] ?? 'unknown';
  return { name, value, source, readOnly, isSensitive, documentation };
}

export function clusterDescription(wire: DescribeClusterResponse): ClusterDescription {
  return {
    clusterId: wire.clusterId,
    controllerId: wire.controllerId < 0 ? undefined : wire.controllerId,
    brokers: wire.brokers.map(({ brokerId, host, port, rack, machine, isFenced, degradation }) => ({
      id: brokerId,
      host,
      port,
      rack,
      machine: machine ?? null,
      isFenced,
      ...(degradation && { degradation }),
    })),
    ...authorized(wire.clusterAuthorizedOperations),
  };
}

export function groupDescription(group: WireGroup): GroupDescription {
  return {
    groupId: group.groupId,
    state: group.groupState,
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignor: group.assignorName,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      memberEpoch: member.memberEpoch,
      topics: member.subscribedTopicNames,
      topicPattern: member.subscribedTopicRegex ?? null,
      assignment: partitionsOf(member.assignment.topicPartitions),
      targetAssignment: partitionsOf(member.targetAssignment.topicPartitions),
    })),
    ...authorized(group.authorizedOperations),
  };
}

function partitionsOf(
  topics: readonly { readonly topicName: string; readonly partitions: readonly number[] }[],
): TopicPartition[] {
  return topics.flatMap(({ topicName, partitions }) =>
    partitions.map((partition) => ({ topic: topicName, partition })),
  );
}
