/** Decides which changes of the metadata a freeze forbids, and which transactions it must end. */

import { FREEZE_STATE } from '../../protocol/messages/freeze.ts';
import type { MetadataImage } from './image.ts';
import type { MetadataRecord } from './records.ts';
import { type FreezeImage, freezeError, isFrozen } from './sections/freezes.ts';
import type { TransactionImage } from './sections/transactions.ts';

/**
 * Group membership and the state of replicas stay free.
 * @throws KafkaError if a freeze forbids one of these records
 */
export function checkNotFrozen(
  image: MetadataImage,
  records: readonly MetadataRecord[],
  retriable: Parameters<typeof freezeError>[1],
): void {
  if (image.freezes.size === 0) return;
  const forbidding = image.freezes.find(
    (freeze) =>
      freeze.state >= FREEZE_STATE.frozen &&
      records.some(
        (record) =>
          isWrite(freeze, record) || (freeze.state < FREEZE_STATE.moved && isFollowed(image, freeze, record)),
      ),
  );
  if (forbidding) throw freezeError(forbidding, retriable);
}

function isWrite({ topics }: FreezeImage, record: MetadataRecord): boolean {
  const isCovered = ({ topicId }: { readonly topicId: string }) => topics.has(topicId);
  if (record.type === 'GroupOffsets' || record.type === 'PendingOffsets')
    return record.commits.some(isCovered);
  return record.type === 'Transaction' && record.state === 'Ongoing' && record.partitions.some(isCovered);
}

/** True for a change that the standby would miss after its final cut. */
function isFollowed(image: MetadataImage, { topics }: FreezeImage, record: MetadataRecord): boolean {
  switch (record.type) {
    case 'Partition':
      return topics.has(record.topicId) && !image.partition(record.topicId, record.partition);
    case 'Config':
    case 'RemoveTopic':
    case 'RemoveGroupOffsets':
      return topics.has(record.topicId);
    case 'Topic':
    case 'PublishTopic':
    case 'RemoveGroup':
    case 'GroupConfig':
    case 'Role':
    case 'RemoveRole':
    case 'AccessControlEntry':
    case 'RemoveAccessControlEntry':
    case 'ScramCredential':
    case 'RemoveScramCredential':
    case 'SessionEnd':
    case 'ClientQuota':
      return true;
    default:
      return topics.has(image.rules.progressTopicOf(record) ?? '');
  }
}

/**
 * Returns the unfinished transactions that may change the topics of a freeze in the state `frozen`, or the progress of
 * their groups. One that began later cannot.
 */
export const transactionsIn = (image: MetadataImage, freeze: FreezeImage): TransactionImage[] =>
  freeze.state !== FREEZE_STATE.frozen
    ? []
    : [...image.openTransactions.values()].filter(
        ({ partitions, groupIds, startedMs }) =>
          partitions.some(({ topicId }) => freeze.topics.has(topicId)) ||
          (groupIds.length > 0 && (freeze.isWhole || startedMs <= freeze.changedMs)),
      );

/** True while retention, compaction and DeleteRecords must leave the records of a topic alone. */
export const isHeld = (image: MetadataImage, topicId: string): boolean =>
  image.rules.holdsRecords(image, topicId) || isFrozen(image, topicId);
