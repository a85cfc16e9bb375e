/** Describes a broker's log directories. */

import { DescribeLogDirs } from '../../protocol/messages/describe-log-dirs.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { TopicPartition } from '../consumer/options.ts';
import { byTopic } from '../grouping.ts';
import type { ReplicaCount } from './requests.ts';
import { check } from './retry.ts';
import type { LogDirDescription } from './types.ts';

/** Asks any node for the replicas that are assigned to each broker, without retrying. */
export async function countReplicas(cluster: Cluster): Promise<ReadonlyMap<number, ReplicaCount>> {
  const response = await cluster.sendHedged(DescribeLogDirs, { topics: [], countsReplicas: true });
  check(response);
  return new Map(response.replicaCounts?.map(({ brokerId, ...count }) => [brokerId, count]));
}

/** Sends DescribeLogDirs to a broker, without retrying. If `of` is null, all partitions are included. */
export async function describeLogDirs(
  cluster: Cluster,
  broker: number,
  of: readonly TopicPartition[] | null,
): Promise<LogDirDescription[]> {
  const response = await cluster.send(broker, DescribeLogDirs, { topics: of && byTopic(of) });
  check(response);
  return response.results.map((dir) => {
    check(dir);
    return {
      path: dir.logDir,
      totalBytes: dir.totalBytes < 0 ? undefined : dir.totalBytes,
      usableBytes: dir.usableBytes < 0 ? undefined : dir.usableBytes,
      isFull: dir.isFull ?? false,
      isCordoned: dir.isCordoned ?? false,
      ...(dir.trashBytes ? { trashBytes: dir.trashBytes } : {}),
      replicas: dir.topics.flatMap(({ name, partitions }) =>
        partitions.map((each) => ({
          topic: name,
          partition: each.partitionIndex,
          sizeBytes: each.partitionSize,
          startOffset: each.logStartOffset,
          endOffset: each.logEndOffset,
          ...(each.gaps && { gaps: each.gaps }),
          ...(each.tiers && { tiers: each.tiers }),
        })),
      ),
    };
  });
}
