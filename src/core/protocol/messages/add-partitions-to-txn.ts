import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct } from '../schema.ts';

const topics = () => array(struct({ name: string(), partitions: array(int32()) }));

const results = () =>
  array(
    struct({
      name: string(),
      resultsByPartition: array(struct({ partitionIndex: int32(), partitionErrorCode: int16() })),
    }),
  );

const rejectedTopics = (
  requested: readonly { readonly name: string; readonly partitions: readonly number[] }[],
  partitionErrorCode: number,
) =>
  requested.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({ partitionIndex, partitionErrorCode })),
  }));

/**
 * Adds partitions to a transaction, or verifies that they belong to it. Clients use versions up to 3, with
 * one transaction per request. Brokers use later versions, which batch transactions (KIP-890).
 */
export const AddPartitionsToTxn = api({
  key: 24,
  name: 'AddPartitionsToTxn',
  since: 5,
  kafka: { versions: [0, 5], flexible: 3 },
  access: [
    {
      operation: 'write',
      on: 'transactionalId',
      named: 'v3AndBelowTransactionalId',
      when: ({ transactions }) => transactions.length === 0,
    },
    { operation: 'write', on: 'topic', named: 'v3AndBelowTopics', orByKey: true },
    { operation: 'clusterAction', on: 'cluster', when: ({ transactions }) => transactions.length > 0 },
  ],
  distinct: { request: ['v3AndBelowTopics.partitions'] },
  request: struct({
    transactions: array(
      struct({
        transactionalId: string(),
        producerId: int64(),
        producerEpoch: int16(),
        /**
         * If true, the coordinator only checks that the partitions are already in the transaction. Partitions
         * that are not get TRANSACTION_ABORTABLE.
         */
        verifyOnly: bool(),
        topics: topics(),
      }),
    ).since(4),
    v3AndBelowTransactionalId: string().until(3).optional(),
    v3AndBelowProducerId: int64().until(3).optional(),
    v3AndBelowProducerEpoch: int16().until(3).optional(),
    v3AndBelowTopics: topics().until(3).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16().since(4),
    resultsByTransaction: array(struct({ transactionalId: string(), topicResults: results() })).since(4),
    resultsByTopicV3AndBelow: results().until(3).optional(),
  }),
  // `v3AndBelowTopics` needs a default here. A broker that is itself the coordinator calls the handler
  // directly, which bypasses the decoder that fills in omitted fields.
  errorResponse: ({ transactions, v3AndBelowTopics = [] }, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    resultsByTransaction: transactions.map(({ transactionalId, topics: requested }) => ({
      transactionalId,
      topicResults: rejectedTopics(requested, code),
    })),
    resultsByTopicV3AndBelow: rejectedTopics(v3AndBelowTopics, code),
  }),
});

export type AddPartitionsToTxnRequest = RequestOf<typeof AddPartitionsToTxn>;
export type AddPartitionsToTxnResponse = ResponseOf<typeof AddPartitionsToTxn>;
