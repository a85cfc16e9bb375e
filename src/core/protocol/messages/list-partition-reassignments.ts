import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** Lists ongoing reassignments of the given partitions, or of all partitions if `topics` is null (KIP-455). */
export const ListPartitionReassignments = api({
  key: 46,
  name: 'ListPartitionReassignments',
  since: 6,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'describe', on: 'cluster' }],
  distinct: { request: ['topics.partitionIndexes'] },
  request: struct({
    timeoutMs: int32().default(60_000),
    topics: array(struct({ name: string(), partitionIndexes: array(int32()) })).nullable(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            replicas: array(int32()),
            addingReplicas: array(int32()),
            removingReplicas: array(int32()),
          }),
        ),
      }),
    ),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    topics: [],
  }),
});

export type ListPartitionReassignmentsRequest = RequestOf<typeof ListPartitionReassignments>;
export type ListPartitionReassignmentsResponse = ResponseOf<typeof ListPartitionReassignments>;
