import { OFFSETS_TOPIC_NAME } from '../../../cluster/metadata/offsets-topic.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  AddPartitionsToTxn,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
} from '../../../protocol/messages/add-partitions-to-txn.ts';
import type { Complete } from '../../../protocol/schema.ts';
import { guarded } from '../auth/access-control.ts';
import { holderOf } from '../auth/producer-access.ts';
import type { BrokerContext } from '../context.ts';
import { compatibleFencingError, isAtLeast, type RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

type Request = Complete<AddPartitionsToTxnRequest>;

/**
 * The first version of AddPartitionsToTxn that brokers send, with many transactions per request. Older
 * versions are sent by producers.
 */
const BATCHED_SINCE = 4;

/** The first version of AddPartitionsToTxn that supports PRODUCER_FENCED. */
const FENCED_SINCE = 2;

/** Adds partitions to transactions. As in Kafka, a producer's request adds all of its partitions or none. */
export const addPartitionsToTxn = serves(
  AddPartitionsToTxn,
  (context, request, from) =>
    guarded(AddPartitionsToTxn, (_: BrokerContext, permitted) => {
      if (isAtLeast(from, BATCHED_SINCE)) return context.transactions.addPartitions(permitted);
      const topics = permitted.v3AndBelowTopics;
      const isDenied =
        topics.length < request.v3AndBelowTopics.length ||
        topics.some(({ name }) => name === OFFSETS_TOPIC_NAME);
      return isDenied ? notAttempted(context, permitted) : addForProducer(context, permitted, from);
    })(context, request, from),
  { authorizesItself: true },
);

/** Builds the results of the authorized topics of a request that adds nothing. */
function notAttempted({ image }: BrokerContext, { v3AndBelowTopics }: Request): AddPartitionsToTxnResponse {
  const errorCodeOf = (name: string, partition: number) => {
    if (name === OFFSETS_TOPIC_NAME) return ERROR_CODE.TOPIC_AUTHORIZATION_FAILED;
    return image().topicByName(name)?.partitions[partition]
      ? ERROR_CODE.OPERATION_NOT_ATTEMPTED
      : ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION;
  };
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    resultsByTransaction: [],
    resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map((partitionIndex) => ({
        partitionIndex,
        partitionErrorCode: errorCodeOf(name, partitionIndex),
      })),
    })),
  };
}

async function addForProducer(
  context: BrokerContext,
  request: Request,
  from: RequestContext,
): Promise<AddPartitionsToTxnResponse> {
  const requested = {
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    producerEpoch: request.v3AndBelowProducerEpoch,
    verifyOnly: false,
    topics: request.v3AndBelowTopics,
  };
  const response = await context.transactions.addPartitions(
    { ...request, transactions: [requested] },
    holderOf(context, from),
  );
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
}
