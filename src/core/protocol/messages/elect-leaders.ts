import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/**
 * Triggers a preferred (0) or unclean (1) leader election. If `topicPartitions` is null, it applies to all
 * partitions.
 */
export const ElectLeaders = api({
  key: 43,
  name: 'ElectLeaders',
  kafka: { versions: [0, 2], flexible: 2 },
  access: [{ operation: 'alter', on: 'cluster' }],
  distinct: { request: ['topicPartitions.partitions'] },
  request: struct({
    electionType: int8().since(1),
    topicPartitions: array(struct({ topic: string(), partitions: array(int32()) })).nullable(),
    timeoutMs: int32().default(60_000),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16().since(1),
    replicaElectionResults: array(
      struct({
        topic: string(),
        partitionResult: array(
          struct({
            partitionId: int32(),
            errorCode: int16(),
            errorMessage: string().nullable(),
          }),
        ),
      }),
    ),
  }),
  // Version 0 has no top-level error code, so each requested partition also gets the error.
  errorResponse: ({ topicPartitions }, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({
        partitionId,
        errorCode: code,
        errorMessage: message,
      })),
    })),
  }),
});

export type ElectLeadersRequest = RequestOf<typeof ElectLeaders>;
export type ElectLeadersResponse = ResponseOf<typeof ElectLeaders>;
