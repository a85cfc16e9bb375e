import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

/**
 * Deletes the records before an offset in partitions that this broker leads. Offset -1 means the high
 * watermark.
 */
export const DeleteRecords = api({
  key: 21,
  name: 'DeleteRecords',
  since: 5,
  kafka: { versions: [0, 2], flexible: 2 },
  access: [{ operation: 'delete', on: 'topic', named: 'topics' }],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    topics: array(
      struct({
        name: string(),
        partitions: array(struct({ partitionIndex: int32(), offset: int64() })),
      }),
    ),
    timeoutMs: int32(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        name: string(),
        partitions: array(struct({ partitionIndex: int32(), lowWatermark: int64(), errorCode: int16() })),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        lowWatermark: -1,
        errorCode: code,
      })),
    })),
  }),
});

export type DeleteRecordsRequest = RequestOf<typeof DeleteRecords>;
export type DeleteRecordsResponse = ResponseOf<typeof DeleteRecords>;
