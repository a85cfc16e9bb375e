import { TOPICS_OF_GROUP } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { ERROR_CODE } from '../errors/errors.ts';
import { array, bool, type Infer, int8, int16, int32, int64, string, struct, uint16 } from '../schema.ts';

export const internalTopics = () =>
  array(
    struct({
      name: string(),
      /** The partition count of the internal topic, or 0 to let the coordinator choose. */
      partitions: int32(),
      /** The replication factor of the internal topic, or 0 for the cluster default. */
      replicationFactor: int16(),
      topicConfigs: array(struct({ key: string(), value: string() })),
    }),
  );

/** The subtopologies of a Kafka Streams application and the topics that each uses. */
export const topology = struct({
  epoch: int32(),
  subtopologies: array(
    struct({
      subtopologyId: string(),
      sourceTopics: array(string()),
      sourceTopicRegex: array(string()),
      stateChangelogTopics: internalTopics(),
      repartitionSinkTopics: array(string()),
      repartitionSourceTopics: internalTopics(),
      /**
       * Sets of topics that must have equal partition counts. Each topic is given as an index into the
       * subtopology's list of the same name.
       */
      copartitionGroups: array(
        struct({
          sourceTopics: array(int16()),
          sourceTopicRegex: array(int16()),
          repartitionSourceTopics: array(int16()),
        }),
      ),
    }),
  ),
});

/** The schema of a list of Kafka Streams tasks. A task is identified by its subtopology and partition. */
export const tasks = () => array(struct({ subtopologyId: string(), partitions: array(int32()) }));
export const taskOffsets = () =>
  array(struct({ subtopologyId: string(), partition: int32(), offset: int64() }));
export const endpoint = () => struct({ host: string(), port: uint16() });
const topicPartitions = () => array(struct({ topic: string(), partitions: array(int32()) }));

/** Status codes that explain why a streams group cannot run. */
export const STREAMS_STATUS = {
  staleTopology: 0,
  missingSourceTopics: 1,
  incorrectlyPartitionedTopics: 2,
  missingInternalTopics: 3,
  shutdownApplication: 4,
  assignmentDelayed: 5,
} as const;

/**
 * An application of Kafka Streams joins a group (member epoch 0), stays in it, or leaves it (-1). The server creates
 * its internal topics and assigns its tasks (KIP-1071).
 */
export const StreamsGroupHeartbeat = api({
  key: 88,
  name: 'StreamsGroupHeartbeat',
  since: 8,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'topology.subtopologies.sourceTopics', isWhole: true },
    TOPICS_OF_GROUP,
  ],
  request: struct({
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    endpointInformationEpoch: int32(),
    instanceId: string().nullable(),
    rackId: string().nullable(),
    rebalanceTimeoutMs: int32().default(-1),
    /** The application's topology, which a member sends only when it joins. */
    topology: topology.nullable(),
    /** The active tasks that the member owns, or null if they have not changed since the last heartbeat. */
    activeTasks: tasks().nullable(),
    standbyTasks: tasks().nullable(),
    warmupTasks: tasks().nullable(),
    processId: string().nullable(),
    userEndpoint: endpoint().nullable(),
    clientTags: array(struct({ key: string(), value: string() })).nullable(),
    taskOffsets: taskOffsets().nullable(),
    taskEndOffsets: taskOffsets().nullable(),
    shutdownApplication: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    memberId: string(),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    acceptableRecoveryLagLegacy: int32().until(0),
    taskOffsetIntervalMs: int32(),
    acceptableRecoveryLag: int64().since(1).default(-1).sinceProtocol(13, { ignorable: true }).optional(),
    status: array(struct({ statusCode: int8(), statusDetail: string() })).nullable(),
    /** The active tasks assigned to the member, or null if the assignment has not changed. */
    activeTasks: tasks().nullable(),
    standbyTasks: tasks().nullable(),
    warmupTasks: tasks().nullable(),
    /** Always false, because Odradek does not store the operators of a topology (KIP-1331). */
    topologyDescriptionRequired: bool().since(1).sinceProtocol(13, { ignorable: true }).optional(),
    endpointInformationEpoch: int32(),
    partitionsByUserEndpoint: array(
      struct({
        userEndpoint: endpoint(),
        activePartitions: topicPartitions(),
        standbyPartitions: topicPartitions(),
      }),
    ).nullable(),
  }),
  errorResponse: ({ memberId, memberEpoch }, { code, message }) => ({
    ...UNCHANGED_RESPONSE,
    errorCode: code,
    errorMessage: message,
    memberId,
    memberEpoch,
    heartbeatIntervalMs: 0,
  }),
});

/** Response fields that indicate no error and no change. */
export const UNCHANGED_RESPONSE = {
  throttleTimeMs: 0,
  errorCode: ERROR_CODE.NONE,
  errorMessage: null,
  acceptableRecoveryLagLegacy: 0,
  taskOffsetIntervalMs: 0,
  status: null,
  activeTasks: null,
  standbyTasks: null,
  warmupTasks: null,
  endpointInformationEpoch: 0,
  partitionsByUserEndpoint: null,
};

export type Topology = Infer<typeof topology>;
export type StreamsGroupHeartbeatRequest = RequestOf<typeof StreamsGroupHeartbeat>;
export type StreamsGroupHeartbeatResponse = ResponseOf<typeof StreamsGroupHeartbeat>;
export type Tasks = NonNullable<StreamsGroupHeartbeatResponse['activeTasks']>;

/** The client tag of a member that stays correct if an input grows while its repartition topics keep their counts. */
export const ADDED_PARTITIONS_TAG = 'odradek.added.partitions';
