import { ERROR_CODE } from '../protocol/errors.ts';
import { AddOffsetsToTxn } from '../protocol/messages/add-offsets-to-txn.ts';
import { AddPartitionsToTxn } from '../protocol/messages/add-partitions-to-txn.ts';
import { DescribeTransactions } from '../protocol/messages/describe-transactions.ts';
import { EndTxn } from '../protocol/messages/end-txn.ts';
import { ListTransactions } from '../protocol/messages/list-transactions.ts';
import { TxnOffsetCommit } from '../protocol/messages/txn-offset-commit.ts';
import { ownerOf } from './group-clients.ts';
import { serves } from './serves.ts';
import { expectOffsets, stopExpectingOffsets } from './stalled-producers.ts';
import { isAtLeast, knownTo } from './versions.ts';

/**
 * From this version on, brokers send the request, with many transactions. Older versions are sent by
 * producers.
 */
const ADDS_MANY_SINCE = 4;
/** From this version on, the producer epoch is bumped with each transaction (KIP-890). */
const RAISES_EPOCH_SINCE = 5;
const JOINS_SINCE = 5;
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

export const addOffsetsToTxn = serves(AddOffsetsToTxn, async (context, request, from) => {
  const answer = await context.transactions.addOffsets(request);
  if (answer.errorCode === ERROR_CODE.NONE) expectOffsets(context, request.transactionalId, from);
  return { ...answer, errorCode: knownTo(from, FENCED_SINCE, answer.errorCode) };
});

export const txnOffsetCommit = serves(TxnOffsetCommit, (context, request, from) => {
  stopExpectingOffsets(context, request.transactionalId);
  return context.transactions.commitOffsets(request, isAtLeast(from, JOINS_SINCE), ownerOf(context, from));
});

export const endTxn = serves(EndTxn, async (context, request, from) => {
  stopExpectingOffsets(context, request.transactionalId);
  const answer = await context.transactions.end(request, isAtLeast(from, RAISES_EPOCH_SINCE));
  return { ...answer, errorCode: knownTo(from, FENCED_SINCE, answer.errorCode) };
});

/**
 * Lists transactions. Kafka clients query every broker, so a node that is not the coordinator returns an
 * empty list.
 */
export const listTransactions = serves(ListTransactions, async ({ transactions }, request, { caller }) => {
  const answer = await transactions.list(request);
  const hasNone = caller.encoding === 'kafka' && answer.errorCode === ERROR_CODE.NOT_COORDINATOR;
  return hasNone ? { ...answer, errorCode: ERROR_CODE.NONE } : answer;
});

export const describeTransactions = serves(DescribeTransactions, ({ transactions }, request) =>
  transactions.describe(request),
);
