/** Finds the queues and share groups that a change of the metadata concerns, so that a node need not visit them all. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { changedKeys, type PersistentMap } from '../../core/cluster/metadata/persistent-map.ts';

type Field = keyof MetadataImage;

const BY_GROUP: ReadonlySet<Field> = new Set([
  'queueLimiters',
  'groups',
  'groupConfigs',
  'shareStates',
  'keyUsages',
  'shareRateIntervals',
] as const);

/** Indexes, totals and producer state. The outcome of a transaction reaches a queue through `shareStates`. */
const UNRELATED: ReadonlySet<Field> = new Set([
  'index',
  'topicIds',
  'groupIdsByTopic',
  'groupShares',
  'missedDeletions',
  'offsetsLogEnds',
  'offsetTombstones',
  'offsetTombstonePeriod',
  'sharePartitionCount',
  'shareRangeCount',
  'nextProducerId',
  'producerIdOwnership',
  'transactions',
  'openTransactions',
  'transactionsByState',
  'transactionalIdShares',
] as const);

/**
 * Returns the sorted ids of the groups whose members, configs or state have changed, or that may have a new topic.
 * Returns undefined if the change may concern any group, which it assumes for a field that is not listed above.
 */
export function changedQueues(before: MetadataImage, after: MetadataImage): string[] | undefined {
  const groupIds = new Set<string>();
  for (const field of Object.keys(after) as Field[]) {
    if (before[field] === after[field] || field === 'topics' || UNRELATED.has(field)) continue;
    if (!BY_GROUP.has(field)) return undefined;
    const mapIn = (image: MetadataImage) => image[field] as PersistentMap<string, unknown>;
    for (const groupId of changedKeys(mapIn(before), mapIn(after))) groupIds.add(groupId);
  }
  for (const topicId of changedKeys(before.topics, after.topics)) {
    const added = after.topics.get(topicId);
    // Any group may read a topic that already existed.
    if (!added || before.topics.has(topicId)) return undefined;
    for (const queue of queuesNamedBy(added.name)) groupIds.add(queue);
  }
  return [...groupIds].sort();
}

/** Returns the queues to which a topic may belong, judging by its name alone. */
export const queuesNamedBy = (topic: string): string[] => [
  topic,
  topic.replace(/^dlq\./, ''),
  topic.replace(/\.\w+$/, ''),
];
