/** The group protocol of Kafka Streams (KIP-1071). The server creates the application's internal topics. */

import { topologiesOf } from '../../../cluster/coordinator/streams/members.ts';
import {
  type InternalTopic,
  resolveTopology,
  statusDetailOf,
  topicNamesOf,
} from '../../../cluster/coordinator/streams/topology.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  STREAMS_STATUS,
  StreamsGroupHeartbeat,
  type StreamsGroupHeartbeatResponse,
} from '../../../protocol/messages/streams-group-heartbeat.ts';
import { isInternalName } from '../../../protocol/topics/internal-topics.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { hasHiddenTopic } from '../auth/hidden-topics.ts';
import { autoCreateTopics, deniedForCreation } from '../auto-creation.ts';
import type { BrokerContext } from '../context.ts';
import { clientOf, watchMember } from '../group-clients.ts';
import { afterPoolCheck } from '../pooled-connections.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

export const streamsGroupHeartbeat = serves(StreamsGroupHeartbeat, async (context, request, from) => {
  // Authorize the topology's topics first, because the response reveals their existence and partition counts.
  const group = context.image().groups.get(request.groupId);
  const topologies = [request.topology, ...(group?.members.size ? topologiesOf(group) : [])];
  const topics = () => topologies.flatMap((topology) => (topology ? topicNamesOf(topology) : []));
  if (hasHiddenTopic(StreamsGroupHeartbeat, context, from, topics)) {
    // Only the topics of the caller's own topology may be named.
    const own = request.topology ? topicNamesOf(request.topology) : [];
    const mayDescribe = deferredPermission(StreamsGroupHeartbeat, 'describe', context, from);
    const name = own.find((topic) => !mayDescribe?.(topic));
    const message = context.access.explain(from, 'describe', 'topic', name, ' of the topology');
    throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', message);
  }
  watchMember(context, request, from);
  const response = await afterPoolCheck(context, request, 'heartbeat', from, () =>
    context.coordinator.streamsHeartbeat(request, clientOf(context, from)),
  );
  const isMissing = ({ statusCode }: { statusCode: number }) =>
    statusCode === STREAMS_STATUS.missingInternalTopics;
  const topology = request.topology ?? context.image().groups.get(request.groupId)?.topology;
  if (!topology || !response.status?.some(isMissing)) return response;
  // A member that may not keep the partition counts has received another status.
  const { missing } = resolveTopology(topology, context.image(), true);
  const problems = await createTopics(context, missing, from);
  return problems.length === 0 ? response : withDetail(response, isMissing, statusDetailOf(problems, '; '));
});

const withDetail = (
  response: StreamsGroupHeartbeatResponse,
  matches: (status: { statusCode: number }) => boolean,
  statusDetail: string,
): StreamsGroupHeartbeatResponse => ({
  ...response,
  status: response.status?.map((status) => (matches(status) ? { ...status, statusDetail } : status)) ?? null,
});

/** Creates internal topics, and returns a message for each failure. */
async function createTopics(
  context: BrokerContext,
  internal: readonly InternalTopic[],
  from: RequestContext,
): Promise<string[]> {
  const reserved = internal.find(({ name }) => isInternalName(name));
  if (reserved) return [`the topic name ${reserved.name} is reserved for the cluster`];
  const topics = internal.map(({ name, partitions, replicationFactor, topicConfigs }) => ({
    name,
    numPartitions: partitions,
    replicationFactor: replicationFactor || -1,
    assignments: [],
    allowsOffline: true,
    configs: topicConfigs.map(({ key, value }) => ({ name: key, value })),
  }));
  const [denied] = deniedForCreation(context, topics, from);
  if (!denied) return (await autoCreateTopics(StreamsGroupHeartbeat, context, topics, from)).failures;
  context.audit.denied(StreamsGroupHeartbeat.name, from, [denied]);
  return [context.access.explain(from, denied.operation, denied.resourceType, denied.resource)];
}
