import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, int64, records, string, struct, uuid } from '../schema.ts';
import { currentLeader, NO_LEADER, nodeEndpoints } from './leader-hints.ts';

/**
 * Appends record batches to partitions. Topics are identified by id, or by name if the id is zero. With
 * `acks=0` there is no response.
 *
 * The Kafka listener rejects versions 0 to 2 but advertises them, because librdkafka before 2.11.1 otherwise
 * disables compression. Since version 12, partitions are added to the transaction implicitly (KIP-890).
 */
export const Produce = api({
  key: 0,
  name: 'Produce',
  kafka: { versions: [0, 13], flexible: 9, served: [3, 13], advertised: [0, 13] },
  access: [
    { operation: 'write', on: 'transactionalId', named: 'transactionalId' },
    { operation: 'write', on: 'topic', named: 'topicData', orByKey: true },
  ],
  request: struct({
    transactionalId: string().since(3).nullable(),
    /** The required acknowledgements: 0 for none, 1 for the leader only, -1 for all in-sync replicas. */
    acks: int16(),
    timeoutMs: int32(),
    topicData: array(
      struct({
        name: string().until(12).optional(),
        topicId: uuid().since(13),
        partitionData: array(
          struct({
            index: int32(),
            records: records(),
            /**
             * Conditional append: the batch is rejected unless the log ends at this offset (KAFKA-2260). -1
             * disables the check.
             */
            expectedEndOffset: int64().notInKafka().sinceProtocol(6).default(-1).optional(),
          }),
        ),
      }),
    ),
  }),
  response: struct({
    responses: array(
      struct({
        name: string().until(12).optional(),
        topicId: uuid().since(13),
        partitionResponses: array(
          struct({
            index: int32(),
            errorCode: int16(),
            baseOffset: int64(),
            logAppendTimeMs: int64().since(2).default(-1),
            logStartOffset: int64().since(5).default(-1),
            /** The records that caused the batch to be rejected (KIP-467). */
            recordErrors: array(struct({ batchIndex: int32(), batchIndexErrorMessage: string().nullable() }))
              .since(8)
              .optional(),
            errorMessage: string().since(8).nullable(),
            currentLeader: currentLeader().since(10).tagged(0),
            /**
             * The records of an accepted batch that a delay topic did not store, in ascending order. Those
             * without an error were duplicates or had nothing to cancel.
             */
            skippedRecords: array(
              struct({ batchIndex: int32(), errorCode: int16(), errorMessage: string().nullable() }),
            )
              .notInKafka()
              .sinceProtocol(12)
              .optional(),
          }),
        ),
      }),
    ),
    throttleTimeMs: int32().since(1),
    nodeEndpoints: nodeEndpoints().since(10).tagged(0),
  }),
  errorResponse: ({ acks, topicData }, { code, message }) => {
    // With `acks=0` the client expects no response.
    if (acks === 0) return undefined;
    return {
      responses: topicData.map(({ name, topicId, partitionData }) => ({
        name,
        topicId,
        partitionResponses: partitionData.map(({ index }) => ({
          index,
          errorCode: code,
          baseOffset: -1,
          logAppendTimeMs: -1,
          logStartOffset: -1,
          errorMessage: message,
          currentLeader: NO_LEADER,
        })),
      })),
      throttleTimeMs: 0,
    };
  },
});

export type ProduceRequest = RequestOf<typeof Produce>;
export type ProduceResponse = ResponseOf<typeof Produce>;
