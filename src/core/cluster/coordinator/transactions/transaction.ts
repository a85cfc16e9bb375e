/** Types and helpers shared by the transaction handlers. */

import { assert } from '../../../platform/assert.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { nextProducerIdAt } from '../../metadata/sections/producer-ids.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';

/** The producer id and epoch, as they appear in record batches. */
export interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The producer that sent a transactional request. */
export interface Sender extends Producer {
  readonly transactionalId: string;
}

export const producerOf = ({ producerId, producerEpoch }: Producer): Producer => ({
  producerId,
  producerEpoch,
});

export const isSame = (a: Producer, b: Producer | null): boolean =>
  a.producerId === b?.producerId && a.producerEpoch === b.producerEpoch;

/** True if the transaction is being committed or aborted, but some of its markers are not yet written. */
export const isPrepared = ({ state }: TransactionImage): boolean =>
  state === 'PrepareCommit' || state === 'PrepareAbort';

/** Looks up a producer's transaction. Throws a `KafkaError` if the producer is unknown or fenced. */
export function transactionOf(image: MetadataImage, sender: Sender): TransactionImage {
  const transaction = image.transactions.get(sender.transactionalId);
  if (transaction?.producerId !== sender.producerId) throw new KafkaError('INVALID_PRODUCER_ID_MAPPING');
  if (transaction.producerEpoch !== sender.producerEpoch)
    throw new KafkaError('PRODUCER_FENCED', `the current producer epoch is ${transaction.producerEpoch}`);
  return transaction;
}

/**
 * Fences a principal other than the one that initialized a transactional id last. The producer id alone proves
 * nothing, because readers see it in every batch.
 * @param caller The principal of the request, or null if it may use any producer id
 */
export function checkHolder(image: MetadataImage, transactionalId: string, caller: string | null): void {
  const holder = image.transactions.get(transactionalId)?.holder ?? null;
  if (holder !== null && caller !== null && holder !== caller)
    throw new KafkaError('PRODUCER_FENCED', 'another principal has initialized the transactional id');
}

/**
 * Returns the record of a changed transaction.
 * Invariant: the epoch of a producer id never decreases, and a prepared transaction keeps its outcome.
 */
export function changed(
  transaction: TransactionImage,
  changes: Partial<TransactionImage>,
  wallMs: number,
): RecordOf<'Transaction'> {
  const next = { type: 'Transaction', ...transaction, ...changes, changedMs: wallMs } as const;
  const { transactionalId, state, producerId, producerEpoch } = transaction;
  assert(
    next.producerId !== producerId || next.producerEpoch >= producerEpoch,
    'a producer epoch never decreases',
    { transactionalId },
  );
  if (isPrepared(transaction)) {
    const completed = state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort';
    assert(next.state === state || next.state === completed, 'a prepared transaction keeps its outcome', {
      transactionalId,
      state,
      next: next.state,
    });
  }
  return next;
}

/**
 * The highest epoch issued to a producer. It is one below the int16 maximum, so that the coordinator can
 * always bump the epoch once more to fence the producer.
 */
export const EPOCH_MAX = 32_766;

/**
 * Returns a producer's next epoch. If its epochs are exhausted, returns a new producer id and the record that
 * allocates it.
 */
export function successorOf(
  { producerId, producerEpoch }: Producer,
  image: MetadataImage,
  wallMs: number,
): { readonly next: Producer; readonly allocation: RecordOf<'ProducerIds'>[] } {
  if (producerEpoch < EPOCH_MAX)
    return { next: { producerId, producerEpoch: producerEpoch + 1 }, allocation: [] };
  return newProducer(image, wallMs);
}

export function newProducer(image: MetadataImage, wallMs: number): ReturnType<typeof successorOf> {
  const producerId = nextProducerIdAt(image, wallMs);
  return {
    next: { producerId, producerEpoch: 0 },
    allocation: [{ type: 'ProducerIds', nextProducerId: producerId + 1 }],
  };
}
