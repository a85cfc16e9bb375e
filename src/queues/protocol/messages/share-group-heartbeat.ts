import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, int16, int32, string, struct, uuid } from '../../../core/protocol/schema.ts';
import { exceededLimit } from './worker-limits.ts';

/** A member joins a share group (member epoch 0), stays in it, or leaves it (-1). See KIP-932. */
export const ShareGroupHeartbeat = api({
  key: 76,
  name: 'ShareGroupHeartbeat',
  since: 12,
  kafka: { versions: [1, 1], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'subscribedTopicNames', isWhole: true },
  ],
  request: struct({
    groupId: string(),
    /** An id that the member chooses and keeps for its lifetime, such as a random UUID. */
    memberId: string(),
    memberEpoch: int32(),
    rackId: string().nullable(),
    /** The subscribed topics, or null if they have not changed since the last heartbeat. */
    subscribedTopicNames: array(string()).nullable(),
    /** True if the member can keep its locks through reconnections and leader changes. */
    wantsLeases: bool().notInKafka().optional().sinceProtocol(FEATURE_LEVEL.jobLeases, { ignorable: true }),
    /** A leader that refuses a connection does not learn its group, so the member reports that. */
    exceededLimit: exceededLimit(),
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
    /** True if the member wants leases and the feature level allows them. */
    hasLeases: bool().notInKafka().optional().sinceProtocol(FEATURE_LEVEL.jobLeases),
    /** True if the group is a queue with a status topic, whose claimable jobs the member may run. */
    mayClaim: bool().notInKafka().optional().sinceProtocol(FEATURE_LEVEL.claimableJobs, { ignorable: true }),
  }),
  errorResponse: ({ memberId, memberEpoch }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    memberId,
    memberEpoch,
    heartbeatIntervalMs: 0,
    assignment: null,
  }),
});

export type ShareGroupHeartbeatRequest = RequestOf<typeof ShareGroupHeartbeat>;
export type ShareGroupHeartbeatResponse = ResponseOf<typeof ShareGroupHeartbeat>;
