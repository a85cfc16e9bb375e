import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, string, struct } from '../schema.ts';

/** Adds partitions to topics. `count` is the topic's new total number of partitions. */
export const CreatePartitions = api({
  key: 37,
  name: 'CreatePartitions',
  kafka: { versions: [0, 3], flexible: 2 },
  access: [{ operation: 'alter', on: 'topic', named: 'topics' }],
  distinct: { response: ['results'] },
  request: struct({
    topics: array(
      struct({
        name: string(),
        count: int32(),
        assignments: array(struct({ brokerIds: array(int32()) })).nullable(),
      }),
    ),
    timeoutMs: int32(),
    validateOnly: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(struct({ name: string(), errorCode: int16(), errorMessage: string().nullable() })),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    results: topics.map(({ name }) => ({ name, errorCode: code, errorMessage: message })),
  }),
});

export type CreatePartitionsRequest = RequestOf<typeof CreatePartitions>;
export type CreatePartitionsResponse = ResponseOf<typeof CreatePartitions>;
