import { api } from '../api.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

/** Lists a partition's active producers and the first offset of each open transaction (KIP-664). */
export const DescribeProducers = api({
  key: 61,
  name: 'DescribeProducers',
  since: 5,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'read', on: 'topic', named: 'topics' }],
  distinct: { request: ['topics.partitionIndexes'] },
  request: struct({
    topics: array(struct({ name: string(), partitionIndexes: array(int32()) })),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string().nullable(),
            activeProducers: array(
              struct({
                producerId: int64(),
                producerEpoch: int32(),
                lastSequence: int32().default(-1),
                lastTimestamp: int64().default(-1),
                coordinatorEpoch: int32(),
                currentTxnStartOffset: int64().default(-1),
              }),
            ),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({
        partitionIndex,
        errorCode: code,
        errorMessage: message,
        activeProducers: [],
      })),
    })),
  }),
});
