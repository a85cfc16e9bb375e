/**
 * Groups of Kafka Streams (KIP-1071). Each is a consumer group whose members subscribe to all topics that their
 * application reads, so that epochs, sessions, reconciliation and offsets are the same; the assignor alone knows of tasks.
 * There are no standby tasks, which are off by default in Apache Kafka as well.
 */

import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import type { GroupImage } from '../../metadata/sections/groups.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../protocol/messages/consumer-group-heartbeat.ts';
import {
  NOTHING_NEW,
  STREAMS_STATUS,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '../../protocol/messages/streams-group-heartbeat.ts';
import type { ConsumerGroups } from '../consumer/consumer-groups.ts';
import type { ClientInfo, Decision, Now } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { toKeys, toTopics } from '../partitions.ts';
import { JOIN_EPOCH } from '../validate.ts';
import { partitionsOf, tasksOf } from './tasks.ts';
import { type Arrangement, arrange, topologyProblem } from './topology.ts';

/** Settings of Apache Kafka for warm-up tasks, which its clients want to be told. */
const WARMUP = { acceptableRecoveryLag: 10_000, taskOffsetIntervalMs: 60_000 };

export class StreamsGroups {
  readonly #limits: GroupLimits;
  readonly #consumer: ConsumerGroups;
  /** The groups of which a member wants all others to stop as well. */
  readonly #stopping = new Set<string>();

  constructor(limits: GroupLimits, consumer: ConsumerGroups) {
    this.#limits = limits;
    this.#consumer = consumer;
  }

  /** The first member of a group brings the topology. Returns the record that keeps it. */
  begin(image: MetadataImage, request: StreamsGroupHeartbeatRequest): RecordOf<'GroupTopology'>[] {
    const { groupId, memberEpoch, topology } = request;
    const group = image.groups.get(groupId);
    if (group && group.members.size > 0 && !group.topology)
      throw new KafkaError(
        'GROUP_ID_NOT_FOUND',
        `the members of ${groupId} are consumers, not Kafka Streams`,
      );
    if (memberEpoch !== JOIN_EPOCH) return [];
    if (!topology) throw new KafkaError('INVALID_REQUEST', 'a member that joins must say its topology');
    if (group?.topology) {
      if (canonical(group.topology) === canonical(topology)) return [];
      const message = 'the other members run another topology: stop them all, then start the new one';
      throw new KafkaError('STREAMS_INVALID_TOPOLOGY', message);
    }
    // No release of Kafka Streams sends them yet.
    if (topology.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0))
      throw new KafkaError('STREAMS_INVALID_TOPOLOGY', 'source topics must be named, not given by a pattern');
    const problem = topologyProblem(topology);
    if (problem) throw new KafkaError('STREAMS_INVALID_TOPOLOGY', problem);
    this.#stopping.delete(groupId);
    return [{ type: 'GroupTopology', groupId, topology }];
  }

  /** Handles a heartbeat to a group that has a topology. */
  heartbeat(
    image: MetadataImage,
    request: StreamsGroupHeartbeatRequest,
    client: ClientInfo,
    now: Now,
  ): Decision<StreamsGroupHeartbeatResponse> {
    const { groupId, memberId, shutdownApplication } = request;
    const group = image.groups.get(groupId);
    if (!group?.topology) throw new KafkaError('UNKNOWN_MEMBER_ID', `${groupId} has no members`);
    const arranged = arrange(group.topology, image);
    const { records, reply } = this.#consumer.heartbeat(
      image,
      asConsumer(request, group, arranged),
      client,
      now,
    );
    if (shutdownApplication) this.#stopping.add(groupId);
    const { assignment, errorCode, memberEpoch, heartbeatIntervalMs } = reply;
    const tasks = assignment && {
      activeTasks: tasksOf(toKeys(assignment.topicPartitions), arranged.sources),
      standbyTasks: [],
      warmupTasks: [],
    };
    return {
      records,
      reply: {
        ...NOTHING_NEW,
        ...WARMUP,
        ...tasks,
        errorCode,
        memberId,
        memberEpoch,
        // The topics are there in a moment.
        heartbeatIntervalMs:
          arranged.missing.length > 0 ? this.#limits.groupRebalanceHeartbeatIntervalMs : heartbeatIntervalMs,
        status: this.#stopping.has(groupId) ? [...arranged.status, STOPPING] : [...arranged.status],
        endpointInformationEpoch: request.endpointInformationEpoch,
      },
    };
  }
}

const STOPPING = {
  statusCode: STREAMS_STATUS.shutdownApplication,
  statusDetail: 'a member has asked for the shutdown of the whole application',
};

/** The heartbeat that a consumer would send. */
function asConsumer(
  request: StreamsGroupHeartbeatRequest,
  group: GroupImage,
  { topicNames, sources }: Arrangement,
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

/** A text that is the same for equal topologies, whose lists may come in any order. */
const canonical = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(canonical).sort().join()}]`
    : value !== null && typeof value === 'object'
      ? `{${Object.entries(value)
          .map(([key, item]) => `${key}:${canonical(item)}`)
          .sort()
          .join()}}`
      : JSON.stringify(value);
