/** Asks a partition's leader how far compaction has come. */

import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import { LookupKeys, type LookupPage } from '../../protocol/messages/lookup-keys.ts';
import type { TopicPartition } from '../topic-partition.ts';
import type { Cluster } from './cluster.ts';

/** Makes one attempt, which requires only the permission to read the topic. */
export async function compactionProgressOf(
  cluster: Cluster,
  { topic, partition }: TopicPartition,
): Promise<Pick<LookupPage, 'compactedOffset' | 'purgedOffset'>> {
  const {
    partitions: [page],
  } = await cluster.sendHedged(LookupKeys, {
    topic,
    // No record precedes offset 0, so the leader reads nothing.
    partitions: [{ partition, currentLeaderEpoch: -1, offset: 0, leaderEpoch: -1 }],
    keys: [],
    keyPrefixes: [],
    isBackward: true,
    newestOnly: false,
    isolationLevel: 0,
    skipsOpenTransactions: false,
    maxRecords: 1,
    maxBytes: 1,
  });
  if (page.errorCode !== ERROR_CODE.NONE) throw errorFor(page.errorCode, page.errorMessage);
  return page;
}
