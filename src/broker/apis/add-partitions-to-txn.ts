import { AddPartitionsToTxn } from '../../protocol/messages/add-partitions-to-txn.ts';
import { compatibleFencingError, isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';

/**
 * The first version of AddPartitionsToTxn that brokers send, with many transactions per request. Older
 * versions are sent by producers.
 */
const BATCHED_SINCE = 4;

/** The first version of AddPartitionsToTxn that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

export const addPartitionsToTxn = serves(AddPartitionsToTxn, async ({ transactions }, request, from) => {
  if (isAtLeast(from, BATCHED_SINCE)) return await transactions.addPartitions(request);
  const requested = {
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    producerEpoch: request.v3AndBelowProducerEpoch,
    verifyOnly: false,
    topics: request.v3AndBelowTopics,
  };
  const response = await transactions.addPartitions({ ...request, transactions: [requested] });
  const results = response.resultsByTransaction[0]?.topicResults ?? response.resultsByTopicV3AndBelow ?? [];
  return {
    ...response,
    resultsByTransaction: [],
    resultsByTopicV3AndBelow: results.map(({ name, resultsByPartition }) => ({
      name,
      resultsByPartition: resultsByPartition.map(({ partitionIndex, partitionErrorCode }) => ({
        partitionIndex,
        partitionErrorCode: compatibleFencingError(from, FENCED_SINCE, partitionErrorCode),
      })),
    })),
  };
});
