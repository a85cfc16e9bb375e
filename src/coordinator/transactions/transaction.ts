/** The steps that the rules of transactions have in common. */

import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { nextProducerIdAt } from '../../metadata/sections/producer-ids.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import { KafkaError } from '../../protocol/errors.ts';

/** A producer as its record batches name it. */
export interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The sender of a request about its transaction. */
export interface Sender extends Producer {
  readonly transactionalId: string;
}

export const producerOf = ({ producerId, producerEpoch }: Producer): Producer => ({
  producerId,
  producerEpoch,
});

export const isSame = (a: Producer, b: Producer | null): boolean =>
  a.producerId === b?.producerId && a.producerEpoch === b.producerEpoch;

/** True when the outcome is decided, but some partitions still lack its marker. */
export const isPrepared = ({ state }: TransactionImage): boolean =>
  state === 'PrepareCommit' || state === 'PrepareAbort';

/** Finds the transaction of a producer. Throws a `KafkaError` when another producer took its place. */
export function transactionOf(image: MetadataImage, sender: Sender): TransactionImage {
  const transaction = image.transactions.get(sender.transactionalId);
  if (transaction?.producerId !== sender.producerId) throw new KafkaError('INVALID_PRODUCER_ID_MAPPING');
  if (transaction.producerEpoch !== sender.producerEpoch)
    throw new KafkaError('PRODUCER_FENCED', `the epoch is ${transaction.producerEpoch}`);
  return transaction;
}

export const changed = (
  transaction: TransactionImage,
  changes: Partial<TransactionImage>,
  wallMs: number,
): RecordOf<'Transaction'> => ({ type: 'Transaction', ...transaction, ...changes, changedMs: wallMs });

/** The highest epoch of a producer. One more is left to fence it. */
const EPOCH_MAX = 32_766;

/**
 * Returns the next epoch of a producer, or a new producer id when there is none, together with the record that
 * this takes.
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
