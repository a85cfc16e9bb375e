/** Adds partitions, groups and their offsets to transactions. */

import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import type {
  AddPartitionsToTxnRequest,
  AddPartitionsToTxnResponse,
} from '../../../protocol/messages/add-partitions-to-txn.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../metadata/records.ts';
import type { TransactionImage } from '../../metadata/sections/transactions.ts';
import type { Decision } from '../decision.ts';
import { partitionKey, toKeys, toTopics } from '../partitions.ts';
import { changed, isPrepared, type Sender, transactionOf } from './transaction.ts';

type RequestedTransaction = AddPartitionsToTxnRequest['transactions'][number];
type TopicResults = AddPartitionsToTxnResponse['resultsByTransaction'][number]['topicResults'];

/** Adds partitions to a transaction. If any partition does not exist, none is added. */
export function addPartitions(
  image: MetadataImage,
  requested: RequestedTransaction,
  wallMs: number,
): Decision<TopicResults> {
  const transaction = openTransactionOf(image, requested);
  const keys = toKeys(transaction.partitions);
  const keyOf = (name: string, partition: number) => {
    const topic = image.topicByName(name);
    return topic?.partitions[partition] && partitionKey(topic.id, partition);
  };
  const allExist = requested.topics.every(({ name, partitions }) =>
    partitions.every((each) => keyOf(name, each)),
  );
  const resultOf = (name: string, partition: number): keyof typeof ERROR_CODE => {
    const key = keyOf(name, partition);
    if (!key) return 'UNKNOWN_TOPIC_OR_PARTITION';
    if (requested.verifyOnly) return keys.has(key) ? 'NONE' : 'TRANSACTION_ABORTABLE';
    return allExist ? 'NONE' : 'OPERATION_NOT_ATTEMPTED';
  };
  const reply = requested.topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: ERROR_CODE[resultOf(name, partitionIndex)],
    })),
  }));
  if (requested.verifyOnly || !allExist) return { records: [], reply };
  const before = keys.size;
  for (const { name, partitions } of requested.topics)
    for (const partition of partitions) keys.add(keyOf(name, partition) ?? '');
  if (keys.size === before) return { records: [], reply };
  return { records: [extendTransaction(transaction, { partitions: toTopics(keys) }, wallMs)], reply };
}

/** Adds a group to a transaction, so that the transaction can commit offsets for it. */
export function addGroup(
  image: MetadataImage,
  sender: Sender & { readonly groupId: string },
  wallMs: number,
): MetadataRecord[] {
  const transaction = openTransactionOf(image, sender);
  const { groupIds } = transaction;
  if (groupIds.includes(sender.groupId)) return [];
  return [extendTransaction(transaction, { groupIds: [...groupIds, sender.groupId] }, wallMs)];
}

/** Throws unless the group was already added to the transaction. Returns no records. */
export function checkGroup(
  image: MetadataImage,
  sender: Sender & { readonly groupId: string },
): MetadataRecord[] {
  if (openTransactionOf(image, sender).groupIds.includes(sender.groupId)) return [];
  throw new KafkaError('INVALID_TXN_STATE', `group ${sender.groupId} was not added to the transaction`);
}

/** Returns the producer's transaction state. Throws while its previous transaction is still being completed. */
function openTransactionOf(image: MetadataImage, sender: Sender): TransactionImage {
  const transaction = transactionOf(image, sender);
  if (isPrepared(transaction)) throw new KafkaError('CONCURRENT_TRANSACTIONS');
  return transaction;
}

/** Returns the record that adds partitions or groups to a transaction, starting the transaction if necessary. */
function extendTransaction(
  transaction: TransactionImage,
  added: Partial<TransactionImage>,
  wallMs: number,
): RecordOf<'Transaction'> {
  const isOpen = transaction.state === 'Ongoing';
  const begun = isOpen ? {} : { state: 'Ongoing' as const, startedMs: wallMs, previous: null };
  return changed(transaction, { ...begun, ...added }, wallMs);
}
