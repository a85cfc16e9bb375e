import { api } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** Assigns replicas of the receiving broker to its log directories (KIP-113). */
export const AlterReplicaLogDirs = api({
  key: 34,
  name: 'AlterReplicaLogDirs',
  since: 24,
  kafka: { versions: [1, 2], flexible: 2 },
  access: [{ operation: 'alter', on: 'cluster' }],
  distinct: { response: ['results.partitions'] },
  request: struct({
    dirs: array(
      struct({ path: string(), topics: array(struct({ name: string(), partitions: array(int32()) })) }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(
      struct({
        topicName: string(),
        partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
      }),
    ),
  }),
  errorResponse: ({ dirs }, { code }) => ({
    throttleTimeMs: 0,
    results: dirs.flatMap(({ topics }) =>
      topics.map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode: code })),
      })),
    ),
  }),
});
