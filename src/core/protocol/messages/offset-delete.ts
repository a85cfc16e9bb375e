import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** Deletes committed offsets of topics that no member of the group subscribes to (KIP-496). */
export const OffsetDelete = api({
  key: 47,
  name: 'OffsetDelete',
  since: 4,
  kafka: { versions: [0, 0], flexible: 1 },
  access: [
    { operation: 'delete', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics' },
  ],
  distinct: { request: ['topics.partitions'] },
  request: struct({
    groupId: string(),
    topics: array(struct({ name: string(), partitions: array(struct({ partitionIndex: int32() })) })),
  }),
  response: struct({
    errorCode: int16(),
    throttleTimeMs: int32(),
    topics: array(
      struct({
        name: string(),
        partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code }) => ({
    errorCode: code,
    throttleTimeMs: 0,
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })),
    })),
  }),
});

export type OffsetDeleteRequest = RequestOf<typeof OffsetDelete>;
export type OffsetDeleteResponse = ResponseOf<typeof OffsetDelete>;
