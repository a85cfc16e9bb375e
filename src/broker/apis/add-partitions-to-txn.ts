import { AddPartitionsToTxn } from '../../protocol/messages/add-partitions-to-txn.ts';
import { isAtLeast, knownTo } from '../request-context.ts';
import { serves } from '../serves.ts';

/**
 * From this version on, brokers send the request, with many transactions. Older versions are sent by
 * producers.
 */
const ADDS_MANY_SINCE = 4;

/** The first version of this API that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

export const addPartitionsToTxn = serves(AddPartitionsToTxn, async ({ transactions }, request, from) => {
  if (isAtLeast(from, ADDS_MANY_SINCE)) return await transactions.addPartitions(request);
  const asked = {
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    producerEpoch: request.v3AndBelowProducerEpoch,
    verifyOnly: false,
    topics: request.v3AndBelowTopics,
  };
  const answer = await transactions.addPartitions({ ...request, transactions: [asked] });
  const results = answer.resultsByTransaction[0]?.topicResults ?? answer.resultsByTopicV3AndBelow ?? [];
  return {
    ...answer,
    resultsByTransaction: [],
    resultsByTopicV3AndBelow: results.map(({ name, resultsByPartition }) => ({
      name,
      resultsByPartition: resultsByPartition.map(({ partitionIndex, partitionErrorCode }) => ({
        partitionIndex,
        partitionErrorCode: knownTo(from, FENCED_SINCE, partitionErrorCode),
      })),
    })),
  };
});
