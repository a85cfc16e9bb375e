import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import { array, int16, int32, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';

/** Sets the start offsets of an empty share group, and discards its delivery state there (KIP-932). */
export const AlterShareGroupOffsets = api({
  key: 91,
  name: 'AlterShareGroupOffsets',
  since: 12,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [
    { operation: 'read', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics' },
  ],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    groupId: string(),
    topics: array(
      struct({
        topicName: string(),
        partitions: array(struct({ partitionIndex: int32(), startOffset: int64() })),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    responses: array(
      struct({
        topicName: string(),
        topicId: uuid(),
        partitions: array(
          struct({ partitionIndex: int32(), errorCode: int16(), errorMessage: string().nullable() }),
        ),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    responses: topics.map(({ topicName, partitions }) => ({
      topicName,
      topicId: ZERO_UUID,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: code,
        errorMessage: null,
      })),
    })),
  }),
});

export type AlterShareGroupOffsetsRequest = RequestOf<typeof AlterShareGroupOffsets>;
export type AlterShareGroupOffsetsResponse = ResponseOf<typeof AlterShareGroupOffsets>;
