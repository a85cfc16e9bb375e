import { api } from '../api.ts';
import { clampInt64 } from '../encoding/kafka-reader.ts';
import { array, bool, int8, int16, int32, int64, string, struct } from '../schema.ts';

/** Sent by the transaction coordinator to make partition leaders write commit or abort markers. */
export const WriteTxnMarkers = api({
  key: 27,
  name: 'WriteTxnMarkers',
  since: 5,
  kafka: { versions: [1, 2], flexible: 1 },
  access: [{ operation: 'alter', on: 'cluster', orOnCluster: 'clusterAction' }],
  request: struct({
    markers: array(
      struct({
        producerId: int64(),
        producerEpoch: int16(),
        /** True for COMMIT, false for ABORT. */
        transactionResult: bool(),
        topics: array(struct({ name: string(), partitionIndexes: array(int32()) })),
        coordinatorEpoch: int32(),
        /**
         * With transaction version 2 or later, the marker's epoch is one higher than that of the records
         * (KIP-890, KIP-1228).
         */
        transactionVersion: int8().since(2),
        /**
         * The time at which the transaction was decided, or -1. It becomes the timestamp of all its markers, so a
         * point-in-time restore treats the transaction alike in every partition.
         */
        decidedMs: int64().default(-1).notInKafka().sinceProtocol(13, { ignorable: true }).optional(),
      }),
    ),
  }),
  response: struct({
    markers: array(
      struct({
        producerId: int64(),
        topics: array(
          struct({
            name: string(),
            partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ markers }, { code }) => ({
    markers: markers.map(({ producerId, topics }) => ({
      // The id may be the reason for the error, and only a safe integer can be encoded.
      producerId: clampInt64(producerId),
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode: code })),
      })),
    })),
  }),
});
