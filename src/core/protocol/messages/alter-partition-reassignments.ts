import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, string, struct } from '../schema.ts';

/** Starts partition reassignments, or cancels one if `replicas` is null (KIP-455, KIP-860). */
export const AlterPartitionReassignments = api({
  key: 45,
  name: 'AlterPartitionReassignments',
  since: 6,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  distinct: { response: ['responses.partitions'] },
  request: struct({
    timeoutMs: int32().default(60_000),
    allowReplicationFactorChange: bool().since(1).default(true),
    topics: array(
      struct({
        name: string(),
        partitions: array(struct({ partitionIndex: int32(), replicas: array(int32()).nullable() })),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    allowReplicationFactorChange: bool().since(1).default(true),
    errorCode: int16(),
    errorMessage: string().nullable(),
    responses: array(
      struct({
        name: string(),
        partitions: array(
          struct({ partitionIndex: int32(), errorCode: int16(), errorMessage: string().nullable() }),
        ),
      }),
    ),
  }),
  errorResponse: ({ allowReplicationFactorChange }, { code, message }) => ({
    throttleTimeMs: 0,
    allowReplicationFactorChange,
    errorCode: code,
    errorMessage: message,
    responses: [],
  }),
});

export type AlterPartitionReassignmentsRequest = RequestOf<typeof AlterPartitionReassignments>;
export type AlterPartitionReassignmentsResponse = ResponseOf<typeof AlterPartitionReassignments>;
