import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { ZERO_UUID } from '../bytes/uuid.ts';
import { array, bool, int16, int32, string, struct, uuid } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';

/** A pagination cursor: the first partition of the next page. */
const cursor = () => struct({ topicName: string(), partitionIndex: int32() }).nullable();

/** Describes partitions, with pagination (KIP-966). An empty topic list selects all topics. */
export const DescribeTopicPartitions = api({
  key: 75,
  name: 'DescribeTopicPartitions',
  since: 4,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'describe', on: 'topic', named: 'topics', isAllIfEmpty: true }],
  distinct: { request: ['topics'] },
  request: struct({
    topics: array(struct({ name: string() })),
    responsePartitionLimit: int32().default(2_000),
    cursor: cursor(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        errorCode: int16(),
        name: string().nullable(),
        topicId: uuid(),
        isInternal: bool(),
        partitions: array(
          struct({
            errorCode: int16(),
            partitionIndex: int32(),
            leaderId: int32(),
            leaderEpoch: int32().default(-1),
            replicaNodes: array(int32()),
            isrNodes: array(int32()),
            eligibleLeaderReplicas: array(int32()).nullable(),
            lastKnownElr: array(int32()).nullable(),
            offlineReplicas: array(int32()),
          }),
        ),
        topicAuthorizedOperations: authorizedOperations(),
      }),
    ),
    nextCursor: cursor(),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name }) => ({
      errorCode: code,
      name,
      topicId: ZERO_UUID,
      isInternal: false,
      partitions: [],
    })),
    nextCursor: null,
  }),
});

export type DescribeTopicPartitionsRequest = RequestOf<typeof DescribeTopicPartitions>;
export type DescribeTopicPartitionsResponse = ResponseOf<typeof DescribeTopicPartitions>;
