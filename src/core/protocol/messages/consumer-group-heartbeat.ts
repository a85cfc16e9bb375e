import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int16, int32, string, struct, uuid } from '../schema.ts';

/**
 * A member joins a group (member epoch 0), stays in it, or leaves it (-1). The server assigns the partitions
 * (KIP-848).
 */
export const ConsumerGroupHeartbeat = api({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  kafka: { versions: [0, 1], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'subscribedTopicNames', isWhole: true },
  ],
  request: struct({
    groupId: string(),
    /**
     * A random 22-character UUID chosen by the member. In Kafka's version 0, a joining member leaves it empty
     * and the coordinator assigns one.
     */
    memberId: string(),
    memberEpoch: int32(),
    instanceId: string().nullable(),
    rackId: string().nullable(),
    rebalanceTimeoutMs: int32().default(-1),
    /** The subscribed topics, or null if they have not changed since the last heartbeat. */
    subscribedTopicNames: array(string()).nullable(),
    /** An RE2 pattern that subscribes to topics in addition to `subscribedTopicNames`. */
    subscribedTopicRegex: string().since(1).nullable().sinceProtocol(4).optional(),
    serverAssignor: string().nullable(),
    /**
     * The partitions that the member currently owns, or null if they have not changed since the last
     * heartbeat.
     */
    topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })).nullable(),
    /**
     * The requested session timeout, or -1 for the shortest allowed. The response carries the effective
     * timeout.
     */
    sessionTimeoutMs: int32().default(-1).notInKafka().sinceProtocol(10, { ignorable: true }).optional(),
    /**
     * The requested time to reconnect, or 0 for the shortest. It is not stored, so every heartbeat carries it. The
     * response carries the effective time.
     */
    disconnectGraceMs: int32()
      .notInKafka()
      .sinceProtocol(FEATURE_LEVEL.disconnectGrace, { ignorable: true })
      .optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    memberId: string().nullable(),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    /** The member's assigned partitions, or null if the assignment has not changed. */
    assignment: struct({
      topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })),
    }).nullable(),
    /** The member must consider its partitions lost this long after its last successful heartbeat. */
    sessionTimeoutMs: int32().default(-1).notInKafka(),
    /** The timeout that applies instead of `sessionTimeoutMs` if the member has lost its connection. */
    disconnectGraceMs: int32().default(-1).notInKafka(),
  }),
  errorResponse: ({ memberId, memberEpoch }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    memberId,
    memberEpoch,
    heartbeatIntervalMs: 0,
    assignment: null,
    sessionTimeoutMs: -1,
    disconnectGraceMs: -1,
  }),
});

export type ConsumerGroupHeartbeatRequest = RequestOf<typeof ConsumerGroupHeartbeat>;
export type ConsumerGroupHeartbeatResponse = ResponseOf<typeof ConsumerGroupHeartbeat>;
