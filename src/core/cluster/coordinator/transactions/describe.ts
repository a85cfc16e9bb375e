/** Handles ListTransactions and DescribeTransactions (KIP-664) as pure functions of the image. */

import { compilePattern, PatternError } from '../../../platform/text/patterns.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import type { DescribeTransactionsResponse } from '../../../protocol/messages/describe-transactions.ts';
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../../protocol/messages/list-transactions.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { OFFSETS_TOPIC_NAME } from '../../metadata/offsets-topic.ts';
import { offsetsPartitionOf } from '../../metadata/sections/groups.ts';
import { isOpen, type TransactionImage } from '../../metadata/sections/transactions.ts';
import { LimitError } from '../limit-errors.ts';
import { type Steps, visitInSteps } from '../stepped-jobs.ts';
import type { TransactionLimits } from './limits.ts';

type Described = DescribeTransactionsResponse['transactionStates'][number];

const STATES: ReadonlySet<string> = new Set<TransactionImage['state']>([
  ...(['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort'] as const),
]);

/**
 * Handles ListTransactions. Throws a `KafkaError` if the transactional id pattern is invalid or too many ids
 * match.
 */
export function* listTransactions(
  image: MetadataImage,
  { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern }: ListTransactionsRequest,
  wallMs: number,
  { regexSizeMax, transactionsListedMax }: TransactionLimits,
): Steps<ListTransactionsResponse> {
  const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)];
  const isOnlyOpen = states.size > 0 && [...states].every((state) => isOpen({ state }));
  const transactionStates: ListTransactionsResponse['transactionStates'] = [];
  try {
    const isMatch = transactionalIdPattern
      ? compilePattern(transactionalIdPattern, { match: 'whole', sizeMax: regexSizeMax })
      : () => true;
    const candidates = isOnlyOpen ? image.openTransactions : image.transactions;
    yield* visitInSteps(candidates.values(), ({ transactionalId, producerId, state, startedMs }) => {
      const isListed =
        (states.size === 0 || states.has(state)) &&
        (producerIds.size === 0 || producerIds.has(producerId)) &&
        (durationFilter < 0 || (startedMs >= 0 && wallMs - startedMs > durationFilter)) &&
        isMatch(transactionalId);
      if (!isListed) return;
      if (transactionStates.length >= transactionsListedMax) {
        const problem = `more than ${transactionsListedMax} transactional ids match: filter by state or pattern`;
        throw new LimitError('POLICY_VIOLATION', 'transactionsListedMax', problem);
      }
      transactionStates.push({ transactionalId, producerId, transactionState: state });
    });
  } catch (cause) {
    if (!(cause instanceof PatternError)) throw cause;
    throw new KafkaError('INVALID_REGULAR_EXPRESSION', cause.message, { cause });
  }
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    unknownStateFilters: [...states].filter((state) => !STATES.has(state)),
    transactionStates: transactionStates.sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1)),
  };
}

/** Describes a transaction. Each of its groups is reported as that group's partition of `__consumer_offsets`. */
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
