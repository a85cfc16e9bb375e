import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { ZERO_UUID } from '../bytes/uuid.ts';
import { ARRAY_LENGTH_MAX, array, int16, int32, string, struct, uuid } from '../schema.ts';

/** Deletes topics by name or by id. */
export const DeleteTopics = api({
  key: 20,
  name: 'DeleteTopics',
  kafka: { versions: [1, 6], flexible: 4 },
  access: [
    { operation: 'delete', on: 'topic', named: 'topics' },
    { operation: 'delete', on: 'topic', named: 'topicNames' },
  ],
  distinct: { request: ['topics', 'topicNames'] },
  request: struct({
    topics: array(struct({ name: string().nullable(), topicId: uuid() })).since(6),
    /** The topics to delete in Kafka API versions up to 5. Later versions use `topics`. */
    topicNames: array(string()).until(5).optional(),
    timeoutMs: int32(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    responses: array(
      struct({
        name: string().nullable({ since: 6 }),
        topicId: uuid().since(6),
        errorCode: int16(),
        errorMessage: string().since(5).nullable(),
      }),
      // Allow twice the usual array length, because the response has a result for each item of two request
      // arrays, `topics` and `topicNames`.
      2 * ARRAY_LENGTH_MAX,
    ),
  }),
  errorResponse: ({ topics, topicNames }, { code, message }) => {
    const named = topicNames.map((name) => ({ name, topicId: ZERO_UUID }));
    const results = [...topics, ...named].map(({ name, topicId }) => ({
      name,
      topicId,
      errorCode: code,
      errorMessage: message,
    }));
    return { throttleTimeMs: 0, responses: results };
  },
});

export type DeleteTopicsRequest = RequestOf<typeof DeleteTopics>;
export type DeleteTopicsResponse = ResponseOf<typeof DeleteTopics>;
