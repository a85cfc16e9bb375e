/**
 * Streams groups (KIP-1071). Each is implemented as a consumer group whose members subscribe to all source
 * topics of the topology, so only the assignor deals with tasks. Standby tasks are not supported. Apache
 * Kafka disables them by default too.
 */

import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import type { GroupImage } from '../../metadata/sections/groups.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../protocol/messages/consumer-group-heartbeat.ts';
import {
  STREAMS_STATUS,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
  UNCHANGED_RESPONSE,
} from '../../protocol/messages/streams-group-heartbeat.ts';
import type { ConsumerGroups } from '../consumer/consumer-groups.ts';
import type { ClientInfo, Decision, Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { toKeys, toTopics } from '../partitions.ts';
import { JOIN_EPOCH } from '../validate.ts';
import { partitionsOf, tasksOf } from './tasks.ts';
import { type ResolvedTopology, resolveTopology, topologyProblem } from './topology.ts';

/** Apache Kafka's settings for warm-up tasks, which its clients expect in the response. */
const WARMUP = { acceptableRecoveryLag: 10_000, taskOffsetIntervalMs: 60_000 };

export class StreamsGroups {
  readonly #limits: GroupLimits;
  readonly #consumer: ConsumerGroups;
  /** The groups in which a member has requested the shutdown of the whole application. */
  readonly #stopping = new Set<string>();

  constructor(limits: GroupLimits, consumer: ConsumerGroups) {
    this.#limits = limits;
    this.#consumer = consumer;
  }

  /** Validates the topology of a joining member. For the first member, returns the record that stores it. */
  begin(image: MetadataImage, request: StreamsGroupHeartbeatRequest): RecordOf<'GroupTopology'>[] {
    const { groupId, memberEpoch, topology } = request;
    const group = image.groups.get(groupId);
    if (memberEpoch !== JOIN_EPOCH) return [];
    if (!topology) throw new KafkaError('INVALID_REQUEST', 'a joining member must send its topology');
    if (group?.topology) {
      if (canonical(group.topology) === canonical(topology)) return [];
      const message = 'the other members run another topology: stop them all, then start the new one';
      throw new KafkaError('STREAMS_INVALID_TOPOLOGY', message);
    }
    // Source topic patterns are not supported. The protocol allows them, but no release of Kafka Streams
    // sends them yet.
    if (topology.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0))
      throw new KafkaError('STREAMS_INVALID_TOPOLOGY', 'source topics must be named, not given by a pattern');
    const problem = topologyProblem(topology);
    if (problem) throw new KafkaError('STREAMS_INVALID_TOPOLOGY', problem);
    this.#stopping.delete(groupId);
    return [{ type: 'GroupTopology', groupId, topology }];
  }

  /** Handles StreamsGroupHeartbeat for a group whose topology is already in the metadata image. */
  heartbeat(
    image: MetadataImage,
    request: StreamsGroupHeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<StreamsGroupHeartbeatResponse> {
    const { groupId, memberId, shutdownApplication } = request;
    const group = image.groups.get(groupId);
    if (!group?.topology) throw new KafkaError('UNKNOWN_MEMBER_ID', `${groupId} has no members`);
    const resolved = resolveTopology(group.topology, image);
    const { records, reply } = this.#consumer.heartbeat(
      image,
      asConsumer(request, group, resolved),
      client,
      now,
    );
    if (shutdownApplication) this.#stopping.add(groupId);
    const { assignment, errorCode, memberEpoch, heartbeatIntervalMs } = reply;
    const tasks = assignment && {
      activeTasks: tasksOf(toKeys(assignment.topicPartitions), resolved.sources),
      standbyTasks: [],
      warmupTasks: [],
    };
    return {
      records,
      reply: {
        ...UNCHANGED_RESPONSE,
        ...WARMUP,
        ...tasks,
        errorCode,
        memberId,
        memberEpoch,
        // Missing internal topics are about to be created, so have the member send its next heartbeat soon.
        heartbeatIntervalMs:
          resolved.missing.length > 0 ? this.#limits.groupRebalanceHeartbeatIntervalMs : heartbeatIntervalMs,
        status: this.#stopping.has(groupId) ? [...resolved.status, STOPPING] : [...resolved.status],
        endpointInformationEpoch: request.endpointInformationEpoch,
      },
    };
  }
}

const STOPPING = {
  statusCode: STREAMS_STATUS.shutdownApplication,
  statusDetail: 'a member has requested the shutdown of the whole application',
};

/** Translates a streams heartbeat into the equivalent consumer heartbeat. */
function asConsumer(
  request: StreamsGroupHeartbeatRequest,
  group: GroupImage,
  { topicNames, sources }: ResolvedTopology,
): ConsumerGroupHeartbeatRequest {
  const { groupId, memberId, memberEpoch, instanceId, rackId, rebalanceTimeoutMs, activeTasks } = request;
  const known = memberEpoch !== JOIN_EPOCH && group.members.get(memberId);
  const isUnchanged = known && known.subscribedTopicNames.join() === topicNames.join();
  return {
    groupId,
    memberId,
    memberEpoch,
    instanceId,
    rackId,
    rebalanceTimeoutMs,
    subscribedTopicNames: isUnchanged ? null : [...topicNames],
    serverAssignor: null,
    topicPartitions: activeTasks && toTopics(partitionsOf(activeTasks, sources)),
  };
}

/** Serializes a topology for comparison, ignoring the order of lists and keys. */
const canonical = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(canonical).sort().join()}]`
    : value !== null && typeof value === 'object'
      ? `{${Object.entries(value)
          .map(([key, item]) => `${key}:${canonical(item)}`)
          .sort()
          .join()}}`
      : JSON.stringify(value);
