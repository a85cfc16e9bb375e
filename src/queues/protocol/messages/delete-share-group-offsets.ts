import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import { array, int16, int32, string, struct, uuid } from '../../../core/protocol/schema.ts';

/** Deletes the start offsets and delivery state that an empty share group has for whole topics (KIP-932). */
export const DeleteShareGroupOffsets = api({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  since: 12,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [
    { operation: 'delete', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topics' },
  ],
  distinct: { request: ['topics'] },
  request: struct({ groupId: string(), topics: array(struct({ topicName: string() })) }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    responses: array(
      struct({ topicName: string(), topicId: uuid(), errorCode: int16(), errorMessage: string().nullable() }),
    ),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    responses: topics.map(({ topicName }) => ({
      topicName,
      topicId: ZERO_UUID,
      errorCode: code,
      errorMessage: null,
    })),
  }),
});

export type DeleteShareGroupOffsetsRequest = RequestOf<typeof DeleteShareGroupOffsets>;
export type DeleteShareGroupOffsetsResponse = ResponseOf<typeof DeleteShareGroupOffsets>;
