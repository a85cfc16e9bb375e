/** Decides transactions: by request of the producer, by force, and at last by their markers. */

import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { EndTxnRequest } from '../../protocol/messages/end-txn.ts';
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

/** The version of the protocol in which each decision raises the epoch (KIP-890). */
const RAISES_EPOCH = 2;

/**
 * Ends a transaction at the request of its producer, which goes on as the producer in the reply. A repeated
 * request is answered like the first one.
 *
 * @param raisesEpoch True for producers that heed the reply: no late request of the old epoch does any harm.
 */
export function endTransaction(
  image: MetadataImage,
  request: EndTxnRequest,
  raisesEpoch: boolean,
  wallMs: number,
): Decision<Producer> {
  const known = image.transactions.get(request.transactionalId);
  if (known && isSame(request, known.previous) && isDecided(known)) return repeated(known, request);
  const transaction = transactionOf(image, request);
  const { state, transactionVersion } = transaction;
  if (state === 'Ongoing') {
    if (raisesEpoch) return decideAndRaise(image, transaction, request.committed, wallMs);
    const marker = producerOf(transaction);
    const records = decide(transaction, request.committed, { marker, transactionVersion: 0 }, wallMs);
    return { records, reply: marker };
  }
  if (isDecided(transaction) && transactionVersion < RAISES_EPOCH) return repeated(transaction, request);
  // The producer has had its new epoch since the last decision, so it means a transaction without records.
  if (isPrepared(transaction)) throw new KafkaError('CONCURRENT_TRANSACTIONS');
  if (raisesEpoch && !request.committed) return decideAndRaise(image, transaction, false, wallMs);
  throw new KafkaError('INVALID_TXN_STATE', 'no transaction is open');
}

/**
 * Aborts an open transaction under a higher epoch, so that its producer is fenced.
 * @param previous The producer itself, if it asked for this.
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

/** Transactions that are open for longer than their producer allowed. */
export const overdue = (image: MetadataImage, wallMs: number): TransactionImage[] =>
  [...image.openTransactions.values()].filter(
    ({ state, startedMs, timeoutMs }) => state === 'Ongoing' && startedMs + timeoutMs < wallMs,
  );

/** Completes a transaction whose markers are all written. */
export function complete(transaction: TransactionImage, wallMs: number): MetadataRecord[] {
  if (!isPrepared(transaction)) return [];
  const state = transaction.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort';
  return [changed(transaction, { state, partitions: [], marker: null }, wallMs)];
}

function decideAndRaise(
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
 * Returns the records of a decision, which belong into one entry: the offsets of the transaction count from
 * then on, or are dropped.
 */
function decide(
  transaction: TransactionImage,
  isCommitted: boolean,
  changes: Partial<TransactionImage>,
  wallMs: number,
): MetadataRecord[] {
  const { transactionalId, groupIds } = transaction;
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

function repeated(transaction: TransactionImage, { committed }: EndTxnRequest): Decision<Producer> {
  const { state } = transaction;
  const wasCommitted = state === 'PrepareCommit' || state === 'CompleteCommit';
  if (committed !== wasCommitted)
    throw new KafkaError(
      'INVALID_TXN_STATE',
      `the transaction was ${wasCommitted ? 'committed' : 'aborted'}`,
    );
  return { records: [], reply: producerOf(transaction) };
}
