/** The requests that a forced promotion and a reversal share. */

import { DescribeRewind, type RewindableLog, RewindMirror } from '../../protocol/messages/rewind.ts';
import { inRequests } from '../backup/restore/target.ts';
import type { PartitionName, RemoteCluster } from './remote-cluster.ts';

/** Describes a log, once its leader has applied all metadata that is committed now. */
export const describeRewind = (
  cluster: RemoteCluster,
  at: PartitionName,
  offset: number,
): Promise<RewindableLog> =>
  cluster.retry(() => cluster.send(cluster.leaderOf(at).leaderId, DescribeRewind, { ...at, offset }));

/** Removes the records from each partition's offset on. */
export async function rewindTopics(
  cluster: RemoteCluster,
  all: readonly { readonly name: string; readonly topicId: string; readonly offsets: number[] }[],
): Promise<void> {
  for (const some of inRequests(all, ({ offsets }) => offsets.length)) {
    const topics = some.map(({ name, topicId, offsets }) => ({ name, topicId, offsets }));
    await cluster.retry(() => cluster.sendAny(RewindMirror, { topics }));
  }
  await cluster.retry(() => cluster.refresh());
}
