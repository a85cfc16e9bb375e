import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int8, int16, int32, int64, string, struct } from '../schema.ts';
import { offsetGaps } from './leader-hints.ts';

/**
 * Finds the first offset at or after a timestamp. Special timestamps select the high watermark (-1), the
 * earliest offset (-2) and the record with the largest timestamp (-3).
 */
export const ListOffsets = api({
  key: 2,
  name: 'ListOffsets',
  kafka: { versions: [1, 11], flexible: 6 },
  access: [{ operation: 'describe', on: 'topic', named: 'topics' }],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    replicaId: int32().default(-1),
    isolationLevel: int8().since(2),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            currentLeaderEpoch: int32().since(4).default(-1),
            timestamp: int64(),
          }),
        ),
      }),
    ),
    /** The time that a broker may take to look for offsets in remote storage. */
    timeoutMs: int32().since(10).optional(),
  }),
  response: struct({
    throttleTimeMs: int32().since(2),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            timestamp: int64().default(-1),
            offset: int64().default(-1),
            leaderEpoch: int32().since(4).default(-1),
            gaps: offsetGaps(),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: code,
        timestamp: -1,
        offset: -1,
        leaderEpoch: -1,
      })),
    })),
  }),
});

export type ListOffsetsRequest = RequestOf<typeof ListOffsets>;
export type ListOffsetsResponse = ResponseOf<typeof ListOffsets>;
