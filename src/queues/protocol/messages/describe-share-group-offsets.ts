import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import { array, int16, int32, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';

/** Returns the start offsets and lags of share groups, for all their topics if `topics` is null (KIP-932). */
export const DescribeShareGroupOffsets = api({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  since: 12,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [
    { operation: 'describe', on: 'group', named: 'groups' },
    { operation: 'describe', on: 'topic', named: 'groups.topics', shown: 'groups.topics' },
  ],
  distinct: { request: ['groups.topics.partitions'] },
  request: struct({
    groups: array(
      struct({
        groupId: string(),
        topics: array(struct({ topicName: string(), partitions: array(int32()) })).nullable(),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    groups: array(
      struct({
        groupId: string(),
        topics: array(
          struct({
            topicName: string(),
            topicId: uuid(),
            partitions: array(
              struct({
                partitionIndex: int32(),
                /** The offset of the oldest unfinished record, or -1 if the group has not read the partition. */
                startOffset: int64(),
                leaderEpoch: int32(),
                /** The number of unfinished offsets, or -1 if it is unknown (KIP-1226). */
                lag: int64().since(1).default(-1),
                errorCode: int16(),
                errorMessage: string().nullable(),
              }),
            ),
          }),
        ),
        errorCode: int16(),
        errorMessage: string().nullable(),
      }),
    ),
  }),
  errorResponse: ({ groups }, { code, message }) => ({
    throttleTimeMs: 0,
    groups: groups.map(({ groupId, topics }) => ({
      groupId,
      topics: (topics ?? []).map(({ topicName, partitions }) => ({
        topicName,
        topicId: ZERO_UUID,
        partitions: partitions.map((partitionIndex) => ({
          partitionIndex,
          startOffset: -1,
          leaderEpoch: -1,
          lag: -1,
          errorCode: code,
          errorMessage: null,
        })),
      })),
      errorCode: code,
      errorMessage: message,
    })),
  }),
});

export type DescribeShareGroupOffsetsRequest = RequestOf<typeof DescribeShareGroupOffsets>;
export type DescribeShareGroupOffsetsResponse = ResponseOf<typeof DescribeShareGroupOffsets>;
