/** Commits and aborts transactions, and completes them once their markers are written. */

import { assert } from '../../../platform/assert.ts';
import { asStored } from '../../../platform/time/stored-dates.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { EndTxnRequest } from '../../../protocol/messages/end-txn.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import type { Decision } from '../decision.ts';
import {
  changed,
  isPrepared,
  isSame,
  type Producer,
  producerOf,
  successorOf,
  transactionOf,
} from './transaction.ts';

/** The transaction version in which every commit or abort bumps the producer epoch (KIP-890). */
const RAISES_EPOCH = 2;

/**
 * Handles EndTxn and returns the producer id and epoch for the producer's next transaction. A retry gets the
 * same result as the original request.
 *
 * @param raisesEpoch True to bump the producer epoch, so that delayed requests from this transaction are
 * rejected. The client must then switch to the returned id and epoch (KIP-890).
 */
export function endTransaction(
  image: MetadataImage,
  request: EndTxnRequest,
  raisesEpoch: boolean,
  wallMs: number,
): Decision<Producer> {
  const known = image.transactions.get(request.transactionalId);
  if (known && isSame(request, known.previous) && isDecided(known)) return replyToRetry(known, request);
  const transaction = transactionOf(image, request);
  const { state, transactionVersion } = transaction;
  if (state === 'Ongoing') {
    if (raisesEpoch) return decideAndBumpEpoch(image, transaction, request.committed, wallMs);
    const marker = producerOf(transaction);
    const records = decide(transaction, request.committed, { marker, transactionVersion: 0 }, wallMs);
    return { records, reply: marker };
  }
  if (isDecided(transaction) && transactionVersion < RAISES_EPOCH) return replyToRetry(transaction, request);
  // No transaction is ongoing, and this is not a retry, which would carry the producer's previous epoch. The
  // producer is therefore ending a new transaction to which it has added nothing.
  if (isPrepared(transaction)) throw new KafkaError('CONCURRENT_TRANSACTIONS');
  if (raisesEpoch && !request.committed) return decideAndBumpEpoch(image, transaction, false, wallMs);
  throw new KafkaError('INVALID_TXN_STATE', 'no transaction is open');
}

/**
 * Aborts an open transaction with a bumped epoch, which fences its producer.
 * @param previous The producer's old id and epoch, if it requested the epoch bump itself
 */
export function abortByForce(
  transaction: TransactionImage,
  wallMs: number,
  previous: Producer | null = null,
): MetadataRecord[] {
  const { producerId, producerEpoch } = transaction;
  const marker = { producerId, producerEpoch: producerEpoch + 1 };
  const changes = { ...marker, marker, previous, transactionVersion: RAISES_EPOCH };
  return decide(transaction, false, changes, wallMs);
}

/** Returns the ongoing transactions that have exceeded their timeout. */
export const overdue = (image: MetadataImage, wallMs: number, dateOf = asStored): TransactionImage[] =>
  [...image.openTransactions.values()].filter(
    (open) => open.state === 'Ongoing' && dateOf(open, open.startedMs) + open.timeoutMs < wallMs,
  );

/** Completes a transaction whose markers are all written. */
export function complete(transaction: TransactionImage, wallMs: number): MetadataRecord[] {
  if (!isPrepared(transaction)) return [];
  const state = transaction.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort';
  return [changed(transaction, { state, partitions: [], marker: null }, wallMs)];
}

function decideAndBumpEpoch(
  image: MetadataImage,
  transaction: TransactionImage,
  isCommitted: boolean,
  wallMs: number,
): Decision<Producer> {
  const { producerId, producerEpoch } = transaction;
  const { next, allocation } = successorOf(transaction, image, wallMs);
  const changes = {
    ...next,
    previous: producerOf(transaction),
    marker: { producerId, producerEpoch: producerEpoch + 1 },
    transactionVersion: RAISES_EPOCH,
  };
  return { records: [...allocation, ...decide(transaction, isCommitted, changes, wallMs)], reply: next };
}

/**
 * Returns the records that commit or abort a transaction. They must go into one log entry, so that its
 * pending offsets are applied or dropped atomically.
 */
function decide(
  transaction: TransactionImage,
  isCommitted: boolean,
  changes: Partial<TransactionImage>,
  wallMs: number,
): MetadataRecord[] {
  const { transactionalId, groupIds } = transaction;
  assert(!isPrepared(transaction), 'a transaction is decided once', { transactionalId });
  const state = isCommitted ? 'PrepareCommit' : 'PrepareAbort';
  const decided = changed(transaction, { ...changes, state, groupIds: [] }, wallMs);
  return [
    ...groupIds.map((groupId) => ({
      type: 'EndPendingOffsets' as const,
      groupId,
      transactionalId,
      isCommitted,
    })),
    ...(transaction.partitions.length > 0 ? [decided] : complete(decided as TransactionImage, wallMs)),
  ];
}

const isDecided = ({ state }: TransactionImage): boolean => state !== 'Empty' && state !== 'Ongoing';

function replyToRetry(transaction: TransactionImage, { committed }: EndTxnRequest): Decision<Producer> {
  const { state } = transaction;
  const wasCommitted = state === 'PrepareCommit' || state === 'CompleteCommit';
  if (committed !== wasCommitted)
    throw new KafkaError(
      'INVALID_TXN_STATE',
      `the transaction was ${wasCommitted ? 'committed' : 'aborted'}`,
    );
  return { records: [], reply: producerOf(transaction) };
}
