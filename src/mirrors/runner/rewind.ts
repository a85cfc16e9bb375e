/** The requests that a forced promotion and a reversal share. */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { addTo } from '../../core/client/grouping.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { DescribeRewind, type RewindableLog, RewindMirror } from '../protocol/messages/rewind.ts';
import type { PartitionName, RemoteCluster } from './remote-cluster.ts';

const CONCURRENCY = 8;

/** Describes logs, in the given order, once their leaders have applied all metadata that is committed now. */
export async function describeRewinds(
  cluster: RemoteCluster,
  partitions: readonly (PartitionName & { readonly offset: number })[],
): Promise<RewindableLog[]> {
  const logs: RewindableLog[] = [];
  await cluster.retry(async () => {
    const byLeader = new Map<number, [number, (typeof partitions)[number]][]>();
    for (const [index, at] of partitions.entries())
      if (!logs[index]) addTo(byLeader, cluster.leaderOf(at).leaderId, [index, at]);
    const requests = [...byLeader].flatMap(([leaderId, led]) =>
      Array.from(inRequests(led), (some) => ({ leaderId, some })),
    );
    await forEachConcurrently(requests, CONCURRENCY, async ({ leaderId, some }) => {
      const response = await cluster.send(leaderId, DescribeRewind, { partitions: some.map(([, at]) => at) });
      for (const [position, [index]] of some.entries())
        logs[index] = response.logs[position] as RewindableLog;
    });
  });
  return logs;
}

/** Like `describeRewinds`, for one log. */
export const describeRewind = async (
  cluster: RemoteCluster,
  at: PartitionName,
  offset: number,
): Promise<RewindableLog> => (await describeRewinds(cluster, [{ ...at, offset }]))[0] as RewindableLog;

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
