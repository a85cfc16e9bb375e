import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

/** Returns the end offset of a leader epoch, which lets consumers detect log truncation (KIP-320). */
export const OffsetForLeaderEpoch = api({
  key: 23,
  name: 'OffsetForLeaderEpoch',
  kafka: { versions: [2, 4], flexible: 4 },
  access: [{ operation: 'describe', on: 'topic', named: 'topics', orOnCluster: 'clusterAction' }],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    replicaId: int32().since(3).default(-1),
    topics: array(
      struct({
        topic: string(),
        partitions: array(
          struct({
            partition: int32(),
            currentLeaderEpoch: int32().default(-1),
            leaderEpoch: int32(),
          }),
        ),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        topic: string(),
        partitions: array(
          struct({
            errorCode: int16(),
            partition: int32(),
            leaderEpoch: int32().default(-1),
            endOffset: int64().default(-1),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map(({ partition }) => ({
        errorCode: code,
        partition,
        leaderEpoch: -1,
        endOffset: -1,
      })),
    })),
  }),
});

export type OffsetForLeaderEpochRequest = RequestOf<typeof OffsetForLeaderEpoch>;
export type OffsetForLeaderEpochResponse = ResponseOf<typeof OffsetForLeaderEpoch>;
