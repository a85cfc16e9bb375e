/** Shows transactions to administrators (KIP-664). Pure functions over the image. */

import type { MetadataImage } from '../../metadata/image.ts';
import { OFFSETS_TOPIC_NAME } from '../../metadata/offsets-topic.ts';
import { offsetsPartitionOf } from '../../metadata/sections/groups.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import { compilePattern, PatternError } from '../../platform/patterns.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors.ts';
import type { DescribeTransactionsResponse } from '../../protocol/messages/describe-transactions.ts';
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../protocol/messages/list-transactions.ts';

type Described = DescribeTransactionsResponse['transactionStates'][number];

const STATES: ReadonlySet<string> = new Set<TransactionImage['state']>([
  ...(['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort'] as const),
]);

/** Throws a `KafkaError` when the pattern is no valid one. */
export function listTransactions(
  image: MetadataImage,
  { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern }: ListTransactionsRequest,
  wallMs: number,
  regexSizeMax?: number,
): ListTransactionsResponse {
  const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)];
  let found = [...image.transactions.values()].filter(
    ({ producerId, state, startedMs }) =>
      (states.size === 0 || states.has(state)) &&
      (producerIds.size === 0 || producerIds.has(producerId)) &&
      (durationFilter < 0 || (startedMs >= 0 && wallMs - startedMs > durationFilter)),
  );
  try {
    if (transactionalIdPattern) {
      const isMatch = compilePattern(transactionalIdPattern, { match: 'whole', sizeMax: regexSizeMax });
      found = found.filter(({ transactionalId }) => isMatch(transactionalId));
    }
  } catch (cause) {
    if (!(cause instanceof PatternError)) throw cause;
    throw new KafkaError('INVALID_REGULAR_EXPRESSION', cause.message, { cause });
  }
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    unknownStateFilters: [...states].filter((state) => !STATES.has(state)),
    transactionStates: found
      .sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1))
      .map(({ transactionalId, producerId, state: transactionState }) => ({
        transactionalId,
        producerId,
        transactionState,
      })),
  };
}

/** Describes a transaction. Groups show as the partitions of `__consumer_offsets` that have their commits. */
export function describeTransaction(image: MetadataImage, transactionalId: string): Described {
  const transaction = image.transactions.get(transactionalId);
  const {
    state = '',
    timeoutMs = 0,
    startedMs = -1,
    producerId = -1,
    producerEpoch = -1,
  } = transaction ?? {};
  const topics = (transaction?.partitions ?? []).flatMap(({ topicId, partitions }) => {
    const topic = image.topics.get(topicId)?.name;
    return topic === undefined ? [] : [{ topic, partitions: [...partitions] }];
  });
  const offsets = new Set(transaction?.groupIds.map(offsetsPartitionOf));
  if (offsets.size > 0) topics.push({ topic: OFFSETS_TOPIC_NAME, partitions: [...offsets] });
  return {
    errorCode: transaction ? ERROR_CODE.NONE : ERROR_CODE.TRANSACTIONAL_ID_NOT_FOUND,
    transactionalId,
    transactionState: state,
    transactionTimeoutMs: timeoutMs,
    transactionStartTimeMs: startedMs,
    producerId,
    producerEpoch,
    topics,
  };
}
