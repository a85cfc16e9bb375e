import type { RequestOf, ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { array, int16, int32, string, struct, uuid } from '../schema.ts';

/**
 * A member joins a group (member epoch 0), stays in it, or leaves it (-1). The server assigns the partitions
 * (KIP-848).
 */
export const ConsumerGroupHeartbeat = api({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  minVersion: 0,
  maxVersion: 0,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'subscribedTopicNames', isWhole: true },
  ],
  request: struct({
    groupId: string(),
    /**
     * Chosen by the member: 22 characters of a random uuid. A member that joins by Kafka's version 0 leaves it
     * empty, and the coordinator chooses.
     */
    memberId: string(),
    memberEpoch: int32(),
    instanceId: string().nullable(),
    rackId: string().nullable(),
    rebalanceTimeoutMs: int32().default(-1),
    /** null: unchanged since the last heartbeat. */
    subscribedTopicNames: array(string()).nullable(),
    /** A pattern of topic names besides the list, in RE2's syntax. */
    subscribedTopicRegex: string().since(1).nullable().sinceProtocol(4).optional(),
    serverAssignor: string().nullable(),
    /** The partitions that the member owns now; null: unchanged since the last heartbeat. */
    topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })).nullable(),
    /** The requested session timeout; -1 for the shortest. The response has the one that applies. */
    sessionTimeoutMs: int32().default(-1).notInKafka().sinceProtocol(10, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    memberId: string().nullable(),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    /** null: unchanged. */
    assignment: struct({
      topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })),
    }).nullable(),
    /**
     * A member that heard nothing for this long, counted from its last answered heartbeat, has lost its
     * partitions.
     */
    sessionTimeoutMs: int32().default(-1).notInKafka(),
    /** The same for a member that lost its connection as well. */
    disconnectGraceMs: int32().default(-1).notInKafka(),
  }),
  refusal: ({ memberId, memberEpoch }, { code, message }) => ({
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
